"""Host names in the clients that use libcurl, and the chain that a member sends.
libcurl resolves every name below localhost to the loopback address."""

import contextlib
import os
import select
import socket
import socketserver
import ssl
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

from harness import BINARY_DIR, Member, wait_for
from fixtures.certificates import make_certificate

HOST = "m1.localhost"


class Listener(socketserver.ThreadingTCPServer):
    """Answers with 400, or tunnels a CONNECT to a port on loopback. `heard` has the request of each
    connection of libcurl, which is empty if the client has refused the certificate."""

    daemon_threads = True

    def __init__(self, stem):
        super().__init__(("127.0.0.1", 0), None)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
        self.url, self.heard = f"https://{HOST}:{self.server_address[1]}", []
        threading.Thread(target=self.serve_forever, args=(0.01,)).start()

    def finish_request(self, plain, _):
        if b"http/1.1" not in plain.recv(4096, socket.MSG_PEEK):
            return  # a gRPC client
        try:
            peer = self.context.wrap_socket(plain, True)
        except OSError:
            self.heard.append(b"")
            return
        with peer, contextlib.suppress(OSError):
            request = b""
            with contextlib.suppress(OSError):
                request = peer.recv(4096)
            self.heard.append(request)
            if request.startswith(b"CONNECT"):
                self.tunnel(peer, int(request.split()[1].split(b":")[1]))
            else:
                peer.sendall(b"HTTP/1.1 400 No\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")

    @staticmethod
    def tunnel(peer, port):
        with socket.create_connection(("127.0.0.1", port)) as server:
            peer.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while True:
                source = select.select([peer, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                (server if source is peer else peer).sendall(data)

    def is_accepted(self):
        wait_for(lambda: self.heard)
        return any(self.heard)


class Case(unittest.TestCase):
    prefix = ()

    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix="pintle-names-"))
        self.ca = make_certificate(self.path(), "/CN=ca")

    def path(self):
        return f"{tempfile.mkdtemp(dir=self.dir)}/x"

    def issue(self, sans, issuer=None, name="leaf"):
        return make_certificate(self.path(), f"/CN={name}", issuer or self.ca,
                                [f"subjectAltName={sans}"] if sans else [])

    def listen(self, *words, **more):
        listener = self.enterContext(Listener(self.issue(*words, **more)))
        self.addCleanup(listener.shutdown)
        return listener

    def member(self, *flags):
        member = Member(self.path(), flags=["--unsafe-no-fsync", *flags])
        self.addCleanup(member.kill)
        return member

    def program(self, name, *words, **variables):
        inherited = {k: v for k, v in os.environ.items() if k.endswith("SAN_OPTIONS")}
        done = subprocess.run([*self.prefix, f"{BINARY_DIR}/bin/{name}", *words],
                              env=inherited | variables, capture_output=True, text=True, timeout=60)
        self.assertNotIn("Sanitizer", done.stderr)
        return done


class Clients(Case):
    def peer(self, listener, *flags, n_calls=3):
        member = self.member(f"--peer-trusted-ca-file={self.ca}.crt", *flags)
        member.founders += f",other={listener.url}"
        member.launch()
        wait_for(lambda: len(listener.heard) >= n_calls)
        return member

    def stream(self, listener):
        self.peer(listener).kill()

    def join(self, listener):
        self.peer(listener, "--initial-cluster-state=existing", n_calls=1).kill()

    def bucket(self, listener, **variables):
        url = f"s3://bucket?endpoint={listener.url}&addressing=path&ca-file={self.ca}.crt"
        self.program("pintleutl", "snapshot", "list", url, AWS_ACCESS_KEY_ID="test",
                     AWS_SECRET_ACCESS_KEY="test", **variables)

    def metrics(self, listener):
        self.program("pintlectl", f"--endpoints={listener.url}", f"--cacert={self.ca}.crt",
                     "--dial-timeout=10ms", "report", self.path(), "--log-file=/dev/null")

    def check(self, is_accepted, *words, **more):
        for client in self.stream, self.join, self.bucket, self.metrics:
            with self.subTest(client.__name__, certificate=words):
                listener = self.listen(*words, **more)
                client(listener)
                self.assertEqual(listener.is_accepted(), is_accepted)

    def test_a_short_wildcard_is_accepted(self):
        self.check(True, "DNS:*.localhost")

    def renew_ca(self, *options):
        subprocess.run(["openssl", "req", "-x509", "-key", f"{self.ca}.key", "-subj", "/CN=ca",
                        "-out", f"{self.ca}.crt", *options], check=True, capture_output=True)

    def test_a_ca_may_be_renewed_with_its_key(self):
        clients = self.stream, self.join, self.bucket, self.metrics
        listeners = [self.listen(f"DNS:{HOST}") for _ in clients]
        self.renew_ca("-addext", "subjectKeyIdentifier=01")
        for client, listener in zip(clients, listeners):
            client(listener)
            self.assertTrue(listener.is_accepted(), client.__name__)

    def test_a_chain_that_only_openssl_accepts_is_refused(self):
        self.renew_ca("-set_serial", "-1")
        self.check(False, f"DNS:{HOST}")

    def test_a_wrong_name_is_refused(self):
        self.check(False, "DNS:m2.localhost,IP:127.0.0.1", name=HOST)

    def test_a_wrong_issuer_is_refused(self):
        self.check(False, f"DNS:{HOST}", make_certificate(self.path(), "/CN=stranger"))

    def test_a_common_name_is_no_host_name(self):
        self.check(False, None, name=HOST)

    def test_a_proxy_and_the_bucket_behind_it_each_need_their_own_name(self):
        # libcurl takes a proxy's CAs only from the system, so the program gets a private mount.
        script = 'mount --bind "$0" /etc/ssl/certs/ca-certificates.crt && exec "$@"'
        self.prefix = ["unshare", "-rm", "sh", "-c", script, f"{self.ca}.crt"]
        if subprocess.run([*self.prefix, "true"], capture_output=True).returncode != 0:
            self.skipTest("needs a mount namespace and Debian's CA bundle")
        for of_proxy, of_bucket, accepted in [("proxy", "*", [True, True]),
                                              ("proxy", "proxy", [True, False]),
                                              ("m1", "m1", [False, False])]:
            proxy, bucket = (self.listen(f"DNS:{x}.localhost") for x in (of_proxy, of_bucket))
            self.bucket(bucket, HTTPS_PROXY=proxy.url.replace("m1", "proxy"))
            self.assertEqual([proxy.is_accepted(), any(bucket.heard)], accepted)


class AllowedHosts(Case):
    def test_a_name_matches_as_in_go_and_obeys_name_constraints(self):
        self.ca = make_certificate(self.path(), "/CN=ca", None,
                                   ["nameConstraints=excluded;DNS:app.closed"])
        own = self.issue("IP:127.0.0.1")
        member = self.member(f"--cert-file={own}.crt", f"--key-file={own}.key",
                             f"--trusted-ca-file={self.ca}.crt",
                             "--client-cert-allowed-hostname=app.closed,app.open,app.old.test")
        member.url = member.url.replace("http", "https")
        member.launch().wait_ready()
        names = {"*.open": True, "*.other": False, "*.closed": False, "a*.old.test": False}
        for name, is_allowed in names.items():
            stem = self.issue(f"DNS:{name}")
            context = ssl.create_default_context(cafile=f"{self.ca}.crt")
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
            answer = b""
            plain = self.enterContext(socket.create_connection((member.host, member.port), 60))
            with contextlib.suppress(ssl.SSLError, ConnectionError):
                with context.wrap_socket(plain, server_hostname=member.host) as peer:
                    peer.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
                    answer = peer.recv(4096)
            self.assertEqual(bool(answer), is_allowed, name)


class OwnChain(Case):
    def intermediate(self, name, issuer, digest):
        stem = make_certificate(self.path(), f"/CN={name}")
        subprocess.run(["openssl", "req", "-x509", "-key", f"{stem}.key", "-subj", f"/CN={name}",
                        "-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key", digest,
                        "-out", f"{stem}.crt"], check=True, capture_output=True)
        return stem

    def test_intermediates_of_the_bundle_are_sent_up_to_a_weak_one(self):
        weak = self.intermediate("weak", self.ca, "-sha1")
        issuing = self.intermediate("issuing", weak, "-sha256")
        bundle = Path(self.path())
        bundle.write_text("".join(Path(f"{x}.crt").read_text() for x in (self.ca, weak, issuing)))
        own = self.issue("IP:127.0.0.1", issuing)
        flags = [f"cert-file={own}.crt", f"key-file={own}.key", f"trusted-ca-file={bundle}"]

        # Each receiver trusts only `weak`, so it needs the sender to add `issuing`.
        for of_member, of_client in (bundle, f"{weak}.crt"), (f"{weak}.crt", bundle):
            member = self.member(*(f"--{x}" for x in flags), f"--trusted-ca-file={of_member}")
            member.url = member.url.replace("http", "https")
            member.launch().wait_ready()
            done = self.program("pintlectl", f"--endpoints={member.url}", f"--cacert={of_client}",
                                f"--cert={own}.crt", f"--key={own}.key", "get", "key")
            self.assertEqual(done.returncode, 0, done.stderr)

        other = self.listen(f"DNS:{HOST}")
        other.context.load_verify_locations(f"{weak}.crt")
        other.context.verify_mode = ssl.CERT_REQUIRED
        other.context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        member = self.member(*(f"--peer-{x}" for x in flags))
        member.founders += f",other={other.url}"
        member.launch()
        self.assertTrue(other.is_accepted())


if __name__ == "__main__":
    unittest.main()
