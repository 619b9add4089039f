"""Good and bad forms of the API server's files and flags, and what audit rules match."""
import json
import subprocess
import unittest

from harness import PATIENCE_S, PINTLE_KUBE, Client, Plane, free_port, wait_for

CONFIG = "apiserver.config.k8s.io/v1"


def audit(*rules, **more):
    return "audit-policy-file", {
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy",
        "rules": [{"level": "None", **rule} for rule in rules], **more}


def admission(name, **configuration):
    return "admission-control-config-file", {
        "apiVersion": CONFIG, "kind": "AdmissionConfiguration",
        "plugins": [{"name": name, "configuration": configuration}]}


def pod_security(**fields):
    return admission("PodSecurity", **{
        "apiVersion": "pod-security.admission.config.k8s.io/v1beta1",
        "kind": "PodSecurityConfiguration", **fields})


def egress(*names, **connection):
    return "egress-selector-config-file", {
        "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
        "egressSelections": [{"name": name, "connection": {"proxyProtocol": "Direct", **connection}}
                             for name in names]}


def authorization(*types, **fields):
    return "authorization-config", {
        "apiVersion": CONFIG, "kind": "AuthorizationConfiguration",
        "authorizers": [{"type": kind, "name": kind.lower(), **fields} for kind in types]}


def encryption(*lists, provider=None):
    return "encryption-provider-config", {
        "apiVersion": CONFIG, "kind": "EncryptionConfiguration",
        "resources": [{"resources": names, "providers": [provider or {"identity": {}}]}
                      for names in lists]}


def keys(provider, secret):
    return encryption(["secrets"], provider={provider: {"keys": [{"name": "a", "secret": secret}]}})


REFUSED = [
    (authorization(), "authorizers is required"),
    (authorization("rbac"), '"rbac" is none of'),
    (authorization("Node", "Webhook"), "authorizers[1]: ABAC and webhooks are not implemented"),
    (authorization("Node", "RBAC", name="a"), "given twice"),
    (authorization("Node", name="A"), "must be a DNS subdomain"),
    (encryption(), "resources is required"),
    (encryption(["Secrets"]), "capital letters"),
    (encryption(["*"]), "is no wildcard"),
    (encryption(["secrets", "*."]), "overlaps"),
    (encryption(["*.*"], ["secrets"]), 'resources[1]: "secrets" is masked'),
    (encryption(["events.events.k8s.io"]), "cannot be encrypted"),
    (encryption(["secrets"], provider={"kms": {}}), "kms is not implemented"),
    (encryption(["secrets"], provider={"identity": None}), "exactly one of"),
    (keys("aescbc", "AAAA"), "16, 24 or 32 bytes"),
    (keys("secretbox", "AAAA" * 8), "base64 of 32 bytes"),
    (("encryption-provider-config-automatic-reload", "true"), "needs --encryption-provider-config"),
    (audit(), "rules is required"),
    (audit({"level": "All"}), 'rules[0].level: "All" is none of'),
    (audit({}, omitStages=["Sent"]), 'omitStages[0]: "Sent" is none of'),
    (audit({"resources": ["pods"]}), "cannot unmarshal string into Go struct field PolicyRule"),
    (audit({"resources": [{"resources": "pods"}]}), "rules.resources.resources of type []string"),
    (audit({"resources": [{"resource": ["pods"]}]}), '"rules[0].resources[0].resource"'),
    (audit({}, {"resources": [{"resourceNames": ["a"]}]}), "rules[1]: resourceNames needs"),
    (audit({"resources": [{"group": "apps/v1"}]}), "not the name of an API group"),
    (audit({"namespaces": ["a"], "nonResourceURLs": ["/a"]}), "cannot be combined"),
    (audit({"nonResourceURLs": ["healthz"]}), "must start with /"),
    (audit({"nonResourceURLs": ["/*/a"]}), "only at its end"),
    (pod_security(kind="Other"), "kind must be PodSecurityConfiguration"),
    (pod_security(default={}), 'unknown field "default"'),
    (pod_security(exemptions={"namespaces": "a"}), "of type []string"),
    (pod_security(exemptions={"namespaces": ["a", "a"]}), "given twice"),
    (pod_security(exemptions={"namespaces": ["a,b"]}), "not a valid name"),
    (admission("ResourceQuota", limitedResources=[]), 'unknown field "limitedResources"'),
    (egress("cluster", "Cluster"), "at most once"),
    (egress("nodes"), "the names are"),
    (egress("cluster", protocol="x"), "unknown field"),
    (("service-account-max-token-expiration", "59m"), "between 1 hour and"),
    (("service-account-jwks-uri", "http://example.com/keys"), "must be an https URL"),
    (("service-account-issuer", "https://kubernetes.default.svc"), "given twice"),
    (("requestheader-group-headers", "X-Remote-Group, "), "has an empty entry"),
    (("requestheader-uid-headers", "Uid"), "must include X-Remote-Uid"),
    (("strict-transport-security-directives", "max-age=1,always"), '"always" is none of'),
    (("kubernetes-service-node-port", "443"), "must be within"),
]


class Configuration(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(serve=False))
        usual = self.plane.apiserver_flags
        self.plane.apiserver_flags = lambda port: [
            flag for flag in usual(port) if not flag.startswith("--authorization-mode")]

    def flag(self, name, value):
        if isinstance(value, dict):
            path = f"{self.plane.dir}/{name}"
            with open(path, "w", encoding="utf-8") as file:
                json.dump(value, file)
            value = path
        return f"--{name}={value}"

    def assert_refused(self, setting, message, *flags):
        command = [PINTLE_KUBE, "apiserver", f"--etcd-servers={self.plane.endpoints[0]}",
                   *self.plane.apiserver_flags(free_port()), "--audit-log-path=-",
                   self.flag(*setting), *flags]
        result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertIn(message, result.stderr)
        self.assertEqual(result.returncode, 1)

    def test_wrong_forms_stop_the_start(self):
        for setting, message in REFUSED:
            with self.subTest(message):
                self.assert_refused(setting, message)

    def test_good_forms_start(self):
        server, _ = self.plane.start_apiserver([self.flag(*setting) for setting in [
            audit({"resources": [{"group": "*"}], "users": None}, {"nonResourceURLs": ["*"]},
                  metadata={"name": "mine"}, omitStage=[]),
            pod_security(defaults={"enforce": "", "warn": "baseline"},
                         exemptions={"usernames": [], "namespaces": ["kube-system"]}),
            egress("master", "cluster"),
            ("audit-log-path", f"{self.plane.dir}/audit.log"),
            ("service-account-max-token-expiration", "1h"),
            ("requestheader-client-ca-file", f"{self.plane.ca}.crt"),
            ("requestheader-allowed-names", "proxy")]])
        self.assertIn("omitStage", server.log())

    def test_the_modes_of_authorization_can_come_from_a_file(self):
        flag = self.flag(*authorization("Node", "RBAC"))
        _, api = self.plane.start_apiserver([flag])
        node = Client(api.port, "node1-token")
        self.assertEqual(node.call("GET", "/api/v1/services")[0], 200)
        self.assertEqual(node.call("GET", "/api/v1/secrets")[0], 403)
        self.assertEqual(Client(api.port, "alice-token").call("GET", "/api")[0], 200)
        self.assert_refused(("authorization-mode", "RBAC"), "exclude each other", flag)

    def test_a_shared_authority_needs_the_names_of_the_proxies(self):
        bundle = f"{self.plane.dir}/bundle.crt"
        with open(bundle, "wb") as file:
            subprocess.run(["cat", f"{self.plane.dir}/api.crt", f"{self.plane.ca}.crt"],
                           stdout=file, check=True)
        self.assert_refused(("requestheader-client-ca-file", bundle), "share an authority")

    def test_audit_rules_see_controllers_under_their_own_names(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        path = f"{plane.dir}/audit.log"
        policy = audit({"users": ["system:apiserver"]}, {
            "level": "Metadata", "verbs": ["create"],
            "resources": [{"resources": ["serviceaccounts"]}]})
        plane.start_apiserver(["--api-only=false", self.flag(*policy), f"--audit-log-path={path}"])

        def users():
            with open(path, encoding="utf-8") as log:
                return [json.loads(line)["user"]["username"] for line in log if line[-1] == "\n"]
        wait_for(lambda: any(user.endswith(":service-account-controller") for user in users()))


if __name__ == "__main__":
    unittest.main()
