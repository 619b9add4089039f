"""CEL that release 0.5 accepted and Kubernetes refuses: it is refused when new, and works on.

0.5-expressions.tar.gz has a file for each key, with the value that the API server of 0.5 stored.
Its objects are those that the tests expect to be refused, and twenty definitions nNUMBER.test with
schemas from rigs/cel_grammar.py.
"""
import base64
import json
import tarfile
import unittest
import urllib.request

from rigs.cel_grammar import RULES
from rigs.definitions import DEFINITIONS, STRING, definition, struct, thing, version
from rigs.harness import ROOT, Plane, wait_for

ADMISSION = "/apis/admissionregistration.k8s.io/v1"
DEVICES = "/apis/resource.k8s.io/v1"
TEXT = {**STRING, "maxLength": 63}
# Each holds for the name "good", and not for "bad".
REFUSED = {
    "[self.name, 'a'].join('-') == 'good-a'": "exceeds budget",
    "['good'].indexOf(self.name) == 0": "exceeds budget",
    "[self.name].existsOne(n, n == 'good')": "undeclared reference to 'existsOne'",
    "'%s'.format([self]) != '' && self.name == 'good'": "string clause can only be used",
    "self.name == 'good' || int('1k') > 0 && false": "program instantiation failed",
    "self.__name__ == 'good'": "undefined field",
}
PAIRS = "self.tags.all(a, self.tags.exists_one(b, a == b))"


def versions(rules, most=10, **more):
    spec = struct(name=TEXT, tags={"type": "array", "items": TEXT, "maxItems": most}, **more)
    return [version("v1", struct(spec={**spec, RULES: [{"rule": rule} for rule in rules]}))]


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def load_sample(store):
    with tarfile.open(f"{ROOT}/tests/system/released/0.5-expressions.tar.gz") as sample:
        for file in sample:
            pair = {"key": f"/{file.name}".encode(), "value": sample.extractfile(file).read()}
            body = json.dumps({name: base64.b64encode(pair[name]).decode() for name in pair})
            urllib.request.urlopen(f"{store}/v3/kv/put", body.encode()).close()


class Stored(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        plane = cls.enterClassContext(Plane(serve=False))
        store, = plane.endpoints
        wait_for(lambda: urllib.request.urlopen(f"{store}/health").read(), despite=OSError)
        load_sample(store)
        _, cls.api = plane.start_apiserver()

    def assert_refused(self, text, *request):
        status, answer = self.api.call(*request)
        self.assertEqual(status, 422, answer)
        self.assertIn(text, answer["message"])

    def test_rules_are_enforced_and_their_schema_can_change(self):
        for rule, text in REFUSED.items():
            self.assert_refused(text, "POST", DEFINITIONS, definition("a.test", versions([rule])))
        rules = [*REFUSED, PAIRS]
        things = "/apis/a.test/v1/things"
        path = f"{things}/a"
        wait_for(lambda: self.api.call("GET", things)[0] == 200, things)
        _, answer = self.api.call("POST", things, thing(path, spec={"name": "bad", "tags": []}))
        self.assertEqual(answer["message"].count("failed rule"), len(REFUSED), answer)
        self.api.ok("POST", things, thing(path, spec={"name": "good", "tags": []}))

        def change(changed):
            return "PATCH", f"{DEFINITIONS}/things.a.test", {"spec": {"versions": changed}}

        self.assert_refused("existsOne", *change(versions([*rules, "[1].existsOne(n, true)"])))
        self.assert_refused("exceeds budget", *change(versions(rules, most=5000)))
        second = {**versions(rules)[0], "name": "v2", "storage": False}
        self.api.ok(*change(versions(["true", *rules], zone=TEXT) + [second]))

    def test_a_schema_whose_total_is_too_high_can_change(self):
        rules = [f"self.tags.all(t, matches(t, 'a{i}'))" for i in range(12)]
        body = definition("b.test", versions(rules, most=300_000))
        self.assert_refused("cost total for entire", "POST", DEFINITIONS, body)
        self.api.ok("PATCH", f"{DEFINITIONS}/things.b.test",
                    {"spec": {"versions": versions(rules, most=300_000, zone=TEXT)}})

    def test_generated_definitions_can_change(self):
        stored = [each["spec"] for each in self.api.ok("GET", DEFINITIONS)["items"]
                  if each["spec"]["group"].startswith("n")]
        self.assertEqual(len(stored), 20)
        for spec in stored:
            fresh = definition("new.test", spec["versions"])
            self.assert_refused("", "POST", f"{DEFINITIONS}?dryRun=All", fresh)
            spec["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"] = TEXT
            self.api.ok("PATCH", f"{DEFINITIONS}/things.{spec['group']}", {"spec": spec})

    def test_policies_are_enforced_and_can_change(self):
        policies = f"{ADMISSION}/validatingadmissionpolicies"
        stored = {"expression": "[variables.good].existsOne(b, b)"}
        spec = {"validations": [stored], "variables": [
            {"name": "good", "expression": "[object.metadata.name].existsOne(n, n == 'good')"}],
            "matchConstraints": {"resourceRules": [{
                "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                "resources": ["secrets"]}]}}
        for field in "validations[0]", "variables[0]":
            self.assert_refused(field, "POST", policies, named("a", spec=spec))
        secrets = "/api/v1/namespaces/default/secrets?dryRun=All"
        wait_for(lambda: self.api.call("POST", secrets, named("bad"))[0] == 422, "the policy")
        self.api.ok("POST", secrets, named("good"))
        self.api.ok("PATCH", f"{policies}/a",
                    {"spec": {"validations": [{"expression": "true"}, stored]}})
        self.assert_refused("instantiation failed", "PATCH", f"{policies}/a",
                            {"spec": {"validations": [{"expression": "int('1k') > 0"}]}})

    def test_match_conditions_of_webhooks_can_move(self):
        path = f"{ADMISSION}/validatingwebhookconfigurations"
        conditions = [{"name": "a", "expression": "[1].existsOne(n, true)"}]
        body = named("a", webhooks=[{
            "name": "a.b.test", "clientConfig": {"url": "https://127.0.0.1:1"},
            "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "matchConditions": conditions}])
        self.assert_refused("existsOne", "POST", path, body)
        conditions.insert(0, {"name": "b", "expression": "true"})
        self.api.ok("PATCH", f"{path}/a", body)

    def test_selectors_can_move_and_templates_still_give_claims(self):
        selectors = [{"cel": {"expression": "['a'].indexOf(device.driver) == 0"}}]
        body = named("a", spec={"selectors": selectors})
        self.assert_refused("too complex", "POST", f"{DEVICES}/deviceclasses", body)
        selectors.insert(0, {"cel": {"expression": "true"}})
        self.api.ok("PATCH", f"{DEVICES}/deviceclasses/a", body)
        claims = f"{DEVICES}/namespaces/default/resourceclaims"
        claim = named("a", spec={"devices": {"requests": [
            {"name": "a", "exactly": {"deviceClassName": "a", "selectors": selectors}}]}})
        self.assert_refused("too complex", "POST", claims, claim)
        claim["metadata"]["annotations"] = {"resource.kubernetes.io/pod-claim-name": "a"}
        self.api.ok("POST", claims, claim)
        body["metadata"] = claim["metadata"] | {"name": "b"}
        self.assert_refused("too complex", "POST", f"{DEVICES}/deviceclasses", body)


if __name__ == "__main__":
    unittest.main()
