"""A release of the chart in a namespace of its own, on the cluster that KUBECONFIG names."""

import json
import subprocess
import time
import urllib.request

NAME = "bonghwa"
PATIENCE = 600
NO_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until(what, check):
    """Repeats a check until it returns something true."""
    deadline = time.monotonic() + PATIENCE
    last = None
    while time.monotonic() < deadline:
        try:
            if last := check():
                return last
        except (OSError, KeyError, ValueError) as error:
            last = error
        time.sleep(1)
    raise AssertionError(f"not within {PATIENCE} s: {what} ({last})")


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise OSError(f"{' '.join(command)}: {done.stderr}")
    return done.stdout


class Release:
    def __init__(self, namespace, chart, files):
        self.namespace = namespace
        self.chart = chart
        self.files = files
        self.values = {}
        # Services are reached through the API server, so the test needs no route into the cluster.
        self.proxy = subprocess.Popen(["kubectl", "proxy", "--port=0"], stdout=subprocess.PIPE, text=True)
        self.address = self.proxy.stdout.readline().split()[-1]

    def close(self):
        self.proxy.terminate()

    def kubectl(self, *words):
        return run("kubectl", "-n", self.namespace, *words)

    def upgrade(self, values=None, chart=None, wait=True, flags=()):
        """Installs or upgrades the release. Values stay set for later upgrades."""
        self.values.update(values or {})
        flags = [*flags, *(f"--values={file}" for file in self.files)]
        flags += [f"--set={key}={value}" for key, value in self.values.items()]
        run("helm", "upgrade", "--install", NAME, chart or self.chart, "-n", self.namespace, *flags)
        if wait:
            until("all pods are ready and up to date", self.is_rolled_out)

    def uninstall(self):
        """Removes the release and all its volumes."""
        run("helm", "uninstall", NAME, "-n", self.namespace, "--ignore-not-found")
        until("all pods are gone", lambda: not self.objects("pods"))
        self.kubectl("delete", "pvc", "-l", f"app.kubernetes.io/instance={NAME}")

    def objects(self, kinds):
        listed = self.kubectl("get", kinds, "-l", f"app.kubernetes.io/instance={NAME}", "-o", "json")
        return json.loads(listed)["items"]

    def is_rolled_out(self):
        objects = self.objects("statefulsets,deployments,pods")
        for workload in (item for item in objects if item["kind"] != "Pod"):
            status = workload["status"]
            counts = [status.get(field, 0) for field in ("replicas", "updatedReplicas", "availableReplicas")]
            if status.get("observedGeneration") != workload["metadata"]["generation"]:
                return False
            if counts != [workload["spec"]["replicas"]] * 3:
                return False
        return not any("deletionTimestamp" in item["metadata"] for item in objects)

    def hold_down(self, pod):
        """Stops a pod until it is deleted. Returns its full name."""
        self.kubectl("set", "image", f"pod/{NAME}-{pod}", "bonghwa=localhost/missing")
        return f"{NAME}-{pod}"

    def lose_volume(self, pod):
        self.kubectl("delete", "pvc", f"data-{NAME}-{pod}", "--wait=false")
        self.kubectl("delete", "pod", f"{NAME}-{pod}")

    def call(self, service, path, body=None, timeout=30, tenant=None, method=None):
        """Sends a request to `otlp:4318` or `api:7800`, and returns the answer's text."""
        url = f"http://{self.address}/api/v1/namespaces/{self.namespace}/services/{NAME}-{service}/proxy{path}"
        headers = dict.fromkeys(("content-type", "accept"), "application/json")
        if tenant:
            headers["X-Scope-OrgID"] = tenant
        request = urllib.request.Request(url, body, headers, method=method)
        with NO_PROXY.open(request, timeout=timeout) as answer:
            return answer.read().decode()

    def ring(self):
        return json.loads(self.call("api:7800", "/ring"))

    def is_whole(self):
        """Whether meta has all its votes, and every partition three copies on running nodes."""
        ring = self.ring()
        running = {node["name"] for node in ring["nodes"] if node["state"] == "active"}
        voters = [m["name"] for m in ring["meta"] if m["reached"] and m["role"] != "joining"]
        metas = [f"{NAME}-meta-{number}" for number in range(self.values.get("meta.replicas", 3))]
        logs = [partition for partition in ring["partitions"] if partition["replicas"]]
        whole = [p for p in logs if p["state"] == "active" and len(running.intersection(p["replicas"])) == 3]
        wanted = 3 * self.values.get("ingester.replicas", 3)
        return sorted(voters) == metas and len(ring["meta"]) == len(metas) and len(whole) == len(logs) == wanted
