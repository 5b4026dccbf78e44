"""A Python service that calls the Spring Boot shop of `tests/story`."""

import requests
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.propagate import inject
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import SpanKind, format_trace_id


def buy(otlp, shop, kind):
    """Asks the shop for one trade, and returns the id of the trace. The shop fails for monthly trades."""
    provider = TracerProvider(resource=Resource.create({"service.name": "storefront"}))
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter(endpoint=f"{otlp}/v1/traces")))
    tracer = provider.get_tracer("storefront")
    with (
        tracer.start_as_current_span("POST /buy", kind=SpanKind.SERVER) as root,
        tracer.start_as_current_span("GET", kind=SpanKind.CLIENT),
    ):
        headers = {}
        inject(headers)
        requests.get(f"{shop}/trade", params={"type": kind}, headers=headers, timeout=60)
    provider.shutdown()
    return format_trace_id(root.get_span_context().trace_id)
