"""Records what the real agents of three services send. See README.md."""

import base64
import gzip
import http.server
import json
import os
import subprocess
import sys
import threading
import time
from pathlib import Path

from google.protobuf.json_format import MessageToDict
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from team import (
    HERE,
    WORK,
    build,
    call,
    command,
    free_port,
    install,
    java,
    postgres,
    running,
    traffic,
    url_of,
    wait_for,
)

FAULTS = {
    "orders": "too-long duplicate bad-sql no-row null other-null number date json stream async"
    " wrapped twice caught recursion line other-line",
    "billing": "too_long duplicate bad_sql rate tax wrapped twice caught parse refused threaded missing line",
    "search": "tooLong duplicate badSql rank suggest parse pattern quota wrapped caught file callback line",
}
# Each release gets two values, which end up in the exceptions' messages.
RELEASES = {"1.0.0": ["kim", "seoul"], "1.1.0": ["weekly", "x"]}
REQUESTS = {
    "/v1/logs": ExportLogsServiceRequest,
    "/v1/traces": ExportTraceServiceRequest,
    "/v1/metrics": ExportMetricsServiceRequest,
}
received = []


class Sink(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        while self.headers.get("transfer-encoding") == "chunked":
            size = int(self.rfile.readline(), 16)
            body += self.rfile.read(size + 2)[:size]
            if size == 0:
                break
        message = REQUESTS[self.path].FromString(body)
        received.append((time.time(), self.path, MessageToDict(message, use_integers_for_enums=True)))
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def cleaned(value, key=""):
    """Writes ids as OTLP/JSON wants them, and removes what describes the recording machine."""
    if isinstance(value, dict):
        return {name: cleaned(item, name) for name, item in value.items()}
    if isinstance(value, list):
        own = ("host.", "os.", "container.", "process.command", "process.exec", "process.owner")
        keys = [item.get("key", "") if isinstance(item, dict) else item for item in value]
        kept = zip(value, keys, strict=True)
        return [cleaned(item) for item, name in kept if not str(name).startswith(own)]
    if key in ("traceId", "spanId", "parentSpanId"):
        return base64.b64decode(value).hex()
    if isinstance(value, str):
        return value.replace(str(WORK), "/srv").replace(sys.base_prefix, "/usr/local")
    return value


def save(name, data):
    text = json.dumps(data, separators=(",", ":"), ensure_ascii=False)
    (HERE / "recordings" / f"{name}.json.gz").write_bytes(gzip.compress(text.encode(), mtime=0))


def take_exports():
    """Waits for the agent's last batch. Returns the exports of logs and spans since the last call."""
    time.sleep(7)
    exports = [[path, cleaned(body)] for _, path, body in received if path != "/v1/metrics"]
    received.clear()
    return exports


def record_service(service, database):
    """The first two digits of a trace id are the number of the fault that the request hit."""
    faults = []
    for release, values in RELEASES.items():
        port = free_port()
        more = {"PORT": str(port), "DATABASE_URL": url_of(database), "CLOSED_PORT": str(free_port())}
        arguments = command(service, release, port, database)
        with running(arguments, service, release, endpoint, **more) as process:
            wait_for(port, process)
            for number, fault in enumerate(FAULTS[service].split(), 1):
                for value in values:
                    call(port, f"/fault/{fault}?v={value}", f"{number:02}{os.urandom(15).hex()}")
            faults += take_exports()
            if release == "1.1.0":
                traffic(service, port)
                save(f"{service}-traffic", take_exports())
            if release == "1.1.0" and service == "orders":
                for _ in range(12):
                    call(port, "/silent")
                save("orders-silent", take_exports())
    save(f"{service}-faults", {"faults": FAULTS[service].split(), "exports": faults})


def record_endings():
    """Records when metrics arrive from programs that end in order, and from killed ones."""
    instrument = Path(sys.executable).with_name("opentelemetry-instrument")
    register = "@opentelemetry/auto-instrumentations-node/register"
    programs = {
        "java": [*java("1.0.0"), "orders.Job", "22000"],
        "python": [instrument, sys.executable, "-c", "import time; time.sleep(22)"],
        "node": ["node", "--require", register, "-e", "setTimeout(() => {}, 22000)"],
    }
    endings = {}
    for sdk, arguments in programs.items():
        for ending in ("exit", "kill"):
            received.clear()
            with running(arguments, "job", "1.0.0", endpoint) as process:
                while process.poll() is None and (ending == "exit" or len(metric_times()) < 4):
                    time.sleep(0.2)
            times = metric_times()
            endings[f"{sdk} {ending}"] = [round((at - times[0]) * 1000) for at in times]
    lines = [f"{name}: {' '.join(map(str, times))}\n" for name, times in endings.items()]
    (HERE / "recordings/endings.txt").write_text("".join(lines))


def metric_times():
    return [at for at, path, _ in received if path == "/v1/metrics"]


def record_panics():
    panics = {}
    for release, values in RELEASES.items():
        source = build("panics/main.go", "// moved", release)
        subprocess.run(["go", "build", "-trimpath", "main.go"], cwd=source.parent, check=True)
        for fault in ["map", "nil", "index", "error", "handler"]:
            arguments = [source.with_name("main"), fault, values[0]]
            output = subprocess.run(arguments, capture_output=True, text=True, check=False)
            panics.setdefault(fault, []).append(output.stderr)
    (HERE / "recordings/panics.json").write_text(json.dumps(panics, indent=1) + "\n")


(HERE / "recordings").mkdir(exist_ok=True)
install()
sink = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Sink)
threading.Thread(target=sink.serve_forever, daemon=True).start()
endpoint = f"http://127.0.0.1:{sink.server_port}"
with postgres() as database_port:
    for part in sys.argv[2:] or [*FAULTS, "endings", "panics"]:
        if part == "endings":
            record_endings()
        elif part == "panics":
            record_panics()
        else:
            record_service(part, database_port)
