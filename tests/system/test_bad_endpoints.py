"""Client, proxy and gateway beside endpoints that fail, in a network namespace of their own."""
import socket
import threading
import unittest

import name_server
import raw_http2 as h2
from harness import PINTLE, Process, free_port
from test_bootstrap import Case
from test_old_clients import run
from wire import field

name_server.inside(__file__)


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        return True
    except OSError:
        return False


def answer_with(listener, status):
    """A reverse proxy without a backend: every HTTP/2 request gets an error page."""
    head = h2.header_block([(":status", str(status)), ("content-type", "text/html")])
    while True:
        connection, _ = listener.accept()
        with connection, connection.makefile("rb") as stream:
            try:
                connection.sendall(h2.frame(h2.SETTINGS, 0, 0))
                stream.read(len(h2.PREFACE))
                while frame := stream.read(9):
                    stream.read(int.from_bytes(frame[:3], "big"))
                    number = int.from_bytes(frame[5:], "big")
                    if frame[3] == h2.HEADERS:
                        connection.sendall(h2.frame(h2.HEADERS, h2.END_HEADERS, number, head)
                                           + h2.frame(h2.DATA, h2.END_STREAM, number, b"<html>"))
            except ConnectionError:
                pass


class Endpoints(Case):
    def setUp(self):
        super().setUp()
        self.m = self.member("m")
        self.port = self.m.server.start().port
        self.good = f"127.0.0.1:{self.port}"

    def silent(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        return "%s:%d" % listener.getsockname()

    def failing(self, status):
        listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=answer_with, args=(listener, status), daemon=True).start()
        return "%s:%d" % listener.getsockname()

    def front(self, kind, endpoints, host="127.0.0.1", prefix=()):
        """Start a proxy or gateway; returns its port."""
        port = free_port()
        process = Process([*prefix, PINTLE, kind, "start", f"--listen-addr={host}:{port}",
                           "--endpoints=" + ",".join(endpoints)], f"{self.dir}/{port}.log")
        self.addCleanup(process.kill)
        process.wait_said("ready to proxy" if kind == "gateway" else "started gRPC proxy")
        return port

    def get(self, *endpoints):
        done = run("pintlectl", "--endpoints", ",".join(endpoints), "--command-timeout=15s",
                   "get", "k")
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_the_client_goes_on_to_a_good_endpoint(self):
        self.get(self.silent(), *map(self.failing, (429, 502, 503, 504)), self.good)

    def test_other_http_statuses_have_grpc_codes(self):
        for status, code in ((401, "Unauthenticated"), (403, "PermissionDenied"),
                             (404, "Unimplemented")):
            done = run("pintlectl", "--endpoints", self.failing(status), "get", "k")
            self.assertIn(f"code = {code}", done.stderr)

    def test_the_proxy_uses_only_endpoints_that_answer(self):
        silent = [self.silent() for _ in range(16)]
        port = self.front("grpc-proxy", [*silent, self.good])
        for _ in range(4):
            self.get(f"127.0.0.1:{port}")

    def test_a_watch_through_the_proxy_outlives_its_requests(self):
        with h2.Connection(self.front("grpc-proxy", [self.good])) as c:
            stream = c.open("/etcdserverpb.Watch/Watch")
            c.data(stream, h2.message(field(1, field(1, b"k"))), end=True)
            c.until(lambda: c.response(stream).data)
            self.ctl(self.m, "put", "k", "later")
            c.until(lambda: b"later" in c.response(stream).data)
            self.assertFalse(c.response(stream).ended)

    def test_a_name_whose_first_address_drops_packets(self):
        port = self.front("gateway", [self.good], host="127.0.0.2")
        self.enterContext(socket.create_server(("127.0.0.1", port), backlog=0))
        self.enterContext(socket.create_connection(("127.0.0.1", port)))  # the backlog is full
        with open("/etc/hosts", "a") as hosts:
            hosts.write("127.0.0.1 both.test\n127.0.0.2 both.test\n")
        self.get(f"both.test:{port}")
        self.get("127.0.0.1:%d" % self.front("gateway", [f"both.test:{port}"]))

    def served(self, host, port):
        connection = self.enterContext(socket.create_connection((host, port), timeout=30))
        try:
            connection.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
            return connection if connection.recv(1000).startswith(b"HTTP/1.1 200") else None
        except ConnectionError:
            return None

    def test_the_gateway_raises_its_limit_and_recovers_at_the_hard_one(self):
        port = self.front("gateway", [self.good], prefix=["prlimit", "--nofile=32:200"])
        clients = [self.served("127.0.0.1", port) for _ in range(110)]
        self.assertTrue(all(clients[:40]))
        self.assertIsNone(clients[-1])
        clients[0].close()
        self.get(f"127.0.0.1:{port}")

    @unittest.skipUnless(has_ipv6(), "no IPv6 here")
    def test_a_wildcard_listens_on_both_families(self):
        server = self.member("any").server
        ports = [free_port() for _ in range(3)]
        urls = "http://0.0.0.0:{0},http://[::]:{1},http://0.0.0.0:{2},http://[::]:{2}"
        server.flags = ["--listen-client-urls", urls.format(*ports)]
        server.start()
        ports += [self.front("gateway", [self.good], host) for host in ("", "0.0.0.0", "[::]")]
        for port in ports:
            self.assertTrue(self.served("127.0.0.1", port) and self.served("::1", port))


if __name__ == "__main__":
    unittest.main()
