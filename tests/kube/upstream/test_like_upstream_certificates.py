"""ClusterTrustBundles, PodCertificateRequests and their projections, in the API."""
import base64
import itertools
import unittest

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa

from rigs.harness import ON_UPSTREAM, Client, Plane, wait_for
from rigs.signer import BUNDLES, REQUESTS, Signer, condition, new_key, stub_of

PODS = "/api/v1/namespaces/default/pods"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
TABLE = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
SIGNER = "example.com/pods"
OMITTED = 'spec.trustBundle: Invalid value: "<value omitted>": '


def block(label, body="AAAA\n"):
    return f"-----BEGIN {label}-----\n{body}-----END {label}-----\n"


def bundle(name, text, signer=None):
    return {"metadata": {"name": name}, "spec": {"signerName": signer, "trustBundle": text}}


def pod(name, *sources, node=None):
    return {"metadata": {"name": name}, "spec": {
        "nodeName": node, "containers": [{"name": "main", "image": "app"}],
        "volumes": [{"name": "v", "projected": {"sources": list(sources)}}]}}


def certificate(**fields):
    return {"podCertificate": {"signerName": SIGNER, "keyType": "ED25519", "keyPath": "key",
                               **fields}}


def trust(**fields):
    return {"clusterTrustBundle": {"path": "ca", **fields}}


class Certificates(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.api = cls.enterClassContext(Plane(members=int(ON_UPSTREAM))).api
        cls.ca, cls.key, cls.serial = Signer(), new_key(), itertools.count()
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        account = {"metadata": {"name": "default"}}
        wait_for(lambda: cls.api.call("POST", accounts, account)[0] == 201, "the namespace")
        cls.account = cls.api.ok("GET", f"{accounts}/default")

    def refused(self, answer, *texts, code=422):
        """Each text begins one cause, or for another code is a part of the message."""
        self.assertEqual(answer[0], code, answer[1])
        if code != 422:
            return self.assertIn(texts[0], answer[1]["message"])
        causes = [f"{cause['field']}: {cause['message']}"
                  for cause in answer[1]["details"]["causes"]]
        self.assertEqual(len(causes), len(texts), causes)
        for cause, text in zip(causes, texts):
            head, _, tail = text.partition("...")
            self.assertTrue(cause.startswith(head) and cause.endswith(tail), cause)

    def grant(self, user, verbs, resources, names=None):
        name = f"grant-{next(self.serial)}"
        self.api.ok("POST", f"{RBAC}/clusterroles", {"metadata": {"name": name}, "rules": [{
            "apiGroups": ["certificates.k8s.io"], "verbs": verbs, "resources": resources,
            "resourceNames": names}]})
        self.api.ok("POST", f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": name}, "subjects": [{"kind": "User", "name": user}],
            "roleRef": {"kind": "ClusterRole", "name": name}})
        review = {"spec": {"user": user, "resourceAttributes": {
            "group": "certificates.k8s.io", "verb": verbs[0], "resource": resources[0],
            "name": (names or [""])[0]}}}
        wait_for(lambda: self.api.ok("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews",
                                     review)["status"]["allowed"])
        return {"Impersonate-User": user}

    def request(self, **spec):
        return {"metadata": {"name": f"r{next(self.serial)}"}, "spec": {
            "signerName": SIGNER, "podName": "p", "podUID": "1", "serviceAccountName": "default",
            "serviceAccountUID": "2", "nodeName": "n", "nodeUID": "3",
            "stubPKCS10Request": stub_of(self.key), **spec}}

    def pending(self, **spec):
        made = self.api.ok("POST", REQUESTS, self.request(**spec))
        return f"{REQUESTS}/{made['metadata']['name']}"

    def names(self, path):
        return [item["metadata"]["name"] for item in self.api.ok("GET", path)["items"]]

    def test_a_bundle_holds_distinct_authorities(self):
        ca, leaf = self.ca.pem, self.ca.issue(self.key.public_key())["certificateChain"]
        for text, *causes in [
            ("", OMITTED + "at least one trust anchor"),
            ("no PEM", OMITTED + "at least one trust anchor"),
            (ca + leaf, OMITTED + "entry 1 does not have the CA bit set"),
            (ca + block("CERTIFICATE", "!!!\n") + leaf, OMITTED + "entry 1 does not have the CA"),
            ("-----BEGIN CERTIFICATE-----\nAAAA\n" + leaf, OMITTED + "entry 0 does not have the"),
            (ca.replace("END CERTIFICATE", "END KEY"), OMITTED + "at least one trust anchor"),
            (ca + block("CERTIFICATE", ""), OMITTED + "entry 1 does not parse as X.509"),
            (block("PRIVATE KEY") + block("CERTIFICATE"),
             OMITTED + "entry 0 has bad block type: PRIVATE KEY",
             OMITTED + "entry 1 does not parse as X.509"),
            (ca.replace("-\n", "-\nA: b\n\n", 1), OMITTED + "entry 0 has PEM block headers"),
            (ca + Signer().pem + ca, OMITTED + "duplicate trust anchor (indices [0 2])"),
            (ca + "#" * (1 << 20), "spec.trustBundle: Too long"),
        ]:
            with self.subTest(causes[0]):
                self.refused(self.api.call("POST", BUNDLES, bundle("b", text)), *causes)
        body = "".join(ca.splitlines()[1:-1])
        for text in (ca.replace("\n", "\r\n"), f"\n# ours\n{ca}\n\n{Signer().pem}end", ca.strip(),
                     ca.replace("\n", "\n\n"), ca.replace("\n", " \t\n"),
                     block("CERTIFICATE", f"{body}\n\n"), block("CERTIFICATE", f"\n  {body}\n")):
            with self.subTest(text):
                made = self.api.ok("POST", f"{BUNDLES}?dryRun=All", bundle("b", text))
                self.assertEqual(made["spec"]["trustBundle"], text)

    def test_a_byte_order_mark_does_not_go_unnoticed(self):
        response = self.api.open("POST", f"{BUNDLES}?dryRun=All",
                                 bundle("b", "\ufeff" + self.ca.pem))
        response.read()
        self.assertEqual(response.status, 422 if ON_UPSTREAM else 201)
        self.assertEqual("byte-order mark" in response.getheader("Warning", ""), not ON_UPSTREAM)

    def test_a_bundle_is_named_after_its_signer_and_keeps_it(self):
        ca, name = self.ca.pem, "example.com:named:one"
        for wrong, signer, cause in [
            (name, None, 'metadata.name: ...must not have ":" in its name'),
            ("one", "example.com/named", "metadata.name: ...with prefix example.com:named:"),
            ("example.com:named:One", "example.com/named", "metadata.name: Invalid"),
            ("named:one", "named", "spec.signerName: Invalid"),
        ]:
            with self.subTest(wrong):
                self.refused(self.api.call("POST", BUNDLES, bundle(wrong, ca, signer)), cause)
        self.api.ok("POST", BUNDLES, bundle(name, ca, "example.com/named"))
        self.api.ok("POST", BUNDLES, bundle("plain", ca))
        self.refused(self.api.call("PATCH", f"{BUNDLES}/{name}", {"spec": {"signerName": None}}),
                     "metadata.name: Invalid", "spec.signerName: ...field is immutable")
        self.refused(self.api.call("PATCH", f"{BUNDLES}/{name}", {"spec": {"trustBundle": "x"}}),
                     OMITTED + "at least one")
        self.assertEqual(self.names(f"{BUNDLES}?fieldSelector=spec.signerName=example.com/named"),
                         [name])
        self.assertEqual(self.api.ok("GET", f"{BUNDLES}/plain", None, TABLE)["rows"][0]["cells"],
                         ["plain", "<none>"])

    def test_a_bundle_of_a_signer_needs_the_right_to_attest(self):
        ann = self.grant("ann", ["create", "patch"], ["clustertrustbundles"])
        own = bundle("ann.example:a:1", self.ca.pem, "ann.example/a")
        path, refusal = f"{BUNDLES}/ann.example:a:1", "not permitted to attest for signerName"
        self.api.ok("POST", BUNDLES, bundle("of-ann", self.ca.pem), ann)
        self.refused(self.api.call("POST", BUNDLES, own, ann), refusal, code=403)
        self.api.ok("POST", BUNDLES, own)
        self.api.ok("PATCH", path, {"metadata": {"finalizers": ["example.com/x"]}}, ann)
        for patch in {"metadata": {"labels": {"a": "b"}}}, {"spec": {"trustBundle": Signer().pem}}:
            self.refused(self.api.call("PATCH", path, patch, ann), refusal, code=403)
        self.grant("ann", ["attest"], ["signers"], ["ann.example/*"])
        self.api.ok("PATCH", path, patch, ann)

    def test_a_request_proves_that_it_has_a_strong_key(self):
        stub = "spec.stubPKCS10Request: "
        forged = bytearray(base64.b64decode(stub_of(self.key)))
        forged[-1] ^= 1
        for value, cause in [
            (None, "spec: Invalid value: exactly one of"),
            ("AAAA", stub + "Invalid value: must be a valid PKCS#10 CSR"),
            ("AAAA" * 3500, stub + "Too long"),
            (base64.b64encode(forged).decode(), stub + "Invalid value: invalid signature"),
            (stub_of(rsa.generate_private_key(65537, 1024)), stub + 'Invalid value: "1024-bit'),
            (stub_of(ec.generate_private_key(ec.SECP224R1())),
             stub + 'Invalid value: "curve P-224"'),
            (stub_of(ed448.Ed448PrivateKey.generate()), stub + "Invalid value: unknown public key"),
        ]:
            with self.subTest(cause):
                self.refused(self.api.call("POST", REQUESTS, self.request(stubPKCS10Request=value)),
                             cause)
        for key in ed25519.Ed25519PrivateKey.generate(), ec.generate_private_key(ec.SECP521R1()):
            self.pending(stubPKCS10Request=stub_of(key))

    def test_the_spec_of_a_request_is_checked_and_then_fixed(self):
        life = "spec.maxExpirationSeconds: ...must be in the range "
        for spec, *causes in [
            ({"signerName": None}, "spec.signerName: Required"),
            ({"podName": "P", "nodeUID": None}, "spec.podName: Invalid", "spec.nodeUID: ...empty"),
            ({"podUID": "u" * 129}, "spec.podUID: Too long"),
            ({"maxExpirationSeconds": 3599}, life + "[3600, 7862400]"),
            ({"maxExpirationSeconds": 86401, "signerName": "a.kubernetes.io/b"},
             life + "[3600, 86400]"),
            ({"unverifiedUserAnnotations": {"Plain": ""}},
             'spec.unverifiedUserAnnotations: Invalid value: "plain": must be a domain-prefixed'),
        ]:
            with self.subTest(causes[0]):
                self.refused(self.api.call("POST", REQUESTS, self.request(**spec)), *causes)
        self.pending(maxExpirationSeconds=86401, signerName="not-kubernetes.io/b")
        made = self.api.ok("POST", REQUESTS, {
            **self.request(podName="only", unverifiedUserAnnotations={"a.b/c": "d"}),
            "status": {"conditions": [condition("Denied")]}})
        name = made["metadata"]["name"]
        self.assertEqual((made["spec"]["maxExpirationSeconds"], made["status"]), (86400, {}))
        self.refused(self.api.call("PATCH", f"{REQUESTS}/{name}", {"spec": {"podName": "q"}}),
                     "spec: ...field is immutable")
        self.assertEqual(self.names(f"{REQUESTS}?fieldSelector=spec.podName=only,spec.nodeName=n,"
                                    f"spec.signerName={SIGNER}"), [name])
        self.assertEqual(self.api.ok("GET", f"{REQUESTS}/{name}", None, TABLE)["rows"][0]["cells"],
                         [name, "only", "default", "n", SIGNER, "Pending", "a.b/c=d"])

    def test_an_issued_certificate_fits_its_request(self):
        path = self.pending(maxExpirationSeconds=7200) + "/status"
        chain = "status.certificateChain: "

        def issue(**terms):
            return self.ca.issue(self.key.public_key(), **terms)

        good = issue()
        for status, *causes in [
            ({**good, "certificateChain": "x"}, chain + "...at least one certificate"),
            ({**good, "certificateChain": block("KEY")}, chain + "...CERTIFICATE PEM blocks"),
            ({**good, "certificateChain": block("CERTIFICATE")},
             chain + "...leaf certificate does not parse as valid X.509"),
            ({**good, "certificateChain": good["certificateChain"] + block("CERTIFICATE")},
             chain + "...intermediate certificate does not parse as valid X.509"),
            ({**good, "certificateChain": "#" * 102401}, chain + "Too long"),
            (self.ca.issue(new_key().public_key()), chain + "...the requested public key"),
            (issue(name=x509.DNSName("a..b")), chain + "...should not contain '..'"),
            (issue(name=x509.DNSName("a.b.")), chain + "...start or end with '.'"),
            (issue(name=x509.RFC822Name("nobody")), chain + "...invalid EmailAddress"),
            ({**good, "notAfter": None, "beginRefreshAt": None},
             "status.notAfter: Required", "status.beginRefreshAt: Required"),
            ({**good, "notBefore": good["notAfter"]}, "status.notBefore: ...leaf certificate"),
            ({**good, "notAfter": good["notBefore"]}, "status.notAfter: ...leaf certificate"),
            (issue(begin=-6), "status.notBefore: ...current time"),
            (issue(begin=9), "status.notBefore: ...current time"),
            (issue(life=59), chain + "Invalid value: 3540000000000: ...must be >= 1 hour"),
            (issue(life=121), chain + "...spec.maxExpirationSeconds (7200)"),
            (issue(refresh=9), "status.beginRefreshAt: ...after status.notBefore"),
            (issue(refresh=51), "status.beginRefreshAt: ...before status.notAfter"),
            ({**good, "conditions": None}, "status: Invalid value: status is immutable unless"),
            ({**good, "conditions": [condition("Denied")]}, "status: Invalid value: non-condition"),
            ({"conditions": [condition("Ready")]}, "status.conditions.[0].type: Unsupported"),
            ({"conditions": [condition("Failed", "False")]},
             "status.conditions.[0].status: Unsupported"),
            ({"conditions": [condition("Failed"), condition("Denied")]},
             "status.conditions.[1].type: Invalid"),
        ]:
            with self.subTest(causes[0]):
                self.refused(self.api.call("PATCH", path, {"status": status}), *causes)
        good = issue(life=120, refresh=110)
        good["certificateChain"] += self.ca.pem
        steps = [{"op": "add", "path": f"/status/{key}", "value": good[key]} for key in good]
        issued = self.api.ok("PATCH", path, steps, {"Content-Type": "application/json-patch+json"})
        self.assertEqual(issued["status"], good)
        self.assertEqual(self.api.ok("GET", path, None, TABLE)["rows"][0]["cells"][5], "Issued")
        self.refused(self.api.call("PATCH", path, {"status": issue()}),
                     "status: Invalid value: immutable after")
        again = self.api.ok("PATCH", path, {"metadata": {"labels": {"a": "b"}}, "status": good})
        self.assertNotIn("labels", again["metadata"])

    def test_an_answer_needs_the_right_to_sign(self):
        bob = self.grant("bob", ["patch"], ["podcertificaterequests",
                                            "podcertificaterequests/status"])
        path, denial = self.pending(), {"status": {"conditions": [condition("Denied")]}}
        self.assertEqual(self.api.ok("PATCH", path, denial, bob)["status"], {})
        self.api.ok("PATCH", f"{path}/status", {}, bob)
        self.grant("bob", ["sign"], ["signers"], ["example.com/other"])
        self.refused(self.api.call("PATCH", f"{path}/status", denial, bob),
                     f'spec.signerName: Forbidden: User "bob" is not permitted to "sign" for '
                     f'signer "{SIGNER}"')
        self.grant("bob", ["sign"], ["signers"], [SIGNER])
        self.assertEqual(self.api.ok("PATCH", f"{path}/status", denial, bob)["status"],
                         denial["status"])

    def test_a_node_asks_and_reads_only_for_its_own_pods(self):
        node = Client(self.api.port, "node1-token")
        stored = self.api.ok("POST", "/api/v1/nodes", {"metadata": {"name": "node-1"}})
        mirror = pod("mirror", node="node-1")
        mirror["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "1"}
        pods = {one["metadata"]["name"]: self.api.ok("POST", PODS, one)["metadata"]["uid"]
                for one in (pod("other", certificate(), node="node-2"), mirror,
                            pod("own", certificate(), node="node-1"))}

        def ask(name="own", **spec):
            return node.call("POST", REQUESTS, self.request(**{
                "podName": name, "podUID": pods.get(name, "1"), "nodeName": "node-1",
                "nodeUID": stored["metadata"]["uid"],
                "serviceAccountUID": self.account["metadata"]["uid"], **spec}))

        wait_for(lambda: ask()[0] == 201, "the server's caches")
        own = f"{REQUESTS}/{ask()[1]['metadata']['name']}"
        for answer, text in [
            (ask(nodeName="node-2"), "is not the requesting node"),
            (ask("other"), "is not running on node"),
            (ask("mirror"), "is a mirror pod"),
            (ask(serviceAccountName="admin"), "differs from running pod"),
            (ask(signerName="example.com/more"), "does not mount a podCertificate"),
            (node.call("GET", self.pending(nodeName="node-2")), "no relationship"),
            (node.call("GET", REQUESTS), "with nodeName field selector"),
            (node.call("GET", f"{REQUESTS}?fieldSelector=spec.nodeName=node-2"), "field selector"),
            (node.call("PATCH", f"{own}/status", {}), "cannot patch"),
            (node.call("DELETE", own), "cannot delete"),
            (node.call("POST", BUNDLES, bundle("of-node", self.ca.pem)), "cannot create"),
        ]:
            with self.subTest(text):
                self.refused(answer, text, code=403)
        for spec in {"podUID": "9"}, {"nodeUID": "9"}, {"serviceAccountUID": "9"}, {"name": "none"}:
            self.assertIn(ask(**spec)[0], (403, 404, 500), spec)
        wait_for(lambda: node.call("GET", own)[0] == 200, "the node's own request")
        node.ok("GET", f"{REQUESTS}?fieldSelector=spec.nodeName=node-1,metadata.name=r0")
        node.ok("GET", BUNDLES)
        self.grant("system:node:node-1", ["request-serviceaccounts-podcertificate-signer"],
                   ["example.com:more"], ["default"])
        self.assertEqual(ask(signerName="example.com/more")[0], 201)
        mirror["metadata"].update(name="static", ownerReferences=[{
            "apiVersion": "v1", "kind": "Node", "name": "node-1", "controller": True,
            "uid": stored["metadata"]["uid"]}])
        for source, text in (certificate(), "podcertificates"), (trust(name="a"), "trustbundles"):
            mirror["spec"]["volumes"][0]["projected"]["sources"] = [source]
            self.refused(node.call("POST", PODS, mirror), text, code=403)

    def test_the_projections_of_a_pod_are_checked(self):
        volume = "spec.volumes[0].projected"
        anchors = f"{volume}.sources[0].clusterTrustBundle"
        own = f"{volume}.sources[0].podCertificate"
        for sources, *causes in [
            ([trust()], f"{anchors}: Required"),
            ([trust(name="a", signerName=SIGNER)], f"{anchors}: ...signerName may be used"),
            ([trust(name="a", labelSelector={})], f"{anchors}.labelSelector: ...is specified"),
            ([trust(name="a:B")], f'{anchors}.name: Invalid value: "a:B": not a valid clustertr'),
            ([trust(name=":b")], f'{anchors}.name: ...must not have ":" in its name'),
            ([trust(name="a/b:c")], f"{anchors}.name: ...must be named with prefix a:b:"),
            ([trust(name="")], f"{anchors}.name: Required", f"{anchors}.name: Invalid"),
            ([trust(signerName="")], *[f"{anchors}.signerName: Required"] * 2),
            ([trust(signerName=SIGNER, labelSelector={"matchLabels": {"a": "-"}})],
             f"{anchors}.labelSelector.matchLabels: Invalid"),
            ([trust(name="a", path="")], f"{anchors}.path: Required"),
            ([trust(name="a", path="../x")], f"{anchors}.path: ...must not contain '..'"),
            ([certificate(signerName="x")], f"{own}.signerName: Invalid"),
            ([certificate(keyType="RSA2048")], f"{own}.keyType: Unsupported"),
            ([certificate(keyPath=None)], f"{own}: Required"),
            ([certificate(keyPath="..data")], f"{own}.keyPath: ...must not start with '..'"),
            ([certificate(certificateChainPath="/x")], f"{own}.certificateChainPath: Invalid"),
            ([certificate(userAnnotations={"x": ""})], f"{own}.userAnnotations: Invalid"),
            ([certificate(maxExpirationSeconds=3599)], f"{own}.maxExpirationSeconds: ...>= 3600"),
            ([certificate(maxExpirationSeconds=7862401)],
             f"{own}.maxExpirationSeconds: ..."
             "if provided, maxExpirationSeconds must be <= 7862400"),
            ([certificate(signerName="kubernetes.io/x", maxExpirationSeconds=86401)],
             f"{own}.maxExpirationSeconds: ...<= 86400"),
            ([certificate(credentialBundlePath="key")], f"{volume}: ...duplicate paths"),
            ([certificate(), trust(name="a", path="key")], f"{volume}: ...duplicate paths"),
        ]:
            with self.subTest(sources):
                answer = self.api.call("POST", f"{PODS}?dryRun=All", pod("p", *sources))
                self.refused(answer, *causes)
        response = self.api.open("POST", f"{PODS}?dryRun=All", pod(
            "p", trust(signerName=SIGNER, path="tls"), certificate(keyPath="tls/key")))
        self.assertEqual(response.status, 201, response.read())
        self.assertIn(f'"tls/key" (PodCertificate key) with "tls" (ClusterTrustBundle "{SIGNER}")',
                      response.getheader("Warning").replace("\\", ""))


if __name__ == "__main__":
    unittest.main()
