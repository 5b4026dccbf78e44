"""Serves ClickHouse's table of logs over HTTP. Arguments: a data directory and a port."""

import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from chdb.session import Session

# The lean schema of the other benchmarks, with an index for each searched column.
TABLE = """CREATE TABLE IF NOT EXISTS logs (
    time DateTime64(9) CODEC(Delta, ZSTD(1)),
    observed_time DateTime64(9) CODEC(Delta, ZSTD(1)),
    trace_id FixedString(16) CODEC(ZSTD(1)),
    span_id FixedString(8) CODEC(ZSTD(1)),
    severity_number UInt8 CODEC(ZSTD(1)),
    severity LowCardinality(String) CODEC(ZSTD(1)),
    body String CODEC(ZSTD(1)),
    service LowCardinality(String) CODEC(ZSTD(1)),
    namespace LowCardinality(String) CODEC(ZSTD(1)),
    pod LowCardinality(String) CODEC(ZSTD(1)),
    host LowCardinality(String) CODEC(ZSTD(1)),
    route LowCardinality(String) CODEC(ZSTD(1)),
    client LowCardinality(String) CODEC(ZSTD(1)),
    payment String CODEC(ZSTD(1)),
    INDEX tokens body TYPE text(tokenizer = splitByNonAlpha),
    INDEX payments payment TYPE bloom_filter(0.001) GRANULARITY 1,
    INDEX times time TYPE minmax GRANULARITY 1
) ENGINE = MergeTree ORDER BY (service, time) SETTINGS old_parts_lifetime = 0"""


class Handler(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_GET(self):
        self.answer("SELECT count() FROM logs")

    def do_POST(self):
        self.answer(self.rfile.read(int(self.headers["content-length"])).decode())

    def answer(self, query):
        try:
            status, body = 200, session.query(query, "JSONCompactStringsEachRow").bytes()
        except Exception as error:
            status, body = 500, str(error).encode()
        self.send_response_only(status)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)


data, port = sys.argv[1:]
with Session(data) as session:
    session.query("CREATE DATABASE IF NOT EXISTS bench")
    session.query("USE bench")
    session.query(TABLE)
    # This cache remembers which granules matched a query. No server may reuse results here.
    session.query("SET use_query_condition_cache = 0, max_threads = 1")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
