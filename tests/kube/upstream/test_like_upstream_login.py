"""Reloaded files of authentication and authorization, kubeconfigs, and RBAC's defaults."""
import base64
import json
import os
import pathlib
import unittest

from rigs.exposition import hash_label, series, total
from rigs.harness import ON_UPSTREAM, Plane, wait_for
from rigs.mock_server import MockServer
from rigs.openid_provider import Key, Provider

CONFIG = "apiserver.config.k8s.io/v1"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate"
JWKS = "apiserver_authentication_jwt_authenticator_jwks_fetch_last_"


class Login(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        plane = cls.plane = cls.enterClassContext(
            Plane(serve=False, without=["--authorization-mode"]))
        cls.provider = cls.enterClassContext(Provider(plane, Key(f"{plane.dir}/sa.key")))
        # Upstream counts a redirect as a failed fetch.
        cls.provider.keys_url = cls.provider.url.replace("realm", "keys")
        cls.hook, proxy = (cls.enterClassContext(MockServer(certificate=stem))
                           for stem in (f"{plane.dir}/api", None))
        cls.calls, cls.tunnels = {}, []
        cls.hook.respond = cls.answer
        proxy.respond = lambda call: cls.tunnels.append(call.path) or call.tunnel()
        cls.trust(cls.provider.url)
        cls.webhooks = [cls.authorizer("unlisted", [{"name": "other"}]), cls.authorizer(
            "password", [{"name": "u", "user": {
                "username": "api", "password": "secret", "client-key": "absent", "as": "kim",
                "as-groups": ["g"], "as-user-extra": {"a.io/b": ["c"]}}}],
            **{"proxy-url": f"http://127.0.0.1:{proxy.port}"}),
            cls.authorizer("token", [{"name": "u", "user": {"token": "t", "tokenFile": "absent"}}])]
        cls.authorize(*cls.webhooks)
        admission = cls.save("admission", {
            "apiVersion": CONFIG, "kind": "AdmissionConfiguration", "plugins": [{
                "name": "ValidatingAdmissionWebhook", "configuration": {
                    "apiVersion": CONFIG, "kind": "WebhookAdmissionConfiguration",
                    "kubeConfigFile": cls.save("users", {"apiVersion": "v1", "kind": "Config"})}}]})
        cls.flags = [
            f"--authentication-config={plane.dir}/authentication",
            f"--authorization-config={plane.dir}/authorization",
            f"--admission-control-config-file={admission}",
            f"--authentication-token-webhook-config-file={cls.kubeconfig('bare', [{'name': 'u'}])}"]
        cls.server, cls.api = plane.start_apiserver(cls.flags)

    @classmethod
    def answer(cls, call):
        cls.calls[call.path.split("?")[0][1:]] = call.headers
        call.reply(json.loads(call.body))

    @classmethod
    def save(cls, name, content):
        path = f"{cls.plane.dir}/{name}"
        pathlib.Path(f"{path}.new").write_text(json.dumps(content))
        os.replace(f"{path}.new", path)
        return path

    @classmethod
    def kubeconfig(cls, name, users, **cluster):
        return cls.save(name, {
            "apiVersion": "v1", "kind": "Config", "current-context": "c", "users": users,
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {
                "server": f"https://127.0.0.1:{cls.hook.port}/{name}",
                "certificate-authority": "ca.crt", **cluster}}]})

    @classmethod
    def authorizer(cls, name, users, **cluster):
        return {"type": "Webhook", "name": name, "webhook": {
            "timeout": "30s", "subjectAccessReviewVersion": "v1", "failurePolicy": "NoOpinion",
            "connectionInfo": {"type": "KubeConfigFile",
                               "kubeConfigFile": cls.kubeconfig(name, users, **cluster)}}}

    @classmethod
    def authorize(cls, *webhooks):
        return cls.save("authorization", {
            "apiVersion": CONFIG, "kind": "AuthorizationConfiguration",
            "authorizers": [{"type": "RBAC", "name": "rbac"}, *webhooks]})

    @classmethod
    def trust(cls, url):
        return cls.save("authentication", {
            "apiVersion": CONFIG, "kind": "AuthenticationConfiguration", "jwt": [{
                "issuer": {"url": url, "audiences": ["cluster"],
                           "certificateAuthority": pathlib.Path(f"{cls.plane.ca}.crt").read_text()},
                "claimMappings": {"username": {"claim": "sub", "prefix": ""}}}]})

    def accepts(self, token):
        return self.api.ok("POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                           {"spec": {"token": token}})["status"].get("authenticated", False)

    def logs_in(self, provider):
        """Each token is new, so that no cache answers."""
        return self.accepts(provider.token(jti=os.urandom(8).hex()))

    def await_in_effect(self, subject, path):
        wanted = [hash_label(pathlib.Path(path).read_bytes())]
        wait_for(lambda: wanted == [labels["hash"] for labels, _ in series(
            self.api, f"apiserver_{subject}_config_controller_last_config_info")], path)

    def reloads(self, subject, status):
        return total(self.api, f"apiserver_{subject}_config_controller_automatic_reloads_total",
                     status=status)

    def test_a_new_issuer_takes_over_only_once_it_answers(self):
        old, new = self.provider, self.enterContext(Provider(self.plane, *self.provider.keys))
        wait_for(lambda: self.logs_in(old))
        issuer = hash_label(old.url.encode())
        (labels, _), = series(self.api, f"{JWKS}key_set_info", jwt_issuer_hash=issuer)
        self.assertEqual(labels["hash"],
                         hash_label(json.dumps({"keys": [old.keys[0].jwk]}).encode()))
        lease, = self.api.ok("GET", "/apis/coordination.k8s.io/v1/leases")["items"]
        self.assertEqual(labels["apiserver_id_hash"],
                         hash_label(lease["metadata"]["name"].encode()))
        self.assertTrue(total(self.api, f"{JWKS}timestamp_seconds", result="success",
                              jwt_issuer_hash=issuer))

        asked = []
        new.respond = lambda call: asked.append(call.path) or new.answer(call)
        new.up.clear()
        self.addCleanup(new.up.set)
        path = self.trust(new.url)
        wait_for(lambda: asked)
        self.assertEqual([self.logs_in(old) for _ in range(4)], [True] * 4)
        new.up.set()
        self.await_in_effect("authentication", path)
        wait_for(lambda: self.logs_in(new) and not self.logs_in(old))
        self.assertEqual([self.reloads("authentication", s) for s in ("success", "failure")],
                         [1, 0])

        self.trust(new.url.replace("realm", "raelm"))
        wait_for(lambda: any("raelm" in path for path in asked))
        if not ON_UPSTREAM:  # It reports the failure, and drops an issuer's series, a minute later.
            wait_for(lambda: self.reloads("authentication", "failure") == 1
                     and not series(self.api, f"{JWKS}key_set_info", jwt_issuer_hash=issuer))
        wait_for(lambda: all(self.logs_in(new) for _ in range(4)))

    def test_reloads_of_the_authorizers_are_counted(self):
        self.await_in_effect("authorization", f"{self.plane.dir}/authorization")
        self.authorize({"type": "Sometimes", "name": "s"})
        wait_for(lambda: self.reloads("authorization", "failure"))
        self.await_in_effect("authorization", self.authorize(*reversed(self.webhooks)))
        self.assertEqual(self.reloads("authorization", "success"), 1)

    def test_kubeconfigs_give_their_credentials_or_none(self):
        self.assertFalse(self.accepts("unknown"))
        self.api.ok("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {
            "spec": {"user": "nobody", "nonResourceAttributes": {"path": "/a", "verb": "get"}}})
        self.assertEqual({name: headers["Authorization"] for name, headers in self.calls.items()}, {
            "bare": None, "unlisted": None, "token": "Bearer t",
            "password": "Basic " + base64.b64encode(b"api:secret").decode()})
        self.assertEqual([self.calls["password"][f"Impersonate-{name}"]
                          for name in ("User", "Group", "Extra-a.io%2Fb")], ["kim", "g", "c"])
        self.assertEqual(set(self.tunnels), {f"127.0.0.1:{self.hook.port}"})

    def test_split_defaults_of_rbac_start_as_copies(self):
        """The store is made to look like that of a release from before the splits."""
        subjects = [{"kind": "Group", "apiGroup": "rbac.authorization.k8s.io", "name": "staff"}]
        rule = {"verbs": ["get"], "apiGroups": ["shop.example"], "resources": ["shirts"]}
        self.api.ok("PATCH", f"{RBAC}/clusterrolebindings/system:discovery", {
            "metadata": {"annotations": {AUTOUPDATE: "false", "mine": "1"}}, "subjects": subjects})
        self.api.ok("PATCH", f"{RBAC}/clusterroles/view",
                    {"aggregationRule": None, "rules": [rule]})
        for path in ("clusterrolebindings/system:public-info-viewer",
                     "clusterroles/system:aggregate-to-view"):
            self.api.ok("DELETE", f"{RBAC}/{path}")
        _, api = self.plane.start_apiserver(self.flags)
        binding = api.ok("GET", f"{RBAC}/clusterrolebindings/system:public-info-viewer")
        self.assertEqual((binding["subjects"], binding["roleRef"]["name"]),
                         (subjects, "system:public-info-viewer"))
        self.assertEqual(binding["metadata"]["annotations"], {AUTOUPDATE: "false", "mine": "1"})
        role = api.ok("GET", f"{RBAC}/clusterroles/system:aggregate-to-view")
        self.assertEqual(role["rules"][0], rule)
        self.assertIn("pods", json.dumps(role["rules"]))
        self.assertIn("rbac.authorization.k8s.io/aggregate-to-view", role["metadata"]["labels"])
        self.assertIn("aggregationRule", api.ok("GET", f"{RBAC}/clusterroles/view"))


if __name__ == "__main__":
    unittest.main()
