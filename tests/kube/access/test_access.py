"""Authentication and the Node mode, with real certificates and tokens signed by openssl."""
import base64
import http.client
import json
import pathlib
import signal
import subprocess
import time
import unittest

from rigs.harness import Client, Plane, make_certificate, wait_for

CORE = "/api/v1/namespaces/default"
ISSUER = "https://kubernetes.default.svc"
STATED = {"X-Remote-User": "carol", "X-Remote-Group": "sales",
          "X-Remote-Extra-Example.com%2FTeam": "blue"}


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


def openssl(*arguments, data=None):
    return subprocess.run(["openssl", *arguments], input=data, check=True,
                          capture_output=True).stdout


class Access(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = plane = Plane(serve=False)
        cls.addClassCleanup(plane.close)
        cls.proxy_ca = make_certificate(f"{plane.dir}/proxy-ca", "/CN=proxy-ca")
        cls.signer = make_certificate(f"{plane.dir}/signer", "/CN=signer")
        _, cls.api = plane.start_apiserver([
            f"--requestheader-client-ca-file={cls.proxy_ca}.crt",
            "--requestheader-allowed-names=front-proxy",
            "--requestheader-username-headers=X-Remote-User",
            "--requestheader-group-headers=X-Remote-Group",
            "--requestheader-extra-headers-prefix=X-Remote-Extra-",
            f"--service-account-key-file={cls.signer}.crt",
            f"--service-account-signing-key-file={cls.signer}.key"])
        cls.account = cls.create("serviceaccounts", "default")["metadata"]

    @classmethod
    def create(cls, plural, name, **members):
        return cls.api.ok("POST", f"{CORE}/{plural}", {"metadata": {"name": name}, **members})

    def certificate(self, subject, issuer=None, extensions=()):
        stem = f"{self.plane.dir}/client"
        return make_certificate(stem, subject, issuer or self.plane.ca, extensions)

    def identify(self, token=None, certificate=None, headers=None):
        """Returns the UserInfo, or the status code of a refusal."""
        status, answer = Client(self.api.port, token, certificate).call(
            "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {}, headers)
        return answer["status"]["userInfo"] if status == 201 else status

    def sign(self, claims, algorithm="RS256"):
        text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": algorithm}, claims))
        key = f"{self.plane.dir}/sa.key"
        return f"{text}.{encode(openssl('dgst', '-sha256', '-sign', key, data=text.encode()))}"

    def test_a_certificate_names_user_groups_and_itself(self):
        stem = self.certificate("/O=devs/O=ops/CN=ann")
        user = self.identify(certificate=stem)
        self.assertEqual(user["username"], "ann")
        self.assertEqual(user["groups"], ["devs", "ops", "system:authenticated"])
        der = openssl("x509", "-in", f"{stem}.crt", "-outform", "DER")
        digest = openssl("dgst", "-sha256", "-binary", data=der).hex()
        self.assertEqual(list(user["extra"].values()), [[f"X509SHA256={digest}"]])

    def test_unfit_certificates_are_refused_but_a_token_beside_them_counts(self):
        for claim, issuer, extensions in [
            ("of a foreign authority", self.signer, []),
            ("of the proxies' authority", self.proxy_ca, []),
            ("for servers only", None, ["extendedKeyUsage=serverAuth"]),
        ]:
            with self.subTest(claim):
                stem = self.certificate("/O=system:masters/CN=ann", issuer, extensions)
                self.assertEqual(self.identify(certificate=stem), 401)
                self.assertEqual(self.identify("bob-token", stem)["username"], "bob")

    def test_an_expired_certificate_is_refused(self):
        stem, ca = self.certificate("/CN=ann"), self.plane.ca
        request = openssl("req", "-new", "-key", f"{stem}.key", "-subj", "/CN=ann")
        expired = openssl("x509", "-req", "-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", "-days", "0",
                          data=request)
        pathlib.Path(f"{stem}.crt").write_bytes(expired)
        wait_for(lambda: self.identify(certificate=stem) == 401)

    def test_an_added_authority_counts_without_a_restart(self):
        added = make_certificate(f"{self.plane.dir}/added", "/CN=added")
        stem = self.certificate("/CN=ann", added)
        self.assertEqual(self.identify(certificate=stem), 401)
        with open(f"{self.plane.ca}.crt", "ab") as bundle:
            bundle.write(pathlib.Path(f"{added}.crt").read_bytes())
        wait_for(lambda: self.identify(certificate=stem) != 401)

    def test_only_the_front_proxy_may_state_a_user(self):
        proxy = self.certificate("/CN=front-proxy", self.proxy_ca)
        self.assertEqual(self.identify(None, proxy, STATED), {
            "username": "carol", "groups": ["sales", "system:authenticated"],
            "extra": {"example.com/team": ["blue"]}})
        other = self.certificate("/CN=other", self.proxy_ca)
        self.assertEqual(self.identify(None, other, STATED), 401)
        namesake = self.certificate("/CN=front-proxy")
        self.assertEqual(self.identify(None, namesake, STATED)["username"], "front-proxy")
        self.assertEqual(self.identify("bob-token", None, STATED)["username"], "bob")
        self.assertEqual(self.identify(None, None, STATED), 403)

    def test_each_claim_of_a_token_is_checked(self):
        now = int(time.time())
        own = {"namespace": "default", "serviceaccount": self.account}
        claims = {"iss": ISSUER, "aud": ISSUER, "exp": now + 9000, "kubernetes.io": own}
        self.assertEqual(self.identify(self.sign(claims))["uid"], self.account["uid"])
        self.assertEqual(self.identify(self.sign(claims, "none")), 401)
        gone = {"name": "default", "uid": "gone"}
        changes = [{"exp": now - 90}, {"nbf": now + 8000}, {"iss": "other"}, {"aud": ["other"]}]
        changes += [{"kubernetes.io": {**own, kind: gone}}
                    for kind in ("serviceaccount", "pod", "secret", "node")]
        for change in changes:
            with self.subTest(change):
                self.assertEqual(self.identify(self.sign({**claims, **change})), 401)

    def test_an_ecdsa_token_has_a_published_key_and_ends_with_its_secret(self):
        self.create("secrets", "door")
        spec = {"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": "door"}}
        answer = self.api.ok("POST", f"{CORE}/serviceaccounts/default/token", {"spec": spec})
        token = answer["status"]["token"]
        header = json.loads(decode(token.split(".")[0]))
        keys = json.loads(Client(self.api.port, token).ok("GET", "/openid/v1/jwks"))["keys"]
        key = next(key for key in keys if key["kid"] == header["kid"])
        der = openssl("pkey", "-in", f"{self.signer}.key", "-pubout", "-outform", "DER")
        self.assertEqual(decode(key["x"]) + decode(key["y"]), der[-64:])
        self.api.ok("DELETE", f"{CORE}/secrets/door")
        wait_for(lambda: self.identify(token) == 401)

    def test_a_legacy_token_needs_its_secret_and_marks_it_as_used(self):
        own = {"namespace": "default", "secret.name": "legacy",
               "service-account.name": "default", "service-account.uid": self.account["uid"]}
        claims = {f"kubernetes.io/serviceaccount/{key}": value for key, value in own.items()}
        claims.update(iss="kubernetes/serviceaccount", sub="system:serviceaccount:default:default")
        token = self.sign(claims)
        self.assertEqual(self.identify(token), 401)
        self.create("secrets", "legacy", stringData={"token": token})
        self.assertEqual(self.identify(token)["username"], claims["sub"])
        self.assertEqual(self.identify(self.sign({**claims, "jti": "another"})), 401)
        labels = self.api.ok("GET", f"{CORE}/secrets/legacy")["metadata"]["labels"]
        self.assertIn("kubernetes.io/legacy-token-last-used", labels)

    def test_a_browser_may_send_its_token_as_a_subprotocol(self):
        protocols = f"base64url.bearer.authorization.k8s.io.{encode(b'bob-token')}, binary.k8s.io"
        _, answer = Client(self.api.port, None).call("GET", f"{CORE}/pods?watch=1", headers={
            "Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Protocol": protocols})
        self.assertIn('User "bob" cannot watch', answer["message"])

    def test_a_node_reaches_a_volume_and_its_secret_while_one_of_its_pods_uses_it(self):
        source = {"driver": "disk.example", "volumeHandle": "1",
                  "nodeStageSecretRef": {"namespace": "default", "name": "stage"},
                  "controllerPublishSecretRef": {"namespace": "default", "name": "cloud"}}
        self.api.ok("POST", "/api/v1/persistentvolumes", {"metadata": {"name": "disk"}, "spec": {
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "csi": source,
            "claimRef": {"namespace": "default", "name": "data"}}})
        self.create("secrets", "stage")
        paths = ["/api/v1/persistentvolumes/disk", f"{CORE}/secrets/stage", f"{CORE}/secrets/cloud"]
        node = Client(self.api.port, "node1-token")
        for name, node_name in [("a", "node-1"), ("b", "node-1"), ("c", "node-2")]:
            self.create("pods", name, spec={
                "nodeName": node_name, "containers": [{"name": "c", "image": "i"}],
                "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]})
        for name in "ab":
            self.assertEqual([node.call("GET", path)[0] for path in paths], [200, 200, 403])
            self.api.ok("DELETE", f"{CORE}/pods/{name}?gracePeriodSeconds=0")
        self.assertEqual([node.call("GET", path)[0] for path in paths], [403, 403, 403])

    def test_a_node_gets_its_secret_from_a_server_that_lags(self):
        process, other = self.plane.start_apiserver()
        self.addCleanup(process.stop)
        node = http.client.HTTPSConnection("127.0.0.1", other.port, context=other.context)
        self.addCleanup(node.close)
        request = "GET", f"{CORE}/secrets/pull", None, {"Authorization": "Bearer node1-token"}
        self.create("secrets", "pull")
        node.request(*request)
        self.assertIn(b"no relationship", node.getresponse().read())
        process.send_signal(signal.SIGSTOP)
        spec = {"nodeName": "node-1", "containers": [{"name": "c", "image": "i"}]}
        for i in range(10):
            self.create("pods", f"large-{i}", spec={**spec, "containers": [
                {"name": "c", "image": "i", "args": ["x" * 1_000_000]}]})
        self.create("pods", "puller", spec={**spec, "imagePullSecrets": [{"name": "pull"}]})
        node.request(*request)
        process.send_signal(signal.SIGCONT)
        self.assertEqual(node.getresponse().status, 200)

    def test_a_nul_does_not_shorten_a_name_in_a_role_or_binding(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
        for name, resource, role, user, code in [
            ("a", "limitranges\0x", "a", "viewer", 403),
            ("b", "limitranges", "b\0x", "viewer", 403),
            ("c", "limitranges", "c", "viewer\0x", 403),
            ("d", "limitranges", "d", "viewer", 200),
        ]:
            self.api.call("POST", f"{rbac}/roles", {"metadata": {"name": name}, "rules": [
                {"apiGroups": [""], "resources": [resource], "verbs": ["list"]}]})
            self.api.call("POST", f"{rbac}/rolebindings", {
                "metadata": {"name": name}, "roleRef": {"kind": "Role", "name": role},
                "subjects": [{"kind": "User", "name": user}]})
            viewer = Client(self.api.port, "viewer-token")
            self.assertEqual(viewer.call("GET", f"{CORE}/limitranges")[0], code, name)

    def test_a_nul_does_not_shorten_the_name_in_a_review_or_a_pod(self):
        for group, allowed in ("system:masters", True), ("system:masters\0x", False):
            review = self.api.ok("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {
                "spec": {"groups": [group],
                         "resourceAttributes": {"verb": "get", "resource": "x"}}})
            self.assertEqual(review["status"]["allowed"], allowed)
        for token, known in ("viewer-token", True), ("viewer-token\0x", False):
            review = self.api.ok("POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                                 {"spec": {"token": token}})
            self.assertEqual(review["status"].get("authenticated", False), known)
        self.create("pods", "nul", spec={
            "nodeName": "node-1", "containers": [{"name": "c", "image": "i"}],
            "volumes": [{"name": "a", "secret": {"secretName": "cut\0x"}},
                        {"name": "b", "secret": {"secretName": "whole"}}]})
        node = Client(self.api.port, "node1-token")
        wait_for(lambda: node.call("GET", f"{CORE}/secrets/whole")[0] == 404)
        self.assertEqual(node.call("GET", f"{CORE}/secrets/cut")[0], 403)

    def test_a_review_lists_a_role_once_for_all_its_bindings(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-public"
        self.api.ok("POST", f"{rbac}/roles", {"metadata": {"name": "once"}, "rules": [
            {"apiGroups": [""], "resources": ["once"], "verbs": ["list"]}]})
        for name in "abc":
            self.api.ok("POST", f"{rbac}/rolebindings", {
                "metadata": {"name": name}, "roleRef": {"kind": "Role", "name": "once"},
                "subjects": [{"kind": "User", "name": "viewer"}]})
        review = Client(self.api.port, "viewer-token").ok(
            "POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews",
            {"spec": {"namespace": "kube-public"}})
        self.assertEqual(str(review["status"]).count("'once'"), 1)

    def test_a_token_file_from_windows_and_no_anonymous_access(self):
        path = pathlib.Path(f"{self.plane.dir}/windows.csv")
        path.write_text("admin-token,admin,1,system:masters\r\n\r\n", encoding="utf-16")
        _, api = self.plane.start_apiserver([f"--token-auth-file={path}", "--anonymous-auth=false"])
        self.assertEqual(api.call("GET", f"{CORE}/secrets")[0], 200)
        self.assertEqual(Client(api.port, None).call("GET", "/version")[0], 401)

    def test_settings_that_cannot_be_honoured_end_the_start(self):
        path = pathlib.Path(f"{self.plane.dir}/misspelled.yaml")
        path.write_text("kind: AdmissionConfiguration\nplugins:\n- name: PodSecurity\n"
                        "  configuration: {defaults: {enforse: restricted}}\n")
        for flag, message in [
            ("--authorization-mode=ABAC", '"ABAC" is not supported'),
            ("--enable-admission-plugins=PodTolerationRestriction", "not implemented"),
            ("--disable-admission-plugins=NodeRestriction", "both enabled and disabled"),
            (f"--admission-control-config-file={path}", 'unknown field "defaults.enforse"'),
            (f"--token-auth-file={path}", f"{path}: line 1"),
            (f"--service-account-signing-key-file={self.signer}.crt", "private key"),
        ]:
            with self.subTest(flag):
                result = self.plane.try_apiserver([flag])
                self.assertGreater(result.returncode, 0)
                self.assertIn(message, result.stderr)
                self.assertNotIn("Sanitizer", result.stderr)


if __name__ == "__main__":
    unittest.main()
