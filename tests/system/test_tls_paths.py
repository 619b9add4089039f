"""The rules of docs/reference/tls.md on every path: each listener, and connections to
other members."""

import contextlib
import os
import shutil
import socket
import ssl
import subprocess
import threading
import unittest
from pathlib import Path

import test_tls
from certs import Authority
from harness import BINARY_DIR, PINTLE, Member, Process, free_port, wait_for

PINTLECTL = os.path.join(BINARY_DIR, "bin", "pintlectl")


class Case(test_tls.Case):
    def put(self, name, *sources):
        """Joins the sources and renames the result into place."""
        path = Path(self.ca.path(name))
        path.with_suffix(".new").write_bytes(b"".join(Path(s).read_bytes() for s in sources))
        return str(path.with_suffix(".new").rename(path))

    def issue(self, name, authority=None, **more):
        authority = authority or self.ca
        return (*authority.make(name, **more), authority.serial)

    def second_authority(self):
        other = Authority(self.dir, "other")
        other.serial = 5000
        return other

    def pipe(self, path):
        """As the shell's <(cat PATH)."""
        reading, writing = os.pipe()
        os.write(writing, Path(path).read_bytes())
        os.close(writing)
        self.addCleanup(os.close, reading)
        self.descriptors = [*getattr(self, "descriptors", ()), reading]
        return f"/dev/fd/{reading}"

    def member(self, name="default"):
        member = Member(self.ca.path(name + ".data"), name)
        self.addCleanup(member.kill)
        return member

    def ctl(self, endpoint, *words):
        words = [PINTLECTL, "--endpoints", endpoint, "--command-timeout=30s", *words]
        return subprocess.run(words, capture_output=True, text=True, timeout=60)

    def restart_in_place(self, member, *flags):
        """Without the pages of LMDB's lock file, the next commit crashes."""
        (lock,) = Path(member.data_dir, "member", "snap").glob("*-lock")
        os.truncate(lock, 0)
        self.ctl(member.url, *flags, "put", "k", "v")  # the crash may come first
        member.process.wait_until(lambda: member.log().count("ready to serve client") == 2)

    def served_with(self, port, client):
        """The serial number of the listener's certificate, or None if it refuses the client."""
        context = ssl.create_default_context(cafile=self.ca.cert)
        if client:
            context.load_cert_chain(*client[:2])
        with socket.create_connection(("127.0.0.1", port), timeout=30) as raw:
            with contextlib.suppress(ssl.SSLError, ConnectionError):
                with context.wrap_socket(raw, server_hostname="127.0.0.1") as s:
                    serial = int(s.getpeercert()["serialNumber"], 16)
                    s.sendall(b"GET /nothing HTTP/1.1\r\nHost: x\r\n\r\n")
                    return serial if s.recv(4096).startswith(b"HTTP/1.1") else None
        return None


class Incoming(Case):
    def listen(self, file):
        """A member and a proxy with every kind of listener. `file` maps each path."""
        cert, key, ca, crl = (file(self.ca.path("live-" + n)) for n in ("cert", "key", "ca", "crl"))
        m = self.m = self.member()
        m.url, m.peer_url = (f"https://127.0.0.1:{p}" for p in (m.port, m.peer_port))
        m.founders = f"default={m.peer_url}"
        self.ports = {"client": m.port, "peer": m.peer_port, "metrics": free_port()}
        shared = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca]
        m.flags = [*shared, "--client-crl-file", crl, "--peer-crl-file", crl]
        m.flags += [word.replace("--", "--peer-", 1) if word[0] == "-" else word for word in shared]
        m.flags += ["--listen-metrics-urls", f"https://127.0.0.1:{self.ports['metrics']}"]
        m.flags += ["--auth-token", f"jwt,sign-method=ES256,priv-key={file(self.key)}"]
        m.launch(pass_fds=getattr(self, "descriptors", ())).wait_ready()

        cert, key, ca, crl = (file(self.ca.path("live-" + n)) for n in ("cert", "key", "ca", "crl"))
        self.ports |= {"proxy": free_port(), "proxy metrics": free_port(), "gateway": free_port()}
        proxy = [PINTLE, "grpc-proxy", "start", "--endpoints", m.url, "--client-crl-file", crl]
        proxy += ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca]
        proxy += ["--listen-addr", f"127.0.0.1:{self.ports['proxy']}"]
        proxy += ["--metrics-addr", f"https://127.0.0.1:{self.ports['proxy metrics']}"]
        gateway = [PINTLE, "gateway", "start", "--endpoints", f"127.0.0.1:{m.port}"]
        gateway += ["--listen-addr", f"127.0.0.1:{self.ports['gateway']}"]
        for words, ready in ((proxy, "started gRPC proxy"), (gateway, "ready to proxy")):
            log = self.ca.path(words[1] + ".log")
            process = Process(words, log, pass_fds=getattr(self, "descriptors", ()))
            self.addCleanup(process.kill)
            process.wait_said(ready)

    def setUp(self):
        super().setUp()
        self.serial = self.ca.serial
        self.other = self.second_authority()
        self.good, self.revoked = self.issue("good"), self.issue("revoked")
        self.foreign = self.issue("foreign", self.other)
        self.lists = [self.other.revoke("a", 77), self.ca.revoke("b", self.revoked[2])]
        self.put("live-cert", self.cert)
        self.put("live-key", self.key)
        self.put("live-ca", self.ca.cert)
        self.put("live-crl", *self.lists)

    def expect(self, client, serial):
        seen = {name: self.served_with(port, client) for name, port in self.ports.items()}
        self.assertEqual(seen, dict.fromkeys(self.ports, serial))

    def test_files_are_renewed_on_every_listener(self):
        self.listen(lambda path: path)
        self.expect(self.good, self.serial)
        for client in (None, self.revoked, self.foreign):
            self.expect(client, None)
        self.put("live-ca", self.ca.cert, self.other.cert)
        self.expect(self.foreign, self.serial)
        renewed = self.issue("renewed")
        self.put("live-cert", renewed[0])
        self.put("live-crl", *self.lists, self.other.revoke("c", self.foreign[2]))
        self.expect(self.good, self.serial)  # the key does not match yet
        self.expect(self.foreign, None)
        self.put("live-key", renewed[1])
        os.unlink(self.ca.path("live-crl"))
        self.expect(self.good, renewed[2])
        self.expect(self.foreign, None)

    def test_pipes_serve_every_listener_and_outlast_a_restart_in_place(self):
        self.listen(self.pipe)
        self.expect(self.good, self.serial)
        flags = "--cacert", self.ca.cert, "--cert", self.good[0], "--key", self.good[1]
        self.restart_in_place(self.m, *flags)
        self.expect(self.good, self.serial)
        self.expect(self.revoked, None)

    def test_every_alternative_name_counts(self):
        self.listen(lambda path: path)
        addresses = ",".join(f"IP:192.0.2.{i}" for i in range(100))
        wildcards = ",".join(f"DNS:*.n{i}.invalid" for i in range(100))
        for sans in (f"{addresses},IP:127.0.0.1", f"{wildcards},DNS:localhost"):
            self.expect(self.issue("many", sans=sans), self.serial)
        self.assertIsNone(self.served_with(self.m.peer_port, self.issue("far", sans=addresses)))
        self.m.process.wait_said("more, not 127.0.0.1")


class Outgoing(Case):
    """A member keeps calling a second one, which is played here."""

    def setUp(self):
        super().setUp()
        self.serial = self.ca.serial
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.handshakes = []  # of the current identity: the caller's serial number, or None
        self.identity = None
        self.play(self.issue("callee"))
        thread = threading.Thread(target=self.accept)
        thread.start()
        self.addCleanup(self.listener.close)
        self.addCleanup(thread.join)
        self.addCleanup(self.listener.shutdown, socket.SHUT_RDWR)
        self.put("live-cert", self.cert)
        self.put("live-key", self.key)
        self.put("live-ca", self.ca.cert)
        self.put("live-crl", self.ca.revoke("none"))

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                raw, _ = self.listener.accept()
                raw.settimeout(30)
                context, handshakes = self.identity
                try:
                    with raw, context.wrap_socket(raw, server_side=True) as s:
                        serial = int(s.getpeercert()["serialNumber"], 16)
                        handshakes.append(serial if s.recv(1) else None)
                except OSError:
                    handshakes.append(None)

    def play(self, pair, ciphers=None):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*pair[:2])
        context.load_verify_locations(self.ca.cert)
        context.verify_mode = ssl.CERT_REQUIRED
        if ciphers:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(ciphers)
        self.handshakes = []
        self.identity = context, self.handshakes

    def expect(self, pair, serial, **more):
        """Calls that began before the last change may still show the old state."""
        self.play(pair, **more)
        wait_for(lambda: self.handshakes[-6:] == [serial] * 6, f"calls with {serial}", 60)

    def call(self, *flags, file=lambda path: path, scheme="https"):
        m = self.member()
        m.peer_url = f"{scheme}://127.0.0.1:{m.peer_port}"
        m.founders = f"default={m.peer_url},b=https://127.0.0.1:{self.listener.getsockname()[1]}"
        for flag, name in (("cert", "cert"), ("key", "key"), ("trusted-ca", "ca"), ("crl", "crl")):
            m.flags += [f"--peer-{flag}-file", file(self.ca.path("live-" + name))]
        return m.launch(*flags, pass_fds=getattr(self, "descriptors", ()))

    def test_whom_a_member_talks_to(self):
        other = self.second_authority()
        good, foreign = self.issue("good"), self.issue("foreign", other)
        self.call()
        self.expect(good, self.serial)
        self.expect(foreign, None)
        self.expect(self.issue("elsewhere", cn="127.0.0.1", sans="IP:192.0.2.1"), None)
        self.expect(self.issue("bare", cn="127.0.0.1", sans=None), None)
        self.expect(self.issue("expired", days=-1), None)
        rsa = self.issue("rsa", kind="rsa")
        self.expect(rsa, self.serial, ciphers="ECDHE-RSA-AES128-GCM-SHA256")
        self.expect(rsa, None, ciphers="AES128-GCM-SHA256")
        self.put("live-ca", self.ca.cert, other.cert)
        self.expect(foreign, self.serial)
        self.put("live-crl", other.revoke("a", 77), self.ca.revoke("b", good[2]))
        self.expect(good, None)

    def test_previous_files_stay_in_use(self):
        good, renewed = self.issue("good"), self.issue("renewed")
        m = self.call()
        self.expect(good, self.serial)
        self.put("live-cert", renewed[0])
        m.process.wait_said("does not match the first certificate")
        self.expect(good, self.serial)
        self.put("live-key", renewed[1])
        self.expect(good, renewed[2])
        os.unlink(self.ca.path("live-ca"))
        m.process.wait_said("live-ca: no such file")
        self.expect(good, renewed[2])

    def test_a_separate_certificate_from_pipes(self):
        cert, key, serial = self.issue("calling")
        flags = "--peer-client-cert-file", self.pipe(cert), "--peer-client-key-file", self.pipe(key)
        self.call(*flags, file=self.pipe)
        self.expect(self.issue("good"), serial)

    def test_an_unusable_separate_certificate_is_named_and_the_member_runs(self):
        m = self.call("--peer-client-cert-file", self.cert, "--peer-client-key-file", self.ca.key)
        m.process.wait_said("does not match the first certificate")
        self.assertTrue(m.alive())

    def test_a_member_with_a_plain_url_starts_without_its_files(self):
        os.unlink(self.ca.path("live-ca"))
        self.call(scheme="http").process.wait_said("live-ca: no such file")
        self.put("live-ca", self.ca.cert)
        self.expect(self.issue("good"), self.serial)


class Proxy(Case):
    def test_the_cluster_is_verified_with_the_current_authorities(self):
        self.refuses_until_mended("authentication handshake failed", "--cacert",
                                  self.second_authority().cert, self.ca.cert)

    def test_the_cluster_is_verified_with_the_current_revocation_list(self):
        self.refuses_until_mended("certificate revoked", "--server-crl-file",
                                  self.ca.revoke("a", self.ca.serial), self.ca.revoke("b", 77),
                                  "--cacert", self.ca.cert)

    def refuses_until_mended(self, complaint, flag, bad, good, *more):
        m = self.member()
        m.url = f"https://127.0.0.1:{m.port}"
        m.launch("--cert-file", self.cert, "--key-file", self.key).wait_ready()
        endpoint = f"127.0.0.1:{free_port()}"
        words = [PINTLE, "grpc-proxy", "start", "--endpoints", m.url, "--listen-addr", endpoint]
        words += [flag, self.put("live", bad), *more]
        proxy = Process(words, self.ca.path("proxy.log"))
        self.addCleanup(proxy.kill)
        proxy.wait_said(complaint)
        metrics = ["curl", "-s", f"http://{endpoint}/metrics"]
        self.assertNotIn(b"etcd_server", subprocess.run(metrics, capture_output=True).stdout)
        self.put("live", good)
        wait_for(lambda: self.ctl(endpoint, "put", "k", "v").returncode == 0, "a write", 60)
        self.assertIn(b"etcd_server", subprocess.run(metrics, capture_output=True).stdout)


class Secrets(Case):
    def test_values_and_passwords_are_not_logged(self):
        m = self.member()
        slow = "--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns"
        password = "--discovery-password", "hidden-1"
        variables = {"ETCD_DISCOVERY_USER": "u:hidden-8", "ETCD_ROOT_PASSWORD": "hidden-9"}
        m.launch("--log-level=debug", *slow, *password, environment=variables).wait_ready()
        endpoint = f"127.0.0.1:{free_port()}"
        words = [PINTLE, "grpc-proxy", "start", "--endpoints", m.url, "--listen-addr", endpoint]
        proxy = Process([*words, "--debug"], self.ca.path("proxy.log"))
        self.addCleanup(proxy.kill)
        proxy.wait_said("started gRPC proxy")
        calls = ("put shown hidden-2", "get shown", "user add root:hidden-3")
        for call in (*calls, "user grant-role root root", "auth enable"):
            self.assertEqual(self.ctl(endpoint, *call.split()).returncode, 0, call)
        self.assertNotEqual(self.ctl(endpoint, "--user=root:hidden-4", "get", "k").returncode, 0)
        txn = 'value("shown") = "hidden-5"\n\nput shown hidden-6\n\nput shown hidden-7\n\n'
        words = [PINTLECTL, "--endpoints", endpoint, "--user=root:hidden-3", "txn"]
        subprocess.run(words, input=txn, text=True, capture_output=True, check=True, timeout=60)
        m.stop()
        self.assertIn("shown", m.log())
        self.assertEqual([x for x in (m.log() + proxy.log()).splitlines() if "hidden" in x], [])


class Files(Case):
    def test_a_closed_directory_is_called_so(self):
        closed = self.ca.path("closed")
        os.mkdir(closed)
        cert = shutil.copy(self.cert, closed)
        os.chmod(closed, 0)
        self.addCleanup(os.chmod, closed, 0o700)
        m = self.member()
        m.url = f"https://127.0.0.1:{m.port}"
        powerless = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
        prefix = powerless if os.geteuid() == 0 else []
        m.launch("--cert-file", cert, "--key-file", self.key, prefix=prefix)
        self.assertEqual(m.wait_exit(), 1)
        self.assertIn(f"open {cert}: permission denied", m.log())

    def test_a_configuration_from_a_named_pipe_outlasts_a_restart_in_place(self):
        m, fifo = self.member(), self.ca.path("fifo")
        os.mkfifo(fifo)
        m.launch("--config-file", fifo)
        Path(fifo).write_text(
            f"data-dir: {m.data_dir}\nlisten-peer-urls: {m.peer_url}\n"
            f"listen-client-urls: {m.url}\nadvertise-client-urls: {m.url}\n"
        )
        m.wait_ready()
        self.restart_in_place(m)


class Sockets(Case):
    def page(self, file, path):
        words = ["curl", "-sS", "--unix-socket", file, f"http://localhost{path}"]
        return subprocess.run(words, capture_output=True, text=True, timeout=60).stdout

    def test_members_join_over_every_form_of_a_socket_url(self):
        os.mkdir(self.ca.path("run"))
        urls = [f"unix://{self.dir}/a", f"unixs:{self.dir}/b", "unix://run/c", "unix://d:1/ignored"]
        members = []
        for i, url in enumerate(urls):
            m = self.member(f"m{i}")
            m.peer_url = url
            m.founders = ",".join(f"m{k}={u}" for k, u in enumerate(urls[: i + 1]))
            m.flags = ["--peer-auto-tls", "--strict-reconfig-check=false"]
            if members:
                added = self.ctl(members[0].url, "member", "add", m.name, "--peer-urls", url)
                self.assertEqual(added.returncode, 0, added.stderr)
                m.flags += ["--initial-cluster-state=existing"]
            members.append(m.launch(cwd=self.dir).wait_ready())
            self.assertEqual(self.ctl(m.url, "put", "k", "v").stdout, "OK\n")
        for file in ("a", "b", "run/c", "d:1"):
            self.assertTrue(Path(self.dir, file).is_socket(), file)

    def test_metrics_and_automatic_certificates(self):
        m = self.member()
        m.url = f"unixs://{self.dir}/client.sock"
        m.launch("--auto-tls", "--listen-metrics-urls", f"unix://{self.dir}/metrics").wait_ready()
        self.assertIn('"health":"true"', self.page(f"{self.dir}/metrics", "/health"))
        made = f"{m.data_dir}/fixtures/client/cert.pem"
        self.assertEqual(self.ctl(m.url, "--cacert", made, "put", "k", "v").stdout, "OK\n")

        endpoint = f"127.0.0.1:{free_port()}"
        words = [PINTLE, "grpc-proxy", "start", "--endpoints", m.url, "--listen-addr", endpoint]
        words += ["--cacert", self.pipe(made), "--metrics-addr", f"unix://{self.dir}/proxy"]
        proxy = Process(words, self.ca.path("proxy.log"), pass_fds=self.descriptors)
        self.addCleanup(proxy.kill)
        proxy.wait_said("started gRPC proxy")
        self.assertEqual(self.ctl(endpoint, "get", "k").stdout, "k\nv\n")
        self.assertIn('"health":"true"', self.page(f"{self.dir}/proxy", "/health"))

    def test_a_file_at_the_path_of_a_socket_is_kept(self):
        before = Path(self.key).read_bytes()
        m = self.member()
        m.url = f"unix://{self.key}"
        self.assertEqual(m.launch().wait_exit(), 1)
        self.assertIn("a file with content is there", m.log())
        self.assertEqual(Path(self.key).read_bytes(), before)


if __name__ == "__main__":
    unittest.main(verbosity=2)
