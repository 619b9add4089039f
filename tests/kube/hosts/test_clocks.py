"""Certificates under clocks that are wrong, and after long absences."""
import os
import pathlib
import shutil
import ssl
import subprocess

from rigs import lan
from rigs.harness import Client, wait_for
from rigs.lan import DAY_S, HOUR_S, YEAR_S
from rigs.node_host import DEFAULT

JOIN = "/pintle/v1/join"


def openssl(*words):
    return subprocess.run(["openssl", *words], capture_output=True, text=True, check=True).stdout


def end_of(path):
    return ssl.cert_time_to_seconds(openssl("x509", "-in", path, "-noout", "-enddate")[9:].strip())


class Clocks(lan.TestCase):

    def test_a_server_works_whichever_way_its_clock_is_set(self):
        a, = self.cluster("a", ahead_s=9 * HOUR_S)
        authority = f"{a.disk}/authority/ca.crt"
        first_end = end_of(authority)
        for ahead_s in 0, -40 * YEAR_S:
            a.set_clock(ahead_s)
            self.assertTrue(a.get(DEFAULT))
            a.kube("invite")
        a.set_clock(11 * YEAR_S)
        wait_for(lambda: a.get(DEFAULT) and a.run("pintle-kube invite").returncode == 0,
                 "a renewal")
        renewed_end = end_of(authority)
        self.assertGreater(renewed_end, first_end + 10 * YEAR_S)
        a.set_clock(0)
        a.kube("invite")
        self.assertEqual(a.log().count("API server is ready"), 1)

    def test_certificates_of_a_release_are_dated_back_but_not_shortened(self):
        a, = self.cluster("a", ahead_s=0)
        a.systemctl("stop")
        stem = f"{a.disk}/authority/ca"
        openssl("x509", "-in", f"{stem}.crt", "-signkey", f"{stem}.key", "-days", "3650", "-out",
                f"{self.folder}/ca.crt")
        shutil.copy(f"{self.folder}/ca.crt", f"{stem}.crt")
        a.set_clock(-20 * YEAR_S)
        a.systemctl("start")
        self.assertTrue(a.get(DEFAULT))
        self.assertEqual(end_of(f"{stem}.crt"), end_of(f"{self.folder}/ca.crt"))

    def test_only_the_key_that_holds_a_name_renews_an_expired_certificate(self):
        a, = self.cluster("a", ahead_s=0)

        def join(client, path, name, stem):
            request = openssl("req", "-new", "-key", f"{stem}.key", "-subj", "/CN=x")
            status, answer = client.call("POST", path, {
                "name": name, "role": "worker", "addresses": "192.0.2.9", "request": request})
            if status == 200:
                self.assertNotIn("keys", answer)
                pathlib.Path(f"{stem}.crt").write_text(answer["certificate"], "ascii")
            return status

        def client_of(stem):
            return Client(6443, None, stem, a.address)

        d, e = f"{self.folder}/d", f"{self.folder}/e"
        for stem in d, e:
            openssl("ecparam", "-name", "prime256v1", "-genkey", "-out", f"{stem}.key")
            self.assertEqual(join(a.api, JOIN, stem[-1], stem), 200)
        a.kube("remove e")
        a.set_clock(2 * YEAR_S)
        self.assertEqual(join(client_of(d), JOIN, "d", d), 401)
        for caller, name, stem in ((None, "d", d), (e, "e", e), (e, "d", e), (d, "x", d),
                                   (d, "d", e)):
            self.assertIn(join(client_of(caller), f"{JOIN}?holder={name}", name, stem), (401, 403))
        self.assertEqual(join(client_of(d), f"{JOIN}?holder=d", "x", d), 403)
        self.assertEqual(join(client_of(d), f"{JOIN}?holder=d", "d", d), 200)
        self.assertEqual(client_of(d).call("GET", "/api")[0], 200)

    @lan.soak
    def test_a_worker_returns_after_its_certificate_and_then_the_ca_have_expired(self):
        a, d = self.cluster("a", "d", ahead_s=0)
        for ahead_s in 370 * DAY_S, 12 * YEAR_S:
            d.power_off()
            for host in a, d:
                host.set_clock(ahead_s)
            wait_for(lambda: a.get(DEFAULT), "the server")
            d.power_on()
            a.await_heartbeat("d")


if __name__ == "__main__":
    lan.main(pods="PINTLE_SOAK" in os.environ)
