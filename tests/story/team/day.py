"""Plays a team's day with the three real services, and prints how each scene went. See README.md."""

import contextlib
import html
import http.server
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import team
from team import WORK, call, free_port, traffic

BINARY = sys.argv[2]
COLLECTOR = sys.argv[3] if len(sys.argv) > 3 else None
# The timers are shortened, so that the day takes minutes.
SILENCE, ERROR_WINDOW, REQUEST_WINDOW = 15, 20, 24
calls = []
scenes = []
stack = contextlib.ExitStack()


@dataclass
class Scene:
    name: str
    # Its messages are those with all of these texts.
    about: list[str]
    # The most messages that it may send. A scene with 0 must stay quiet.
    most: int
    cause: str
    began: float = field(default_factory=time.time)
    ended: float = float("inf")
    # A cause that is right, but need not be named.
    allowed: str = ""

    def calls(self):
        """Returns the parts of messages and edits that are about the scene."""
        found = []
        for at, is_message, text in calls:
            heading, _, body = text.partition("\n")
            for part in (f"{heading}\n{part}" for part in body.split("\n\n")):
                if self.began <= at <= self.ended and all(word in part for word in self.about):
                    found.append((at, is_message, part))
        return found

    def causes(self):
        parts = (part for _, _, part in self.calls())
        return {cause for part in parts for cause in re.findall("Likely cause: (.*?)(?:[:,]|$)", part, re.MULTILINE)}

    def wait(self, seconds=90):
        deadline = time.time() + seconds
        while time.time() < deadline and not (self.calls() and (self.causes() or not self.cause)):
            time.sleep(0.2)


def scene(name, *about, most=2, cause=""):
    scenes.append(Scene(name, list(about), most, cause))
    return scenes[-1]


class Telegram(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        text = html.unescape(re.sub("<[^>]*>", "", body["text"]))
        calls.append((time.time(), self.path.endswith("sendMessage"), text))
        answer = json.dumps({"ok": True, "result": {"message_id": len(calls), "chat": {"id": 7}}})
        self.send_response(200)
        self.send_header("content-length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *_):
        pass


def spawn(arguments, name, port):
    with (WORK / f"{name}.log").open("a") as log:
        process = subprocess.Popen(arguments, stdout=log, stderr=log)
    stack.callback(process.wait)
    stack.callback(process.kill)
    team.wait_for(port, process)
    return process


def start_bonghwa():
    return spawn([BINARY, "serve", "--config", data / "bonghwa.json"], "bonghwa", http_port)


def start(service, name, release="1.0.0", environment="prod", wait=True):
    """Starts an instance of a service under a name. Returns its process and its port."""
    port = free_port()
    settings = {
        "PORT": str(port),
        "DATABASE_URL": team.url_of(database),
        "OTEL_METRIC_EXPORT_INTERVAL": "4000",
        "OTEL_BSP_SCHEDULE_DELAY": "1000",
        "OTEL_RESOURCE_ATTRIBUTES": f"service.version={release},deployment.environment.name={environment}",
    }
    arguments = team.command(service, release, port, database)
    process = stack.enter_context(team.running(arguments, name, release, endpoint, **settings))
    if wait:
        team.wait_for(port, process)
    return process, port


def post(path, body):
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(f"http://127.0.0.1:{http_port}{path}", json.dumps(body).encode(), headers)
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read()


def log(line, age=0, **fields):
    record = {"timeUnixNano": int((time.time() - age) * 1e9), "body": {"stringValue": line}} | fields
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "by-hand"}}]}
    post("/v1/logs", {"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [record]}]}]})


def repeat(seconds, pause, *request):
    deadline = time.time() + seconds
    while time.time() < deadline:
        call(*request)
        time.sleep(pause)


def errors_and_causes(orders, billing, search):
    # The route's `name` selects the fault, so it is a right cause once there are enough requests.
    scene("a known error drips", "coupon").allowed = "name = line"
    drip = background.submit(repeat, 30, 2, orders, "/fault/line?v=x")
    time.sleep(8)
    told = scene("a new error beside it", "payment database is unreachable")
    for _ in range(100):
        call(orders, "/fault/other-line?v=x")
    told.wait()

    told = scene("log.error with an exception", "order failed", "IllegalStateException", "Orders.require")
    call(orders, "/fault/caught?v=x")
    told.wait()
    # The message about the service's next failing endpoint lists this one again.
    told = scene("HTTP 500 without a log line", "Failed requests", "GET /silent", most=3)
    for _ in range(12):
        call(orders, "/silent")
    told.wait()

    for service, port, error, cause in [
        ("orders", orders, "Store.save", "status = MONTHLY"),
        ("billing", billing, "StringDataRightTruncation", "type = monthly"),
        ("search", search, "the index is corrupt", "shop = 42"),
    ]:
        told = scene(f"{service} fails for one value", "Error logs", error, cause=cause)
        traffic(service, port)
        told.wait()
    drip.result()


def records_by_hand():
    told = scene("severityText without a number", "only a text")
    log("only a text", severityText="ERROR")
    told.wait()
    told = scene("an error arrives 6 minutes late", "from a queue")
    log("from a queue", age=365, severityNumber=17)
    told.wait()
    told = scene("a level in a line of Loki's push", "zap failed")
    values = [[str(time.time_ns()), "2026-01-02T03:04:05Z\terror\tzap failed"]]
    post("/loki/api/v1/push", {"streams": [{"stream": {"app": "files"}, "values": values}]})
    told.wait()


def releases():
    old, port = start("search", "catalog")
    resolved = Scene("", ["RESOLVED", "catalog"], 1, "")
    call(port, "/fault/quota?v=x")
    resolved.wait()
    _, port = start("search", "catalog", "1.1.0")
    old.terminate()
    time.sleep(3)
    scene("an old error returns after a release", "catalog", "QuotaError")
    told = scene("a release brings a new error", "catalog", "TypeError", cause="service.version = 1.1.0")
    call(port, "/fault/quota?v=x")
    call(port, "/fault/rank?v=x")
    told.wait()
    scene("a rolling deployment", "catalog", "metrics", most=0)


def flapping(billing):
    scene("one line four times, each after the window", "was declined", most=4)
    for _ in range(4):
        call(billing, "/fault/line?v=x")
        time.sleep(ERROR_WINDOW + 4)


def latency(search):
    quiet = scene("97 % take 0.6 s, and 3 % take 1.1 s", "High latency", "GET /wait", most=0)
    with ThreadPoolExecutor(3) as callers:
        list(callers.map(lambda n: call(search, f"/wait?ms={1100 if n % 33 == 32 else 600}"), range(200)))
    time.sleep(REQUEST_WINDOW / 2)
    quiet.ended = time.time()
    told = scene("every request takes 1.3 s", "High latency", "GET /wait")
    repeat(REQUEST_WINDOW + 6, 0, search, "/wait?ms=1300")
    told.wait()


def prod_dies():
    prod, _ = start("billing", "pay")
    start("billing", "pay", environment="staging")
    time.sleep(14)
    told = scene("prod dies beside staging", "Service down", "\npay", "prod")
    scene("staging lives on", "Service down", "\npay", "staging", most=0)
    prod.kill()
    told.wait(420)


def instances():
    killed, _ = start("search", "pair")
    start("search", "pair")
    removed, _ = start("search", "scaled")
    start("search", "scaled")
    scene("a scale-down", "\nscaled", most=0)
    scene("a Java job ends with exit code 0", "\nimport", most=0)
    job = [*team.java("1.0.0"), "orders.Job", "14000"]
    with team.running(job, "import", "1.0.0", endpoint) as process:
        process.wait()
    scene("one of two instances is killed", "Instance lost", "pair")
    killed.kill()
    removed.terminate()

    told = scene("the only instance is replaced six times", "Crash loop", "looping")
    for _ in range(6):
        process, _ = start("billing", "looping")
        time.sleep(9)
        process.kill()
    start("billing", "looping")
    told.wait()


def jvm_restarts(jvm):
    told = scene("the JVM is killed", "FIRING", "Service down", "orders")
    jvm.kill()
    told.wait()
    early = scene("its agent exports before it serves", "RESOLVED", "Service down", "orders", most=0)
    process, port = start("orders", "orders", wait=False)
    time.sleep(45)
    early.ended = time.time()
    told = scene("it serves a request", "RESOLVED", "Service down", "orders")
    team.wait_for(port, process)
    told.wait()


def evening():
    frozen, _ = start("billing", "frozen")
    deleted, _ = start("search", "deleted")
    restarted, _ = start("billing", "restarted")
    _, ledger = start("billing", "ledger")
    _, finder = start("search", "finder")
    repeat(14, 0.05, finder, "/wait?ms=10")

    scene("a process is frozen", "Service down", "frozen")
    frozen.send_signal(signal.SIGSTOP)
    scene("the only instance gets SIGTERM", "Service down", "deleted", "shut down")
    deleted.terminate()
    scene("Python restarts with an overlap", "\nrestarted", most=0)
    start("billing", "restarted")
    time.sleep(6)
    restarted.terminate()

    call(ledger, "/trade?type=monthly")
    time.sleep(3)
    told = scene("a table is dropped under a known error", "ledger", "UndefinedTable")
    subprocess.run(["psql", "-q", team.url_of(database), "-c", "DROP TABLE trades"], check=True)
    traffic("billing", ledger)
    told.wait()

    told = scene("one parameter is slow", "High latency", "finder", cause="ms = 1500")
    with ThreadPoolExecutor(2) as callers:
        list(callers.map(lambda n: call(finder, f"/wait?ms={1500 if n % 8 == 0 else 10}"), range(320)))
    told.wait()


def bonghwa_is_away(server):
    server.terminate()
    server.wait()
    quiet = scene("Bonghwa is stopped for a while", "FIRING", "No metrics", most=0)
    time.sleep(SILENCE + 15)
    start_bonghwa()
    time.sleep(SILENCE + 10)
    quiet.ended = time.time()


def report():
    """Prints the table, and returns whether every scene went right."""
    print(f"{'scene':<46}{'messages':>9}{'delay':>9}  {'cause':<26}result")
    all_right = True
    for one in scenes:
        times = sorted({at for at, is_message, _ in one.calls() if is_message})
        is_right = min(one.most, 1) <= len(times) <= one.most and one.causes() - {one.allowed} == {one.cause} - {""}
        delay = f"{times[0] - one.began:.1f} s" if times else ""
        causes = "; ".join(one.causes())
        print(f"{one.name:<46}{len(times):>9}{delay:>9}  {causes:<26}{'right' if is_right else 'WRONG'}")
        all_right &= is_right
    (WORK / "chat.txt").write_text("\n\n=====\n".join(text for _, is_message, text in calls if is_message))
    return all_right


def configure():
    (data / "token").write_text("1:a")
    exporters = [f"127.0.0.1:{exporter_port}"] if COLLECTOR else []
    jobs = [{"job_name": "otel-collector", "static_configs": [{"targets": exporters}]}]
    (data / "scrape.json").write_text(json.dumps({"global": {"scrape_interval": "5s"}, "scrape_configs": jobs}))
    telegram = {"bot_token_file": str(data / "token"), "chat_id": 7, "api_url": f"http://127.0.0.1:{chat.server_port}"}
    pack = {"error_window": f"{ERROR_WINDOW}s", "request_window": f"{REQUEST_WINDOW}s"}
    # A new JVM is slow, and the cause needs 100 of its requests while the alert fires.
    pack["overrides"] = [{"service": "orders", "error_window": "60s"}]
    config = {
        "data_dir": str(data / "data"),
        "tenancy": "single",
        "ruler": {"telegram": telegram, "pack": pack},
        "metrics": {"push_up": {"min_silence": f"{SILENCE}s"}},
        "scrape": {"config": str(data / "scrape.json")},
    }
    listen = {
        "http_listen": http_port,
        "otlp_grpc_listen": grpc_port,
        "otlp_http_listen": free_port(),
        "grpc_listen": free_port(),
    }
    config |= {key: f"127.0.0.1:{port}" for key, port in listen.items()}
    (data / "bonghwa.json").write_text(json.dumps(config))


def start_collector():
    """Starts the Collector that was set up for Tempo, Prometheus and Loki. Returns its port."""
    port = free_port()
    config = (team.HERE.parent / "collector.yaml").read_text()
    for name, own in [("OTLP", port), ("PROMETHEUS", exporter_port), ("TEMPO", grpc_port)]:
        config = config.replace(f"@{name}@", f"127.0.0.1:{own}")
    (data / "collector.yaml").write_text(config.replace("@LOKI@", f"http://127.0.0.1:{http_port}"))
    spawn([COLLECTOR, f"--config={data / 'collector.yaml'}"], "collector", port)
    return port


def daytime(server):
    scene("the first requests of a new JVM are slow", "High latency", "orders", most=0)
    java, orders = start("orders", "orders")
    _, billing = start("billing", "billing")
    _, search = start("search", "search")
    others = [background.submit(prod_dies)]
    errors_and_causes(orders, billing, search)
    # A Collector's `prometheus` exporter hides single instances, so their scenes are left out.
    if not COLLECTOR:
        records_by_hand()
        others += [background.submit(flapping, billing), background.submit(latency, search)]
        releases()
        instances()
        jvm_restarts(java)
    for other in others:
        other.result()
    if not COLLECTOR:
        bonghwa_is_away(server)


team.install()
chat = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Telegram)
threading.Thread(target=chat.serve_forever, daemon=True).start()
http_port, grpc_port, exporter_port = free_port(), free_port(), free_port()
background = ThreadPoolExecutor()
with stack:
    data = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    database = stack.enter_context(team.postgres())
    configure()
    bonghwa = start_bonghwa()
    endpoint = f"http://127.0.0.1:{start_collector() if COLLECTOR else http_port}"

    if os.environ.get("ONLY") != "evening":
        daytime(bonghwa)
    if not COLLECTOR:
        evening()
    went_right = report()
sys.exit(0 if went_right else 1)
