"""Serves one table of ClickHouse over HTTP. Arguments: data directory, port, table name and definition."""

import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from chdb.session import Session


class Handler(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.answer(f"SELECT count() FROM {table}")

    def do_POST(self) -> None:
        self.answer(self.rfile.read(int(self.headers["content-length"])).decode())

    def answer(self, query: str) -> None:
        try:
            status, body = 200, session.query(query, "JSONCompactStringsEachRow").bytes()
        except RuntimeError as error:
            status, body = 500, str(error).encode()
        self.send_response_only(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


data, port, table, definition = sys.argv[1:]
with Session(data) as session:
    session.query("CREATE DATABASE IF NOT EXISTS bench")
    session.query("USE bench")
    session.query(f"CREATE TABLE IF NOT EXISTS {table} {definition}")
    # This cache remembers which granules matched a query. No server may reuse results here.
    session.query("SET use_query_condition_cache = 0, max_threads = 1")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()
