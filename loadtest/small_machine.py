#!/usr/bin/env python3
"""Runs a server in a memory cgroup, under heavy queries beside heavy ingest and compaction.

Prints the answers, the refusals with their time and limit, and the peak memory. The exit code is 1 if
the server is killed, if an acked line is missing, or if a request fails without naming a limit.
It needs Linux, root, and only Python's standard library.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import itertools
import json
import os
import re
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlencode

MIB = 1 << 20
# A payload is built once. Each request replaces these marks by its own time and trace ids.
TIME_MARK, ID_MARK = b"<<time>>", b"<<idid>>"
LARGE_TRACE = b"\x11" * 16
LIMIT = re.compile(r"\b(?:query|distributor|ingester|memory)\.[a-z_]+\b|64 MiB|ack within \w+")
# Short windows keep the compactor busy. Every setting of memory keeps its default.
SETTINGS = {"COMPACTOR__WINDOWS": "20s,2m", "COMPACTOR__SETTLE": "1s", "COMPACTOR__INTERVAL": "5s"}


def varint(number: int) -> bytes:
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes([*out, number])


def field(number: int, value: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(value)) + value


def fixed(number: int, value: bytes) -> bytes:
    return varint(number << 3 | 1) + value


def pair(number: int, key: str, value: str) -> bytes:
    return field(number, field(1, key.encode()) + field(2, field(1, value.encode())))


def export(service: str, items: list[bytes]) -> bytes:
    """Wraps records, spans or metrics as an OTLP request."""
    scope = b"".join(field(2, item) for item in items)
    return field(1, field(1, pair(1, "service.name", service)) + field(2, scope))


def logs(service: str, lines: int, padding: int) -> bytes:
    def record(n: int) -> bytes:
        body = f"level=info order={n} took={n % 977}ms note={os.urandom(padding // 2).hex()}"
        return fixed(1, TIME_MARK) + field(5, field(1, body.encode())) + field(9, ID_MARK + struct.pack(">Q", n))

    return export(service, [record(n) for n in range(lines)])


def spans(count: int, one_trace: bool) -> bytes:
    def span(n: int) -> bytes:
        trace = LARGE_TRACE if one_trace else ID_MARK + struct.pack(">Q", n // 10)
        parent = field(4, struct.pack(">Q", n // 10 * 10 + 1)) if n % 10 else b""
        ids = field(1, trace) + field(2, struct.pack(">Q", n + 1)) + parent
        times = fixed(7, TIME_MARK) + fixed(8, TIME_MARK)
        return ids + field(5, f"step {n % 10}".encode()) + times + pair(9, "user", os.urandom(20).hex())

    return export("large" if one_trace else "shop", [span(n) for n in range(count)])


def metrics(series: int) -> bytes:
    def point(n: int) -> bytes:
        return field(1, fixed(3, TIME_MARK) + fixed(4, struct.pack("<d", n)) + pair(7, "pod", f"pod-{n}"))

    return export("shop", [field(1, b"load") + field(5, b"".join(point(n) for n in range(series)))])


def queries() -> list[tuple[str, str]]:
    """Returns the name and the URL of each heavy query, over the last hour."""
    now = int(time.time())
    hour = {"start": now - 3600, "end": now}

    def get(path: str, **parameters: object) -> str:
        return f"{path}?{urlencode(parameters)}"

    loki, a, many = "/loki/api/v1", '{service_name="a"}', 100_000
    return [
        *4 * [("LogQL rate by trace id", get(f"{loki}/query", query=f"rate({a}[1h])"))],
        *3 * [("SQL order by", get("/api/v1/sql", query="SELECT * FROM logs ORDER BY body"))],
        ("PromQL all points", get("/api/v1/query_range", query="load", step=1, start=now - 300, end=now)),
        ("Tempo large trace", f"/api/v2/traces/{LARGE_TRACE.hex()}"),
        ("TraceQL structure", get("/api/search", q='{name="step 0"} >> {}', limit=many, spss=100, **hour)),
        ("LogQL many lines", get(f"{loki}/query_range", query='{service_name=~".+"}', limit=many, **hour)),
        ("SQL group by", get("/api/v1/sql", query="SELECT trace_id, max(body) FROM logs GROUP BY 1")),
        ("Jaeger large trace", f"/jaeger/api/traces/{LARGE_TRACE.hex()}"),
        ("PromQL sum", get("/api/v1/query_range", query="sum(rate(load[1m]))", step=15, **hour)),
        ("TraceQL rate by user", get("/api/metrics/query_range", q="{} | rate() by (span.user)", step="60s", **hour)),
        ("LogQL sum", get(f"{loki}/query", query=f"sum(count_over_time({a}[1h]))")),
        ("SQL join", get("/api/v1/sql", query="SELECT count(*) FROM spans a JOIN spans b USING (attributes)")),
        ("Tempo tag values", get("/api/v2/search/tag/span.user/values", limit=many, **hour)),
        ("PromQL series", get("/api/v1/series", **{"match[]": "load"})),
        ("Jaeger search", get("/jaeger/api/traces", service="shop", limit=200)),
        ("LogQL patterns", get(f"{loki}/patterns", query=a, **hour)),
        ("PromQL subquery", get("/api/v1/query", query="quantile_over_time(0.9, load[5m:1s])")),
        ("Jaeger dependencies", "/jaeger/api/dependencies"),
        ("TraceQL search", get("/api/search", q='{name="step 3"}', limit=20, **hour)),
        ("SQL count", get("/api/v1/sql", query="SELECT count(*) FROM logs")),
    ]


@contextlib.contextmanager
def cgroup(cap: int) -> Iterator[Path]:
    """Creates a memory cgroup without swap, and removes it at the end."""
    own = re.search(r"^\d+:memory:/(.*)$", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    if own:
        parent, limit, swap = Path("/sys/fs/cgroup/memory", own[1]), "memory.limit_in_bytes", "memory.swappiness"
    else:
        # In version 2, a cgroup with processes cannot have children with limits.
        parent, limit, swap = Path("/sys/fs/cgroup"), "memory.max", "memory.swap.max"
    group = parent / f"bonghwa-{os.getpid()}"
    group.mkdir()
    try:
        (group / limit).write_text(str(cap))
        if (group / swap).exists():
            (group / swap).write_text("0")
        yield group
    finally:
        group.rmdir()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


class Run:
    """One server, and the outcomes of its requests."""

    def __init__(self, binary: str, group: Path, directory: Path) -> None:
        self.port = free_port()
        self.log = directory / "server.log"
        command = [binary, "serve", f"--data-dir={directory / 'data'}", f"--http-listen=127.0.0.1:{self.port}"]
        command += [f"--{name}-listen=127.0.0.1:0" for name in ("grpc", "otlp-grpc", "otlp-http")]
        enter = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]
        settings = {f"BONGHWA_{key}": value for key, value in SETTINGS.items()}
        with self.log.open("w") as log:
            self.server = subprocess.Popen(enter + command, stderr=log, env=settings | dict(os.environ))
        self.seconds: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
        self.acked_lines: list[int] = []
        self.peak = 0
        self.end = float("inf")

    def is_alive(self) -> bool:
        return self.server.poll() is None

    def goes_on(self, pause: float = 0) -> bool:
        time.sleep(max(0, min(pause, self.end - time.monotonic())))
        return self.is_alive() and time.monotonic() < self.end

    def request(self, path: str, body: bytes | None = None) -> tuple[int, str]:
        """Returns the status and the start of the answer. The status is 0 if the connection broke."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=300)
        try:
            connection.request("GET" if body is None else "POST", path, body, {"content-type": "application/x-protobuf"})
            answer = connection.getresponse()
            start = answer.read(256 << 10)
            while answer.read(MIB):
                pass
            return (0, "the answer was cut") if answer.length else (answer.status, start.decode(errors="replace"))
        except http.client.IncompleteRead:
            return 0, "the answer was cut"
        except (OSError, http.client.HTTPException) as error:
            return 0, type(error).__name__
        finally:
            connection.close()

    def measure(self, name: str, path: str, body: bytes | None = None) -> int:
        begun = time.monotonic()
        status, text = self.request(path, body)
        limit = LIMIT.search(text)
        if status == 200:
            outcome = "answered"
        elif status in (400, 413, 422, 429, 503) and limit:
            outcome = f"{status} {limit[0]}"
        elif text == "the answer was cut":
            outcome = "cut while it was sent"
        else:
            outcome = f"FAILED {status} {text[:100]!r}"
        self.seconds[name, outcome].append(time.monotonic() - begun)
        return status

    def send(self, name: str, signal: str, payload: bytes, lines: int = 0) -> None:
        """Sends a payload, and retries as an SDK does."""
        body = payload.replace(TIME_MARK, struct.pack("<Q", time.time_ns())).replace(ID_MARK, os.urandom(8))
        while (status := self.measure(name, f"/v1/{signal}", body)) in (429, 503) and self.goes_on(1):
            pass
        if status == 200:
            self.acked_lines.append(lines)

    def watch_memory(self) -> None:
        while self.is_alive():
            with contextlib.suppress(OSError):
                found = re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{self.server.pid}/status").read_text())
                self.peak = max(self.peak, int(found[1]) * 1024 if found else 0)
            time.sleep(0.02)


def load(run: Run, minutes: float, readers: int) -> None:
    lines, traces, samples = logs("a", 5_000, 40), spans(2_000, one_trace=False), metrics(20_000)
    large_lines = 57 * MIB // 570
    large = logs("large", large_lines, 490)
    for _ in range(100):
        run.send("ingest logs", "logs", lines, 5_000)
    for _ in range(50):
        run.send("ingest spans", "traces", traces)
    run.send("ingest spans", "traces", spans(50_000, one_trace=True))
    run.send("ingest samples", "metrics", samples)

    turns = itertools.count()

    def ask() -> None:
        heavy = queries()
        run.measure(*heavy[next(turns) % len(heavy)])

    def repeat(pause: float, work: Callable[[], object]) -> None:
        work()
        while run.goes_on(pause):
            work()

    run.end = time.monotonic() + 60 * minutes
    loops: list[tuple[float, Callable[[], object]]] = [
        (1, lambda: run.send("ingest logs", "logs", lines, 5_000)),
        (1, lambda: run.send("ingest spans", "traces", traces)),
        (5, lambda: run.send("ingest samples", "metrics", samples)),
        (20, lambda: run.measure("flush", "/admin/flush", b"")),
        *4 * [(60, lambda: run.send(f"ingest {len(large) // MIB} MiB", "logs", large, large_lines))],
        *readers * [(0.2, ask)],
    ]
    with ThreadPoolExecutor(len(loops)) as threads:
        for ended in [threads.submit(repeat, *loop) for loop in loops]:
            ended.result()


def report(run: Run, cap: int) -> bool:
    """Prints the results, and returns whether the server passed."""
    print("| Request | Outcome | Count | Median, s | Longest, s |\n|---|---|---|---|---|")
    for (name, outcome), seconds in sorted(run.seconds.items()):
        print(f"| {name} | {outcome} | {len(seconds)} | {sorted(seconds)[len(seconds) // 2]:.1f} | {max(seconds):.1f} |")
    print("\n" + "".join(re.findall(r"memory budget.*\n", run.log.read_text())), end="")
    print(*re.findall(r"(?:WARN|ERROR) .{0,300}", run.log.read_text())[:10], sep="\n")
    print(f"cap: {cap // MIB} MiB; peak without the pages of files: {run.peak // MIB} MiB")
    if not run.is_alive():
        print(f"KILLED: the server ended with {run.server.returncode}")
        return False

    status, text = run.request("/api/v1/sql?query=SELECT+count(*)+AS+n+FROM+logs")
    stored, acked = json.loads(text)[0]["n"] if status == 200 else -1, sum(run.acked_lines)
    print(f"not killed; lines acked: {acked}, stored: {stored}")
    names = r"^bonghwa_(?:memory_ended_queries|compactor_jobs)_total.*$"
    print(*re.findall(names, run.request("/metrics")[1], re.MULTILINE), sep="\n")
    # A large request that was refused at the end may be stored in part.
    return stored >= acked and not any(outcome.startswith("FAILED") for _, outcome in run.seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True, help="the bonghwa program")
    parser.add_argument("--cap", type=int, default=512, help="the memory of the cgroup, in MB of 1,000,000 bytes")
    parser.add_argument("--minutes", type=float, default=10, help="the length of the load, after the first data")
    parser.add_argument("--readers", type=int, default=6, help="the number of queries at once")
    options = parser.parse_args()
    cap = options.cap * 1_000_000
    with cgroup(cap) as group, tempfile.TemporaryDirectory(prefix="bonghwa-small-") as directory:
        run = Run(options.binary, group, Path(directory))
        try:
            threading.Thread(target=run.watch_memory, daemon=True).start()
            while run.request("/ready")[0] != 200:
                if not run.goes_on(0.2):
                    sys.exit(f"the server did not start:\n{run.log.read_text()}")
            load(run, options.minutes, options.readers)
            return 0 if report(run, cap) else 1
        finally:
            run.server.kill()
            run.server.wait()


if __name__ == "__main__":
    sys.exit(main())
