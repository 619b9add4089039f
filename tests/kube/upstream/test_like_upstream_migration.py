"""StorageVersionMigration, run by our controller manager. It passes with kube-apiserver too."""
import base64
import json
import pathlib
import unittest

from rigs.harness import PINTLE_KUBE, Plane, free_port, wait_for
from fixtures import Member, b64

MIGRATIONS = "/apis/storagemigration.k8s.io/v1/storageversionmigrations"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
WEBHOOKS = f"{ADMISSION}/validatingwebhookconfigurations"
ENCRYPTION = {
    "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
    "resources": [{"resources": ["secrets"], "providers": [
        {"aesgcm": {"keys": [{"name": "new", "secret": b64("k" * 32)}]}}, {"identity": {}}]}]}


def versions(storage):
    schema = {"openAPIV3Schema": {"type": "object"}}
    return [{"name": name, "served": True, "storage": name == storage, "schema": schema}
            for name in ("v1", "v2")]


def condition(kind, status="True"):
    return {"type": kind, "status": status, "reason": "Test", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z"}


def updates_of(resource):
    return {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"],
            "resources": [resource]}


def conditions_of(answer):
    return {entry["type"]: entry for entry in answer.get("status", {}).get("conditions", [])}


class Migrations(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = plane = cls.enterClassContext(Plane(serve=False))
        cls.store = Member("", ports=(int(plane.endpoints[0].rsplit(":")[-1]), 0))
        pathlib.Path(f"{plane.dir}/keys").write_text(json.dumps(ENCRYPTION))
        _, cls.api = plane.start_apiserver([f"--encryption-provider-config={plane.dir}/keys"])
        plane.run([PINTLE_KUBE, "controller-manager", "--controllers=svm", "--leader-elect=false",
                   "--use-service-account-credentials", "--secure-port=0",
                   f"--kubeconfig={plane.write_kubeconfig(cls.api)}"])
        # These wait for every API server to notice the definition, so they begin first.
        cls.define("ups", "v1", "v2")
        cls.define("downs", "v2", "v1")

    @classmethod
    def define(cls, plural, before, after):
        """A definition with an object in its earlier storage version, and its migration."""
        cls.api.ok("POST", DEFINITIONS, {"metadata": {"name": f"{plural}.example.com"}, "spec": {
            "group": "example.com", "scope": "Cluster", "versions": versions(before),
            "names": {"plural": plural, "kind": plural.title()[:-1]}}})
        wait_for(lambda: cls.api.call("POST", f"/apis/example.com/v1/{plural}", {
            "apiVersion": "example.com/v1", "kind": plural.title()[:-1],
            "metadata": {"name": "old"}})[0] == 201)
        cls.api.ok("PATCH", f"{DEFINITIONS}/{plural}.example.com",
                   {"spec": {"versions": versions(after)}})
        cls.begin(plural, plural, "example.com")

    @classmethod
    def begin(cls, name, resource, group=""):
        return cls.api.ok("POST", MIGRATIONS, {
            "metadata": {"name": name},
            "spec": {"resource": {"group": group, "resource": resource}}})

    def conditions(self, name):
        return conditions_of(self.api.ok("GET", f"{MIGRATIONS}/{name}"))

    def outcome(self, name):
        wait_for(lambda: self.conditions(name).get("Running", {}).get("status") == "False", name)
        ended, = [entry for entry in self.conditions(name).values() if entry["status"] == "True"]
        return ended["type"], ended["message"]

    def plant(self, folder, kind, names, version="v1", **fields):
        """Stores objects as a server without encryption, or of an old release, has."""
        for start in range(0, len(names), 100):
            self.store.call("kv/txn", success=[{"request_put": {
                "key": b64(f"/registry/{folder}/default/{name}"),
                "value": b64(json.dumps({
                    "kind": kind, "apiVersion": version, **fields,
                    "metadata": {"name": name, "namespace": "default", "uid": name}}) + "\n")}}
                for name in names[start:start + 100]])

    def stored(self, folder):
        kvs = self.store.call("kv/range", key=b64(f"/registry/{folder}/"),
                              range_end=b64(f"/registry/{folder}0"))["kvs"]
        return [(base64.b64decode(kv["value"]), kv["mod_revision"]) for kv in kvs]

    def test_every_secret_gets_the_current_key_once(self):
        self.plant("secrets", "Secret", [f"s{i}" for i in range(230)], data={"a": b64("plain")})
        self.begin("keys", "secrets")
        self.assertEqual(self.outcome("keys")[0], "Succeeded")
        stored = self.stored("secrets")
        self.assertEqual([value[:22] for value, _ in stored], [b"k8s:enc:aesgcm:v1:new:"] * 230)
        secret = self.api.ok("GET", "/api/v1/namespaces/default/secrets/s229")
        self.assertEqual(secret["data"], {"a": b64("plain")})
        self.assertIn("resourceVersion", self.api.ok("GET", f"{MIGRATIONS}/keys")["status"])

        self.begin("again", "secrets")
        self.assertEqual(self.outcome("again")[0], "Succeeded")
        self.assertEqual(self.stored("secrets"), stored)
        table = self.api.ok("GET", f"{MIGRATIONS}/again", headers={
            "Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"})
        self.assertEqual(table["rows"][0]["cells"], ["again", "secrets", "Succeeded"])

    def test_an_old_version_of_a_built_in_kind_is_replaced(self):
        self.plant("ingress", "Ingress", ["old"], "networking.k8s.io/v1beta1",
                   spec={"backend": {"serviceName": "shop", "servicePort": 80}})
        self.begin("ingresses", "ingresses", "networking.k8s.io")
        self.assertEqual(self.outcome("ingresses")[0], "Succeeded")
        (value, _), = self.stored("ingress")
        self.assertNotIn(b"v1beta1", value)
        self.assertIn(b"shop", value)

    def test_events_are_migrated_under_both_names(self):
        self.plant("events", "Event", ["one"], involvedObject={"namespace": "default"})
        for name, group in ("core-events", ""), ("new-events", "events.k8s.io"):
            self.begin(name, "events", group)
            outcome, message = self.outcome(name)
            self.assertEqual(outcome, "Succeeded")
            self.assertNotIn(" 0 objects", message)

    def test_the_stored_versions_of_a_definition_are_cut(self):
        for plural, version in ("ups", "v2"), ("downs", "v1"):
            self.assertEqual(self.outcome(plural)[0], "Succeeded")
            (value, _), = self.stored(f"example.com/{plural}")
            self.assertEqual(json.loads(value)["apiVersion"], f"example.com/{version}")
            self.assertEqual(json.loads(value)["metadata"]["generation"], 1)
            definition = self.api.ok("GET", f"{DEFINITIONS}/{plural}.example.com")
            self.assertEqual(definition["status"]["storedVersions"], [version])
            marks = conditions_of(definition)
            self.assertEqual((marks["StorageMigrating"]["reason"], marks["Established"]["status"]),
                             ("MigrationSucceeded", "True"))

    def test_no_success_while_a_webhook_is_down(self):
        self.plant("limitranges", "LimitRange", ["one"])
        self.api.ok("POST", WEBHOOKS, {"metadata": {"name": "down"}, "webhooks": [{
            "name": "down.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": {"url": f"https://127.0.0.1:{free_port()}"},
            "rules": [updates_of("limitranges")]}]})
        wait_for(lambda: self.api.call(
            "PATCH", "/api/v1/namespaces/default/limitranges/one?dryRun=All", {})[0] == 500)
        self.begin("held-1", "limitranges")
        self.begin("held-2", "limitranges")
        wait_for(lambda: "down.example.com" in
                 self.conditions("held-1").get("Running", {}).get("message", ""))
        self.assertEqual((list(self.conditions("held-1")), self.conditions("held-2")),
                         (["Running"], {}))
        self.api.ok("DELETE", f"{WEBHOOKS}/down")
        self.assertEqual([self.outcome(f"held-{n}")[0] for n in (1, 2)], ["Succeeded"] * 2)

    def test_an_object_that_cannot_be_written_fails_it(self):
        self.plant("serviceaccounts", "ServiceAccount", ["lost"])
        self.api.ok("POST", f"{ADMISSION}/validatingadmissionpolicies", {
            "metadata": {"name": "no"}, "spec": {
                "matchConstraints": {"resourceRules": [updates_of("serviceaccounts")]},
                "validations": [{"expression": "false", "message": "frozen"}]}})
        self.api.ok("POST", f"{ADMISSION}/validatingadmissionpolicybindings", {
            "metadata": {"name": "no"},
            "spec": {"policyName": "no", "validationActions": ["Deny"]}})
        wait_for(lambda: self.api.call(
            "PATCH", "/api/v1/namespaces/default/serviceaccounts/lost?dryRun=All", {})[0] == 422)
        self.begin("lost", "serviceaccounts")
        outcome, message = self.outcome("lost")
        self.assertEqual(outcome, "Failed")
        self.assertRegex(message, "/namespaces/default/serviceaccounts/lost: .*frozen")
        self.begin("unwritable", "componentstatuses")
        self.assertEqual(self.outcome("unwritable")[0], "Failed")

    def refusal(self, method, path, body):
        status, answer = self.api.call(method, path, body)
        self.assertEqual(status, 422, answer)
        return [(cause["field"], cause["message"].rsplit(": ", 1)[-1][:44])
                for cause in answer["details"]["causes"]]

    def test_validation(self):
        self.assertEqual(self.refusal("POST", MIGRATIONS, {"metadata": {"name": "bad"}}),
                         [("spec.resource.resource", "resource is required to be set")])
        self.assertEqual([field for field, _ in self.refusal("POST", MIGRATIONS, {
            "metadata": {"name": "bad"},
            "spec": {"resource": {"group": "_", "resource": "1" * 70}}})],
            ["spec.resource.resource", "spec.resource.group"])

        self.begin("rules", "nonesuch")
        path, status = f"{MIGRATIONS}/rules", f"{MIGRATIONS}/rules/status"
        self.assertEqual(self.refusal("PATCH", path, {"spec": {"resource": {"resource": "x"}}}),
                         [("spec", "field is immutable")])
        self.assertEqual(self.refusal("PATCH", status, {"status": {"resourceVersion": "07"}}),
                         [("status.resourceVersion", "07")])
        both = [condition("Succeeded"), condition("Failed")]
        self.assertEqual(self.refusal("PATCH", status, {"status": {"conditions": both}}),
                         [("status.conditions", "Both success and failed conditions cannot be")])
        self.api.ok("PATCH", status, {"status": {"resourceVersion": "7", "conditions": both[1:]}})
        self.assertEqual(self.refusal("PATCH", status, {"status": None}), [
            ("status.resourceVersion", "field is immutable"),
            ("status.conditions", "Failed condition cannot be set to false once")])


if __name__ == "__main__":
    unittest.main()
