"""Follows the links of `deploy/grafana` for a trace from Python to Java, and runs the queries of its dashboards.

Every query must return data. `tests/tests/chart/deploy.rs` tests the SQL dashboard.
"""

import argparse
import json
import math
import re
import time
from pathlib import Path

import requests
import yaml
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData
from storefront import buy

GRAFANA = Path(__file__).parents[2] / "deploy/grafana"
STEP = "2s"


class Source:
    """A provisioned data source."""

    def __init__(self, config):
        self.type, self.url, self.settings = config["type"], config["url"], config["jsonData"]
        self.url += {"prometheus": "/api/v1/", "loki": "/loki/api/v1/"}.get(self.type, "/api/")

    def get(self, path, **params):
        now = int(time.time())
        window = {} if self.type == "jaeger" else {"start": now - 600, "end": now + 2}
        answer = requests.get(self.url + path, params=window | params, timeout=60)
        assert answer.ok, f"{answer.url}: {answer.status_code} {answer.text}"
        return answer.json()

    def query(self, query):
        """Waits until a query returns data, and returns the series, streams or traces."""
        return eventually(query, lambda: self._results(query))

    def _results(self, query):
        if self.type != "tempo":
            results = self.get("query_range", query=query, step=STEP)["data"]["result"]
            return [r for r in results if "stream" in r or any(math.isfinite(float(v)) for _, v in r["values"])]
        if re.search(r"\| (rate|\w+_over_time)\(", query):
            series = self.get("metrics/query_range", q=query, step=STEP)["series"]
            return [s for s in series if any(sample.get("value") for sample in s["samples"])]
        return self.get("search", q=query)["traces"]

    def options(self, query):
        """Returns the values of a variable's query."""
        function, arguments = re.fullmatch(r"(\w+)\((.*)\)", query).groups()
        if function == "metrics":
            return [name for name in self.get("label/__name__/values")["data"] if re.search(arguments, name)]
        if function == "label_names":
            return self.get("labels", **{"match[]": f'{{__name__=~".*{arguments}.*"}}'})["data"]
        assert function == "label_values", query
        *selector, label = arguments.split(", ")
        return self.get(f"label/{label}/values", **{"match[]": selector})["data"]


def eventually(what, ask):
    deadline = time.monotonic() + 60
    while not (answer := ask()):
        assert time.monotonic() < deadline, f"no data: {what}"
        time.sleep(0.2)
    return answer


def fill(text, variables):
    """Replaces `$name`, `${name}` and `${name:regex}`. An unknown name is an error."""
    return re.sub(r"\$(\w+)|\$\{([\w.]+)(?::regex)?\}", lambda found: variables[found[1] or found[2]], text)


def opens(source, trace):
    """Checks that a trace has the spans of both services."""
    answer = json.dumps(source.get(f"v2/traces/{trace}" if source.type == "tempo" else f"traces/{trace}"))
    assert "POST /buy" in answer and "GET /trade" in answer, answer


def check_trace_view(tempo, trace):
    """Grafana reads a trace as protobuf, and crashes if a resource, a scope or a status is missing."""
    answer = requests.get(f"{tempo.url}traces/{trace}", headers={"accept": "application/protobuf"}, timeout=60)
    resources = TracesData.FromString(answer.content).resource_spans
    scopes = [scope for resource in resources for scope in resource.scope_spans]
    spans = [span for scope in scopes for span in scope.spans]
    assert len(spans) == 3, spans
    for field, messages in {"resource": resources, "scope": scopes, "status": spans}.items():
        assert all(message.HasField(field) for message in messages), f"a {field} is missing"


def check_links(sources, trace):
    tempo = sources["bonghwa-traces"]
    python = '{ resource.telemetry.sdk.language = "python" && kind = server }'
    java = '{ resource.telemetry.sdk.language = "java" && status = error }'
    # The other traces have no error, or do not start in Python.
    (found,) = tempo.query(f"{python} >> {java}")
    assert (found["traceID"].zfill(32), found["rootServiceName"]) == (trace, "storefront"), found
    (span,) = found["spanSets"][0]["spans"]
    assert not tempo.get("search", q=f"{python} > {java}")["traces"], "the client span is between the two"

    # From the span to its log line, and from the line back to the trace.
    for source in (tempo, sources["bonghwa-jaeger"]):
        opens(source, trace)
        link = source.settings["tracesToLogsV2"]
        loki = sources[link["datasourceUid"]]
        (stream,) = loki.query(fill(link["query"], {"__span.traceId": trace}))
        ((_, line),) = stream["values"]
        assert "No rate for" in line and stream["stream"]["span_id"] == span["spanID"], stream
        (field,) = loki.settings["derivedFields"]
        linked = fill(field["url"], {"__value.raw": stream["stream"][field["matcherRegex"]]})
        assert linked == trace, stream
        opens(sources[field["datasourceUid"]], linked)

    # From the span to the metrics of its service.
    link = tempo.settings["tracesToMetrics"]
    resource = {"service.name": "checkout"}
    tags = ", ".join(f'{tag["value"]}="{resource[tag["key"]]}"' for tag in link["tags"])
    for query in link["queries"]:
        series = sources[link["datasourceUid"]].query(fill(query["query"], {"__tags": tags}))
        assert {s["metric"]["span_name"] for s in series} == {"GET /trade"}, series


def check_exemplar(sources, source, query, trace):
    (link,) = source.settings["exemplarTraceIdDestinations"]

    def traces():
        series = source.get("query_exemplars", query=query)["data"]
        return [exemplar["labels"].get(link["name"]) for s in series for exemplar in s["exemplars"]]

    eventually(f"an exemplar of {query} with {link['name']}={trace}", lambda: trace in traces())
    opens(sources[link["datasourceUid"]], trace)


def check_service_graph(metrics):
    for name in ("total", "failed_total", "server_seconds_sum", "server_seconds_bucket"):
        edge = f'traces_service_graph_request_{name}{{client="storefront", server="checkout"}}'
        metrics.query(f"sum by (client, server) (rate({edge}[5m])) > 0")


def choose(sources, variable, variables):
    """Returns the value of a variable: the shop if that is an option, or else the first option."""
    if variable["type"] == "textbox":
        return variable["query"]
    query, pattern = fill(variable["query"], variables), variable.get("regex", "/(.*)/")[1:-1]
    options = eventually(query, lambda: sources[variable["datasource"]["uid"]].options(query))
    options = [found[1] for option in options if (found := re.search(pattern, option))]
    if variable["name"] == "service":
        assert "checkout" in options, f"{query}: {options}"
        return "checkout"
    return min(options)


def check_dashboard(sources, dashboard, trace):
    chosen, everything = {"__rate_interval": "2m", "__auto": STEP}, {}
    for variable in dashboard["templating"]["list"]:
        chosen[variable["name"]] = choose(sources, variable, chosen)
        if variable.get("includeAll"):
            everything[variable["name"]] = variable["allValue"]
    for panel in dashboard["panels"]:
        source = sources[panel["datasource"]["uid"]]
        for target in panel["targets"]:
            if target.get("queryType") == "serviceMap":
                check_service_graph(sources[source.settings["serviceMap"]["datasourceUid"]])
                continue
            for variables in (chosen, chosen | everything):
                query = fill(target["query" if source.type == "tempo" else "expr"], variables)
                results = source.query(query)
                for label in re.findall(r"\{\{(\w+)\}\}", fill(target.get("legendFormat", ""), variables)):
                    assert any(label in r["metric"] for r in results), f"{query}: no label {label} for the legend"
                if target.get("exemplar"):
                    check_exemplar(sources, source, query, trace)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("api", help="URL of Bonghwa")
    parser.add_argument("otlp", help="URL of OTLP over HTTP")
    parser.add_argument("shop", help="URL of the Spring Boot shop")
    args = parser.parse_args()
    text = json.dumps(yaml.safe_load((GRAFANA / "provisioning/datasources/bonghwa.yaml").read_text()))
    # Grafana replaces environment variables in this file, and `$$` with `$`.
    text = re.sub(r"\$(\$|\w+|\{.*?\})", lambda found: {"$": "$", "BONGHWA_API": args.api}[found[1]], text)
    sources = {config["uid"]: Source(config) for config in json.loads(text)["datasources"]}

    buy(args.otlp, args.shop, "daily")
    trace = buy(args.otlp, args.shop, "monthly")
    # The server's dashboard shows rejected records and flushes.
    without_ids = {"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "no ids"}]}]}]}
    requests.post(f"{args.api}/v1/traces", json=without_ids, timeout=60)
    requests.post(f"{args.api}/admin/flush", timeout=60).raise_for_status()

    check_links(sources, trace)
    files = [file for file in sorted(GRAFANA.glob("dashboards/*.json")) if file.stem != "sql"]
    assert files, "no dashboards"
    for file in files:
        check_dashboard(sources, json.loads(file.read_text()), trace)
        print(f"{file.name}: every query returns data")
    check_trace_view(sources["bonghwa-traces"], trace)


if __name__ == "__main__":
    main()
