"""Objects that cannot be read, and their unsafe deletion. kube-apiserver passes these too."""
import base64
import json
import pathlib
import unittest
import urllib.request

from rigs.harness import ON_UPSTREAM, PATIENCE_S, Client, Plane, wait_for

OPTION = "ignoreStoreReadErrorWithClusterBreakingPotential"
UNSAFE = {"kind": "DeleteOptions", "apiVersion": "v1", OPTION: True}
VERB = "unsafe-delete-ignore-read-errors"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
GARBAGE = b"no object"
WITHOUT_KEY = b"k8s:enc:aescbc:v1:lost:" + bytes(32)


class Unreadable(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(serve=False))
        cls.audit = pathlib.Path(cls.plane.dir, "audit.log")
        policy = pathlib.Path(cls.plane.dir, "audit.json")
        policy.write_text(json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [
            {"level": "Metadata", "verbs": ["delete"]}]}), encoding="utf-8")
        _, cls.api = cls.plane.start_apiserver([
            "--watch-cache=false", f"--audit-policy-file={policy}",
            f"--audit-log-path={cls.audit}"])

    def setUp(self):
        self.namespace = self.api.ok("POST", "/api/v1/namespaces", {
            "metadata": {"generateName": "t-"}})["metadata"]["name"]
        self.path = f"/api/v1/namespaces/{self.namespace}/podtemplates"

    def key(self, name, plural="podtemplates"):
        return f"/registry/{plural}/{self.namespace}/{name}"

    def damage(self, name, value=GARBAGE, plural="podtemplates"):
        """Returns the revision of the write."""
        body = {"key": base64.b64encode(self.key(name, plural).encode()).decode(),
                "value": base64.b64encode(value).decode()}
        with urllib.request.urlopen(f"{self.plane.endpoints[0]}/v3/kv/put",
                                    json.dumps(body).encode(), PATIENCE_S) as answer:
            return json.load(answer)["header"]["revision"]

    def create(self, name):
        return self.api.ok("POST", self.path, {"metadata": {"name": name}, "template": {
            "spec": {"containers": [{"name": "main", "image": "pause"}]}}})

    def assert_fails(self, answer, code, text):
        self.assertEqual(answer[0], code, answer)
        self.assertIn(text, answer[1]["message"])

    def test_only_the_option_removes_an_unreadable_object(self):
        for value in GARBAGE, WITHOUT_KEY, b'{"kind":"PodTemplate","apiVersion":"v1","metadata":{}':
            with self.subTest(value):
                self.damage("bad", value)
                self.assertEqual(self.api.call("DELETE", f"{self.path}/bad")[0], 500)
                self.api.ok("DELETE", f"{self.path}/bad", {**UNSAFE, "dryRun": ["All"]})
                self.assertEqual(self.api.call("DELETE", f"{self.path}/bad")[0], 500)
                answer = self.api.ok("DELETE", f"{self.path}/bad?{OPTION}=true")
                self.assertEqual((answer["status"], answer["details"]),
                                 ("Success", {"name": "bad", "kind": "PodTemplate"}))
                self.assertEqual(self.api.call("GET", f"{self.path}/bad")[0], 404)
        self.assertEqual(self.api.call("DELETE", f"{self.path}/bad", UNSAFE)[0], 404)

    def test_a_readable_object_is_never_removed_unsafely(self):
        made = self.create("good")
        for options in UNSAFE, {**UNSAFE, "dryRun": ["All"]}:
            self.assert_fails(self.api.call("DELETE", f"{self.path}/good", options), 409,
                              "the object is decodable")
        self.assert_fails(self.api.call("DELETE", self.path, UNSAFE), 422, "DELETECOLLECTION")
        self.assertEqual(self.api.ok("GET", f"{self.path}/good"), made)

    def test_the_option_excludes_those_that_need_the_object(self):
        self.damage("bad")
        for name, value in (("propagationPolicy", "Orphan"), ("orphanDependents", False),
                            ("gracePeriodSeconds", 0), ("preconditions", {"uid": "1"})):
            self.assert_fails(self.api.call("DELETE", f"{self.path}/bad", {**UNSAFE, name: value}),
                              422, f"cannot be set together with .{name}")
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "web"},
                    "deleteOptions": UNSAFE}
        self.assert_fails(
            self.api.call("POST", f"/api/v1/namespaces/{self.namespace}/pods/web/eviction",
                          eviction), 422, "can not be set for pod eviction")

    def test_it_needs_a_verb_of_its_own_and_is_audited(self):
        def grant(verb):
            self.api.ok("POST", f"{RBAC}/namespaces/{self.namespace}/roles", {
                "metadata": {"name": verb},
                "rules": [{"apiGroups": [""], "resources": ["podtemplates"], "verbs": [verb]}]})
            self.api.ok("POST", f"{RBAC}/namespaces/{self.namespace}/rolebindings", {
                "metadata": {"name": verb}, "roleRef": {"kind": "Role", "name": verb},
                "subjects": [{"kind": "User", "name": "alice"}]})

        def delete():
            return Client(self.api.port, "alice-token").call("DELETE", f"{self.path}/bad", UNSAFE)

        def audited():
            events = [json.loads(line) for line in self.audit.read_text().split("\n")[:-1]]
            return {event["responseStatus"]["code"] for event in events
                    if event["user"]["username"] == "alice" and
                    "apiserver.k8s.io/unsafe-delete-ignore-read-error" in
                    event.get("annotations", {})}

        self.damage("bad")
        grant("delete")
        wait_for(lambda: f'not permitted to do "{VERB}"' in delete()[1]["message"], "the refusal")
        grant(VERB)
        wait_for(lambda: delete()[0] == 200, "the second grant")
        wait_for(lambda: audited() == {200, 403}, "both audit events")

    def test_a_list_names_up_to_a_hundred_unreadable_keys(self):
        self.create("b")
        self.damage("a")
        self.damage("c", WITHOUT_KEY)
        self.assert_fails(self.api.call("GET", f"{self.path}/a"), 500, "corrupt object")
        for query in "", "?labelSelector=app%3Dweb", "?limit=500":
            status, answer = self.api.call("GET", self.path + query)
            self.assertEqual((status, answer["reason"]), (500, "StorageReadError"))
            self.assertEqual([cause["field"] for cause in answer["details"]["causes"]],
                             [self.key("a"), self.key("c")])
        for number in range(100):
            self.damage(f"d{number}")
        causes = self.api.call("GET", self.path)[1]["details"]["causes"]
        self.assertEqual((len(causes), causes[-1]["reason"]), (101, "FieldValueTooMany"))

    def test_a_watch_is_told_to_list_again(self):
        revision = self.damage("bad")
        with self.api.open("GET", f"{self.path}?watch=true&resourceVersion={revision}") as events:
            self.api.ok("DELETE", f"{self.path}/bad", UNSAFE)
            event = json.loads(events.readline())
        self.assertEqual((event["type"], event["object"]["code"]), ("ERROR", 500))
        if not ON_UPSTREAM:  # it has this reason only for a value that it cannot decrypt
            self.assertEqual(event["object"]["reason"], "StorageReadError")
        self.assertEqual(self.api.ok("GET", self.path)["items"], [])

    @unittest.skipIf(ON_UPSTREAM, "its informers wait for half a minute between attempts")
    def test_the_authorizer_recovers_once_an_unreadable_role_is_gone(self):
        roles = f"{RBAC}/namespaces/{self.namespace}/roles"
        self.damage("bad", plural="roles")
        self.api.ok("DELETE", f"{roles}/bad", UNSAFE)
        self.api.ok("POST", roles, {"metadata": {"name": "read"}, "rules": [
            {"apiGroups": [""], "resources": ["podtemplates"], "verbs": ["list"]}]})
        self.api.ok("POST", f"{RBAC}/namespaces/{self.namespace}/rolebindings", {
            "metadata": {"name": "read"}, "roleRef": {"kind": "Role", "name": "read"},
            "subjects": [{"kind": "User", "name": "alice"}]})
        wait_for(lambda: Client(self.api.port, "alice-token").call("GET", self.path)[0] == 200)


if __name__ == "__main__":
    unittest.main()
