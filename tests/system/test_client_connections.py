"""How pintlectl and the gRPC proxy connect: with TLS files from pipes, and by an HTTP proxy."""

import base64
import os
import shlex
import socket
import socketserver
import subprocess
import tempfile
import threading
import unittest

from certs import Authority
from harness import BINARY_DIR, PINTLE, Process, Server, free_port, wait_for

CTL = os.path.join(BINARY_DIR, "bin", "pintlectl")
CLEAN = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}


class Tunnels(socketserver.ThreadingTCPServer):
    """An HTTP proxy that takes every host for loopback. `heads` has the requests."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Tunnel)
        self.heads, self.answer = [], b"HTTP/1.1 200 Connection established\r\nVia: test\r\n\r\n"
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()


class Tunnel(socketserver.StreamRequestHandler):
    def handle(self):
        head = list(iter(lambda: self.rfile.readline().decode().strip(), ""))
        self.server.heads.append(head)
        self.wfile.write(self.server.answer)
        if b" 200 " in self.server.answer:
            with socket.create_connection(
                ("127.0.0.1", int(head[0].split()[1].rpartition(":")[2]))
            ) as server:
                threading.Thread(
                    target=self.copy, args=(server, self.connection), daemon=True
                ).start()
                self.copy(self.connection, server)

    @staticmethod
    def copy(source, sink):
        try:
            while data := source.recv(65536):
                sink.sendall(data)
        except OSError:
            pass


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="pintle-test-")
        cls.addClassCleanup(folder.cleanup)
        cls.folder = folder.name
        authority = Authority(folder.name, "ca")
        cls.ca = authority.cert
        cls.cert, cls.key = authority.make("both", sans="DNS:store.invalid,IP:127.0.0.1")
        cls.port = free_port()
        cls.url = f"https://127.0.0.1:{cls.port}"
        cls.server = Server()
        cls.server.flags = [
            "--listen-client-urls",
            f"{cls.server.endpoint},{cls.url}",
            "--cert-file",
            cls.cert,
            "--key-file",
            cls.key,
        ]
        cls.addClassCleanup(cls.server.start().close)

    def shell(self, words, **environment):
        done = subprocess.run(
            ["bash", "-c", f"{shlex.quote(CTL)} {words}"],
            capture_output=True,
            text=True,
            timeout=60,
            env={**CLEAN, **environment},
        )
        return done.returncode, done.stdout + done.stderr

    def background(self, command, **environment):
        process = Process(
            ["bash", "-c", "exec " + command],
            os.path.join(self.folder, f"{free_port()}.log"),
            env={**CLEAN, **environment},
        )
        self.addCleanup(process.kill)
        return process

    def proxy(self, words, **environment):
        address = f"127.0.0.1:{free_port()}"
        process = self.background(
            f"{shlex.quote(PINTLE)} grpc-proxy start --listen-addr {address} {words}", **environment
        )
        return process.wait_said("started gRPC proxy"), address


class Pipes(Case):
    def piped(self, prefix=""):
        files = {"cacert": self.ca, "cert": self.cert, "key": self.key}
        return " ".join(f"--{prefix}{flag} <(cat {path})" for flag, path in files.items())

    def test_several_connections(self):
        code, said = self.shell(
            f"--endpoints {self.url},127.0.0.1:{self.port} {self.piped()} endpoint health"
        )
        self.assertEqual((code, said.count("is healthy")), (0, 2), said)

    def test_one_pipe_for_certificate_and_key(self):
        words = f"--endpoints {self.url} --cacert {self.ca} --cert /dev/stdin --key /dev/stdin"
        words += f" put k v < <(cat {self.cert} {self.key})"
        self.assertEqual(self.shell(words), (0, "OK\n"))

    def test_a_fault_names_the_pipe(self):
        code, said = self.shell(
            f"--endpoints {self.url} --cacert /dev/stdin get k < <(echo nonsense)"
        )
        self.assertEqual(code, 128)
        self.assertIn("/dev/stdin", said)
        self.assertEqual(
            self.shell("--cacert /dev/zero get k"),
            (128, "Error: read /dev/zero: more than 16777216 bytes\n"),
        )

    def test_mirror_and_proxy_reconnect(self):
        self.background(
            f"{shlex.quote(CTL)} --endpoints {self.url} {self.piped()} make-mirror "
            f"{self.piped('dest-')} --prefix from/ --dest-prefix to/ {self.url}"
        )
        _, proxy = self.proxy(f"--endpoints {self.url} --cacert <(cat {self.ca})")
        for value in ("before", "after"):
            self.assertEqual(
                self.shell(f"--endpoints {self.server.endpoint} put from/k {value}")[0], 0
            )
            wait_for(lambda: value in self.shell(f"--endpoints {proxy} get to/k")[1], "the copy")
            if value == "before":
                self.server.stop()
                self.server.start()


class HttpProxy(Case):
    def setUp(self):
        self.tunnels = Tunnels()
        self.addCleanup(self.tunnels.server_close)
        self.addCleanup(self.tunnels.shutdown)

    def test_with_and_without_tls(self):
        for endpoint, more in (
            (f"store.invalid:{self.server.port}", ""),
            (f"store.invalid:{self.port}", f"--cacert {self.ca}"),
        ):
            done = self.shell(
                f"--use-https-proxy --endpoints {endpoint} {more} put k v",
                https_proxy=f"http://u:p%40@{self.tunnels.address}",
            )
            self.assertEqual(done, (0, "OK\n"))
            self.assertEqual(
                self.tunnels.heads.pop(),
                [
                    f"CONNECT {endpoint} HTTP/1.1",
                    f"Host: {endpoint}",
                    "Proxy-Authorization: Basic " + base64.b64encode(b"u:p@").decode(),
                ],
            )

    def test_who_goes_directly(self):
        """0.0.0.0 reaches this host, but does not count as loopback."""
        for host, flag, exceptions, n in (
            ("0.0.0.0", "", "", 0),
            ("127.0.0.1", "--use-https-proxy", "", 0),
            ("0.0.0.0", "--use-https-proxy", "x,0.0.0.0/8", 0),
            ("0.0.0.0", "--use-https-proxy", "x", 1),
        ):
            done = self.shell(
                f"{flag} --endpoints {host}:{self.server.port} put k v",
                HTTPS_PROXY=self.tunnels.address,
                NO_PROXY=exceptions,
            )
            self.assertEqual(
                (done, len(self.tunnels.heads)), ((0, "OK\n"), n), (host, flag, exceptions)
            )

    def test_failures_say_why(self):
        self.tunnels.answer = b"HTTP/1.1 407 Who\r\n\r\n"
        closed = f"127.0.0.1:{free_port()}"
        for words, setting, text in (
            (f"--endpoints {closed}", self.tunnels.address, "--use-https-proxy"),
            (
                "--use-https-proxy --endpoints store.invalid:1",
                f"u:secret@{self.tunnels.address}",
                "status 407",
            ),
            (
                "--use-https-proxy --endpoints store.invalid:1",
                "socks5://u:secret@" + closed,
                "must have the form",
            ),
        ):
            code, said = self.shell(f"--command-timeout 1s {words} get k", HTTPS_PROXY=setting)
            self.assertEqual((code, text in said, "secret" in said), (1, True, False), said)

    def test_grpc_proxy(self):
        _, proxy = self.proxy(
            f"--use-https-proxy --endpoints store.invalid:{self.server.port}",
            HTTPS_PROXY=self.tunnels.address,
        )
        self.assertEqual(self.shell(f"--endpoints {proxy} put k v"), (0, "OK\n"))
        process, _ = self.proxy(
            f"--endpoints 127.0.0.1:{free_port()}", HTTPS_PROXY=self.tunnels.address
        )
        process.wait_said("is ignored without --use-https-proxy")


if __name__ == "__main__":
    unittest.main()
