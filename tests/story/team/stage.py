"""Runs Bonghwa, PostgreSQL, the Collector and the services for a team's day."""

import contextlib
import json
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

import team
from team import WORK, free_port

# The timers are shortened, so that the day takes minutes.
SILENCE, FORGET_AFTER, ERROR_WINDOW, REQUEST_WINDOW = 15, 180, 20, 24
# Messages link here. Nothing calls this address.
EXTERNAL_URL = "https://alarms.example.com"


class Stage(contextlib.ExitStack):
    """Everything that it starts ends with it."""

    def open(self, binary, collector, chat_url):
        self.binary = binary
        self.http_port, self.grpc_port, self.exporter_port = free_port(), free_port(), free_port()
        self.data = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.database = self.enter_context(team.postgres())
        self.configure(chat_url, [f"127.0.0.1:{self.exporter_port}"] if collector else [])
        self.start_bonghwa()
        self.endpoint = f"http://127.0.0.1:{self.start_collector(collector) if collector else self.http_port}"

    def configure(self, chat_url, exporters):
        jobs = [{"job_name": "otel-collector", "static_configs": [{"targets": exporters}]}]
        scrape = {"global": {"scrape_interval": "5s"}, "scrape_configs": jobs}
        rule = {"alert": "QueueIsLong", "expr": "queue_length > 100", "for": "20s"}
        rules = {"groups": [{"name": "own", "interval": "1s", "rules": [rule]}]}
        telegram = {"bot_token_file": self.file("token", "1:a"), "chat_id": 7, "api_url": chat_url}
        pack = {
            "error_window": f"{ERROR_WINDOW}s",
            "request_window": f"{REQUEST_WINDOW}s",
            # A new JVM is slow, and the cause needs 100 of its requests while the alert fires.
            "overrides": [{"service": "orders", "error_window": "60s"}],
        }
        config = {
            "data_dir": str(self.data / "data"),
            "tenancy": "single",
            "external_url": EXTERNAL_URL,
            "ruler": {"telegram": telegram, "pack": pack, "rules": self.file("rules.yml", json.dumps(rules))},
            "metrics": {"push_up": {"min_silence": f"{SILENCE}s", "forget_after": f"{FORGET_AFTER}s"}},
            "scrape": {"config": self.file("scrape.json", json.dumps(scrape))},
        }
        listen = {
            "http_listen": self.http_port,
            "otlp_grpc_listen": self.grpc_port,
            "otlp_http_listen": free_port(),
            "grpc_listen": free_port(),
        }
        config |= {key: f"127.0.0.1:{port}" for key, port in listen.items()}
        self.config = self.file("bonghwa.json", json.dumps(config))

    def file(self, name, text):
        (self.data / name).write_text(text)
        return str(self.data / name)

    def spawn(self, arguments, name, port):
        with (WORK / f"{name}.log").open("a") as log:
            process = subprocess.Popen(arguments, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        team.wait_for(port, process)
        return process

    def start_bonghwa(self):
        self.bonghwa = self.spawn([self.binary, "serve", "--config", self.config], "bonghwa", self.http_port)
        while self.bonghwa.poll() is None:
            with contextlib.suppress(OSError):
                self.ask("/ready")
                return
            time.sleep(0.2)

    def start_collector(self, program):
        """Starts the Collector that was set up for Tempo, Prometheus and Loki. Returns its port."""
        port = free_port()
        config = (team.HERE.parent / "collector.yaml").read_text()
        for name, own in [("OTLP", port), ("PROMETHEUS", self.exporter_port), ("TEMPO", self.grpc_port)]:
            config = config.replace(f"@{name}@", f"127.0.0.1:{own}")
        path = self.file("collector.yaml", config.replace("@LOKI@", f"http://127.0.0.1:{self.http_port}"))
        self.spawn([program, f"--config={path}"], "collector", port)
        return port

    def start(self, service, name, release="1.0.0", environment="prod", resource=(), wait=True, **settings):
        """Starts an instance of a service under a name. Returns its process and its port."""
        port = free_port()
        attributes = [f"service.version={release}", f"deployment.environment.name={environment}", *resource]
        settings |= {
            "PORT": str(port),
            "DATABASE_URL": team.url_of(self.database),
            "OTEL_METRIC_EXPORT_INTERVAL": "4000",
            "OTEL_BSP_SCHEDULE_DELAY": "1000",
            "OTEL_RESOURCE_ATTRIBUTES": ",".join(attributes),
        }
        arguments = team.command(service, release, port, self.database)
        process = self.enter_context(team.running(arguments, name, release, self.endpoint, **settings))
        if wait:
            team.wait_for(port, process)
        return process, port

    def sql(self, statement):
        subprocess.run(["psql", "-q", team.url_of(self.database), "-c", statement], check=True)

    def ask(self, path, body=None):
        """Sends a request to Bonghwa, and returns the answer."""
        url = f"http://127.0.0.1:{self.http_port}{path.removeprefix(EXTERNAL_URL)}"
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(url, data, {"content-type": "application/json"})
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read().decode()

    def log(self, line, age=0, **fields):
        record = {"timeUnixNano": int((time.time() - age) * 1e9), "body": {"stringValue": line}} | fields
        logs = {"resource": resource_of("by-hand"), "scopeLogs": [{"logRecords": [record]}]}
        self.ask("/v1/logs", {"resourceLogs": [logs]})

    def push(self, service, line):
        stream = {"stream": {"app": service}, "values": [[str(time.time_ns()), line]]}
        self.ask("/loki/api/v1/push", {"streams": [stream]})

    def gauge(self, services, name, value):
        metric = {"name": name, "gauge": {"dataPoints": [{"timeUnixNano": time.time_ns(), "asInt": value}]}}
        metrics = [{"resource": resource_of(one), "scopeMetrics": [{"metrics": [metric]}]} for one in services]
        self.ask("/v1/metrics", {"resourceMetrics": metrics})


def resource_of(service):
    return {"attributes": [{"key": "service.name", "value": {"stringValue": service}}]}
