"""Servers with and without a default share a store, and neither sees a change in a workload.

`later` is pintle-kube with the table of tests/later_release, which has defaults in pod templates.
"""
import unittest

from rigs.harness import BINARY_DIR, PINTLE_KUBE, Plane, isolate, wait_for
from rigs.raw_store import RawStore

LATER = f"{BINARY_DIR}/tests/pintle-kube-later"
APPS = "/apis/apps/v1/namespaces/default"
PODS = "/api/v1/namespaces/default/pods"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
WORKLOADS = {"deployments": "d", "statefulsets": "s", "daemonsets": "n"}  # with their names
CONTROLLERS = "--controllers=deployment,replicaset,statefulset,daemonset"
MOUNT = {"name": "v", "mountPath": "/v"}
POD = {"containers": [{"name": "c", "image": "i:1", "volumeMounts": [MOUNT]}],
       "volumes": [{"name": "v"}], "tolerations": [{"operator": "Exists"}]}


def workload(name, **spec):
    return {"metadata": {"name": name}, "spec": {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": POD}, **spec}}


class Mixed(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        flags = ["--disable-admission-plugins=ServiceAccount"]
        cls.plane = cls.enterClassContext(Plane(flags))
        cls.earlier = cls.plane.api
        cls.later = cls.plane.start_apiserver(flags, [LATER, "apiserver"])[1]

    def test_an_update_without_a_change_writes_nothing(self):
        samples = {PODS: {"spec": POD},
                   JOBS: {"spec": {"template": {"spec": {**POD, "restartPolicy": "Never"}}}},
                   f"{APPS}/replicasets": workload("none", replicas=0)}
        servers = self.earlier, self.later
        for collection, sample in samples.items():
            for name, writer in zip("ab", servers):
                writer.ok("POST", collection, {**sample, "metadata": {"name": name}})
                path = f"{collection}/{name}"
                views = [server.ok("GET", path) for server in servers]
                self.assertEqual(["mountPropagation" in str(view["spec"]) for view in views],
                                 [False, True])
                for server, view in zip(servers, views):
                    self.assertEqual(server.ok("PUT", path, view), view)
                    self.assertEqual(server.ok("PATCH", path, {}), view)
                self.assertEqual(self.later.ok("PUT", path, views[0]), views[1])
                labelled = self.later.ok("PATCH", path, {"metadata": {"labels": {"a": "b"}}})
                self.assertEqual(labelled["metadata"]["generation"], 1)
                self.assertEqual(self.earlier.ok("GET", path)["spec"], views[0]["spec"])

    def test_the_defaults_of_1_37_are_served_but_not_stored(self):
        store = RawStore(self.plane.endpoints[0])
        drivers, sets = "/apis/storage.k8s.io/v1/csidrivers", f"{APPS}/statefulsets"
        driver = self.earlier.ok("POST", drivers, {"metadata": {"name": "d"}})
        self.assertIs(driver["spec"]["preventPodSchedulingIfMissing"], False)
        self.assertEqual(self.earlier.ok("GET", f"{drivers}/d"), driver)
        self.assertNotIn(b'"preventPodSchedulingIfMissing"', store.get("csidrivers/d"))
        self.earlier.ok("POST", sets, workload("plain", replicas=0))
        for number in 1, 3:
            rolling = {"updateStrategy": {"rollingUpdate": {"maxUnavailable": number}}}
            self.earlier.ok("PATCH", f"{sets}/plain", {"spec": rolling})
            got = self.earlier.ok("GET", f"{sets}/plain")
            self.assertEqual(got["spec"]["updateStrategy"]["rollingUpdate"],
                             {"partition": 0, "maxUnavailable": number})
            self.assertEqual(got["metadata"]["generation"], 1 + (number != 1))
            self.assertEqual(b'"maxUnavailable"' in store.get("statefulsets/default/plain"),
                             number != 1)

    def children(self):
        paths = PODS, f"{APPS}/replicasets", f"{APPS}/controllerrevisions"
        return {item["metadata"]["name"]: item["metadata"]["uid"] for path in paths
                for item in self.earlier.ok("GET", f"{path}?labelSelector=app+in+(d,s,n)")["items"]
                if "deletionTimestamp" not in item["metadata"]}

    def run_controllers(self, program, server, seconds):
        """They have seen each workload once a harmless change of its spec shows in its status."""
        manager = self.plane.run([
            program, "controller-manager", f"--kubeconfig={self.plane.write_kubeconfig(server)}",
            "--leader-elect=false", "--secure-port=0", CONTROLLERS])
        for plural, name in WORKLOADS.items():
            path = f"{APPS}/{plural}/{name}"
            changed = server.ok("PATCH", path, {"spec": {"minReadySeconds": seconds}})
            manager.wait_until(
                lambda at=path, wanted=changed["metadata"]["generation"]:
                server.ok("GET", at)["status"].get("observedGeneration") == wanted, path)
        return manager

    def test_controllers_of_either_release_roll_nothing_out(self):
        self.earlier.ok("POST", "/api/v1/nodes", {"metadata": {"name": "n"}})
        releases = [(PINTLE_KUBE, self.earlier), (LATER, self.later)]
        hashes = []
        for order in releases, releases[::-1]:
            for plural, name in WORKLOADS.items():
                order[0][1].ok("POST", f"{APPS}/{plural}", workload(name))
            manager = self.run_controllers(*order[0], 1)
            wait_for(lambda: len(self.children()) == 6, "three pods, and what names their template")
            before = self.children()
            manager.stop()
            self.run_controllers(*order[1], 2).stop()
            self.assertEqual(self.children(), before)
            hashes.append({name for name in before if len(name) == len("d-") + 10})
            self.assertEqual(len(hashes[-1]), 3)
            for path in *(f"{APPS}/{plural}" for plural in (
                    *WORKLOADS, "replicasets", "controllerrevisions")), PODS:
                self.earlier.ok("DELETE", path, {"gracePeriodSeconds": 0})
        self.assertEqual(hashes[0], hashes[1])


if __name__ == "__main__":
    isolate()
    unittest.main()
