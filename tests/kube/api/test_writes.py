"""Simultaneous writes through two API servers, allocations, and bodies as editors save them."""
import json
import unittest
from concurrent.futures import ThreadPoolExecutor

from rigs.harness import Client, Plane, upstream, wait_for

BASE = "/api/v1/namespaces/default"
ADDRESSES = "/apis/networking.k8s.io/v1/ipaddresses"
FLAGS = ["--service-cluster-ip-range=10.0.0.0/27,fd00::/112",
         "--service-node-port-range=30000-30019", "--disable-admission-plugins=ServiceAccount"]


def service(name, node_port=0, **spec):
    ports = [{"port": 80, "nodePort": node_port}]
    return {"metadata": {"name": name, "labels": {"test": ""}}, "spec": {"ports": ports, **spec}}


class Writes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(FLAGS))
        cls.api = cls.plane.api
        cls.apis = [cls.api, cls.plane.start_apiserver(FLAGS)[1]]
        wait_for(lambda: cls.api.call("GET", f"{BASE}/services/kubernetes")[0] == 200)

    def tearDown(self):
        self.api.ok("DELETE", f"{BASE}/services?labelSelector=test")
        self.assertEqual(self.claimed(), {"10.0.0.1"})

    def claimed(self):
        return {item["metadata"]["name"] for item in self.api.ok("GET", ADDRESSES)["items"]}

    def at_once(self, requests):
        """Returns the bodies of the successes and of the failures."""
        with ThreadPoolExecutor(12) as pool:
            answers = list(pool.map(
                lambda pair: self.apis[pair[0] % 2].call(*pair[1]), enumerate(requests)))
        return ([body for status, body in answers if status < 300],
                [body for status, body in answers if status >= 300])

    def test_no_patch_is_lost(self):
        self.api.ok("POST", f"{BASE}/configmaps", {"metadata": {"name": "patched"}})
        path = f"{BASE}/configmaps/patched"
        _, failures = self.at_once(("PATCH", path, {"data": {f"k{i}": ""}}) for i in range(60))
        self.assertEqual(failures, [])
        self.assertEqual(len(self.api.ok("GET", path)["data"]), 60)

    def test_a_config_map_fits_the_store_however_json_escapes_it(self):
        data = {"page.xml": "<a>é</a>\n" * 60_000, "empty": ""}
        stored = self.api.ok("POST", f"{BASE}/configmaps", {
            "metadata": {"name": "escaped"}, "data": data, "binaryData": {"bytes": "AP8="}})
        path = f"{BASE}/configmaps/escaped"
        self.assertTrue(stored["data"] == data)
        self.assertTrue(self.apis[1].ok("GET", path) == stored)
        self.assertEqual(self.api.ok("PATCH", path, {"data": {}})["metadata"], stored["metadata"])
        self.api.ok("DELETE", path)

    def test_other_kinds_fit_the_store_as_they_do_in_protobuf(self):
        peers = [{"ipBlock": {"cidr": f"10.{i >> 8}.{i & 255}.0/24"}} for i in range(45_000)]
        for path, note, field, content in [
                (f"{BASE}/secrets", "x" * 200_000, "data", {"a": "AAAA" * 349_525}),
                ("/apis/networking.k8s.io/v1/namespaces/default/networkpolicies", "", "spec",
                 {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"from": peers}]})]:
            self.api.ok("POST", path, {
                "metadata": {"name": "large", "annotations": {"note": note}}, field: content})
            self.assertTrue(self.apis[1].ok("GET", f"{path}/large")[field] == content)

    def test_only_patches_through_a_generic_map_take_a_whole_number_with_a_point(self):
        template = {"metadata": {"labels": {"a": "b"}},
                    "spec": {"containers": [{"name": "c", "image": "i"}]}}
        self.api.ok("POST", f"{BASE}/replicationcontrollers",
                    {"metadata": {"name": "point"}, "spec": {"template": template}})
        for subtype, replicas, code in [
                ("strategic-merge-patch+json", 2.0, 200), ("strategic-merge-patch+json", 2.5, 422),
                ("apply-patch+yaml", 3.0, 200), ("merge-patch+json", 4.0, 422)]:
            query = "?fieldManager=a&force=true" if "apply" in subtype else ""
            body = {"apiVersion": "v1", "kind": "ReplicationController",
                    "metadata": {"name": "point"}, "spec": {"replicas": replicas}}
            status, _ = self.api.call("PATCH", f"{BASE}/replicationcontrollers/point{query}", body,
                                      {"Content-Type": f"application/{subtype}"})
            self.assertEqual(status, code, (subtype, replicas))

    def test_a_refused_patch_does_not_show_a_secret(self):
        self.api.ok("POST", f"{BASE}/secrets", {"metadata": {"name": "s"}, "data": {"a": "c2Vj"}})
        status, answer = self.api.call("PATCH", f"{BASE}/secrets/s", {"immutable": "yes"})
        self.assertEqual(status, 422)
        self.assertNotIn("c2Vj", str(answer))

    def test_one_update_of_a_version_wins(self):
        stored = self.api.ok("POST", f"{BASE}/configmaps", {"metadata": {"name": "updated"}})
        _, failures = self.at_once(
            ("PUT", f"{BASE}/configmaps/updated", {**stored, "data": {"by": str(i)}})
            for i in range(12))
        self.assertEqual([failure["reason"] for failure in failures], ["Conflict"] * 11)

    def test_the_last_finalizer_removes_the_object(self):
        names = [f"example.com/f{i}" for i in range(12)]
        path = f"{BASE}/services/held"
        self.api.ok("POST", f"{BASE}/services", service("held"))
        self.api.ok("PATCH", path, {"metadata": {"finalizers": names}})
        self.assertIn(self.api.ok("DELETE", path)["spec"]["clusterIP"], self.claimed())
        _, failures = self.at_once(
            ("PATCH", path, {"metadata": {"$deleteFromPrimitiveList/finalizers": [name]}},
             {"Content-Type": "application/strategic-merge-patch+json"}) for name in names)
        self.assertEqual(failures, [])
        self.assertEqual(self.api.call("GET", path)[0], 404)

    def test_each_node_port_is_given_once_and_comes_back(self):
        for _ in range(2):
            made, failures = self.at_once(
                ("POST", f"{BASE}/services", service(f"s{i}", type="NodePort")) for i in range(24))
            ports = sorted(item["spec"]["ports"][0]["nodePort"] for item in made)
            self.assertEqual(ports, list(range(30000, 30020)))
            for failure in failures:
                self.assertIn("nodePort: range is full", failure["message"])
            self.assertEqual(len(self.claimed()), 21)
            self.tearDown()

    def test_each_address_is_given_once(self):
        made, _ = self.at_once(("POST", f"{BASE}/services", service(f"s{i}")) for i in range(33))
        self.assertCountEqual([item["spec"]["clusterIP"] for item in made],
                              [f"10.0.0.{i}" for i in range(2, 31)])

    def test_an_address_that_one_server_freed_is_free_on_the_other(self):
        for api in self.apis * 4:
            api.ok("POST", f"{BASE}/services", service("fixed", clusterIP="10.0.0.9"))
            api.ok("DELETE", f"{BASE}/services/fixed")

    def test_an_address_without_its_object_stays_taken(self):
        self.api.ok("POST", f"{BASE}/services", service("old", clusterIP="10.0.0.9"))
        self.api.ok("DELETE", f"{ADDRESSES}/10.0.0.9")
        _, answer = self.api.call("POST", f"{BASE}/services", service("new", clusterIP="10.0.0.9"))
        self.assertIn("already allocated", answer["message"])

    def test_claims_follow_the_families_and_the_type(self):
        self.api.ok("POST", f"{BASE}/services", service("dual", ipFamilies=["IPv6"]))
        for change, families in [
            ({"ipFamilyPolicy": "RequireDualStack"}, ["IPv6", "IPv4"]),
            ({"ipFamilyPolicy": "SingleStack"}, ["IPv6"]),
            ({"type": "ExternalName", "externalName": "example.com"}, []),
            ({"type": "ClusterIP", "ipFamilyPolicy": "PreferDualStack"}, ["IPv4", "IPv6"]),
        ]:
            spec = self.api.ok("PATCH", f"{BASE}/services/dual", {"spec": change})["spec"]
            self.assertEqual(spec.get("ipFamilies", []), families)
            self.assertEqual(len(spec.get("clusterIPs", [])), len(families))
            self.assertEqual(self.claimed(), {"10.0.0.1", *spec.get("clusterIPs", [])})

    def test_evictions_do_not_overdraw_a_budget(self):
        names = [f"p{i}" for i in range(10)]
        running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        for name in names:
            spec = {"containers": [{"name": "c", "image": "i"}]}
            self.api.ok("POST", f"{BASE}/pods", {"metadata": {"name": name}, "spec": spec})
            self.api.ok("PATCH", f"{BASE}/pods/{name}/status", {"status": running})
        budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
        self.api.ok("POST", budgets, {"metadata": {"name": "b"}, "spec": {"selector": {}}})
        self.api.ok("PATCH", f"{budgets}/b/status",
                    {"status": {"observedGeneration": 1, "disruptionsAllowed": 3}})
        _, failures = self.at_once(
            ("POST", f"{BASE}/pods/{name}/eviction", {"metadata": {"name": name}})
            for name in names)
        self.assertEqual([failure["code"] for failure in failures], [429] * 7)
        self.assertEqual(len(self.api.ok("GET", f"{BASE}/pods")["items"]), 7)

    def test_parts_of_a_device_claim_need_further_rights(self):
        claims = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
        request = {"name": "r", "exactly": {"deviceClassName": "gpu", "adminAccess": True}}
        claim = {"metadata": {"name": "c"}, "spec": {"devices": {"requests": [request]}}}
        self.assertIn("requests[0].adminAccess", self.api.call("POST", claims, claim)[1]["message"])
        label = {"resource.kubernetes.io/admin-access": "true"}
        self.api.ok("PATCH", BASE, {"metadata": {"labels": label}})
        self.api.ok("POST", claims, claim)

        def grant(name, verb):
            rbac, named = "/apis/rbac.authorization.k8s.io/v1", {"metadata": {"name": name}}
            rule = {"apiGroups": ["*"], "resources": [f"resourceclaims/{name}"], "verbs": [verb]}
            self.api.ok("POST", f"{rbac}/clusterroles", {**named, "rules": [rule]})
            self.api.ok("POST", f"{rbac}/clusterrolebindings", {
                **named, "roleRef": {"kind": "ClusterRole", "name": name},
                "subjects": [{"kind": "User", "name": "alice"}]})

        grant("status", "patch")
        alice = Client(self.api.port, "alice-token")
        device = {"driver": "example.com", "pool": "p", "device": "d"}
        allocation = {"devices": {"results": [{"request": "r", **device}]}}
        for name, verb, status in [("binding", "patch", {"allocation": allocation}),
                                   ("driver", "arbitrary-node:patch", {"devices": [device]})]:
            patch = "PATCH", f"{claims}/c/status", {"status": status}
            self.assertIn(f'resource="resourceclaims/{name}"', alice.call(*patch)[1]["message"])
            grant(name, verb)
            alice.ok(*patch)

    def test_a_body_may_have_a_byte_order_mark_and_crlf(self):
        body = {"metadata": {"generateName": "saved-"}, "data": {"a": "ü"}}
        text = json.dumps(body, indent=1, ensure_ascii=False).replace("\n", "\r\n")
        for encoding in "utf-8-sig", "utf-16":
            for media in "application/json", "application/yaml":
                stored = self.api.ok(
                    "POST", f"{BASE}/configmaps", text.encode(encoding), {"Content-Type": media})
                self.assertEqual(stored["data"], body["data"])


class BesideUpstream(unittest.TestCase):
    def test_both_servers_respect_the_claims_of_the_other(self):
        program = upstream("kube-apiserver")
        with Plane() as plane:
            real = plane.start_apiserver(["--endpoint-reconciler-type=none"], [program])[1]
            for i, (first, second) in enumerate([(plane.api, real), (real, plane.api)]):
                port = {"node_port": 30100 + i, "type": "NodePort"}
                address = {"clusterIP": f"10.0.0.{5 + i}"}
                first.ok("POST", f"{BASE}/services", service(f"s{i}", **port, **address))
                for spec in port, address:
                    _, answer = second.call("POST", f"{BASE}/services", service("late", **spec))
                    self.assertIn("already allocated", answer["message"])
                second.ok("DELETE", f"{BASE}/services/s{i}")
                first.ok("POST", f"{BASE}/services", service(f"s{i}", **port, **address))


if __name__ == "__main__":
    unittest.main()
