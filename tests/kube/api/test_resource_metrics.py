"""--resource-metrics against mock kubelets."""
import datetime
import json
import subprocess
import threading
import unittest

from rigs.harness import Client, Plane, isolate, upstream, wait_for
from rigs.mock_server import MockServer

METRICS = "/apis/metrics.k8s.io/v1beta1"
API_SERVICE = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io"
AGGREGATED = {"Accept": "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"}
FLAGS = ["--disable-admission-plugins=ServiceAccount"]


def load(nano_cores, exact):
    """With `exact` as from Pintle's kubelet, whose own rate may be old. Else as upstream's."""
    now = datetime.datetime.now(datetime.timezone.utc)
    micros = (now - datetime.datetime(2026, 1, 1, tzinfo=datetime.timezone.utc)) // (
        datetime.timedelta(microseconds=1))
    return {"startTime": "2020-01-01T00:00:00Z", "memory": {"workingSetBytes": 3 << 20}, "cpu": {
        "time": now.strftime("%Y-%m-%dT%H:%M:%S.%fZ" if exact else "%Y-%m-%dT%H:%M:%SZ"),
        "usageNanoCores": 1 if exact else nano_cores,
        "usageCoreNanoSeconds": micros * nano_cores // 10**6 + 10**18}}


class Metrics(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(["--resource-metrics", *FLAGS]))
        cls.api = cls.plane.api
        cls.pods = {}
        for name in "ours", "theirs":
            cls.add_node(name, lambda call, name=name: cls.summarize(call, name))
        for namespace, name, node in [("default", "web", "ours"), ("default", "db", "theirs"),
                                      ("kube-system", "dns", "ours")]:
            cls.pods[cls.add_pod(namespace, name, node)] = node
        cls.add_pod("default", "unknown", "ours")
        wait_for(lambda: len(cls.api.ok("GET", f"{METRICS}/nodes")["items"]) == 2)

    @classmethod
    def summarize(cls, call, node):
        exact = node == "ours"
        containers = [{"name": name, **load(250_000_000, exact)} for name in ("main", "side")]
        # Each kubelet also claims the other's pods, with other figures.
        pods = [{"podRef": {"uid": uid},
                 "containers": containers if own == node else [{"name": "lie", **load(1, exact)}]}
                for uid, own in cls.pods.items()]
        call.reply({"node": load(1_500_000_000, exact), "pods": pods})

    @classmethod
    def add_node(cls, name, respond, group="good"):
        kubelet = cls.enterClassContext(MockServer(certificate=f"{cls.plane.dir}/api"))
        kubelet.respond = respond
        cls.api.ok("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {"group": group}}, "status": {
                "capacity": {"cpu": "3", "memory": "6Mi"},
                "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet.port}}}})

    @classmethod
    def add_pod(cls, namespace, name, node):
        path = f"/api/v1/namespaces/{namespace}/pods"
        labels = {"app": name, **{f"l{i:060}": "v" * 60 for i in range(1200)}}  # a list is streamed
        cls.api.ok("POST", path, {"metadata": {"name": name, "labels": labels}, "spec": {
            "nodeName": node, "containers": [{"name": "main", "image": "web"}]}})
        running = cls.api.ok("PATCH", f"{path}/{name}/status", {"status": {"phase": "Running"}})
        return running["metadata"]["uid"]

    def names(self, path):
        return [item["metadata"]["name"] for item in self.api.ok("GET", METRICS + path)["items"]]

    def kubectl(self, *words):
        command = [upstream("kubectl"), f"--kubeconfig={self.plane.kubeconfig}",
                   f"--cache-dir={self.plane.dir}/cache", *words, "--no-headers"]
        output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
        return [" ".join(line.split()) for line in output.splitlines()]

    def test_objects_selectors_and_refusals(self):
        for name in "web", "db":
            item = self.api.ok("GET", f"{METRICS}/namespaces/default/pods/{name}")
            self.assertEqual(item["kind"], "PodMetrics")
            self.assertEqual(item["metadata"]["labels"]["app"], name)
            self.assertEqual([row["name"] for row in item["containers"]], ["main", "side"])
            self.assertEqual(item["containers"][0]["usage"], {"cpu": "250m", "memory": "3Mi"})
        self.assertEqual(self.names("/pods?limit=1"), ["db", "web", "dns"])
        self.assertEqual(self.names("/namespaces/default/pods?labelSelector=app!%3Ddb"), ["web"])
        self.assertEqual(self.names("/pods?fieldSelector=metadata.namespace!%3Ddefault"), ["dns"])
        self.assertEqual(self.names("/nodes?fieldSelector=metadata.name%3Dours"), ["ours"])
        for method, path, code in [
                ("GET", "/namespaces/default/pods/unknown", 404), ("GET", "/nodes/absent", 404),
                ("GET", "/pods?fieldSelector=spec.nodeName%3Dours", 400),
                ("GET", "/pods?labelSelector=%3D%3D", 400), ("GET", "/pods?watch=true", 405),
                ("DELETE", "/nodes/ours", 405), ("POST", "/nodes", 405)]:
            self.assertEqual(self.api.call(method, METRICS + path)[0], code, path)
        either = {"Accept": "application/vnd.kubernetes.protobuf, */*"}
        self.assertEqual(self.api.ok("GET", f"{METRICS}/nodes/ours", None, either)["usage"]["cpu"],
                         "1500m")
        alice = Client(self.api.port, "alice-token")
        self.assertEqual(alice.call("GET", f"{METRICS}/pods")[0], 403)
        self.assertIn("io.k8s.metrics.pkg.apis.metrics.v1beta1.PodMetrics",
                      self.api.ok("GET", f"/openapi/v3{METRICS}")["components"]["schemas"])

    def test_kubectl(self):
        self.assertEqual(self.kubectl("top", "node", "ours"), ["ours 1500m 50% 3Mi 50%"])
        self.assertEqual(self.kubectl("top", "pod"), ["db 500m 6Mi", "web 500m 6Mi"])
        self.assertEqual(self.kubectl("get", "podmetrics", "db"), ["db 500m 6Mi 15.000s"])

    def test_bad_kubelets_cost_only_their_own_figures(self):
        calls, release = [], threading.Event()
        self.addCleanup(release.set)
        self.add_node("silent", lambda call: (calls.append(call), release.wait()), "bad")
        self.add_node("garbled", lambda call: call.reply(b"<html>"), "bad")
        self.add_node("endless", lambda call: call.reply(b" " * (5 << 20)), "bad")
        self.assertEqual(calls, [])
        for _ in range(2):
            with self.api.open("GET", f"{METRICS}/nodes") as response:
                self.assertEqual(len(json.load(response)["items"]), 2)
                self.assertIn("from node endless and 2 more", response.headers["Warning"])
        wait_for(lambda: calls)
        self.api.ok("DELETE", "/api/v1/nodes?labelSelector=group%3Dbad")

    def freshness(self):
        groups = self.api.ok("GET", "/apis", None, AGGREGATED)["items"]
        return [version["freshness"] for group in groups for version in group["versions"]
                if group["metadata"]["name"] == "metrics.k8s.io"]

    def test_it_gives_way_to_another_server_and_goes_with_its_flag(self):
        wait_for(lambda: self.api.ok("GET", API_SERVICE)["status"].get("conditions"))
        self.assertEqual(self.freshness(), ["Current"])
        self.assertEqual([row["name"] for row in self.api.ok("GET", METRICS)["resources"]],
                         ["nodes", "pods"])
        service = {"namespace": "kube-system", "name": "metrics-server"}
        self.api.ok("PATCH", API_SERVICE, {"spec": {"service": service}})
        self.assertEqual(self.api.call("GET", f"{METRICS}/nodes")[0], 503)
        wait_for(lambda: self.freshness() == ["Stale"])
        self.api.ok("PATCH", API_SERVICE, {"spec": {"service": None}})
        self.assertEqual(self.freshness(), ["Current"])
        self.assertEqual(self.api.call("GET", f"{METRICS}/nodes")[0], 200)

        _, without = self.plane.start_apiserver(FLAGS)
        self.assertEqual(without.call("GET", f"{METRICS}/nodes")[0], 404)
        wait_for(lambda: without.call("GET", API_SERVICE)[0] == 404)


if __name__ == "__main__":
    isolate()
    unittest.main()
