"""Limited resources, manifests, and what webhooks and built-in plugins see, repair and count."""
import base64
import json
import os
import pathlib
import subprocess
import unittest

from rigs.exposition import hash_label, series, total
from rigs.harness import Client, Plane, isolate, make_certificate, wait_for
from rigs.mock_server import MockServer, add_address

CONFIG = "apiserver.config.k8s.io/v1"
GROUP = "admissionregistration.k8s.io"
ADMISSION = f"/apis/{GROUP}/v1"
DEFAULT = "/api/v1/namespaces/default"
MAPS = f"{DEFAULT}/configmaps"
RELOADS = "apiserver_manifest_admission_config_controller_"
ENDPOINTS = "192.0.2.1", "192.0.2.2"
CRITICAL = {"scopeName": "PriorityClass", "operator": "In", "values": ["system-node-critical"]}
PLUGINS = {"MutatingAdmissionWebhook": "WebhookAdmissionConfiguration",
           "ValidatingAdmissionWebhook": "WebhookAdmissionConfiguration",
           "MutatingAdmissionPolicy": "MutatingAdmissionPolicyConfiguration",
           "ValidatingAdmissionPolicy": "ValidatingAdmissionPolicyConfiguration"}


def rule(*resources, group=""):
    return [{"apiGroups": [group], "apiVersions": ["*"], "operations": ["*"],
             "resources": resources}]


def labelled(name, **labels):
    return {"metadata": {"name": name, "labels": labels}}


def pod(name="p", **spec):
    return {**labelled(name), "spec": {"containers": [{"name": "c", "image": "i"}], **spec}}


def policy(kind, name, rules, label, binding=(), **spec):
    """With its binding. They apply to the objects that have the label."""
    head = {"apiVersion": f"{GROUP}/v1", "metadata": {"name": name}}
    return [{**head, "kind": f"{kind}AdmissionPolicy", "spec": {"matchConstraints": {
        "resourceRules": rules, "objectSelector": {"matchLabels": {label: "1"}}}, **spec}},
        {**head, "kind": f"{kind}AdmissionPolicyBinding",
         "spec": {"policyName": name, **dict(binding)}}]


def refusal(name, rules, label):
    return policy("Validating", name, rules, label, {"validationActions": ["Deny"]},
                  validations=[{"expression": "false"}])


class Admission(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        plane = cls.plane = cls.enterClassContext(Plane(serve=False))
        names = ["subjectAltName=IP:127.0.0.1,DNS:hook.default.svc"]
        cls.mock = cls.enterClassContext(MockServer(
            "0.0.0.0", make_certificate(f"{plane.dir}/hook", "/CN=hook", plane.ca, names)))
        cls.mock.respond, cls.calls = cls.answer, []
        for name in PLUGINS:
            os.mkdir(f"{plane.dir}/{name}")
        everything = rule("*", group="*")
        cls.save("ValidatingAdmissionWebhook", "a.yaml",
                 cls.webhook("Validating", "z.static.k8s.io", everything, "hooked"))
        cls.save("MutatingAdmissionWebhook", "a.JSON", {
            "apiVersion": "v1", "kind": "List",
            "items": [cls.webhook("Mutating", "m.static.k8s.io", everything, "hooked")]})
        cls.save("ValidatingAdmissionPolicy", "a.yml",
                 *refusal("guard.static.k8s.io", rule("*", group=GROUP), "guarded"))
        cls.save("ValidatingAdmissionPolicy", "notes.txt", "no manifest")
        cls.save("MutatingAdmissionPolicy", "a.yaml", *policy(
            "Mutating", "mark.static.k8s.io", [{**rule("configmaps")[0], "operations": ["CREATE"]}],
            "marked", reinvocationPolicy="Never", mutations=[{
                "patchType": "ApplyConfiguration",
                "applyConfiguration": {"expression": "Object{data: {'by': 'manifest'}}"}}]))
        plugins = [{"name": name, "configuration": {
            "apiVersion": CONFIG, "kind": kind, "staticManifestsDir": f"{plane.dir}/{name}"}}
            for name, kind in PLUGINS.items()]
        plugins.append({"name": "ResourceQuota", "configuration": {
            "apiVersion": CONFIG, "kind": "ResourceQuotaConfiguration", "limitedResources": [
                {"resource": "services", "matchContains": ["nodeports"]},
                {"apiGroup": "apps", "resource": "controllerrevisions", "matchContains": ["count"]},
                {"resource": "pods", "matchScopes": [CRITICAL]}]}})
        plugins.append({"name": "PodSecurity", "configuration": {
            "apiVersion": "pod-security.admission.config.k8s.io/v1",
            "kind": "PodSecurityConfiguration", "exemptions": {"namespaces": ["exempt"]}}})
        cls.save("", "admission",
                 {"apiVersion": CONFIG, "kind": "AdmissionConfiguration", "plugins": plugins})
        _, cls.api = plane.start_apiserver([
            f"--admission-control-config-file={plane.dir}/admission", "--enable-aggregator-routing",
            "--disable-admission-plugins=ServiceAccount"])

    @classmethod
    def save(cls, folder, name, *documents):
        text = "\n---\n".join(map(json.dumps, documents)).encode()
        pathlib.Path(cls.plane.dir, "new").write_bytes(text)
        os.replace(f"{cls.plane.dir}/new", pathlib.Path(cls.plane.dir, folder, name))
        return text

    @classmethod
    def webhook(cls, kind, name, rules, label=None, **client):
        bundle = base64.b64encode(pathlib.Path(f"{cls.plane.ca}.crt").read_bytes()).decode()
        client = client or {"url": f"https://127.0.0.1:{cls.mock.port}/{name}"}
        return {"apiVersion": f"{GROUP}/v1", "kind": f"{kind}WebhookConfiguration",
                "metadata": {"name": name}, "webhooks": [{
                    "name": "hook.example.com", "admissionReviewVersions": ["v1"], "rules": rules,
                    "sideEffects": "None", "clientConfig": {"caBundle": bundle, **client},
                    "objectSelector": {"matchLabels": {label: "1"} if label else {}}}]}

    @classmethod
    def answer(cls, call):
        review, name = json.loads(call.body), call.path[1:].split("?")[0]
        request = review.pop("request")
        cls.calls.append((name, request["kind"]["kind"], call.request.getsockname()[0]))
        review["response"] = {"uid": request["uid"], "allowed": True}
        if name == "outdated":
            patch = [{"op": "remove", "path": "/metadata/managedFields/0/fieldsType"},
                     {"op": "add", "path": "/data/hooked", "value": "yes"}]
            review["response"].update(patchType="JSONPatch",
                                      patch=base64.b64encode(json.dumps(patch).encode()).decode())
        call.reply(review)

    def register(self, thing):
        path = f"{ADMISSION}/{thing['kind'].lower()}s".replace("policys", "policies")
        self.api.ok("POST", path, thing)
        self.addCleanup(self.api.ok, "DELETE", f"{path}/{thing['metadata']['name']}")

    def message(self, path, body, client=None):
        """Of the refusal of a dry run; "" if there is none."""
        return (client or self.api).call("POST", f"{path}?dryRun=All", body)[1].get("message", "")

    def called_for(self, path, body):
        self.calls.clear()
        self.message(path, body)
        return [name for name, _, _ in self.calls]

    def namespace(self, name, **labels):
        self.api.ok("POST", "/api/v1/namespaces", labelled(name, **labels))
        return f"/api/v1/namespaces/{name}"

    def quota(self, namespace, name, hard, **spec):
        self.api.ok("POST", f"{namespace}/resourcequotas",
                    {"metadata": {"name": name}, "spec": {"hard": hard, **spec}})
        self.api.ok("PATCH", f"{namespace}/resourcequotas/{name}/status",
                    {"status": {"hard": hard, "used": dict.fromkeys(hard, "0")}})

    def test_a_limited_resource_needs_a_quota(self):
        shop = self.namespace("shop")
        inner = {"metadata": {"name": "s"}, "spec": {"ports": [{"port": 80}]}}
        outer = {**inner, "spec": {**inner["spec"], "type": "NodePort"}}
        self.quota(shop, "other", {"services": "9"})
        self.assertRegex(self.message(f"{shop}/services", outer),
                         "forbidden: insufficient quota to consume: services.nodeports$")
        self.assertIn("consume: count/controllerrevisions.apps", self.message(
            "/apis/apps/v1/namespaces/shop/controllerrevisions",
            {"metadata": {"name": "r"}, "revision": 1, "data": {}}))
        self.api.ok("POST", f"{shop}/services", inner)
        self.assertEqual(self.api.call("PATCH", f"{shop}/services/s", outer)[0], 403)
        self.quota(shop, "ports", {"services.nodeports": "1"})
        wait_for(lambda: self.api.call("PATCH", f"{shop}/services/s", outer)[0] == 200)
        wait_for(lambda: "exceeded quota" in self.message(
            f"{shop}/services", outer | labelled("t")))
        self.api.ok("DELETE", f"{shop}/resourcequotas/ports")
        self.api.ok("PATCH", f"{shop}/services/s", labelled("s", uses="no-more"))

    def test_a_limited_scope_needs_a_quota_for_it(self):
        team, critical = self.namespace("team"), pod(priorityClassName="system-node-critical")
        self.quota(team, "all", {"pods": "9"})
        self.quota(team, "others", {"pods": "9"}, scopeSelector={
            "matchExpressions": [{**CRITICAL, "values": ["system-cluster-critical"]}]})
        self.assertEqual(self.message(f"{team}/pods", pod()), "")
        code, answer = self.api.call("POST", f"{team}/pods", critical)
        self.assertEqual((code, answer["message"]), (
            500, "insufficient quota to match these scopes: "
            "[{PriorityClass In [system-node-critical]}]"))
        self.quota(team, "critical", {"pods": "1"}, scopeSelector={"matchExpressions": [CRITICAL]})
        wait_for(lambda: self.api.call("POST", f"{team}/pods", critical)[0] == 201)

    def test_broken_managed_fields_are_restored_with_a_warning(self):
        self.register(self.webhook("Mutating", "outdated", rule("configmaps"), "outdated"))
        body = labelled("owned", outdated="1") | {"data": {"k": "v"}}
        wait_for(lambda: self.called_for(MAPS, body))
        for method, path in ("POST", MAPS), ("PUT", f"{MAPS}/owned"), ("PATCH", f"{MAPS}/owned"):
            with self.api.open(method, path, body) as response:
                answer = json.load(response)
                self.assertIn("managedFields was in an invalid state after admission",
                              response.headers["Warning"])
            self.assertEqual(answer["metadata"]["managedFields"][0]["fieldsType"], "FieldsV1")
            self.assertEqual(answer["data"]["hooked"], "yes")

    def test_webhooks_see_no_reviews(self):
        def reviews_seen(api):
            self.calls.clear()
            api.ok("POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": "t"}})
            api.ok("POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews",
                   {"spec": {"namespace": "default"}})
            return [kind for _, kind, _ in self.calls if kind.endswith("Review")]

        server, earlier = self.plane.start_apiserver(
            ["--feature-gates=ExcludeAdmissionWebhookVirtualResources=false"])
        self.addCleanup(server.kill)
        self.register(self.webhook("Validating", "all", rule("*", group="*")))
        wait_for(lambda: "all" in self.called_for(MAPS, labelled("a")))
        wait_for(lambda: reviews_seen(earlier) == ["TokenReview", "SelfSubjectRulesReview"])
        self.assertEqual(reviews_seen(self.api), [])

    def test_each_call_picks_one_of_the_endpoints(self):
        for address in ENDPOINTS:
            add_address(address)
        self.api.ok("POST", f"{DEFAULT}/services",
                    {"metadata": {"name": "hook"}, "spec": {"ports": [{"port": 443}]}})
        self.api.ok("POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", {
            **labelled("hook", **{"kubernetes.io/service-name": "hook"}), "addressType": "IPv4",
            "ports": [{"port": self.mock.port}],
            "endpoints": [{"addresses": [address]} for address in ENDPOINTS]})
        self.register(self.webhook("Validating", "spread", rule("configmaps"), "spread",
                                   service={"namespace": "default", "name": "hook"}))
        body = labelled("a", spread="1")
        wait_for(lambda: self.called_for(MAPS, body))
        wait_for(lambda: not self.message(MAPS, body)
                 and {address for _, _, address in self.calls} >= set(ENDPOINTS))

    def test_manifests_come_first_and_guard_the_stored_configurations(self):
        self.register(self.webhook("Mutating", "a", rule("*", group="*"), "hooked"))
        wait_for(lambda: self.called_for(MAPS, labelled("a", hooked="1"))
                 == ["m.static.k8s.io", "a", "z.static.k8s.io"])
        hooks = f"{ADMISSION}/validatingwebhookconfigurations"
        self.assertEqual(self.called_for(hooks, labelled("a", hooked="1")),
                         ["m.static.k8s.io", "z.static.k8s.io"])
        self.assertEqual(self.api.ok("POST", MAPS, labelled("marked", marked="1"))["data"],
                         {"by": "manifest"})

        for thing in refusal("stored", rule("*", group="*"), "stored"):
            self.register(thing)
        wait_for(lambda: self.message(MAPS, labelled("a", stored="1")))
        bindings = f"{ADMISSION}/validatingadmissionpolicybindings"
        binding = refusal("b", [], "b")[1]
        self.assertEqual(self.message(bindings, binding | labelled("b", stored="1")), "")
        self.assertIn("'guard.static.k8s.io' denied",
                      self.message(bindings, binding | labelled("b", guarded="1")))
        self.assertIn("reserved for static",
                      self.message(bindings, binding | labelled("b.static.k8s.io")))
        self.assertIn("reserved for static", self.message(hooks, labelled("b.static.k8s.io")))
        self.assertNotIn("static.k8s.io", json.dumps(self.api.ok("GET", bindings)))

    def test_a_changed_folder_counts_unless_it_is_invalid(self):
        plugin, body = "ValidatingAdmissionPolicy", labelled("a", later="1")
        first = pathlib.Path(self.plane.dir, plugin, "a.yml").read_bytes()
        self.assertEqual(total(self.api, f"{RELOADS}automatic_reloads_total", status="success"), 4)
        later = refusal("later.static.k8s.io", rule("configmaps"), "later")
        second = self.save(plugin, "b.yaml", *later)
        wait_for(lambda: [hash_label(first + b"\0" + second + b"\0")] == [
            labels["hash"] for labels, _ in series(self.api, f"{RELOADS}last_config_info",
                                                   plugin=plugin)])
        self.assertIn("later.static.k8s.io", self.message(MAPS, body))
        self.save(plugin, "b.yaml", later[1])
        wait_for(lambda: total(self.api, f"{RELOADS}automatic_reloads_total", status="failure",
                               plugin=plugin))
        self.assertIn("later.static.k8s.io", self.message(MAPS, body))

    def test_a_node_gets_the_tokens_of_the_drivers_of_migrated_volumes(self):
        disk = {"gcePersistentDisk": {"pdName": "d"}}
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}
        self.api.ok("POST", f"{DEFAULT}/serviceaccounts", labelled("a"))
        self.api.ok("POST", "/apis/storage.k8s.io/v1/csidrivers", {
            **labelled("pd.csi.storage.gke.io"),
            "spec": {"tokenRequests": [{"audience": "disks"}]}})
        self.api.ok("POST", "/api/v1/persistentvolumes", {**labelled("v"), "spec": {
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1"}, **disk}})
        self.api.ok("POST", f"{DEFAULT}/persistentvolumeclaims",
                    {**labelled("c"), "spec": {**claim, "volumeName": "v"}})
        node = Client(self.api.port, "node1-token")
        for name, source, audience, expected in [
            ("inline", disk, "disks", ""),
            ("claimed", {"persistentVolumeClaim": {"claimName": "c"}}, "disks", ""),
            ("other", disk, "vault", 'is not authorized to request tokens for audience "vault"'),
            ("unknown", {"cinder": {"volumeID": "d"}}, "disks",
             'error validating audience "disks": '
             'csidriver.storage.k8s.io "cinder.csi.openstack.org" not found'),
            ("lost", {"persistentVolumeClaim": {"claimName": "x"}}, "disks",
             'persistentvolumeclaim "x" not found'),
        ]:
            made = self.api.ok("POST", f"{DEFAULT}/pods", pod(
                name, nodeName="node-1", serviceAccountName="a", volumes=[{"name": "v", **source}]))
            request = {"spec": {"audiences": [audience], "boundObjectRef": {
                "apiVersion": "v1", "kind": "Pod", "name": name, "uid": made["metadata"]["uid"]}}}

            def is_expected():
                said = self.message(f"{DEFAULT}/serviceaccounts/a/token", request, node)
                return said.endswith(expected) if expected else not said
            wait_for(is_expected, name)

    def test_pod_security_counts_its_verdicts(self):
        strict = self.namespace("strict", **{
            f"pod-security.kubernetes.io/{key}": value for key, value in [
                ("enforce", "baseline"), ("enforce-version", "v1.30"), ("audit", "restricted"),
                ("audit-version", "v1.999"), ("warn", "privileged")]})
        self.assertEqual(self.message(f"{strict}/pods", pod()), "")
        self.assertIn("violates", self.message(f"{strict}/pods", pod(hostPID=True)))
        self.message(f"{self.namespace('exempt')}/pods", pod())
        request = {"request_operation": "create", "resource": "pod", "subresource": ""}
        self.assertEqual(sorted(
            (*map(labels.get, ("mode", "decision", "policy_level", "policy_version")), n)
            for labels, n in series(self.api, "pod_security_evaluations_total", **request)
            if labels["policy_level"] != "privileged"), [
                ("audit", "deny", "restricted", "future", 2),
                ("enforce", "allow", "baseline", "v1.30", 1),
                ("enforce", "deny", "baseline", "v1.30", 1)])
        self.assertEqual(total(self.api, "pod_security_exemptions_total", **request), 1)

    def test_issued_certificates_are_counted_by_their_duration(self):
        path = "/apis/certificates.k8s.io/v1/certificatesigningrequests"

        def made(*words):
            return base64.b64encode(subprocess.run(
                ["openssl", "req", "-new", "-key", f"{self.plane.dir}/api.key", "-subj", "/CN=a",
                 *words], check=True, capture_output=True).stdout).decode()
        request, status = made(), {"status": {"certificate": made("-x509", "-days", "1")}}
        client = "kubernetes.io/kube-apiserver-client"
        for name, signer, seconds in [("a", client, 86400), ("b", client, 90000),
                                      ("c", client, 100000), ("d", client, None),
                                      ("e", "example.com/own", 600)]:
            self.api.ok("POST", path, {**labelled(name), "spec": {
                "request": request, "signerName": signer, "usages": ["client auth"],
                "expirationSeconds": seconds}})
            for query in "?dryRun=All", "", "":
                self.api.ok("PATCH", f"{path}/{name}/status{query}", status)
        self.assertEqual([
            total(self.api, f"apiserver_certificates_registry_csr_{what}_duration_total",
                  signerName=signer)
            for signer in (client, "other") for what in ("requested", "honored")], [3, 2, 1, 0])


if __name__ == "__main__":
    isolate()
    unittest.main()
