"""Records one trace as OpenTelemetry's four Jaeger and Zipkin exporters send it.

These exporters need an old protobuf library, so they need their own virtual environment:

    pip install opentelemetry-{sdk,exporter-jaeger,exporter-zipkin}==1.21.0 six
    python record.py                                  # rewrites recorded/
    python record.py 127.0.0.1:4318 127.0.0.1:4317    # sends to a running Bonghwa instead
"""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import grpc
from opentelemetry.attributes import BoundedAttributes
from opentelemetry.exporter.jaeger.proto.grpc import JaegerExporter as JaegerGrpc
from opentelemetry.exporter.jaeger.thrift import JaegerExporter as JaegerThrift
from opentelemetry.exporter.zipkin.json import ZipkinExporter as ZipkinJson
from opentelemetry.exporter.zipkin.proto.http import ZipkinExporter as ZipkinProtobuf
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import Event, ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SpanExportResult
from opentelemetry.sdk.util import BoundedList
from opentelemetry.sdk.util.instrumentation import InstrumentationScope
from opentelemetry.trace import Link, SpanContext, SpanKind, Status, StatusCode, set_tracer_provider

# All times are multiples of half a second, because the gRPC exporter rounds them to floats.
START = 1_700_000_000_000_000_000
RESOURCE = Resource({"service.name": "shop", "host.name": "web-1"})
bodies = []


def spans(trace_id):
    root, child = (SpanContext(trace_id, 0xF000000000000000 + n, is_remote=False) for n in (1, 2))
    common = {"resource": RESOURCE, "instrumentation_scope": InstrumentationScope("cart", "1.2")}
    yield ReadableSpan(
        "GET /주문",
        root,
        kind=SpanKind.SERVER,
        status=Status(StatusCode.OK),
        attributes=BoundedAttributes(attributes={"text": "é", "int": -7, "double": 1.5, "bool": True}),
        start_time=START,
        end_time=START + 2_500_000_000,
        **common,
    )
    yield ReadableSpan(
        "charge",
        child,
        root,
        kind=SpanKind.CLIENT,
        status=Status(StatusCode.ERROR, "declined"),
        attributes={},
        events=BoundedList.from_seq(
            1, [Event("retry", BoundedAttributes(attributes={"attempt": 2}), START + 1_500_000_000)]
        ),
        links=BoundedList.from_seq(1, [Link(SpanContext(0xAB, 0xCD, is_remote=True))]),
        start_time=START + 500_000_000,
        end_time=START + 2_000_000_000,
        **common,
    )


class Recorder(BaseHTTPRequestHandler):
    def do_POST(self):
        bodies.append(self.rfile.read(int(self.headers["content-length"])))
        self.send_response(202)
        self.end_headers()


def export(http, rpc):
    set_tracer_provider(TracerProvider(resource=RESOURCE))
    zipkin = {"endpoint": f"http://{http}/api/v2/spans", "local_node_ipv4": "127.0.0.9", "local_node_port": 80}
    exporters = [
        JaegerGrpc(collector_endpoint=rpc, insecure=True),
        JaegerThrift(collector_endpoint=f"http://{http}/api/traces?format=jaeger.thrift"),
        ZipkinJson(**zipkin),
        ZipkinProtobuf(**zipkin),
    ]
    for number, exporter in enumerate(exporters):
        assert exporter.export(list(spans(0xF1000000000000008200000000000000 + number))) == SpanExportResult.SUCCESS


def record():
    http = HTTPServer(("127.0.0.1", 0), Recorder)
    threading.Thread(target=http.serve_forever, daemon=True).start()
    methods = {"PostSpans": grpc.unary_unary_rpc_method_handler(lambda body, _: bodies.append(body) or b"")}
    service = grpc.method_handlers_generic_handler("jaeger.api_v2.CollectorService", methods)
    rpc = grpc.server(ThreadPoolExecutor(1), [service])
    port = rpc.add_insecure_port("127.0.0.1:0")
    rpc.start()
    export(f"127.0.0.1:{http.server_port}", f"127.0.0.1:{port}")
    for name, body in zip(["jaeger.pb", "jaeger.thrift", "zipkin.json", "zipkin.pb"], bodies, strict=True):
        (Path(__file__).parent / "recorded" / name).write_bytes(body)


if len(sys.argv) > 1:
    export(*sys.argv[1:])
else:
    record()
