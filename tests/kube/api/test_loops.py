"""An API server on four loops: what one of them has answered holds on the others at once.

One loop hears of the store's changes late. Each test changes something through another loop, and
then asks the late one, over connections that are open already.
"""
import http.client
import json
import os
import pathlib
import unittest
import unittest.mock

from rigs.harness import PATIENCE_S, Plane, free_port, isolate, wait_for
from rigs.kms_plugin import Plugin

LOOPS, DELAY_MS = 4, 60
CORE = "/api/v1/namespaces"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
FLOWS = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"


def named(name, **members):
    return {"metadata": {"name": name}, **members}


def pod(name, **spec):
    return named(name, spec={"containers": [{"name": "c", "image": "i"}], **spec})


class Loop:
    """A connection that stays open, and so stays on its loop."""

    def __init__(self, api):
        self.connection = http.client.HTTPSConnection(
            api.host, api.port, timeout=PATIENCE_S, context=api.context)
        self.call("GET", "/version")
        self.index = int(self.headers["Pintle-Loop"])

    def call(self, method, path, body=None, token="admin-token"):
        subtype = "merge-patch+json" if method == "PATCH" else "json"
        self.connection.request(method, path, body is not None and json.dumps(body) or None, {
            "Authorization": f"Bearer {token}", "Content-Type": f"application/{subtype}"})
        response = self.connection.getresponse()
        self.headers, text = response.headers, response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else text

    def ok(self, *request, **options):
        status, answer = self.call(*request, **options)
        assert status < 300, f"{request[:2]} on loop {self.index}: {status} {answer}"
        return answer


def start(enter, plane, delay, flags=()):
    """Returns a connection to each loop."""
    with unittest.mock.patch.dict(os.environ, PINTLE_TEST_LOOP_DELAY=delay):
        plane.server, plane.api = plane.start_apiserver([f"--api-loops={LOOPS}", *flags])
    loops = {}

    def connect():
        loop = Loop(plane.api)
        enter(loop.connection.close)
        loops[loop.index] = loop
        return len(loops) == LOOPS
    wait_for(connect, "a connection to each loop")
    return [loops[index] for index in range(LOOPS)]


class LateLoop(unittest.TestCase):
    MEMBERS, LATE = 0, 2

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(members=cls.MEMBERS, serve=False))
        cls.loops = start(cls.addClassCleanup, cls.plane, f"{cls.LATE}:{DELAY_MS}")
        cls.writer, cls.late = cls.loops[1], cls.loops[cls.LATE]

    def setUp(self):
        self.name = self._testMethodName[5:].replace("_", "-")[:40].strip("-")
        self.space = f"{CORE}/{self.name}"
        self.maps = f"{self.space}/configmaps"
        self.writer.ok("POST", CORE, named(self.name))

    def assert_all(self, code, *request, **options):
        """The late loop is asked first. A view that it never used would be loaded, and not late."""
        for loop in self.late, self.loops[3], self.writer:
            status, answer = loop.call(*request, **options)
            self.assertEqual(status, code, f"loop {loop.index}: {answer}")

    def assert_create(self, code, path=None, body=None):
        self.assert_all(code, "POST", f"{path or self.maps}?dryRun=All", body or named("x"))

    def test_a_role_is_granted_and_revoked(self):
        bindings = f"{RBAC}/namespaces/{self.name}/rolebindings"
        self.assert_all(403, "GET", self.maps, token="alice-token")
        self.writer.ok("POST", bindings, named(
            "b", roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
            subjects=[{"kind": "User", "name": "alice"}]))
        self.assert_all(200, "GET", self.maps, token="alice-token")
        self.writer.ok("DELETE", f"{bindings}/b")
        self.assert_all(403, "GET", self.maps, token="alice-token")

    def test_a_kind_is_served_once_it_is_established(self):
        self.writer.ok("POST", DEFINITIONS, named("toys.example.com", spec={
            "group": "example.com", "scope": "Cluster", "names": {"plural": "toys", "kind": "Toy"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": {"type": "object"}}}]}))
        path, toys = f"{DEFINITIONS}/toys.example.com", "/apis/example.com/v1/toys"
        wait_for(lambda: any(
            (condition["type"], condition["status"]) == ("Established", "True")
            for condition in self.writer.ok("GET", path)["status"].get("conditions") or []))
        toy = named("t", apiVersion="example.com/v1", kind="Toy")
        self.assert_create(201, toys, toy)
        self.writer.ok("PATCH", path, {"spec": {"versions": [{
            "name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
                "type": "object", "properties": {"size": {"type": "integer"}},
                "required": ["size"]}}}]}})
        self.assert_create(422, toys, toy)

    def test_a_webhook_is_called(self):
        self.assert_create(201)
        hooks = f"{ADMISSION}/validatingwebhookconfigurations"
        self.writer.ok("POST", hooks, named("w", webhooks=[{
            "name": "closed.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": {"url": f"https://127.0.0.1:{free_port()}"},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.name}},
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
                       "resources": ["configmaps"]}]}]))
        self.assert_create(500)

    def test_a_policy_is_enforced(self):
        self.writer.ok("POST", f"{ADMISSION}/validatingadmissionpolicies", named("p", spec={
            "matchConstraints": {"resourceRules": [{
                "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
                "resources": ["configmaps"]}]},
            "validations": [{"expression": f"object.metadata.namespace != '{self.name}'"}]}))
        self.assert_create(201)
        self.writer.ok("POST", f"{ADMISSION}/validatingadmissionpolicybindings",
                       named("p", spec={"policyName": "p", "validationActions": ["Deny"]}))
        self.assert_create(422)

    def test_a_quota_is_exhausted(self):
        self.assert_create(201)
        hard = {"configmaps": "1"}
        self.writer.ok("POST", f"{self.space}/resourcequotas", named("q", spec={"hard": hard}))
        self.writer.ok("PATCH", f"{self.space}/resourcequotas/q/status",
                       {"status": {"hard": hard, "used": {"configmaps": "0"}}})
        self.writer.ok("POST", self.maps, named("first"))
        self.assert_create(403)

    def test_a_namespace_terminates(self):
        self.assert_create(201)
        self.writer.ok("DELETE", self.space)
        self.assert_create(403)

    def test_a_token_ends_with_its_account(self):
        account = f"{self.space}/serviceaccounts/robot"
        self.writer.ok("POST", f"{self.space}/serviceaccounts", named("robot"))
        token = self.writer.ok("POST", f"{account}/token", {"spec": {}})["status"]["token"]
        self.assert_all(200, "GET", "/api", token=token)
        self.writer.ok("DELETE", account)
        self.assert_all(401, "GET", "/api", token=token)

    def test_a_token_that_one_loop_refuses_is_refused_by_all(self):
        secrets, token = f"{CORE}/kube-system/secrets", "abcdef.0123456789abcdef"
        self.writer.ok("POST", secrets, named(
            "bootstrap-token-abcdef", type="bootstrap.kubernetes.io/token", stringData={
                "token-id": token[:6], "token-secret": token[7:],
                "usage-bootstrap-authentication": "true"}))
        self.late.ok("GET", "/api", token=token)
        self.writer.ok("PATCH", f"{secrets}/bootstrap-token-abcdef",
                       {"stringData": {"usage-bootstrap-authentication": "false"}})
        self.assertEqual(self.writer.call("GET", "/api", token=token)[0], 401)
        self.assert_all(401, "GET", "/api", token=token)

    def test_a_pod_needs_its_account_and_class(self):
        pods = f"{self.space}/pods"
        self.writer.ok("POST", f"{self.space}/serviceaccounts", named("default"))
        self.writer.ok("POST", CLASSES, named("high", value=7))
        self.assert_create(201, pods, pod("p", priorityClassName="high"))
        self.writer.ok("DELETE", f"{CLASSES}/high")
        self.assert_create(403, pods, pod("p", priorityClassName="high"))

    def test_a_node_loses_the_objects_of_its_pod(self):
        self.writer.ok("POST", f"{self.space}/serviceaccounts", named("default"))
        self.writer.ok("POST", self.maps, named("m"))
        self.writer.ok("POST", f"{self.space}/pods", pod(
            "p", nodeName="node-1", volumes=[{"name": "v", "configMap": {"name": "m"}}]))
        self.assert_all(200, "GET", f"{self.maps}/m", token="node1-token")
        self.writer.ok("DELETE", f"{self.space}/pods/p?gracePeriodSeconds=0")
        self.assert_all(403, "GET", f"{self.maps}/m", token="node1-token")

    def test_a_flow_schema_takes_its_requests(self):
        made = self.writer.ok("POST", FLOWS, named("bob", spec={
            "priorityLevelConfiguration": {"name": "workload-low"}, "matchingPrecedence": 5,
            "rules": [{"subjects": [{"kind": "User", "user": {"name": "bob"}}],
                       "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]}]}))
        self.late.ok("GET", "/api", token="bob-token")
        self.assertEqual(self.late.headers["X-Kubernetes-PF-FlowSchema-UID"],
                         made["metadata"]["uid"])

    def test_any_revision_includes_an_answered_write(self):
        self.writer.ok("POST", self.maps, named("m", data={"n": "0"}))
        for query in "", "&labelSelector=!other":
            self.late.ok("GET", f"{self.maps}?resourceVersion=0{query}")
            made = self.writer.ok("PATCH", f"{self.maps}/m", {"data": {"n": query}})
            listed = self.late.ok("GET", f"{self.maps}?resourceVersion=0{query}")
            self.assertEqual(listed["items"][0]["metadata"], made["metadata"])


class LateFirstLoop(LateLoop):
    """The first loop keeps the views that all loops share. Here the store is another process."""
    MEMBERS, LATE = 1, 0


class StuckLoop(unittest.TestCase):
    """It waits ten seconds, so it runs only when it is named."""

    def test_a_loop_that_does_not_catch_up_refuses(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        _, writer, stuck, _ = start(self.addCleanup, plane, "2:600000")
        writer.ok("DELETE", f"{FLOWS}/global-default")
        self.assertEqual(stuck.call("GET", "/api", token="alice-token")[0], 503)


class Keys(unittest.TestCase):
    def test_all_loops_follow_the_key_that_one_has_learned_of_its_plugin(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        plugin = Plugin(f"{plane.dir}/kms.sock")
        self.addCleanup(plugin.stop)
        plugin.start()
        path = pathlib.Path(f"{plane.dir}/encryption.json")
        path.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [plugin.provider()]}]}))
        self.loops = start(self.addCleanup, plane, "0:0", [f"--encryption-provider-config={path}"])
        secrets = f"{CORE}/default/secrets"
        made = [loop.ok("POST", secrets, named(f"s{loop.index}")) for loop in self.loops]
        n_calls = plugin.calls.count("Status")
        plugin.start(health=b"ill")  # a health check then asks it again after a second
        wait_for(lambda: plugin.calls.count("Status") >= n_calls + LOOPS)
        plugin.key_id = b"key-2"

        def is_rewritten(index):
            return self.loops[index].ok("PATCH", f"{secrets}/s{index}", {}) != made[index]
        wait_for(lambda: self.loops[1].call("GET", "/healthz/kms-providers") and is_rewritten(1))
        self.assertEqual([is_rewritten(index) for index in range(LOOPS)], [True] * LOOPS)
        for loop in self.loops:
            self.assertEqual(len(loop.ok("GET", secrets)["items"]), LOOPS)


if __name__ == "__main__":
    isolate()
    unittest.main(defaultTest=["LateLoop", "LateFirstLoop", "Keys"])
