"""Logging in with the tokens of an OpenID provider, by flags and by a configuration file."""
import concurrent.futures
import json
import os
import pathlib
import time
import unittest

from rigs.harness import Client, Plane, wait_for
from rigs.mock_server import MockServer
from rigs.openid_provider import ALGORITHMS, CURVES, Key, Provider, encode

AUTHENTICATION = "/apis/authentication.k8s.io/v1"
NOW = int(time.time())


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane(serve=False))
        cls.rsa = Key(f"{cls.plane.dir}/sa.key")

    @classmethod
    def key(cls, name, algorithm="ES256"):
        return Key(f"{cls.plane.dir}/{name}", algorithm)

    def review(self, token, **spec):
        return self.api.ok("POST", f"{AUTHENTICATION}/tokenreviews",
                           {"spec": {"token": token, **spec}})["status"]

    def name_of(self, token):
        return self.review(token)["user"].get("username")

    def assert_refused(self, token, message):
        status = self.review(token)
        self.assertFalse(status.get("authenticated"))
        self.assertIn(message, status["error"])


class Flags(Case):
    def start(self, provider, *flags):
        self.server, self.api = self.plane.start_apiserver([
            f"--oidc-issuer-url={provider.url}", "--oidc-client-id=cluster",
            f"--oidc-ca-file={self.plane.ca}.crt", *flags])
        self.addCleanup(self.server.stop)

    def test_claims(self):
        provider = self.enterContext(Provider(self.plane, self.rsa))
        self.start(provider, "--oidc-groups-claim=roles", "--oidc-groups-prefix=sso:",
                   "--oidc-required-claim=tenant=a=b", "--oidc-required-claim=paid=")

        def token(**changes):
            return provider.token(**{"tenant": "a=b", "paid": "", **changes})
        ann = Client(self.api.port, token(roles=["devs", "ops"], jti="7"))
        self.assertEqual(ann.ok("POST", f"{AUTHENTICATION}/selfsubjectreviews", {})["status"], {
            "userInfo": {"username": f"{provider.url}#ann",
                         "groups": ["sso:devs", "sso:ops", "system:authenticated"],
                         "extra": {"authentication.kubernetes.io/credential-id": ["JTI=7"]}}})
        self.assertEqual(ann.call("GET", "/api/v1/secrets")[0], 403)
        self.assertEqual(self.review(token(roles="devs"))["user"]["groups"][0], "sso:devs")
        self.assertEqual(self.name_of(token(sub="ann\0x")), f"{provider.url}#ann\0x")
        for changes in [{"aud": ["other", "cluster"]}, {"exp": str(NOW + 3600)}, {"roles": None},
                        {"exp": NOW + 3600.5}, {"nbf": int(time.time()) + 30}]:
            self.assertTrue(self.review(token(**changes)).get("authenticated"), changes)
        self.assertFalse(self.review(token(), audiences=["vault"]).get("authenticated"))
        for changes, message in [
            ({"aud": "other"}, "audience"), ({"aud": ...}, "audience"),
            ({"aud": "cluster\0x"}, "audience"), ({"iss": provider.url + "/"}, "invalid bearer"),
            ({"exp": NOW - 1}, "expired"), ({"exp": ...}, "exp"),
            ({"nbf": NOW + 3600}, "not valid"),
            ({"sub": ...}, '"sub"'), ({"sub": 7}, '"sub"'), ({"roles": [1]}, '"roles"'),
            ({"tenant": "a"}, "tenant"), ({"paid": ...}, "paid"), ({"paid": 0}, "paid"),
            ({"_claim_names": {"roles": "s"}, "_claim_sources": {"s": {"endpoint": provider.url}}},
             "distributed"),
            ({"_claim_names": {"roles": "s"}}, "distributed"),
        ]:
            with self.subTest(changes):
                self.assert_refused(token(**changes), message)
        self.assert_refused(self.rsa.sign(provider.claims(), alg="PS256"), "algorithm")
        self.assert_refused(f"{encode({'alg': 'none'})}.{encode(provider.claims())}.", "algorithm")
        self.assertEqual(Client(self.api.port, token(exp=NOW - 1)).call("GET", "/api")[0], 401)
        self.server.wait_said("token is expired")

    def test_a_slow_provider_holds_up_only_its_own_tokens(self):
        provider = self.enterContext(Provider(self.plane, self.rsa))
        provider.up.clear()
        self.addCleanup(provider.up.set)
        self.start(provider, "--oidc-username-claim=email")
        token = provider.token(email="ann@example.com")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            first = pool.submit(self.name_of, token)
            self.assertEqual(Client(self.api.port, "alice-token").call("GET", "/api")[0], 200)
            provider.up.set()
            first.result()
        wait_for(lambda: self.name_of(token) == "ann@example.com")
        for verified in (False, "true", None):
            self.assert_refused(provider.token(email="a", email_verified=verified), "verified")
        self.assertEqual(self.name_of(provider.token(email="a", email_verified=True)), "a")

    def test_keys_rotate_and_forged_tokens_share_one_fetch(self):
        old, new, forger = self.key("old"), self.key("new"), self.key("forger")
        provider = self.enterContext(Provider(self.plane, old))
        self.start(provider, "--oidc-signing-algs=ES256", "--oidc-username-prefix=-",
                   "--api-loops=1")  # each loop fetches the keys
        before = provider.token()
        wait_for(lambda: self.name_of(before) == "ann")
        provider.keys, start = [new], time.monotonic()
        tokens = [provider.token(), *[forger.sign(provider.claims(), kid="new")] * 20]
        with concurrent.futures.ThreadPoolExecutor(len(tokens)) as pool:
            self.assertEqual(list(pool.map(self.name_of, tokens)), ["ann", *[None] * 20])
        self.assertLessEqual(provider.fetches, 3 + time.monotonic() - start)  # one a second
        provider.respond = lambda call: call.reply(status=500)
        self.assert_refused(before, "no key")
        self.assertEqual(self.name_of(provider.token()), "ann")


class File(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.keys = {name: cls.key(name, name) for name in CURVES}
        cls.provider = cls.enterClassContext(Provider(cls.plane, cls.rsa, *cls.keys.values()))
        cls.hidden = cls.enterClassContext(Provider(cls.plane, cls.key("hidden")))
        cls.hidden.name = "https://login.invalid"
        cls.impostor = cls.enterClassContext(Provider(cls.plane, cls.rsa))
        cls.impostor.name = cls.provider.name
        cls.path = pathlib.Path(cls.plane.dir, "authentication")
        cls.write()
        cls.tunnels = []
        proxy = cls.enterClassContext(MockServer())
        proxy.respond = lambda call: cls.tunnels.append(call.path) or call.tunnel()
        egress = pathlib.Path(cls.plane.dir, "egress")
        egress.write_text(json.dumps({
            "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
            "egressSelections": [{"name": "cluster", "connection": {
                "proxyProtocol": "HTTPConnect",
                "transport": {"tcp": {"url": f"http://127.0.0.1:{proxy.port}"}}}}]}))
        cls.server, cls.api = cls.plane.start_apiserver(
            [f"--authentication-config={cls.path}", f"--egress-selector-config-file={egress}"])
        wait_for(lambda: cls.provider.fetches and cls.hidden.fetches)

    @classmethod
    def write(cls, prefix="", anonymous="/livez", encoding="utf-8"):
        usual = {"audiences": ["cluster"],
                 "certificateAuthority": pathlib.Path(f"{cls.plane.ca}.crt").read_text()}
        plain = {"username": {"claim": "sub", "prefix": prefix}}
        config = {
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration",
            "anonymous": {"enabled": True, "conditions": [{"path": anonymous}]},
            "jwt": [{"issuer": {**usual, "url": cls.provider.url}, "claimMappings": plain},
                    {"issuer": {**usual, "url": cls.impostor.url}, "claimMappings": plain}, {
                "issuer": {**usual, "url": cls.hidden.name, "audiences": ["cluster", "ci"],
                           "audienceMatchPolicy": "MatchAny", "egressSelectorType": "cluster",
                           "discoveryURL": cls.hidden.url.replace("realm", "elsewhere")},
                "claimValidationRules": [
                    {"claim": "hd", "requiredValue": "example.com"},
                    {"expression": "claims.exp - claims.iat <= 7200.0", "message": "too long"}],
                "claimMappings": {
                    "username": {"expression": "claims.sub"},
                    "groups": {"expression": "claims.roles.split(',').map(r, r.trim())"},
                    "uid": {"expression": "claims.acme__dot__io.user__dash__id"},
                    "extra": [
                        {"key": "acme.io/team", "valueExpression": "claims.?team.orValue('')"},
                        {"key": "acme.io/number", "valueExpression": "string(claims.n / 2.0)"}]},
                "userValidationRules": [
                    {"expression": "!user.username.startsWith('system:')", "message": "reserved"},
                    {"expression": "user.groups.all(g, !g.startsWith('system:'))"}]}]}
        fresh = cls.path.with_suffix(".new")
        fresh.write_text(json.dumps(config, indent=1), encoding=encoding, newline="\r\n")
        os.replace(fresh, cls.path)

    def test_all_algorithms(self):
        for algorithm in ALGORITHMS:
            token = self.keys.get(algorithm, self.rsa).sign(self.provider.claims(), alg=algorithm)
            self.assertTrue(self.review(token).get("authenticated"), algorithm)
        self.assertTrue(self.name_of(self.keys["ES384"].sign(self.provider.claims(), kid="")))

    def test_the_key_has_to_be_the_issuers_and_to_fit_the_algorithm(self):
        tokens = [self.hidden.keys[0].sign(self.provider.claims()),
                  self.keys["ES256"].sign(self.provider.claims(), alg="ES384"),
                  self.keys["ES256"].sign(self.provider.claims(), alg="RS256"),
                  self.rsa.sign(self.provider.claims(), alg="HS256"),
                  self.impostor.token(iss=self.impostor.url)]
        with concurrent.futures.ThreadPoolExecutor(len(tokens)) as pool:
            self.assertEqual(list(pool.map(self.name_of, tokens)), [None] * len(tokens))
        self.server.wait_said("calls itself")

    def test_only_an_issuer_in_the_cluster_is_reached_through_the_egress_proxy(self):
        self.assertEqual(set(self.tunnels), {f"127.0.0.1:{self.hidden.port}"})

    def test_expressions(self):
        def token(**changes):
            return self.hidden.token(**{"aud": "ci", "hd": "example.com", "iat": NOW, "n": 5,
                                        "roles": "a,,b", "acme.io": {"user-id": "u1"}, **changes})
        self.assertEqual(self.review(token())["user"], {
            "username": "ann", "uid": "u1", "groups": ["a", "b", "system:authenticated"],
            "extra": {"acme.io/number": ["2.5"]}})
        self.assertEqual(self.review(token(team=["x", "y"]))["user"]["extra"]["acme.io/team"],
                         ["x", "y"])
        for changes, message in [
            ({"hd": "other"}, "hd"), ({"iat": NOW - 86400}, "too long"),
            ({"iat": ...}, "no such key"),
            ({"sub": "system:admin"}, "reserved"), ({"sub": ""}, "empty"), ({"sub": 1}, "a string"),
            ({"roles": "system:masters"}, "user.groups.all"), ({"team": [1]}, "list of strings"),
        ]:
            with self.subTest(changes):
                self.assert_refused(token(**changes), message)

    def test_anonymous_requests_reach_only_their_paths(self):
        nobody = Client(self.api.port, None)
        for path, code in ("/livez", 200), ("/livez/ping", 401), ("/version", 401):
            self.assertEqual(nobody.call("GET", path)[0], code, path)

    def test_the_file_is_read_again(self):
        token = self.provider.token()
        self.write("bad:", anonymous="/version")
        wait_for(lambda: self.name_of(token) and "only with a restart" in self.server.log())
        self.assertEqual(self.name_of(token), "ann")
        self.provider.up.clear()  # Its keys are kept.
        self.addCleanup(self.provider.up.set)
        self.write("sso:", encoding="utf-16")
        wait_for(lambda: self.name_of(token) == "sso:ann")


if __name__ == "__main__":
    unittest.main()
