"""Builds, starts and calls the three services. The first argument of a script is its work folder."""

import contextlib
import functools
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
WORK = Path(sys.argv[1]).resolve()


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def build(source, marker, release):
    """Copies a source file. The second release has more lines, so all line numbers move."""
    text = (HERE / source).read_text()
    target = WORK / source
    target.parent.mkdir(parents=True, exist_ok=True)
    # Another instance may be reading the file.
    draft = target.with_name(f"{threading.get_ident()}.draft")
    draft.write_text(text if release == "1.0.0" else text.replace("\n\n", f"\n\n{marker}\n\n"))
    draft.replace(target)
    return target


def install():
    for service in ("orders", "billing", "search"):
        shutil.copytree(HERE / service, WORK / service, dirs_exist_ok=True)
    if not (WORK / "search/node_modules").exists():
        subprocess.run(["npm", "install"], cwd=WORK / "search", check=True)
    if not (WORK / "orders/target/dependency").exists():
        subprocess.run(["mvn", "-q", "dependency:copy-dependencies"], cwd=WORK / "orders", check=True)


@functools.cache
def java(release):
    source = build("orders/src/main/java/orders/Orders.java", "// moved", release)
    target = WORK / "orders/target"
    path = f"{target}/classes:{target}/dependency/compile/*"
    sources = source.parent.glob("*.java")
    subprocess.run(["javac", "-cp", path, "-d", target / "classes", *sources], check=True)
    agent = f"-javaagent:{target}/dependency/provided/opentelemetry-javaagent.jar"
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", agent, "-cp", path]


def command(service, release, port, database):
    if service == "orders":
        url = f"-Dspring.datasource.url=jdbc:postgresql://127.0.0.1:{database}/postgres?user=team"
        listen = [f"-Dserver.port={port}", "-Dserver.address=127.0.0.1"]
        return [*java(release), url, *listen, "orders.Orders"]
    if service == "billing":
        instrument = Path(sys.executable).with_name("opentelemetry-instrument")
        return [instrument, sys.executable, build("billing/billing.py", "# moved", release)]
    register = "@opentelemetry/auto-instrumentations-node/register"
    return ["node", "--require", register, build("search/search.js", "// moved", release)]


@contextlib.contextmanager
def running(arguments, service, release, endpoint, **more):
    settings = {
        "PATH": os.environ["PATH"],
        "OTEL_EXPORTER_OTLP_ENDPOINT": endpoint,
        "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf",
        "OTEL_SERVICE_NAME": service,
        "OTEL_RESOURCE_ATTRIBUTES": f"service.version={release},deployment.environment.name=prod",
        "OTEL_METRIC_EXPORT_INTERVAL": "5000",
        "OTEL_METRIC_EXPORT_TIMEOUT": "4000",
        # The other detectors ask the metadata services of clouds.
        "OTEL_NODE_RESOURCE_DETECTORS": "env,process,serviceinstance",
        "OTEL_PYTHON_LOGGING_AUTO_INSTRUMENTATION_ENABLED": "true",
    }
    with (WORK / f"{service}.log").open("a") as log:
        process = subprocess.Popen(arguments, env=settings | more, cwd=WORK / "search", stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def postgres():
    # PostgreSQL refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None
    port = free_port()
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, user)
        quiet = {"user": user, "cwd": data, "stdout": subprocess.DEVNULL}
        subprocess.run(["initdb", "-U", "team", "-A", "trust", "--no-sync", data], check=True, **quiet)
        options = f"-p {port} -h 127.0.0.1 -k {data} -F"
        subprocess.run(["pg_ctl", "-D", data, "-l", "log", "-o", options, "start"], check=True, **quiet)
        try:
            tables = "CREATE TABLE trades (type varchar(6)); CREATE TABLE users (name text UNIQUE)"
            tables += "; CREATE TABLE delay AS SELECT 0.0 AS seconds"
            subprocess.run(["psql", url_of(port), "-c", tables], check=True, **quiet)
            yield port
        finally:
            subprocess.run(["pg_ctl", "-D", data, "stop"], check=True, **quiet)


def url_of(database):
    return f"postgresql://team@127.0.0.1:{database}/postgres"


def call(port, path, trace=None, method="GET"):
    headers = {"traceparent": f"00-{trace}-{1:016x}-01"} if trace else {}
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers=headers, method=method)
    with contextlib.suppress(urllib.error.HTTPError):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read()


def wait_for(port, process):
    while process.poll() is None:
        with contextlib.suppress(OSError):
            return call(port, "/stock")
        time.sleep(0.5)
    sys.exit(f"the service ended: see the logs in {WORK}")


def traffic(service, port):
    """Sends requests of which every tenth fails, for one value."""
    for n in range(130):
        fails = n % 10 == 3
        if service == "orders":
            call(port, f"/orders?status={'MONTHLY' if fails else 'DAILY'}&cart={n}", method="POST")
        elif service == "billing":
            call(port, f"/trade?type={'monthly' if fails else 'daily'}&region={n % 7}")
        else:
            call(port, f"/shops/{42 if fails else n % 7}/items")
