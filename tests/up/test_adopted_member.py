"""The running member, and pintlectl, on a host that has the operator's certificates or none."""
import shutil
import socket
import ssl
import unittest

from operators import (CERTIFICATE, ETCD_3_4, ONE_CA, OPEN, PASSWORD, PLAIN, TWO_CAS,
                       OperatorsCase)
from fixtures import PINTLE, Failure, make_certificate, wait_for
from fixtures.up import run

REFUSES = "this member refuses clients"


def curl(host, url, *words):
    flags = [word for name, value in host.site.admin().items()
             if name in ("cacert", "cert", "key") for word in (f"--{name}", value)]
    return run(["curl", "-fsS", "--noproxy", "*", *flags, *words, url]).stdout


def series(host, name):
    """The lines of that metric whose value is not 0."""
    return [line for line in curl(host, f"{host.url}/metrics").splitlines()
            if line.startswith(name) and not line.endswith(" 0")]


class Keeper(OperatorsCase):
    def test_a_member_of_etcd_is_converted_and_gets_no_certificates(self):
        a, = self.site(TWO_CAS, CERTIFICATE).by_hand("a", self.etcd())
        self.put(a, "kept")
        operators = {path: path.read_bytes() for path in a.site.pki.iterdir()}
        self.wait_named(a.adopt())
        self.assertEqual(self.keys(a), ["kept"])
        wait_for(lambda: "shared" in a.record(), "the shared settings")
        self.assertEqual([*a.state_dir.glob("*.crt"), *a.state_dir.glob("*.key")], [])
        self.assertEqual({path: path.read_bytes() for path in a.site.pki.iterdir()}, operators)
        self.assertIn("\npintle_certificate_renewal_enabled 0\n", curl(a, f"{a.url}/metrics"))
        self.assertEqual(series(a, "pintle_up_fault"), [])

    def test_notes_wait_for_the_last_member_of_etcd(self):
        a, b, c = self.site(ONE_CA, PASSWORD).by_hand("abc", self.etcd())
        a.adopt()
        b.adopt()
        wait_for(lambda: len(series(a, "pintle_peer_runs_etcd")) == 1, "a member that runs etcd")
        self.assertEqual(a.notes(), [])

        # A member that has been silent since the others' start may be etcd too.
        listed = c.json("member", "list")
        for host in c, b, a:
            host.stop()
        for host in a.boot(), b.boot():
            host.wait_ready()
        self.assertEqual(a.notes(), [])

        c.write_state(listed)
        self.wait_named(c.boot().wait_ready())
        for host in a, b, c:
            wait_for(lambda: "shared" in host.record(), "the shared settings")
            self.assertEqual(series(host, "pintle_up_fault"), [])

    def test_another_clusters_name_is_replaced(self):
        a, = self.site(PLAIN).by_hand("a")
        a.ctl("role", "add", "pintle/ca/0123")
        a.adopt()
        wait_for(lambda: [note for note in a.notes() if note.startswith("pintle/ca/")]
                 == [f"pintle/ca/{a.site.name}"], "one name")

    def swap_in(self, host, copy):
        host.stop()
        shutil.rmtree(host.data_dir)
        shutil.copytree(copy, host.data_dir, symlinks=True)
        host.boot().wait_ready()

    def test_the_access_guard_begins_with_authentication(self):
        a, = self.site(PLAIN, OPEN).by_hand("a", self.etcd(ETCD_3_4))
        a.ctl("user", "add", "gone:secret")
        a.adopt().stop()
        old = shutil.copytree(a.data_dir, self.hosts.root / "old", symlinks=True)
        a.boot().wait_ready().ctl("user", "delete", "gone")
        self.swap_in(a, old)
        self.put(a, "open")
        self.assertNotIn(REFUSES, a.said())

        a.site.enable_auth(a, PASSWORD)
        self.swap_in(a, old)
        self.assertRegex(a.said(), f"{REFUSES}.*sudo pintle recover")
        run([f"{PINTLE}ctl", f"--endpoints={a.url}", "--command-timeout=300ms", "get", "open"], 1)

    def test_an_administrator_may_turn_authentication_off(self):
        a, = self.adopted("a", PLAIN, PASSWORD)
        a.ctl("auth", "disable")
        a.site.auth = OPEN
        a.stop()
        self.put(a.boot().wait_ready(), "open")
        self.assertNotIn(REFUSES, a.said())

    def test_only_a_statement_with_the_clusters_name_counts(self):
        a, = self.adopted("a", ONE_CA)
        cluster_id, = a.record()["cluster"]

        def replace(name):
            return curl(a, f"{a.peer_url}/pintle/statement", "--data-binary",
                        f"b b1 b2 9 2 https://c https://p{name}\npintle/replaced/{cluster_id}\n")

        for name in "", " operator-other":
            self.assertNotIn("verdict", replace(name))
        self.put(a, "served")
        self.assertIn("verdict", replace(f" {a.site.name}"))
        a.process.wait_said(REFUSES)

    def test_a_removed_host_erases_only_its_credentials(self):
        a, b = self.adopted("ab", ONE_CA, PASSWORD)
        self.wait_named(a)
        operators = set(a.site.pki.iterdir())
        said = wait_for(lambda: a.ctl("member", "remove", b.record()["self"][0]), "the removal",
                        despite=Failure)
        self.assertNotIn("keys", said)
        b.process.wait_exit()
        self.assertEqual(b.record()["phase"], ["removed"])
        self.assertFalse((b.state_dir / "admin.env").exists())
        self.assertEqual(set(a.site.pki.iterdir()), operators)

        b.write_admin()  # as after a crash before the erasure
        b.boot().process.wait_exit(good=(0,))
        self.assertFalse((b.state_dir / "admin.env").exists())
        self.assertEqual(series(a, "pintle_up_fault"), [])
        self.assertEqual([note for note in a.notes() if "holder" in note], [])

    def test_renewed_certificates_and_a_further_ca_are_read(self):
        a, = self.adopted("a", ONE_CA)
        site, old_ca = a.site, a.site.ca.with_suffix(".crt")

        def serves_with_the_files(port, stem):
            context = ssl.create_default_context(cafile=old_ca)
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            context.load_cert_chain(f"{client}.crt", f"{client}.key")
            with context.wrap_socket(socket.create_connection((a.address, port)),
                                     server_hostname=a.address) as link:
                link.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
                return link.recv(12) == b"HTTP/1.1 200" and link.getpeercert(True) == (
                    ssl.PEM_cert_to_DER_cert(stem.with_suffix(".crt").read_text()))

        a.renew()
        site.ca = make_certificate(site.pki / "next-ca", "/CN=Next")
        client = site.issue_client("next")
        both = site.pki / "both"
        both.write_text(old_ca.read_text() + site.ca.with_suffix(".crt").read_text())
        both.replace(old_ca)
        for port, stem in (a.port, a.server_stem), (a.peer_port, a.peer_stem):
            wait_for(lambda: serves_with_the_files(port, stem), "the new files", despite=OSError)


if __name__ == "__main__":
    unittest.main()
