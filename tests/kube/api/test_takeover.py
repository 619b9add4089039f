"""Servers on a store that holds objects which they cannot read."""
import json
import pathlib
import unittest

from rigs.definitions import define, struct, thing, version as version_of
from rigs.harness import PINTLE_KUBE, Plane, isolate, wait_for
from fixtures import Member
from rigs.hosts import Host
from rigs.kms_plugin import Plugin
from rigs.raw_store import RawStore, envelope, field, stored

MAPS = "/api/v1/namespaces/default/configmaps"
ADMISSION = "admissionregistration.k8s.io"
UNSAFELY = "ignoreStoreReadErrorWithClusterBreakingPotential=true"
RULES = {  # in the order in which admission reads them
    "mutatingadmissionpolicies": "MutatingAdmissionPolicy",
    "mutatingadmissionpolicybindings": "MutatingAdmissionPolicyBinding",
    "mutatingwebhookconfigurations": "MutatingWebhookConfiguration",
    "validatingadmissionpolicies": "ValidatingAdmissionPolicy",
    "validatingadmissionpolicybindings": "ValidatingAdmissionPolicyBinding",
    "validatingwebhookconfigurations": "ValidatingWebhookConfiguration",
}
THINGS = stored(
    "apiextensions.k8s.io/v1beta1", "CustomResourceDefinition", "things.example.test", None,
    spec={"group": "example.test", "version": "v1", "names": {"plural": "things", "kind": "Thing"}})
READABLE = {
    "apiextensions.k8s.io/customresourcedefinitions/things.example.test": THINGS,
    "example.test/things/default/good": stored("example.test/v1", "Thing", "good"),
    "leases/default/old": stored("coordination.k8s.io/v1beta1", "Lease", "old"),
    "podsecuritypolicy/retired": b"no resource has this key",
}
UNKNOWN = {
    "cronjobs/default/odd": stored("batch/v2alpha9", "CronJob", "odd"),
    "clusterroles/view": stored("rbac.authorization.k8s.io/v0", "ClusterRole", "view", None),
    "flowschemas/odd": envelope("flowcontrol.apiserver.k8s.io/v1alpha1", "FlowSchema",
                                field(1, field(1, "odd"))),
}
OTHER_FAULTS = {
    "example.test/things/default/bad": stored("example.test/v0", "Thing", "bad"),
    "secrets/default/locked": b"k8s:enc:aescbc:v1:lost:0123456789abcdef",
}


class Takeover(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(members=0, serve=False))
        self.host = Host(self.plane)

    def with_bare_store(self, act):
        member = Member(pathlib.Path(self.plane.dir, "foreign"), "a").launch().wait_ready()
        try:
            return act(RawStore(member.url))
        finally:
            member.stop()

    def start_on(self, values, *flags):
        self.with_bare_store(lambda store: [store.put(*pair) for pair in values.items()])
        self.host.command += [f"--store-flag=--data-dir={self.plane.dir}/foreign"]
        return self.host.start(*flags)

    def test_a_readable_store_is_taken_over(self):
        api = self.start_on(READABLE, "--api-only").await_ready().api
        self.assertIn("all objects can be read", self.host.process.log())
        wait_for(lambda: api.call("GET", "/apis/example.test/v1/namespaces/default/things/good")[0]
                 == 200, "the custom object")

    def test_encrypted_objects_need_their_kms_plugin(self):
        plugin = Plugin(f"{self.plane.dir}/kms.sock")
        self.addCleanup(plugin.stop)
        plugin.start()
        config = pathlib.Path(self.plane.dir, "encryption.json")
        config.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["configmaps"], "providers": [plugin.provider()]}]}))
        flag = f"--encryption-provider-config={config}"

        def write(store):
            self.plane.endpoints = [store.target]
            server, api = self.plane.start_apiserver([flag])
            api.ok("POST", MAPS, {"metadata": {"name": "sealed"}})
            server.stop()

        self.with_bare_store(write)
        self.start_on({}).process.wait_exit((1,))
        self.assertIn("/registry/configmaps/default/sealed", self.host.process.log())
        self.host.start(flag, "--api-only").await_ready().api.ok("GET", f"{MAPS}/sealed")

    def test_each_start_is_refused_until_the_operator_accepts(self):
        self.start_on({**READABLE, **UNKNOWN, **OTHER_FAULTS})
        for _ in range(2):
            self.host.process.wait_exit((1,))
            said = self.host.process.log()
            self.assertIn("5 of the store's 8 objects cannot be read", said)
            self.assertIn("--accept-unreadable-objects", said)
            for key in *UNKNOWN, *OTHER_FAULTS:
                self.assertIn(f"/registry/{key}", said)
            everything = self.with_bare_store(
                lambda store: store.call("range", "", range_end="AA==", count_only=True))
            self.assertEqual(everything["header"]["revision"], "10", "nothing was written")
            self.host.start()
        self.host.process.wait_exit((1,))
        self.with_bare_store(lambda store: [store.delete(key) for key in OTHER_FAULTS])
        self.host.start("--accept-unreadable-objects", "--api-only").await_ready().process.stop()
        self.check_that_it_runs(self.host.start().await_ready().api)

    def check_that_it_runs(self, api):
        """The garbage collector works, and spares the dependent of an owner that it cannot read."""
        status, answer = api.call("GET", "/apis/batch/v1/cronjobs")
        self.assertEqual(status, 500)
        self.assertIn("/registry/cronjobs/default/odd", answer["message"])
        for name, version, kind in ("odd", "batch/v1", "CronJob"), ("gone", "v1", "Secret"):
            owner = {"apiVersion": version, "kind": kind, "name": name, "uid": f"uid-of-{name}"}
            api.ok("POST", MAPS, {"metadata": {"name": name, "ownerReferences": [owner]}})
        wait_for(lambda: api.call("GET", f"{MAPS}/gone")[0] == 404, "the garbage collector")
        api.ok("GET", f"{MAPS}/odd")

    def test_a_server_starts_although_admission_refuses_its_clients(self):
        hooks = stored(f"{ADMISSION}/v9", "ValidatingWebhookConfiguration", "odd", None)
        api = self.start_on({"validatingwebhookconfigurations/odd": hooks},
                            "--accept-unreadable-objects").await_ready().api
        self.assertEqual(api.call("POST", MAPS, {"metadata": {"name": "m"}})[0], 500)
        api.ok("DELETE", f"/apis/{ADMISSION}/v1/validatingwebhookconfigurations/odd?{UNSAFELY}")
        wait_for(lambda: api.call("GET", f"{MAPS}/kube-root-ca.crt")[0] == 200, "the controllers")

    def test_a_directory_of_a_release_before_records_starts(self):
        self.start_on(UNKNOWN).process.wait_exit((1,))
        pathlib.Path(self.host.dir, "pki/took-over").unlink()  # the rest is what they left
        self.host.start("--api-only").await_ready()
        self.assertIn("some objects cannot be read", self.host.process.log())


class Admission(unittest.TestCase):
    """What admission cannot read is not ignored."""

    def test_rules_of_an_unknown_version_refuse_writes_until_they_are_gone(self):
        plane = self.enterContext(Plane())
        store = RawStore(plane.endpoints[0])

        def put(plural, kind, version):
            store.put(f"{plural}/odd", stored(f"{ADMISSION}/{version}", kind, "odd", None))

        def await_answer(status, text=""):
            def check():
                answer = api.call("POST", f"{MAPS}?dryRun=All", {"metadata": {"name": "m"}})
                return answer[0] == status and text in answer[1].get("message", "")
            wait_for(check, f"{status} {text}")

        for plural, kind in RULES.items():
            put(plural, kind, "v9")
        api = plane.start_apiserver([])[1]
        for plural, kind in RULES.items():
            await_answer(500, f'the {kind} "odd" is stored in an unknown version')
            api.ok("DELETE", f"/apis/{ADMISSION}/v1/{plural}/odd?{UNSAFELY}")
        await_answer(201)
        put(plural, kind, "v9")
        await_answer(500, kind)
        put(plural, kind, "v1")
        await_answer(201)

    def test_parameters_of_an_unknown_version_fail_their_policy(self):
        plane = self.enterContext(Plane())
        RawStore(plane.endpoints[0]).put("cronjobs/default/odd", UNKNOWN["cronjobs/default/odd"])
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                "resources": ["secrets"]}
        for plural, spec in ("validatingadmissionpolicies", {
                "paramKind": {"apiVersion": "batch/v1", "kind": "CronJob"},
                "matchConstraints": {"resourceRules": [rule]},
                "validations": [{"expression": "false"}]}), ("validatingadmissionpolicybindings", {
                    "policyName": "p", "validationActions": ["Deny"],
                    "paramRef": {"selector": {}, "parameterNotFoundAction": "Allow"}}):
            plane.api.ok("POST", f"/apis/{ADMISSION}/v1/{plural}",
                         {"metadata": {"name": "p"}, "spec": spec})
        answer = plane.api.call("POST", "/api/v1/namespaces/default/secrets",
                                {"metadata": {"name": "s"}})[1]
        self.assertIn('the CronJob "default/odd" is stored', answer.get("message", ""))


class Definitions(unittest.TestCase):
    def test_a_definition_of_an_unknown_version_is_named_in_place_of_a_404(self):
        plane = self.enterContext(Plane())
        rows = (("apiextensions.k8s.io", "CustomResourceDefinition", "things.example.test",
                 "/apis/example.test/v1/namespaces/default/things/good"),
                ("apiregistration.k8s.io", "APIService", "v1.remote.test",
                 "/apis/remote.test/v1/things"))
        for group, kind, name, _ in rows:
            RawStore(plane.endpoints[0]).put(f"{group}/{kind.lower()}s/{name}",
                                             stored(f"{group}/v9", kind, name, None))
        api = plane.start_apiserver(["--api-loops=3"])[1]
        self.assertEqual(api.call("GET", "/apis/example.test/v1/others")[0], 404)
        for group, kind, name, path in rows:
            status, answer = api.call("GET", path)
            self.assertEqual(status, 500)
            self.assertIn(f'the {kind} "{name}" is stored in an unknown version', answer["message"])
            api.ok("DELETE", f"/apis/{group}/v1/{kind.lower()}s/{name}?{UNSAFELY}")
            wait_for(lambda path=path: api.call("GET", path)[0] == 404, f"the end of the {kind}")

    def test_a_deleted_namespace_waits_for_a_definition_of_an_unknown_version(self):
        plane = self.enterContext(Plane())
        store, shop = RawStore(plane.endpoints[0]), "/api/v1/namespaces/shop"
        key = "apiextensions.k8s.io/customresourcedefinitions/things.example.test"
        things = "/apis/example.test/v1/namespaces/shop/things"
        plane.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        define(plane.api, "example.test", [version_of("v1", struct())], scope="Namespaced")
        plane.api.ok("POST", things, thing("/apis/example.test/v1/things/a"))
        readable = store.get(key)
        store.put(key, {**json.loads(readable), "apiVersion": "apiextensions.k8s.io/v9"})
        wait_for(lambda: plane.api.call("GET", things)[0] == 500, "the loss of the definition")
        plane.run([PINTLE_KUBE, "controller-manager", f"--kubeconfig={plane.kubeconfig}",
                   "--secure-port=0", "--controllers=namespace", "--leader-elect=false"])
        plane.api.ok("DELETE", shop)
        wait_for(lambda: "things.example.test/unreadable" in str(plane.api.ok("GET", shop)),
                 "a condition that names the definition")
        store.put(key, readable)
        wait_for(lambda: plane.api.call("GET", shop)[0] == 404, "the end of the namespace")
        self.assertEqual(plane.api.ok("GET", things)["items"], [])


if __name__ == "__main__":
    isolate()
    unittest.main()
