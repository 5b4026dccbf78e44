"""Installs the chart, and breaks and changes the cluster under load. Prints a row for each event.

The namespace must exist, and hold the secrets that the values name. The values must name an image, and an object
store with an empty prefix. The test removes the release `bonghwa` and its volumes from that namespace.
"""

import argparse
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlencode

from release import NAME, Release, run, until
from senders import Senders

CHART = Path(__file__).resolve().parents[2] / "charts/bonghwa"
# The longest time that an ack may take during a rollout, in seconds.
ROLLOUT_WAIT = 3


def restart_all(release, wait=True):
    release.upgrade({"config.query.timeout": f"{100 + int(time.time()) % 100}s"}, wait=wait)


def upgrade(release):
    release.values.pop("image.tag", None)
    release.upgrade()


def single_to_cluster(release):
    release.upgrade({"preset": "cluster", "meta.restore": "true"})
    release.upgrade({"meta.restore": "false"})


def rollout_with_a_pod_down(release):
    down = release.hold_down("ingester-0")
    until("the pod is down", lambda: any(node["needed_by"] for node in release.ring()["nodes"]))
    restart_all(release, wait=False)

    def is_waiting():
        return "is needed by" in release.kubectl("logs", f"{NAME}-ingester-2")

    until("the next pod waits", is_waiting)
    time.sleep(20)
    assert is_waiting(), "the next pod has stopped"
    release.kubectl("delete", "pod", down)


def scale(key, *counts):
    def event(release):
        for count in counts:
            release.upgrade({key: count})
            until(f"the cluster is whole with {key}={count}", release.is_whole)

    return event


def scale_by_hand(release):
    release.kubectl("scale", f"statefulset/{NAME}-ingester", "--replicas=4")
    release.values["ingester.replicas"] = 4
    until("the cluster is whole with four ingesters", release.is_whole)
    is_helm_3 = run("helm", "version", "--short").startswith("v3")
    release.upgrade({"ingester.replicas": 3}, flags=[] if is_helm_3 else ["--force-conflicts"])


def lag_behind_a_large_catalog(release):
    # A compactor would merge the blocks, and so shrink the catalog.
    release.upgrade({"compactor.replicas": 0, "meta.resources.limits.memory": "1Gi"})
    down = release.hold_down("meta-1")

    # The catalog lists the attributes of each block: 3 MB for each of these.
    def record(number):
        keys = (f"{number}.{key}".ljust(300, "x") for key in range(1000))
        return {"attributes": [{"key": key, "value": {"intValue": 1}} for key in keys]}

    def add_block(first):
        records = [record(number) for number in range(first, first + 10)]
        wide = json.dumps({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}).encode()
        until("a write is taken", lambda: release.call("otlp:4318", "/v1/logs", wide, tenant="wide"))
        release.call("api:7800", "/admin/flush", b"")

    for first in range(0, 240, 10):
        add_block(first)

    # Meta trims its log after 5,000 commands. Then only a snapshot can bring the pod up to date.
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda _: release.call("api:7800", "/admin/limits/a", b"{}", method="PUT"), range(5100)))
    release.kubectl("delete", "pod", down)
    until("the pod has caught up", release.is_rolled_out)
    stored = release.kubectl("exec", down, "--", "grep", "RssAnon", "/proc/1/status")
    assert int(stored.split()[1]) > 64 * 1024, f"the pod cannot hold a catalog of 64 MiB: {stored}"


def lose_volume(pod):
    def event(release):
        def disk():
            return [node["id"] for node in release.ring()["nodes"] if node["name"] == f"{NAME}-{pod}"]

        lost = disk()
        release.lose_volume(pod)
        until("a new disk has the name", lambda: disk() not in ([], lost))

    return event


def lose_everything(release):
    silence = {
        "matchers": [{"name": "service", "value": "orders", "isRegex": False}],
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": "2099-01-01T00:00:00Z",
        "createdBy": "a test",
        "comment": "moving house",
    }
    release.upgrade({"alarms.enabled": "true"})
    until("a ruler answers", lambda: release.call("api:7800", "/api/v2/silences"))
    release.call("api:7800", "/api/v2/silences", json.dumps(silence).encode())
    rules = "/mimir/prometheus/config/v1/rules"
    release.call("api:7800", f"{rules}/shop", b"{name: orders, rules: [{alert: NoOrders, expr: vector(0) > 1}]}")

    values = [[str(time.time_ns() - 60 * 10**9), line] for line in ("card 4111", "kept")]
    lines = json.dumps({"streams": [{"stream": {"service_name": "bank"}, "values": values}]})
    release.call("otlp:4318", "/loki/api/v1/push", lines.encode(), tenant="bank")
    release.call("api:7800", "/admin/flush", b"")
    delete = urlencode({"query": '{service_name="bank"} |= "card"', "start": int(time.time()) - 3600})
    release.call("api:7800", f"/loki/api/v1/delete?{delete}", b"", tenant="bank")

    # The silence and the rule are in the next backup.
    time.sleep(65)
    release.uninstall()
    release.upgrade({"meta.restore": "true"})
    until("the silence is back", lambda: "moving house" in release.call("api:7800", "/api/v2/silences"))
    assert "NoOrders" in release.call("api:7800", rules), "the rule is lost"
    found = release.call("api:7800", "/api/v1/sql", b'{"query": "SELECT body FROM logs"}', tenant="bank")
    assert json.loads(found) == [{"body": "kept"}], found
    release.values["meta.restore"] = "false"


# Each event's name, what it does, whether it runs under load, and whether it is a rollout.
EVENTS = [
    ("upgrade", upgrade, True, True),
    ("single-to-cluster", single_to_cluster, True, False),
    ("rollout", restart_all, True, True),
    ("meta-loses-volume", lose_volume("meta-1"), True, False),
    ("ingester-loses-volume", lose_volume("ingester-1"), True, False),
    ("rollout-with-a-pod-down", rollout_with_a_pod_down, True, True),
    ("ingesters-3-5-3", scale("ingester.replicas", 5, 3), True, False),
    ("kubectl-scale", scale_by_hand, True, False),
    ("meta-3-1-3-5-3", scale("meta.replicas", 1, 3, 5, 3), True, False),
    ("all-volumes-lost", lose_everything, False, False),
    ("meta-lags-behind-72-MB", lag_behind_a_large_catalog, True, False),
]


def play(release, senders, name, event, under_load, is_rollout):
    """Prints the event's row, and returns whether it went well."""
    began = time.monotonic()
    senders.longest_wait = 0.0
    if under_load:
        senders.start()
    event(release)
    until("all pods are ready and up to date", release.is_rolled_out)
    until("the cluster is whole", release.is_whole)
    senders.stop()

    lost, doubled = senders.lost_and_doubled()
    took = time.monotonic() - began
    acked = sum(senders.acked.values())
    print(f"| {name} | {took:.0f} s | {acked} | {lost} | {doubled} | {senders.longest_wait:.1f} s |", flush=True)
    return lost == doubled == 0 and not (is_rollout and senders.longest_wait > ROLLOUT_WAIT)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--namespace", default="bonghwa-test")
    parser.add_argument("--values", action="append", required=True, help="a file of values; can be repeated")
    parser.add_argument("--from-chart", help="begin with a cluster of this earlier chart, instead of a single node")
    parser.add_argument("--from-tag", help="the image's tag for --from-chart")
    parser.add_argument("--only", nargs="*", choices=[name for name, *_ in EVENTS[2:]], help="the later events")
    arguments = parser.parse_args()

    release = Release(arguments.namespace, str(CHART), [str(CHART / "small.yaml"), *arguments.values])
    try:
        if arguments.from_chart:
            release.upgrade({"image.tag": arguments.from_tag}, chart=arguments.from_chart)
        else:
            release.upgrade({"preset": "single", "single.resources.requests.cpu": "100m"})
        first = EVENTS[0] if arguments.from_chart else EVENTS[1]
        later = [event for event in EVENTS[2:] if arguments.only is None or event[0] in arguments.only]

        print("| Event | Took | Acked so far | Lost | Doubled | Longest wait for an ack |\n|---|---|---|---|---|---|")
        senders = Senders(release)
        results = [play(release, senders, *event) for event in [first, *later]]
        # After an exception, the release stays for a look at its logs.
        release.uninstall()
    finally:
        release.close()
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
