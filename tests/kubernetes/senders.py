"""Three pretend clusters that send numbered log lines. Like a Collector, each retries until it gets an ack."""

import json
import threading
import time

from release import until

CLUSTERS = ("seoul", "tokyo", "dublin")
LINES = 20
PAUSE = 0.25


class Senders:
    def __init__(self, release):
        self.release = release
        self.acked = dict.fromkeys(CLUSTERS, 0)
        self.longest_wait = 0.0
        self.stopping = threading.Event()
        self.threads = []

    def start(self):
        self.longest_wait = 0.0
        self.stopping.clear()
        self.threads = [threading.Thread(target=self.send, args=(name,), daemon=True) for name in CLUSTERS]
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.stopping.set()
        until("the last writes are acked", lambda: not any(thread.is_alive() for thread in self.threads))

    def send(self, cluster):
        while not self.stopping.wait(PAUSE):
            request = self.request(cluster)
            began = time.monotonic()
            while not self.is_acked(request):
                time.sleep(PAUSE)
            self.longest_wait = max(self.longest_wait, time.monotonic() - began)
            self.acked[cluster] += LINES

    def request(self, cluster):
        first = self.acked[cluster]
        now = str(time.time_ns())
        records = [{"timeUnixNano": now, "body": {"stringValue": f"{cluster} {first + n}"}} for n in range(LINES)]
        names = {"service.name": f"orders-{cluster}", "k8s.cluster.name": cluster}
        attributes = [{"key": key, "value": {"stringValue": value}} for key, value in names.items()]
        logs = {"resource": {"attributes": attributes}, "scopeLogs": [{"logRecords": records}]}
        return json.dumps({"resourceLogs": [logs]}).encode()

    def is_acked(self, request):
        try:
            self.release.call("otlp:4318", "/v1/logs", request, timeout=10)
        except OSError:
            return False
        return True

    def lost_and_doubled(self):
        """Counts the acked lines that no query finds, and those that are found twice."""
        query = json.dumps({"query": "SELECT count(*) AS found, count(DISTINCT body) AS different FROM logs"})

        def ask():
            return json.loads(self.release.call("api:7800", "/api/v1/sql", query.encode()))

        row = until("a query is answered", ask)[0]
        return sum(self.acked.values()) - row["different"], row["found"] - row["different"]
