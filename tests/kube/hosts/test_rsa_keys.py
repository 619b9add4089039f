"""Keys for programs outside the cluster: people's kubeconfigs, and tokens for other audiences."""
import base64
import json
import pathlib
import re
import subprocess
import threading

from rigs import lan
from rigs.harness import PATIENCE_S, Client, wait_for
from rigs.node_host import DEFAULT

END = "-----END PRIVATE KEY-----\n"
OUTSIDE = "cloud.example.com"


def token(host, *audiences):
    path = f"{DEFAULT}/serviceaccounts/default/token"
    return wait_for(lambda: host.api.ok("POST", path, {"spec": {"audiences": audiences}}),
                    despite=AssertionError)["status"]["token"]


def header(text):
    return json.loads(base64.urlsafe_b64decode(text.split(".")[0] + "=="))


def published(host):
    return {key["kid"]: key["alg"]
            for key in json.loads(host.sh(
                f"curl -sSk --cert {lan.HOME}/pki/admin.crt --key {lan.HOME}/pki/admin.key "
                "https://127.0.0.1:6443/openid/v1/jwks"))["keys"]}


def is_accepted(host, text):
    review = {"spec": {"token": text, "audiences": [OUTSIDE]}}
    return host.api.ok("POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                       review)["status"].get("authenticated", False)


def has_rsa_key(kubeconfig):
    key = base64.b64decode(re.search(r"client-key-data\W+([\w+/=]+)", kubeconfig)[1])
    text = subprocess.check_output(["openssl", "pkey", "-noout", "-check", "-text"], input=key)
    return b"Key is valid" in text and b"(2048 bit, 2 primes)" in text


def rotate(host, flags):
    done = host.run(f"pintle-kube rotate --grace 0s {flags}", 5 * PATIENCE_S)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class RsaKeys(lan.TestCase):

    def assert_as_new(self, host):
        inner, outer = header(token(host)), header(token(host, OUTSIDE))
        self.assertEqual(published(host), {inner["kid"]: "ES256", outer["kid"]: "RS256"})
        self.assertTrue(has_rsa_key(host.sh(f"cat {lan.HOME}/admin.kubeconfig")))
        self.assertFalse(pathlib.Path(host.disk, "pki/admin-next.key").exists())

    def test_what_leaves_a_new_cluster_is_rsa(self):
        a, b = self.cluster("ab")
        for host in a, b:
            self.assert_as_new(host)
        self.assertTrue(is_accepted(b, token(a, OUTSIDE)))
        self.assertTrue(has_rsa_key(a.kube("invite --user kim")))
        a.kube("revoke admin")
        self.assert_as_new(a)

    @lan.soak
    def test_rotation_and_restore_keep_both_kinds_of_key(self):
        a, = self.cluster("a")
        old, old_keys = token(a, OUTSIDE), published(a)
        rotate(a, "")
        self.assert_as_new(a)
        self.assertFalse(old_keys.keys() & published(a).keys())
        self.assertFalse(is_accepted(a, old))
        new = token(a, OUTSIDE)
        a.kube(f"backup {self.folder}/backup")
        a.power_off()
        b = self.host("b")
        b.kube(f"restore {self.folder}/backup")
        b.up()
        self.assert_as_new(b)
        self.assertTrue(is_accepted(b, new))

    @lan.soak
    def test_a_copy_has_both_kinds_of_key(self):
        a, = self.cluster("a")
        a.kube(f"backup {self.folder}/backup")
        b = self.host("b")
        b.kube(f"restore --copy {self.folder}/backup")
        self.assert_as_new(b)

    @lan.soak
    def test_an_earlier_cluster_opts_in_and_the_key_is_published_before_it_signs(self):
        a, = self.cluster("a")
        path = pathlib.Path(a.disk, "authority/sa.key")
        path.write_text(path.read_text("ascii").split(END)[0] + END, "ascii")
        b = self.host("b")
        b.up(a.invite("--server"))
        rotate(a, "--only token-key")
        self.assertEqual(list(published(a).values()), ["ES256"])
        inner, outer = token(a), token(a, OUTSIDE)
        seen, ends = set(), threading.Event()

        def watch():
            while not ends.wait(0.1):
                for signer, other in (a, b), (b, a):
                    signed = header(token(signer, OUTSIDE))
                    seen.add((signed["alg"], signed["kid"] in published(other)))

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            self.assertIn("a new RSA key", rotate(b, "--only rsa-token-key"))
        finally:
            ends.set()
            thread.join()
        self.assertEqual(seen, {("ES256", True), ("RS256", True)})
        for host in a, b:
            self.assert_as_new(host)
            self.assertTrue(is_accepted(host, outer))
            self.assertEqual(Client(6443, inner, None, host.address).call("GET", "/api")[0], 200)


if __name__ == "__main__":
    lan.main()
