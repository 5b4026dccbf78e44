"""Installs the chart, and breaks and changes the cluster under load. Prints a row for each event.

The namespace must exist, and hold the secrets that the values name. The values must name an image, and an object
store with an empty prefix. The test removes the release `bonghwa` and its volumes from that namespace.
"""

import argparse
import json
import sys
import time
from pathlib import Path

from release import NAME, Release, until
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
    down = f"{NAME}-ingester-0"
    release.kubectl("set", "image", f"pod/{down}", "bonghwa=localhost/missing")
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
    release.call("api:7800", "/admin/flush", b"")
    # The silence is in the next backup.
    time.sleep(65)
    release.uninstall()
    release.upgrade({"meta.restore": "true"})
    until("the silence is back", lambda: "moving house" in release.call("api:7800", "/api/v2/silences"))


# Each event's name, what it does, whether it runs under load, and whether it is a rollout.
EVENTS = [
    ("upgrade", upgrade, True, True),
    ("single-to-cluster", single_to_cluster, True, False),
    ("rollout", restart_all, True, True),
    ("meta-loses-volume", lose_volume("meta-1"), True, False),
    ("ingester-loses-volume", lose_volume("ingester-1"), True, False),
    ("rollout-with-a-pod-down", rollout_with_a_pod_down, True, True),
    ("ingesters-3-5-3", scale("ingester.replicas", 5, 3), True, False),
    ("meta-3-1-3-5-3", scale("meta.replicas", 1, 3, 5, 3), True, False),
    ("all-volumes-lost", lose_everything, False, False),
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
