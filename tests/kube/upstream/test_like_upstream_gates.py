"""Features behind default gates that no recorded script shows. kube-apiserver passes these too."""
import os
import unittest
from unittest import mock

from rigs.harness import Client, Plane, make_certificate, wait_for

PODS = "/api/v1/namespaces/default/pods"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
ZONE = "topology.kubernetes.io/zone"


def spec(**more):
    return {"containers": [{"name": "main", "image": "pause"}], **more}


class Gates(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())
        cls.api = cls.plane.api
        wait_for(lambda: cls.api.call("POST", "/api/v1/namespaces/default/serviceaccounts",
                                      {"metadata": {"name": "default"}})[0] == 201)
        cls.node = cls.api.ok("POST", "/api/v1/nodes", {
            "metadata": {"name": "one", "labels": {ZONE: "a", "topology.kubernetes.io/rack": "7"}},
            "status": {"allocatable": {"cpu": "4", "memory": "4Gi"}}})

    def pod(self, name, labels=None, query="", **more):
        return self.api.ok("POST", PODS + query,
                           {"metadata": {"name": name, "labels": labels}, "spec": spec(**more)})

    def test_a_certificate_can_name_the_uid_of_its_user(self):
        config = self.plane.root / "openssl.cnf"
        config.write_text("oid_section = oids\n[oids]\nuserUID = 1.3.6.1.4.1.57683.2\n")
        with mock.patch.dict(os.environ, OPENSSL_CONF=str(config)):
            stem = make_certificate(f"{self.plane.dir}/ann", "/CN=ann/userUID=u-17", self.plane.ca)
        user = Client(self.api.port, None, stem).ok("POST", REVIEW, {})["status"]["userInfo"]
        self.assertEqual((user["username"], user["uid"]), ("ann", "u-17"))

    def test_a_pod_gets_the_zone_of_its_node(self):
        wait_for(lambda: self.pod("tried", query="?dryRun=All", nodeName="one")["metadata"]
                 .get("labels") == {ZONE: "a"}, "admission to know the node")
        self.pod("bound", {ZONE: "forged"})
        self.api.ok("POST", f"{PODS}/bound/binding",
                    {"metadata": {"name": "bound"}, "target": {"kind": "Node", "name": "one"}})
        self.assertEqual(self.api.ok("GET", f"{PODS}/bound")["metadata"]["labels"], {ZONE: "a"})

    def test_a_binding_ends_a_nomination(self):
        self.pod("nominee")
        self.api.ok("PATCH", f"{PODS}/nominee/status", {"status": {"nominatedNodeName": "two"}})
        self.api.ok("POST", f"{PODS}/nominee/binding",
                    {"metadata": {"name": "nominee"}, "target": {"kind": "Node", "name": "one"}})
        self.assertNotIn("nominatedNodeName", self.api.ok("GET", f"{PODS}/nominee")["status"])

    def test_label_keys_become_parts_of_selectors(self):
        term = {"topologyKey": ZONE, "labelSelector": {}, "matchLabelKeys": ["app", "unset"]}
        rule = "requiredDuringSchedulingIgnoredDuringExecution"
        made = self.pod(
            "keys", {"app": "web", "team": "shop"},
            affinity={"podAffinity": {rule: [{**term, "mismatchLabelKeys": ["team"]}]}},
            topologySpreadConstraints=[{**term, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]
        )["spec"]
        same = {"key": "app", "operator": "In", "values": ["web"]}
        other = {"key": "team", "operator": "NotIn", "values": ["shop"]}
        self.assertEqual(made["affinity"]["podAffinity"][rule][0]["labelSelector"],
                         {"matchExpressions": [same, other]})
        self.assertEqual(made["topologySpreadConstraints"][0]["labelSelector"],
                         {"matchExpressions": [same]})

    def test_the_token_of_a_pod_names_its_node(self):
        self.pod("holder", nodeName="one")
        token = self.api.ok("POST", "/api/v1/namespaces/default/serviceaccounts/default/token", {
            "spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "holder"}}})
        client = Client(self.api.port, token["status"]["token"])
        extra = client.ok("POST", REVIEW, {})["status"]["userInfo"]["extra"]
        self.assertEqual(extra["authentication.kubernetes.io/node-name"], ["one"])
        self.assertEqual(extra["authentication.kubernetes.io/node-uid"],
                         [self.node["metadata"]["uid"]])

    def test_a_token_is_refused_for_an_account_with_another_uid(self):
        status, answer = self.api.call(
            "POST", "/api/v1/namespaces/default/serviceaccounts/default/token",
            {"metadata": {"uid": "0f0f0f0f-0000-4000-8000-000000000000"}, "spec": {}})
        self.assertEqual((status, answer["reason"]), (409, "Conflict"))

    def test_only_a_suspended_job_takes_other_resources_and_nodes(self):
        changes = [{"nodeSelector": {ZONE: "a"}},
                   spec(containers=[{"name": "main", "image": "pause",
                                     "resources": {"requests": {"cpu": "2"}}}])]
        for name, expected in ("suspended", 200), ("running", 422):
            self.api.ok("POST", JOBS, {"metadata": {"name": name}, "spec": {
                "suspend": name == "suspended", "template": {"spec": spec(restartPolicy="Never")}}})
            # It has run before, if it is suspended.
            self.api.ok("PATCH", f"{JOBS}/{name}/status", {"status": {
                "startTime": "2026-01-01T00:00:00Z",
                "conditions": [{"type": "Suspended", "status": str(name == "suspended")}]}})
            for change in changes:
                patch = {"spec": {"template": {"spec": change}}}
                self.assertEqual(self.api.call("PATCH", f"{JOBS}/{name}", patch)[0], expected)

    def test_a_resize_needs_a_node_that_declares_its_feature(self):
        def resources(cpu):
            return {"requests": {"cpu": cpu, "memory": "1Gi"}}

        def resize():
            return self.api.call("PATCH", f"{PODS}/resized/resize",
                                 {"spec": {"resources": resources("2")}})
        self.pod("resized", nodeName="one", resources=resources("1"))
        feature = "InPlacePodLevelResourcesVerticalScaling"
        wait_for(lambda: "not found" not in resize()[1]["message"], "admission to know the node")
        self.assertIn(f"requires features {feature}", resize()[1]["message"])
        self.api.ok("PATCH", "/api/v1/nodes/one/status",
                    {"status": {"declaredFeatures": [feature]}})
        wait_for(lambda: resize()[0] == 200, "admission to know the feature")

    def test_the_name_of_a_service_may_begin_with_a_digit(self):
        self.api.ok("POST", "/api/v1/namespaces/default/services",
                    {"metadata": {"name": "3d"}, "spec": {"ports": [{"port": 80}]}})

    def test_a_variable_may_have_any_printable_name_without_an_equals_sign(self):
        for name, expected in ("1 ~:x", 201), ("a=b", 422):
            container = {"name": "main", "image": "pause", "env": [{"name": name}]}
            pod = {"metadata": {"name": "variables"}, "spec": spec(containers=[container])}
            self.assertEqual(self.api.call("POST", f"{PODS}?dryRun=All", pod)[0], expected)

    def test_openapi_lists_the_values_of_a_field(self):
        schemas = self.api.ok("GET", "/openapi/v3/api/v1")["components"]["schemas"]
        port = schemas["io.k8s.api.core.v1.ContainerPort"]
        self.assertEqual(port["properties"]["protocol"]["enum"], ["SCTP", "TCP", "UDP"])


if __name__ == "__main__":
    unittest.main()
