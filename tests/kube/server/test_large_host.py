"""The store and the API server on a host with many cores, which large_host.c imitates."""
import array
import os
import socket
import ssl
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path
from unittest import mock

from rigs.harness import PATIENCE_S, PINTLE, Plane, free_port, wait_for
from fixtures import Cluster
from fixtures.certificates import make_certificate

HANDSHAKES = 12


def count_threads(process, prefix):
    return sum(name.read_text().startswith(prefix)
               for name in Path(f"/proc/{process.pid}/task").glob("*/comm"))


class LargeHost(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if "san.so" in subprocess.check_output(["ldd", PINTLE], text=True):
            raise unittest.SkipTest("the server has a sanitizer of its own")
        cls.dir = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.preload = {"LD_PRELOAD": str(cls.dir / "large_host.so")}
        subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", cls.dir / "large_host.so",
                        Path(__file__).with_name("large_host.c")], check=True)

    def member(self):
        return self.enterContext(Cluster()).found(1)[0]

    def test_both_programs_follow_the_cores(self):
        with mock.patch.dict(os.environ, self.preload, PINTLE_API_LOOPS=""):
            plane = self.enterContext(Plane())
        store, = plane.members
        if '"usable-cores":16,"memory-limit-bytes":0' not in store.said():
            self.skipTest("a cgroup limits this test")
        # Each main thread runs the fifteenth loop.
        self.assertEqual((count_threads(store, "io"), count_threads(plane.server, "api")), (14, 14))

    def test_clients_leave_descriptors_for_files_beside_many_loops(self):
        member = self.member()
        member.launch("--io-loops=64", prefix=["prlimit", "--nofile=800"]).wait_ready()
        for _ in range(700):
            self.enterContext(socket.create_connection(("127.0.0.1", member.port)))
        wait_for(lambda: "no file descriptors" in member.said(), "the warning")
        self.assertLess(len(os.listdir(f"/proc/{member.process.pid}/fd")), 750)

    def test_a_handshake_takes_no_lock_a_thousand_times(self):
        ca = make_certificate(f"{self.dir}/ca", "/CN=ca")
        own = make_certificate(f"{self.dir}/own", "/CN=own", ca, ["subjectAltName=IP:127.0.0.1"])
        client = make_certificate(f"{self.dir}/client", "/CN=client", ca)
        url, locks = f"https://127.0.0.1:{free_port()}", self.dir / "locks"
        member = self.member()
        member.launch(f"--listen-client-urls={member.url},{url}", "--io-loops=3",
                      f"--cert-file={own}.crt", f"--key-file={own}.key",
                      f"--trusted-ca-file={ca}.crt", "--client-cert-auth",
                      environment=self.preload | {"PINTLE_TEST_LOCKS": str(locks),
                                                  "OPENSSL_CONF": os.devnull}).wait_ready()
        tls = ssl.create_default_context(cafile=f"{ca}.crt")
        tls.verify_flags = ssl.VERIFY_DEFAULT
        tls.load_cert_chain(f"{client}.crt", f"{client}.key")

        def counts_after_handshakes():
            for _ in range(HANDSHAKES):
                urllib.request.urlopen(f"{url}/version", timeout=PATIENCE_S, context=tls).close()
            return array.array("I", locks.read_bytes())
        before, after = counts_after_handshakes(), counts_after_handshakes()
        most = max(new - old for old, new in zip(before, after)) / HANDSHAKES
        self.assertGreater(most, 0)
        self.assertLess(most, 1000)


if __name__ == "__main__":
    unittest.main()
