"""Objects as an earlier Kubernetes left them in the store. kube-apiserver passes these too."""
import json
import unittest

from rigs.harness import Plane, isolate, wait_for
from rigs.raw_store import RawStore, envelope, field, stored

CORE = "/api/v1/namespaces/default"
ADDRESSES = "/apis/networking.k8s.io/v1/ipaddresses"
INGRESSES = "/apis/networking.k8s.io/v1/namespaces/default/ingresses"


class Stored(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        plane = cls.enterClassContext(Plane())
        cls.api, cls.store = plane.api, RawStore(plane.endpoints[0])

    def test_an_old_service_can_be_updated_and_gets_its_ip_address(self):
        service = stored("v1", "Service", "old",
                         spec={"clusterIP": "10.0.0.11", "ports": [{"port": 81}]})
        self.store.put("services/specs/default/old", service)
        spec = self.api.ok("PUT", f"{CORE}/services/old", service)["spec"]
        self.assertEqual((spec["clusterIPs"], spec["ipFamilies"]), (["10.0.0.11"], ["IPv4"]))
        path = f"{ADDRESSES}/10.0.0.11"
        wait_for(lambda: self.api.call("GET", path)[0] == 200, "the IPAddress")
        self.assertEqual(self.api.ok("GET", path)["spec"]["parentRef"],
                         {"resource": "services", "namespace": "default", "name": "old"})
        self.api.ok("DELETE", f"{CORE}/services/old")
        wait_for(lambda: self.api.call("GET", path)[0] == 404, "its release")

    def test_an_old_claim_has_both_data_sources(self):
        source = {"apiGroup": None, "kind": "PersistentVolumeClaim", "name": "other"}
        claim = stored("v1", "PersistentVolumeClaim", "old", spec={"dataSource": source})
        self.store.put("persistentvolumeclaims/default/old", claim)
        spec = self.api.ok("GET", f"{CORE}/persistentvolumeclaims/old")["spec"]
        self.assertEqual(spec["dataSourceRef"], source)

    def test_gets_selections_and_watches_show_the_same_converted_object(self):
        since = self.api.ok("GET", INGRESSES)["metadata"]["resourceVersion"]
        backend = field(1, "web") + field(2, b"\x08\x00\x10\x50")  # the port 80
        label = field(11, field(1, "a"), field(2, "b"))
        self.store.put("ingress/default/old", envelope(
            "extensions/v1beta1", "Ingress", field(2, field(1, backend)),
            field(1, field(1, "old"), field(3, "default"), label)))
        got = self.api.ok("GET", f"{INGRESSES}/old")
        self.assertEqual(got["spec"],
                         {"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}})
        selection = f"{INGRESSES}?labelSelector=a%3Db"
        self.assertEqual([item["spec"] for item in self.api.ok("GET", selection)["items"]],
                         [got["spec"]])
        with self.api.open("GET", f"{selection}&watch=1&resourceVersion={since}") as watch:
            self.assertEqual(json.loads(watch.readline()), {"type": "ADDED", "object": got})

    def test_a_selector_sees_what_the_old_version_has_by_default(self):
        self.store.put("replicasets/default/old", stored(
            "extensions/v1beta1", "ReplicaSet", "old",
            spec={"template": {"metadata": {"labels": {"app": "web"}}}}))
        items = self.api.ok("GET", "/apis/apps/v1/replicasets?labelSelector=app%3Dweb")["items"]
        self.assertEqual([item["spec"]["selector"] for item in items],
                         [{"matchLabels": {"app": "web"}}])

    def test_an_update_without_a_change_rewrites_an_old_version_once(self):
        path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/old"
        self.store.put("leases/default/old", stored("coordination.k8s.io/v1beta1", "Lease", "old"))
        first = self.api.ok("PATCH", path, {})
        self.assertNotIn(b"v1beta1", self.store.get("leases/default/old"))
        self.assertEqual(self.api.ok("PATCH", path, {}), first)

    def test_an_unknown_version_is_an_error(self):
        self.store.put("cronjobs/default/odd", stored("batch/v2alpha9", "CronJob", "odd"))
        self.addCleanup(self.store.delete, "cronjobs/default/odd")
        status, answer = self.api.call("GET", "/apis/batch/v1/namespaces/default/cronjobs/odd")
        self.assertEqual(status, 500)
        self.assertIn('no kind "CronJob" is registered for version "batch/v2alpha9"',
                      answer["message"])


if __name__ == "__main__":
    isolate()
    unittest.main()
