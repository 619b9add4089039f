"""Who may create an object whole, and what still applies then."""
import base64
import hmac
import json
import pathlib
import subprocess
import unittest

from rigs import definitions
from rigs.harness import Client, Plane, wait_for
from rigs.undeleting import Server

THINGS, JOBS = "/apis/example.com/v1/things", "/apis/batch/v1/namespaces/default/jobs"
HEADER = "Pintle-Whole-Write"
SCHEMA = definitions.struct(status=definitions.struct(runs=definitions.INTEGER))
JOB = {"template": {"spec": {"restartPolicy": "Never",
                             "containers": [{"name": "c", "image": "none"}]}}}
KEPT = {"uid": "chosen", "generation": 7, "creationTimestamp": "2020-01-01T00:00:00Z"}


def thing(name, runs=1, **metadata):
    return {"apiVersion": "example.com/v1", "kind": "Thing", "status": {"runs": runs},
            "metadata": {"name": name, **KEPT, **metadata}}


class Whole(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(members=0, serve=False))
        cls.audit, policy = (pathlib.Path(cls.plane.dir, name) for name in ("audit", "policy"))
        policy.write_text("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Request, "
                          "verbs: [create], resources: [{group: example.com}]}]}")
        cls.server = Server(cls.plane).start(
            f"--audit-log-path={cls.audit}", f"--audit-policy-file={policy}").await_ready()
        cls.api = cls.server.api
        definitions.define(cls.api, "example.com",
                           [definitions.version("v1", SCHEMA, subresources={"status": {}})])

    def proof(self, path, body, key="pki/store.key"):
        secret = pathlib.Path(self.server.dir, key).read_bytes() if key else b""
        return {HEADER: hmac.digest(secret, f"{path}\0{json.dumps(body)}".encode(), "sha256").hex()}

    def whole(self, path, body, method="POST", headers=None):
        return self.api.call(method, path, body, self.proof(path, body) | (headers or {}))

    def signed(self, user):
        """A client whose certificate comes from a certificate signing request."""
        stem, path = f"{self.plane.dir}/{user}", "/apis/certificates.k8s.io/v1/certificatesigning"
        request = subprocess.run(
            ["openssl", "req", "-new", "-newkey", "ed25519", "-nodes", "-keyout", f"{stem}.key",
             "-subj", f"/CN={user}"], check=True, capture_output=True).stdout
        self.api.ok("POST", f"{path}requests", {"metadata": {"name": user}, "spec": {
            "request": base64.b64encode(request).decode(), "usages": ["client auth"],
            "signerName": "kubernetes.io/kube-apiserver-client"}})
        path += f"requests/{user}"
        self.api.ok("PATCH", f"{path}/approval",
                    {"status": {"conditions": [{"type": "Approved", "status": "True"}]}})
        issued = wait_for(lambda: self.api.ok("GET", path)["status"].get("certificate"), user)
        pathlib.Path(f"{stem}.crt").write_bytes(base64.b64decode(issued))
        return Client(self.server.port, None, stem)

    def test_no_identity_grants_it(self):
        self.api.ok("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
            "metadata": {"name": "all"}, "subjects": [{"kind": "User", "name": "root"}],
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}})
        proxy = Client(self.server.port, None, f"{self.server.dir}/pki/front-proxy-client")
        callers = {
            "administrator": (self.api, {}),
            "role-and-certificate": (self.signed("root"), {}),
            "impersonation": (self.api, {"Impersonate-User": "system:apiserver",
                                         "Impersonate-Group": "system:masters"}),
            "proxy": (proxy, {"X-Remote-User": "root", "X-Remote-Group": "system:masters"})}
        for name, (client, headers) in callers.items():
            body = thing(name)
            for wrong in ({HEADER: "true"}, self.proof(THINGS, body, "pki/admin.key"),
                          self.proof(THINGS, body, None), self.proof(JOBS, body),
                          self.proof(THINGS, thing(name, 2))):
                status, answer = client.call("POST", THINGS, body, headers | wrong)
                self.assertEqual(status, 403, name)
                self.assertIn("on this server", answer["message"])
            status, made = client.call("POST", THINGS, body,
                                       headers | {"User-Agent": "pintle-undelete"})
            self.assertEqual((status, made.get("status")), (201, None), name)
            self.assertFalse([key for key in KEPT if made["metadata"][key] == KEPT[key]], name)

    def test_the_proof_is_no_credential_and_serves_only_a_create(self):
        body = thing("other")
        self.assertEqual(self.whole(THINGS, body, headers={"Impersonate-User": "nobody"})[0], 403)
        for method in "PUT", "PATCH", "DELETE":
            self.assertEqual(self.whole(f"{THINGS}/other", body, method)[0], 403)

    def test_an_api_server_without_a_data_directory_has_no_whole_writes(self):
        path, body = "/api/v1/namespaces", {"metadata": {"name": "a"}}
        with Plane() as plane:
            status, _ = plane.api.call("POST", path, body, self.proof(path, body, None))
        self.assertEqual(status, 403)

    def test_it_is_stored_whole_and_audited(self):
        self.assertEqual(self.whole(THINGS, thing("audited"))[0], 201)
        made = self.api.ok("GET", f"{THINGS}/audited")
        self.assertEqual({key: made["metadata"][key] for key in KEPT}, KEPT)
        self.assertEqual(made["status"], {"runs": 1})
        self.assertEqual(self.whole(THINGS, thing("audited", 2))[0], 409)
        event = json.loads(wait_for(lambda: [
            line for line in self.audit.read_text().split("\n")[:-1]
            if '"audited"' in line and '"code":201' in line], "the audit event")[0])
        self.assertEqual(event["annotations"]["pintle/whole-write"], "allow")
        self.assertEqual(event["requestObject"]["status"], {"runs": 1})

    def test_validation_covers_the_status(self):
        misnamed = definitions.definition("a.example.com", [definitions.version("v1", SCHEMA)])
        misnamed["metadata"]["name"] = "others.a.example.com"
        for path, body, field in (
                (THINGS, thing("wrong", "many"), "status.runs"),
                (THINGS, thing("wrong", generation=-1), "metadata.generation"),
                (JOBS, {"metadata": {"name": "a"}, "spec": JOB, "status": {"failed": -1}},
                 "status.failed"),
                (JOBS, {"metadata": {"name": "a"}}, "spec.template"),
                (definitions.DEFINITIONS, misnamed, "metadata.name")):
            status, answer = self.whole(path, body)
            self.assertEqual(status, 422, answer)
            self.assertIn(field, answer["message"])

    def test_admission_sees_the_status(self):
        policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
        self.api.ok("POST", f"{policies}ies", {"metadata": {"name": "no"}, "spec": {
            "validations": [{"expression": "!has(object.status) || object.status.runs != 13"}],
            "matchConstraints": {"resourceRules": [{
                "apiGroups": ["example.com"], "apiVersions": ["*"], "operations": ["CREATE"],
                "resources": ["*"]}]}}})
        self.api.ok("POST", f"{policies}ybindings", {"metadata": {"name": "no"}, "spec": {
            "policyName": "no", "validationActions": ["Deny"]}})
        wait_for(lambda: "denied" in str(self.whole(THINGS, thing("unlucky", 13))), "a refusal")

    def test_other_status_is_not_kept(self):
        _, made = self.whole("/api/v1/namespaces", {"metadata": {"name": "a"},
                                                    "status": {"phase": "Terminating"}})
        self.assertEqual(made["status"], {"phase": "Active"})

    def test_a_job_whose_outcome_was_decided_ends_without_a_pod(self):
        status = {"startTime": KEPT["creationTimestamp"], "conditions": [
            {"type": "FailureTarget", "status": "True", "reason": "PodFailurePolicy"}]}
        self.whole(JOBS, {"metadata": {"name": "decided"}, "spec": JOB, "status": status})
        wait_for(lambda: "'Failed'" in str(self.api.ok("GET", f"{JOBS}/decided")["status"]))
        self.assertEqual(self.api.ok("GET", "/api/v1/pods")["items"], [])

    def test_a_definition_returns_with_a_rule_that_a_new_one_may_not_have(self):
        rule = {"rule": "self.all(a, self.all(b, a.contains(b)))"}
        schema = definitions.struct(words={"type": "array", "items": definitions.STRING,
                                           "x-kubernetes-validations": [rule]})
        body = definitions.definition("costly.example.com", [definitions.version("v1", schema)])
        self.assertEqual(self.api.call("POST", definitions.DEFINITIONS, body)[0], 422)
        self.assertEqual(self.whole(definitions.DEFINITIONS, body)[0], 201)
        path = f"{definitions.DEFINITIONS}/things.costly.example.com"
        self.api.ok("DELETE", path)
        self.server.await_absence(path)
        self.server.undelete("crd/things.costly.example.com", "--apply")
        self.assertEqual(self.api.ok("GET", path)["spec"]["versions"], body["spec"]["versions"])


if __name__ == "__main__":
    unittest.main()
