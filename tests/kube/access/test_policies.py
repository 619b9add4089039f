"""Admission policies and match conditions: parameters, authorization, mutations, type checks."""
import unittest

from rigs.harness import Client, Plane, wait_for

ADMISSION = "/apis/admissionregistration.k8s.io/v1"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
TEMPLATES = "/api/v1/namespaces/default/podtemplates"


def rule(plural="podtemplates", group=""):
    return {"apiGroups": [group], "apiVersions": ["v1"], "resources": [plural],
            "operations": ["CREATE"]}


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def entries(*expressions):
    return [{"name": f"e{i}", "expression": text} for i, text in enumerate(expressions)]


def apply(expression):
    return {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}


def patch(expression):
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


class Policies(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(["--api-only=false"], members=0))
        cls.api = cls.plane.api
        schema = {"type": "object", "properties": {"most": {"type": "integer"}}}
        cls.api.ok("POST", DEFINITIONS, named("limits.example.com", spec={
            "group": "example.com", "scope": "Cluster",
            "names": {"plural": "limits", "kind": "Limit"},
            "versions": [{"name": version, "served": True, "storage": version == "v1",
                          "schema": {"openAPIV3Schema": schema}} for version in ("v1", "v2")]}))
        wait_for(lambda: cls.api.call("GET", "/apis/example.com/v1/limits")[0] == 200)

    def make(self, path, item):
        self.api.ok("POST", path, item)
        path += "/" + item["metadata"]["name"]
        self.addCleanup(self.api.ok, "DELETE", path)
        return path

    def policy(self, name="p", binding=(), **spec):
        kind = "mutating" if "mutations" in spec else "validating"
        self.make(f"{ADMISSION}/{kind}admissionpolicybindings", named(
            name, spec={"policyName": name, "validationActions": ["Deny"], **dict(binding)}))
        return self.make(f"{ADMISSION}/{kind}admissionpolicies", named(name, spec={
            "matchConstraints": {"resourceRules": [rule()]}, "reinvocationPolicy": "Never",
            **spec}))

    def alice_may_create(self, group):
        self.make(f"{RBAC}/clusterroles", named(
            "maker", rules=[{"apiGroups": [group], "resources": ["*"], "verbs": ["create"]}]))
        self.make(f"{RBAC}/clusterrolebindings", named(
            "maker", subjects=[{"kind": "User", "name": "alice"}],
            roleRef={"kind": "ClusterRole", "name": "maker"}))
        return Client(self.api.port, "alice-token")

    def attempt(self, name="t", client=None):
        item = named(name, template={"spec": {"containers": [{"name": "a", "image": "i"}]}})
        return (client or self.api).call("POST", f"{TEMPLATES}?dryRun=All", item)[1]

    def test_every_selected_parameter_must_agree(self):
        self.policy(paramKind={"apiVersion": "example.com/v2", "kind": "Limit"},
                    binding={"paramRef": {"selector": {}, "parameterNotFoundAction": "Deny"}},
                    validations=[{"expression": "size(request.name) <= params.most",
                                  "messageExpression": "params.apiVersion + ' says no'"}])
        self.assertIn("no params found", self.attempt()["message"])
        for name, most in (("a", 9), ("b", 2)):
            self.make("/apis/example.com/v1/limits",
                      named(name, apiVersion="example.com/v1", kind="Limit", most=most))
        self.assertEqual(self.attempt("ab")["kind"], "PodTemplate")
        self.assertIn("example.com/v2 says no", self.attempt("abc")["message"])

    def test_the_namespace_outlasts_a_wait_for_parameters(self):
        """The strict build reports it if the first policy keeps the view's own tree."""
        validations = entries("namespaceObject.metadata.name == 'default'")
        self.policy("a", validations=validations)
        self.make("/apis/example.com/v1/limits",
                  named("l", apiVersion="example.com/v1", kind="Limit"))
        self.policy("b", paramKind={"apiVersion": "example.com/v1", "kind": "Limit"},
                    binding={"paramRef": {"name": "l", "parameterNotFoundAction": "Deny"}},
                    validations=validations)
        self.assertEqual(self.attempt()["kind"], "PodTemplate")

    def test_the_authorizer_answers_for_the_user(self):
        alice = self.alice_may_create("")
        self.policy(validations=entries(
            "authorizer.requestResource.check('create').allowed()",
            "authorizer.path('/version').check('get').allowed()",
            "!authorizer.serviceAccount('a', 'b').path('/metrics').check('get').allowed()",
            "authorizer.group('').resource('secrets').check('list').allowed()"))
        self.assertEqual(self.attempt()["kind"], "PodTemplate")
        self.assertIn("resource('secrets')", self.attempt(client=alice)["message"])

    def test_parameters_need_the_right_to_read_them(self):
        alice = self.alice_may_create("admissionregistration.k8s.io")
        path = self.policy(paramKind={"apiVersion": "v1", "kind": "Secret"},
                           validations=entries("true"))
        binding = {"policyName": "p", "validationActions": ["Deny"],
                   "paramRef": {"name": "s", "parameterNotFoundAction": "Deny"}}
        for plural, spec in (("policies", self.api.ok("GET", path)["spec"]),
                             ("policybindings", binding)):
            _, answer = alice.call("POST", f"{ADMISSION}/validatingadmission{plural}",
                                   named("q", spec=spec))
            self.assertRegex(answer["message"], 'spec.param.*Forbidden.*"get" permission')

    def test_variables_are_lazy_and_errors_follow_the_failure_policy(self):
        path = self.policy(variables=entries("object.absent", "namespaceObject.metadata.name"),
                           validations=entries("request.name == variables.e1 || variables.e0"))
        self.assertEqual(self.attempt("default")["kind"], "PodTemplate")
        self.assertIn('"e0" fails to evaluate: no such key', self.attempt()["message"])
        self.api.ok("PATCH", path, {"spec": {"failurePolicy": "Ignore"}})
        self.assertEqual(self.attempt()["kind"], "PodTemplate")

    def test_mutations_merge_get_defaults_and_are_repeated(self):
        self.policy("a", reinvocationPolicy="IfNeeded", mutations=[apply(
            "Object{metadata: Object.metadata{labels: "
            "{'n': string(size(object.template.spec.containers))}}}")])
        self.policy("b", mutations=[
            apply("Object{template: {'spec': {'containers': [{'name': 'b', 'image': 'i'}]}}}"),
            patch("[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('a/b'), "
                  "value: object.metadata.labels.n}]"),
            patch("[JSONPatch{op: 'remove', path: '/metadata/labels'}, "
                  "JSONPatch{op: 'test', path: '/kind', value: 'Other'}]")])
        made = self.attempt()
        self.assertEqual(made["metadata"]["labels"], {"n": "2", "a/b": "1"})
        self.assertEqual([c["imagePullPolicy"] for c in made["template"]["spec"]["containers"]],
                         ["Always", "Always"])

    def test_an_atomic_list_cannot_be_applied(self):
        self.policy(mutations=[apply("Object{template: {'spec': {'tolerations': []}}}")])
        self.assertIn("structs: .template.spec.tolerations", self.attempt()["message"])

    def test_a_mutation_cannot_set_an_unknown_field(self):
        self.policy(mutations=[patch("[JSONPatch{op: 'add', path: '/templat', value: true}]")])
        self.assertIn('strict decoding error: unknown field "templat"', self.attempt()["message"])

    def test_conditions_decide_whether_a_webhook_is_called(self):
        self.make(f"{ADMISSION}/validatingwebhookconfigurations", named("w", webhooks=[{
            "name": "w.example.com", "rules": [rule()], "sideEffects": "None",
            "admissionReviewVersions": ["v1"], "clientConfig": {"url": f"{self.api.url}/none"},
            "matchConditions": entries("int(request.name) > 0", "request.name != 'skip'")}]))
        self.assertIn("failed calling webhook", self.attempt("1")["message"])
        self.assertIn("resulted in error", self.attempt("x")["message"])
        for name in ("0", "skip"):
            self.assertEqual(self.attempt(name)["kind"], "PodTemplate")

    def test_types_are_checked_against_a_custom_schema(self):
        path = self.policy(matchConstraints={"resourceRules": [rule("limits", "example.com")]},
                           validations=entries("has(object.metadata.labels)", "object.most > '1'"))
        wait_for(lambda: "typeChecking" in self.api.ok("GET", path)["status"])
        warning, = self.api.ok("GET", path)["status"]["typeChecking"]["expressionWarnings"]
        self.assertEqual(warning["fieldRef"], "spec.validations[1].expression")
        self.assertRegex(warning["warning"], r"^example.com/v1, Kind=Limit: .*\(int, string\)")


if __name__ == "__main__":
    unittest.main()
