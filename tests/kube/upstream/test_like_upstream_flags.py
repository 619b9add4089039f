"""Serving certificates, further stores and an external signer. kube-apiserver passes these too."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time
import unittest

from rigs.harness import PATIENCE_S, Client, Plane, isolate, make_certificate, wait_for
from fixtures import Member, b64
from rigs.token_signer import RawClaims, Signer, claims_of, public

CORE = "/api/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
REVIEWS = "/apis/authentication.k8s.io/v1"
LEAD = 600  # revisions by which the second store is ahead of the others
POD = {"containers": [{"name": "main", "image": "pause"}], "automountServiceAccountToken": False}

# Each certificate's common name, its other names, and the names that the flag gives it.
SNI = [
    ("first", "DNS:both.test,DNS:*.wild.test,IP:127.0.0.3", None),
    ("second", "DNS:both.test,DNS:exact.wild.test,DNS:taken.test", None),
    ("given", "DNS:spare.test,DNS:localhost,DNS:*.svc", "taken.test, *.given.test,127.0.0.2"),
    ("common.test", "DNS:other.test", None),
]


def setUpModule():
    global plane, api, signer, second, third
    plane = unittest.enterModuleContext(Plane(serve=False, without=[
        "--service-account-key-file", "--service-account-signing-key-file"]))
    second, third = (Member(plane.root / name, name, ["--unsafe-no-fsync"]).launch()
                     for name in ("second", "third"))
    for member in second, third:
        unittest.addModuleCleanup(member.kill)
        member.wait_ready()
    for _ in range(LEAD):
        second.call("kv/put", key=b64("filler"))
    flags = [f"--etcd-servers-overrides=/events#{second.url},/pods#{second.url},"
             f"/serviceaccounts#{second.url},rbac.authorization.k8s.io/*#{third.url},"
             f"events.k8s.io/events#{third.url}",
             "--tls-curve-preferences=24,4588,29", "--bind-address=0.0.0.0"]
    for name, names, given in SNI:
        stem = make_certificate(f"{plane.dir}/{name}", f"/CN={name}", plane.ca,
                                [f"subjectAltName={names}"])
        flags.append(f"--tls-sni-cert-key={stem}.crt,{stem}.key" + (f":{given}" if given else ""))
    proxies = make_certificate(f"{plane.dir}/proxies", "/CN=proxies")
    shutil.copy(f"{plane.ca}.crt", f"{plane.dir}/clients.crt")
    flags += [f"--client-ca-file={plane.dir}/clients.crt",
              f"--requestheader-client-ca-file={proxies}.crt",
              "--requestheader-username-headers=X-Remote-User"]

    signer = Signer(f"{plane.dir}/signer.sock", RawClaims(f"{plane.dir}/sa.key"))
    unittest.addModuleCleanup(signer.stop)
    threading.Timer(1, signer.start).start()  # the server has to wait for it
    _, api = plane.start_apiserver([*flags, f"--service-account-signing-endpoint={signer.path}"])
    wait_for(lambda: api.call("POST", f"{CORE}/serviceaccounts",
                              {"metadata": {"name": "default"}})[0] == 201)


def handshake(*options, host="127.0.0.1"):
    """What openssl prints; None if the handshake fails."""
    result = subprocess.run(["openssl", "s_client", "-connect", f"{host}:{api.port}", *options],
                            stdin=subprocess.DEVNULL, capture_output=True, text=True,
                            timeout=PATIENCE_S)
    return result.stdout if result.returncode == 0 else None


def presented(name=None, host="127.0.0.1", version="-tls1_3"):
    said = handshake(version, *(["-servername", name] if name else ["-noservername"]), host=host)
    return re.search(r"^subject=CN ?= ?(\S+)", said, re.MULTILINE)[1]


def named_authorities(*options):
    names = re.search(r"CA names\n((?:CN.*\n)*)", handshake(*options))[1]
    return sorted(re.findall(r"= ?(\S+)", names))


def replace(path, text):
    pathlib.Path(f"{path}.new").write_text(text)
    os.rename(f"{path}.new", path)


class Handshakes(unittest.TestCase):
    def test_the_name_chooses_the_certificate(self):
        for name, expected in [
            ("both.test", "first"), ("BOTH.test", "first"), ("a.wild.test", "first"),
            ("exact.wild.test", "second"), ("a.b.wild.test", "api"), ("wild.test", "api"),
            ("taken.test", "given"), ("a.given.test", "given"), ("spare.test", "given"),
            ("localhost", "api"), ("common.test", "common.test"), ("unknown.test", "api"),
            ("a.svc", "given"),
        ]:
            with self.subTest(name):
                self.assertEqual(presented(name), expected)
        self.assertEqual(presented("both.test", version="-tls1_2"), "first")

    def test_without_a_name_only_a_given_address_chooses(self):
        self.assertEqual([presented(host=f"127.0.0.{n}") for n in (1, 2, 3)],
                         ["api", "given", "api"])
        self.assertEqual(presented("unknown.test", "127.0.0.2"), "api")

    def test_a_client_certificate_counts_with_every_serving_certificate(self):
        ann = make_certificate(f"{plane.dir}/ann", "/CN=ann", plane.ca)
        review = Client(api.port, None, ann, "127.0.0.2").ok(
            "POST", f"{REVIEWS}/selfsubjectreviews", {})
        self.assertEqual(review["status"]["userInfo"]["username"], "ann")
        self.assertIn("ALPN protocol: h2", handshake("-servername", "both.test", "-alpn", "h2"))

    def test_a_renewed_certificate_brings_its_names(self):
        stem = make_certificate(f"{plane.dir}/new", "/CN=common.test", plane.ca,
                                ["subjectAltName=DNS:new.test"])
        for part in "key", "crt":
            replace(f"{plane.dir}/common.test.{part}", pathlib.Path(f"{stem}.{part}").read_text())
        wait_for(lambda: presented("new.test") == "common.test", seconds=90)
        self.assertEqual(presented("other.test"), "api")

    def test_only_the_given_curves_are_used(self):
        for version in "-tls1_2", "-tls1_3":  # under TLS 1.2 the list also names the key's curve
            self.assertIn("secp384r1", handshake(version, "-groups", "P-256:P-384"))
            self.assertIn("X25519", handshake(version, "-groups", "X25519:P-256"))
            self.assertIsNone(handshake(version, "-groups", "P-256:P-521"))
        self.assertIsNone(handshake("-groups", "P-256", "-servername", "both.test"))

    def test_the_curves_do_not_limit_the_keys_of_clients(self):
        stem = make_certificate(f"{plane.dir}/p256", "/CN=p256", plane.ca)
        for version in "-tls1_2", "-tls1_3":
            self.assertIsNotNone(handshake(version, "-cert", f"{stem}.crt", "-key", f"{stem}.key"))

    def test_the_authorities_of_clients_and_proxies_are_named(self):
        for options in ["-tls1_2"], ["-tls1_3"], ["-servername", "both.test"]:
            self.assertEqual(named_authorities(*options), ["ca", "proxies"])
        more = make_certificate(f"{plane.dir}/more", "/CN=more")
        replace(f"{plane.dir}/clients.crt",
                "".join(pathlib.Path(f"{stem}.crt").read_text() for stem in (plane.ca, more)))
        wait_for(lambda: named_authorities() == ["ca", "more", "proxies"], seconds=90)
        self.assertEqual(named_authorities("-servername", "both.test"), ["ca", "more", "proxies"])


def revision(answer):
    return int(answer["metadata"]["resourceVersion"])


def holders(key):
    stores = {"main": Member("", ports=(int(plane.endpoints[0].rsplit(":")[-1]), 0)),
              "second": second, "third": third}
    found = {name: store.call("kv/range", key=b64(f"/registry/{key}")).get("kvs")
             for name, store in stores.items()}
    return {name: kvs[0] for name, kvs in found.items() if kvs}


def create_event(name):
    return api.ok("POST", f"{CORE}/events",
                  {"metadata": {"name": name}, "involvedObject": {"namespace": "default"}})


class Stores(unittest.TestCase):
    def test_each_resource_is_in_its_store_with_its_revisions(self):
        event = create_event("placed")
        (store, value), = holders("events/default/placed").items()
        self.assertEqual((store, int(value["mod_revision"])), ("second", revision(event)))
        self.assertIn("lease", value)
        self.assertEqual(list(holders("clusterroles/admin")), ["third"])
        secret = api.ok("POST", f"{CORE}/secrets", {"metadata": {"name": "placed"}})
        self.assertEqual(list(holders("secrets/default/placed")), ["main"])

        for path in f"{CORE}/events", "/apis/events.k8s.io/v1/namespaces/default/events":
            self.assertGreaterEqual(revision(api.ok("GET", path)), revision(event))
            api.ok("GET", f"{path}/placed?resourceVersion={revision(event)}")
        any_version = "?resourceVersion=0&resourceVersionMatch=NotOlderThan"
        wait_for(lambda: revision(secret) <=
                 revision(api.ok("GET", f"{CORE}/configmaps{any_version}")) < LEAD)

    def test_watches_follow_their_own_store(self):
        for path, body in [(f"{CORE}/events", {"involvedObject": {"namespace": "default"}}),
                           (f"{RBAC}/namespaces/default/roles", {}), (f"{CORE}/configmaps", {})]:
            since = revision(api.ok("GET", path))
            query = f"{path}?watch=1&fieldSelector=metadata.name=seen"
            with api.open("GET", query) as live:
                made = api.ok("POST", path, {"metadata": {"name": "seen"}, **body})
                with api.open("GET", f"{query}&resourceVersion={since}") as late:
                    for watch in live, late:
                        self.assertEqual(json.loads(watch.readline())["object"], made)

    def test_rights_in_another_store_count(self):
        bob = Client(api.port, None, make_certificate(f"{plane.dir}/bob", "/CN=bob", plane.ca))
        self.assertEqual(bob.call("GET", f"{CORE}/events")[0], 403)
        api.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": "bob"}, "subjects": [{"kind": "User", "name": "bob"}],
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}})
        wait_for(lambda: bob.call("GET", f"{CORE}/events")[0] == 200)

    def test_a_node_reads_the_secret_of_its_pod(self):
        node = Client(api.port, None, make_certificate(
            f"{plane.dir}/node", "/O=system:nodes/CN=system:node:a", plane.ca))
        api.ok("POST", f"{CORE}/secrets", {"metadata": {"name": "mounted"}})
        self.assertEqual(node.call("GET", f"{CORE}/secrets/mounted")[0], 403)
        api.ok("POST", f"{CORE}/pods", {"metadata": {"name": "mounts"}, "spec": {
            **POD, "nodeName": "a", "imagePullSecrets": [{"name": "mounted"}]}})
        wait_for(lambda: node.call("GET", f"{CORE}/secrets/mounted")[0] == 200)

    def test_an_eviction_charges_a_budget_in_another_store(self):
        budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
        for name in "ab":
            api.ok("POST", f"{CORE}/pods",
                   {"metadata": {"name": name, "labels": {"app": "x"}}, "spec": POD})
            api.ok("PATCH", f"{CORE}/pods/{name}/status", {"status": {
                "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
        api.ok("POST", budgets, {"metadata": {"name": "x"}, "spec": {
            "minAvailable": 1, "selector": {"matchLabels": {"app": "x"}}}})
        api.ok("PATCH", f"{budgets}/x/status", {"status": {
            "observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 2,
            "desiredHealthy": 1, "expectedPods": 2}})
        codes = [api.call("POST", f"{CORE}/pods/{name}/eviction", {
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})[0]
            for name in "ab"]
        self.assertEqual(codes, [201, 429])
        self.assertEqual([list(holders(f"pods/default/{name}")) for name in "ab"], [[], ["second"]])
        self.assertEqual(list(api.ok("GET", f"{budgets}/x")["status"]["disruptedPods"]), ["a"])

    def test_an_unreadable_object_is_deleted_from_its_store(self):
        second.call("kv/put", key=b64("/registry/events/default/broken"), value=b64("no object"))
        self.addCleanup(second.call, "kv/deleterange", key=b64("/registry/events/default/broken"))
        api.ok("DELETE", f"{CORE}/events/broken", {
            "kind": "DeleteOptions", "apiVersion": "v1",
            "ignoreStoreReadErrorWithClusterBreakingPotential": True})
        self.assertEqual(holders("events/default/broken"), {})

    def test_each_store_has_its_health_checks(self):
        def checks(query):
            return set(re.findall(r"\[\+\](etcd.*)", api.ok("GET", query).decode()))

        usual = {"etcd ok", "etcd-override-0 ok", "etcd-override-1 ok"}
        self.assertEqual(checks("/healthz?verbose"), usual)
        self.assertEqual(checks("/readyz?verbose") - usual, {
            "etcd-readiness ok", "etcd-override-readiness-0 ok", "etcd-override-readiness-1 ok"})
        self.assertEqual(checks("/healthz?verbose&exclude=etcd-override-0"),
                         {"etcd ok", "etcd-override-0 excluded: ok", "etcd-override-1 ok"})
        self.assertEqual(checks("/healthz?verbose&exclude=etcd"), {
            "etcd excluded: ok", *(f"etcd-override-{n} excluded with etcd: ok" for n in (0, 1))})
        self.assertEqual(api.ok("GET", "/readyz/etcd-override-readiness-1"), b"ok")


def metric(name):
    found = re.search(rf"^apiserver_externaljwt_{re.escape(name)} (\S+)",
                      api.ok("GET", "/metrics").decode(), re.MULTILINE)
    return float(found[1]) if found else 0


def await_fetch():
    now = time.time()
    wait_for(lambda: metric("fetch_keys_data_timestamp") >= now, "the keys to be fetched")


def request_token(**spec):
    return api.call("POST", f"{CORE}/serviceaccounts/default/token", {"spec": spec})


def is_valid(answer):
    review = api.ok("POST", f"{REVIEWS}/tokenreviews",
                    {"spec": {"token": answer["status"]["token"]}})
    return review["status"].get("authenticated", False)


class Tokens(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.other = RawClaims(f"{plane.dir}/other.key", "ES256")

    def tearDown(self):
        signer.reset()

    def use_other_key(self, name):
        signer.key, signer.header = self.other, {"kid": name}

    def test_a_token_of_the_signer_authenticates(self):
        before = metric('sign_request_total{code="OK"}')
        token = request_token()[1]["status"]["token"]
        review = Client(api.port, token).ok("POST", f"{REVIEWS}/selfsubjectreviews", {})
        self.assertEqual(review["status"]["userInfo"]["username"],
                         "system:serviceaccount:default:default")
        self.assertEqual(metric('sign_request_total{code="OK"}'), before + 1)
        for name in [
            'fetch_keys_request_total{code="OK"}', "fetch_keys_success_timestamp",
            'request_duration_seconds_count{code="OK",method="/v1.ExternalJWTSigner/Sign"}',
        ]:
            self.assertGreater(metric(name), 0, name)

    def test_no_token_outlasts_the_signers_limit(self):
        pod = api.ok("POST", f"{CORE}/pods", {"metadata": {"name": "bound"}, "spec": POD})
        bound = {"apiVersion": "v1", "kind": "Pod", "name": "bound", "uid": pod["metadata"]["uid"]}
        for spec in ({"expirationSeconds": 10**6},
                     {"expirationSeconds": 3607, "boundObjectRef": bound}):
            claims = claims_of(request_token(**spec)[1]["status"]["token"])
            self.assertEqual(claims["exp"] - claims["iat"], signer.lifetime_s)

    def test_a_wrong_header_issues_no_token(self):
        for header, message in [
            ({"typ": "ABC"}, "bad type"), ({"kid": ""}, "key id missing"),
            ({"kid": "k" * 1025}, "key id longer than 1 kb"),
            ({"alg": "PS256"}, 'bad signing algorithm "PS256"'),
            ({"jku": "x"}, 'while parsing header JSON: json: unknown field "jku"'),
        ]:
            signer.header = {"kid": "one", **header}
            status, answer = request_token()
            self.assertEqual(status, 500)
            self.assertIn(f"failed to generate token: while validating header: {message}",
                          answer["message"])

    def test_a_key_that_is_not_listed_is_not_trusted(self):
        for name in "unknown", "one":
            self.use_other_key(name)
            status, answer = request_token()
            self.assertEqual((status, is_valid(answer)), (201, False))

    def test_a_new_key_works_at_once_and_a_dropped_one_after_a_fetch(self):
        self.use_other_key("new")
        signer.listed = {**signer.listed, "new": public(self.other)}
        first, second_token = request_token()[1], request_token()[1]
        self.assertTrue(is_valid(first))
        signer.reset()
        await_fetch()
        self.assertFalse(is_valid(second_token))

    def test_another_key_under_a_known_id_works_after_a_fetch(self):
        self.addCleanup(await_fetch)
        self.use_other_key("one")
        answer = request_token()[1]
        signer.listed = {"one": public(self.other)}
        await_fetch()
        self.assertTrue(is_valid(answer))

    def test_an_excluded_key_only_verifies(self):
        self.use_other_key("old")
        earlier = request_token()[1]
        signer.unlisted = {"old": public(self.other)}
        self.assertIn("(kid: old) is excluded from OIDC discovery docs",
                      request_token()[1]["message"])
        self.assertTrue(is_valid(earlier))
        with api.open("GET", "/openid/v1/jwks") as answer:
            self.assertEqual([key["kid"] for key in json.load(answer)["keys"]], ["one"])
            self.assertRegex(answer.headers["Cache-Control"], "^public, max-age=[01]$")
        self.assertEqual(api.ok("GET", "/.well-known/openid-configuration")
                         ["id_token_signing_alg_values_supported"], ["RS256"])

    def test_the_keys_outlast_a_bad_answer_and_a_restart(self):
        answer = request_token()[1]
        refusals = 'fetch_keys_request_total{code="unknown-non-grpc"}'
        signer.listed = {}
        wait_for(lambda: metric(refusals) > 0)
        signer.reset()
        signer.stop()
        self.assertTrue(is_valid(answer))
        self.assertTrue(api.is_ready())
        threading.Timer(0.3, signer.start).start()
        self.assertEqual(request_token()[0], 201)


if __name__ == "__main__":
    isolate()  # the server listens on all addresses
    unittest.main()
