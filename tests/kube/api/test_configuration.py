"""Good and bad forms of the API server's files and flags, and what audit rules match."""
import json
import os
import subprocess
import unittest

from rigs.harness import Client, Plane, free_port, wait_for

CONFIG = "apiserver.config.k8s.io/v1"
JWKS = "/openid/v1/jwks"
NO_PROVIDER = f"https://127.0.0.1:{free_port()}"
OIDC = f"--oidc-issuer-url={NO_PROVIDER}", "--oidc-client-id=a"
AUDIT_HOOK = "--audit-webhook-config-file=DIR/hook"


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


def event_limit(**fields):
    return admission("EventRateLimit", **{
        "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
        "limits": [{"type": "User", "qps": 1, "burst": 1, **fields}]})


def egress(*names, **connection):
    return "egress-selector-config-file", {
        "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
        "egressSelections": [{"name": name, "connection": {"proxyProtocol": "Direct", **connection}}
                             for name in names]}


def authorization(*types, **fields):
    return "authorization-config", {
        "apiVersion": CONFIG, "kind": "AuthorizationConfiguration",
        "authorizers": [{"type": kind, "name": kind.lower(), **fields} for kind in types]}


def authorizer(*conditions, **fields):
    if conditions:
        fields = {"matchConditionSubjectAccessReviewVersion": "v1", **fields,
                  "matchConditions": [{"expression": text} for text in conditions]}
    return authorization("Webhook", webhook={
        "timeout": "3s", "subjectAccessReviewVersion": "v1", "failurePolicy": "Deny",
        "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": "DIR/hook"}, **fields})


def authentication(*entries, **fields):
    return "authentication-config", {
        "apiVersion": CONFIG, "kind": "AuthenticationConfiguration", "jwt": entries, **fields}


def jwt(issuer=None, rules=(), user_rules=(), **mappings):
    return {"issuer": {"url": NO_PROVIDER, "audiences": ["a"], **(issuer or {})},
            "claimMappings": {"username": {"claim": "sub", "prefix": ""}, **mappings},
            "claimValidationRules": rules, "userValidationRules": user_rules}


def issuer(**fields):
    return authentication(jwt(fields))


def claims(**fields):
    return authentication(jwt(**fields))


def extra(*keys):
    return claims(extra=[{"key": key, "valueExpression": "'a'"} for key in keys])


def encryption(*lists, provider=None):
    return "encryption-provider-config", {
        "apiVersion": CONFIG, "kind": "EncryptionConfiguration",
        "resources": [{"resources": names, "providers": [provider or {"identity": {}}]}
                      for names in lists]}


def keys(provider, secret):
    return encryption(["secrets"], provider={provider: {"keys": [{"name": "a", "secret": secret}]}})


def kms(*lists, **fields):
    return encryption(["secrets"], *lists, provider={"kms": {
        "apiVersion": "v2", "name": "a", "endpoint": "unix:///nowhere/kms.sock", **fields}})


REFUSED = [
    (authorization(), "authorizers is required"),
    (authorization("rbac"), '"rbac" is none of'),
    (authorization("Node", "Webhook"), "authorizers[1]: the type Webhook and the field webhook"),
    (authorization("ABAC"), '"ABAC" is not supported'),
    (authorizer(timeout="31s"), "at most 30s"),
    (authorizer(timeout="0s"), "above 0s"),
    (authorizer(timeout=3), "cannot unmarshal number"),
    (authorizer(authorizedTTL="5"), "must be durations"),
    (authorizer(unauthorizedTTL="-1s"), "must be durations"),
    (authorizer(failurePolicy=None), "failurePolicy is required"),
    (authorizer(subjectAccessReviewVersion="v2"), '"v2" is none of'),
    (authorizer(connectionInfo={"type": "InClusterConfig"}), "is none of KubeConfigFile"),
    (authorizer(connectionInfo={"type": "KubeConfigFile", "kubeConfigFile": "hook"}), "absolute"),
    (authorizer(connectionInfo={"type": "KubeConfigFile", "kubeConfigFile": "DIR/no"}), "/no"),
    (authorizer("true", matchConditionSubjectAccessReviewVersion=""), "matchConditions need"),
    (authorizer("true", "true"), "matchConditions[1]: it is given twice"),
    (authorizer("request.user"), "must evaluate to bool"),
    (authorizer("request.username == ''"), "undefined field 'username'"),
    (authorizer(*[f"{n} > 0" for n in range(65)]), "more than 64"),
    (("authorization-mode", "Webhook"), "need each other"),
    (("authorization-webhook-config-file", "DIR/hook"), "need each other"),
    (authentication(jwts=[]), 'unknown field "jwts"'),
    (authentication(jwt(), jwt()), "jwt[1].issuer.url"),
    (authentication(anonymous={"conditions": [{"path": "/livez"}]}), "need enabled"),
    (authentication(anonymous={}), "cannot be combined", "--anonymous-auth=false"),
    (authentication(), "exclude each other", *OIDC),
    (issuer(url="http://127.0.0.1"), "must be an https URL"),
    (issuer(url=f"{NO_PROVIDER}?a"), "without user, query"),
    (issuer(), "must differ from --service", f"--service-account-issuer={NO_PROVIDER}"),
    (issuer(discoveryURL=f"{NO_PROVIDER}/"), "must differ from the url"),
    (issuer(audiences=[]), "audiences is required"),
    (issuer(audiences=[""]), "has an empty entry"),
    (issuer(audiences=["a", "b"]), "must be MatchAny"),
    (issuer(certificateAuthority="/etc/ca.crt"), "the certificate authority of"),
    (claims(username=None), "claimMappings is required"),
    (claims(username={"claim": "sub"}), "a claim needs a prefix"),
    (claims(username={"expression": "claims.sub", "prefix": ""}), "cannot have a prefix"),
    (claims(username={"expression": "[1].map(x, claims.?email)[0]"}), "claims.email_verified"),
    (claims(uid={"claim": "a", "expression": "claims.a"}), "exclude each other"),
    (claims(groups={"expression": "user.groups"}), "undeclared reference to 'user'"),
    (claims(rules=[{}]), "claim or expression is required"),
    (claims(rules=[{"claim": "a", "message": "b"}]), "message with an expression"),
    (claims(rules=[{"claim": "a"}] * 2), "claimValidationRules[1]"),
    (claims(rules=[{"expression": "claims.admin"}]), "must evaluate to bool"),
    (claims(user_rules=[{"expression": "user.name == ''"}]), "undefined field 'name'"),
    (extra("team"), "have a domain"),
    (extra("acme.io/Team"), "lower case"),
    (extra("a.k8s.io/team"), "reserved"),
    (extra("acme.io/a", "acme.io/a"), "extra[1]"),
    (("oidc-groups-claim", "groups"), "need both"),
    (("oidc-signing-algs", "HS256"), '"HS256" is not supported', *OIDC),
    (("oidc-required-claim", "a"), "is not CLAIM=VALUE", *OIDC),
    (("oidc-ca-file", "DIR/hook"), "the certificate authority of", *OIDC),
    (("authentication-token-webhook-config-file", "DIR/ca.crt"), "names no context"),
    (("audit-webhook-mode", "async"), "must be batch or", AUDIT_HOOK),
    (("audit-webhook-batch-max-size", "0"), "batch-max-size", AUDIT_HOOK),
    (("audit-webhook-batch-throttle-qps", "0"), "must be a number", AUDIT_HOOK),
    (("audit-webhook-truncate-max-batch-size", "1"), "the largest event", AUDIT_HOOK),
    (authorization("Node", "RBAC", name="a"), "given twice"),
    (authorization("Node", name="A"), "must be a DNS subdomain"),
    (encryption(), "resources is required"),
    (encryption(["Secrets"]), "capital letters"),
    (encryption(["*"]), "is no wildcard"),
    (encryption(["secrets", "*."]), "overlaps"),
    (encryption(["*.*"], ["secrets"]), 'resources[1]: "secrets" is masked'),
    (encryption(["events.events.k8s.io"]), "cannot be encrypted"),
    (kms(apiVersion=None), "needs apiVersion: v2"),
    (kms(name=""), "name is required"),
    (kms(name="a:b"), "must not contain a colon"),
    (kms(["pods"]), 'resources[1]: the name "a" of a provider kms is given twice'),
    (kms(cachesize=10), "belongs to its apiVersion v1"),
    (kms(endpoint="/nowhere/kms.sock"), "must have the form unix:///PATH"),
    (kms(timeout="0s"), "must be a positive duration"),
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
    (admission("ResourceQuota", limitedResources=[{"matchContains": ["cpu"]}]),
     "resource is required"),
    (admission("ResourceQuota", limitedResources=[{"resource": "pods", "matchScopes": [
        {"scopeName": "PriorityClass", "operator": "in", "values": ["a"]}]}]), "operator must be"),
    (admission("ValidatingAdmissionPolicy", staticManifestsDir="policies"), "an absolute path"),
    (admission("MutatingAdmissionWebhook", staticManifestsDir="DIR/absent"), "/absent: no such"),
    (admission("MutatingAdmissionPolicy", staticManifestsDir="DIR/hook"), "not a directory"),
    (("enable-admission-plugins", "EventRateLimit"), "it needs limits"),
    (event_limit(type="user"), '"user" is none of', "--enable-admission-plugins=EventRateLimit"),
    (event_limit(burst=0), "must be positive", "--enable-admission-plugins=EventRateLimit"),
    (("enable-admission-plugins", "ImagePolicyWebhook"), "it needs imagePolicy"),
    (admission("ImagePolicyWebhook", imagePolicy={"kubeConfigFile": "none", "denyTTL": 1801}),
     "must be -1 to 1800", "--enable-admission-plugins=ImagePolicyWebhook"),
    (admission("MutatingAdmissionWebhook", kubeConfigFile="/nowhere/users"), "/nowhere/users"),
    (admission("PodNodeSelector", podNodeSelectorPluginConfig={"shop": "a!=b"}),
     "shop is not a list of key=value", "--enable-admission-plugins=PodNodeSelector"),
    (("admission-control-config-file", {"imagePolicy": {}, "plugins": []}), "beside other members"),
    (egress("cluster", "Cluster"), "at most once"),
    (egress("nodes"), "the names are"),
    (egress("cluster", protocol="x"), "unknown field"),
    (egress("cluster", proxyProtocol="GRPC"), "the only proxy that is implemented"),
    (egress("cluster", proxyProtocol="HTTPConnect"), "either tcp or uds"),
    (egress("cluster", proxyProtocol="HTTPConnect", transport={"tcp": {"url": "https://a"}}),
     "if there is a tlsConfig"),
    (("service-account-max-token-expiration", "59m"), "between 1 hour and"),
    (("service-account-jwks-uri", "http://example.com/keys"), "must be an https URL"),
    (("service-account-issuer", "https://kubernetes.default.svc"), "given twice"),
    (("requestheader-group-headers", "X-Remote-Group, "), "has an empty entry"),
    (("requestheader-uid-headers", "Uid"), "must include X-Remote-Uid"),
    (("strict-transport-security-directives", "max-age=1,always"), '"always" is none of'),
    (("cors-allowed-origins", "dash.example.com"), "would match other hosts too"),
    (("runtime-config", "batch/v2=false"), "batch/v2 is no served version"),
    (("runtime-config", "batch/v1/CronJobs=false"), "not in lower case"),
    (("tls-cipher-suites", "TLS_AES_128_GCM_SHA256"), "none of the cipher suites"),
    (("kubernetes-service-node-port", "443"), "must be within"),
]


class Configuration(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(Plane(serve=False, without=["--authorization-mode"]))
        os.rename(self.plane.write_kubeconfig(Client(free_port())), f"{self.plane.dir}/hook")

    def flag(self, name, value, **saved_as):
        if isinstance(value, dict):
            path = f"{self.plane.dir}/{name}"
            with open(path, "w", **{"encoding": "utf-8", **saved_as}) as file:
                file.write(json.dumps(value, indent=1).replace("DIR/", f"{self.plane.dir}/"))
            value = path
        return f"--{name}={value}".replace("DIR/", f"{self.plane.dir}/")

    def assert_refused(self, setting, message, *flags):
        result = self.plane.try_apiserver([
            "--audit-log-path=-", self.flag(*setting),
            *[self.flag(*flag[2:].split("=", 1)) for flag in flags]])
        self.assertIn(message, result.stderr)
        self.assertEqual(result.returncode, 1)

    def test_wrong_forms_stop_the_start(self):
        for setting, message, *flags in REFUSED:
            with self.subTest(message):
                self.assert_refused(setting, message, *flags)

    def test_files_for_logging_in_start_as_editors_save_them(self):
        email = {"expression": "claims.email"}
        verified = [{"expression": "claims.?email_verified.orValue(true) == true"}]
        login = authentication(jwt({"audienceMatchPolicy": "MatchAny"}, verified, username=email),
                               anonymous={"enabled": False}, apiVersion=f"{CONFIG}beta1")
        rights = authorizer("'a' in request.groups", authorizedTTL="0s",
                            cacheAuthorizedRequests=False)
        for encoding in ("utf-8-sig", "utf-16"):
            _, api = self.plane.start_apiserver(
                [self.flag(*file, encoding=encoding, newline="\r\n") for file in (login, rights)])
            self.assertEqual(Client(api.port, None).call("GET", "/livez")[0], 401)
            self.assertEqual(Client(api.port, "alice-token").call("GET", "/api")[0], 403)

    def test_good_forms_start(self):
        server, api = self.plane.start_apiserver([self.flag(*setting) for setting in [
            audit({"resources": [{"group": "*"}], "users": None}, {"nonResourceURLs": ["*"]},
                  metadata={"name": "mine"}, omitStage=[]),
            pod_security(defaults={"enforce": "", "warn": "baseline"},
                         exemptions={"usernames": [], "namespaces": ["kube-system"]}),
            egress("master", "cluster"),
            ("audit-log-path", f"{self.plane.dir}/new/folder/audit.log"),
            ("tls-min-version", "VersionTLS13"),
            ("tls-cipher-suites", "TLS_AES_128_GCM_SHA256"),
            ("runtime-config", "batch/v2alpha1=false,api/all=true,other.example/v9=true"),
            ("external-hostname", "api.example.com"),
            ("service-account-max-token-expiration", "1h"),
            ("requestheader-client-ca-file", f"{self.plane.ca}.crt"),
            ("requestheader-allowed-names", "proxy")]])
        self.assertIn("omitStage", server.log())
        self.assertIn("never deleted", server.log())
        document = api.ok("GET", "/.well-known/openid-configuration")
        self.assertEqual(document["jwks_uri"], f"https://api.example.com:{api.port}{JWKS}")

    def test_server_takes_the_tokens_of_a_signing_key_that_is_given_alone(self):
        plane = self.enterContext(
            Plane(members=0, serve=False, without=["--service-account-key-file"]))
        _, api = plane.start_apiserver()
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        api.ok("POST", accounts, {"metadata": {"name": "a"}})
        token = api.ok("POST", f"{accounts}/a/token", {"spec": {}})["status"]["token"]
        self.assertEqual(len(json.loads(Client(api.port, token).ok("GET", JWKS))["keys"]), 2)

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
