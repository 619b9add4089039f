"""Real clients at a member that has restarted and finds no quorum.

Clients that know a sound endpoint must use it, and the tools for a rescue must get their answers.
"""
import contextlib
import http.client
import os
import pathlib
import selectors
import shutil
import socket
import ssl
import subprocess
import sys
import unittest

import grpc

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests/fault"), str(ROOT / "bench")]
from fault_cluster import Cluster  # noqa: E402
from faults import lab  # noqa: E402
from fixtures import BINARY_DIR, PATIENCE_S, make_certificate  # noqa: E402
import releases  # noqa: E402
from raw_http2 import Connection, message  # noqa: E402

PUT, REQUEST = "/etcdserverpb.KV/Put", b"\x0a\x01k"
STRANDED = "serving only Status and Snapshot"
HELD_MAX = 256  # TLS_HELD_SHAKES_MAX
CANCELED_ALERT = b"\x15\x03\x03\x00\x02\x01\x5a"


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(2))
        self.cluster.start()
        self.member, self.peer = self.cluster.members
        self.saved = self.cluster.root / "saved.db"

    def strand(self, *flags):
        self.member.kill()
        self.peer.kill()
        self.member.start(*flags)
        self.cluster.wait_until(lambda: STRANDED in self.member.said(), "the port for a rescue")

    def channel(self, members, options, credentials=None):
        target = "ipv4:" + ",".join(f"{member.host}:{member.port}" for member in members)
        options = [*options.items(), ("grpc.enable_http_proxy", 0),
                   ("grpc.use_local_subchannel_pool", 1)]
        return self.enterContext(grpc.secure_channel(target, credentials, options) if credentials
                                 else grpc.insecure_channel(target, options))

    def run_tool(self, *command):
        done = subprocess.run(command, capture_output=True, text=True, env=lab.environment(),
                              timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout


class NotRejoined(Case):
    def assert_passed_over(self, flags_of, credentials=None):
        self.strand(*flags_of(self.member))
        sound, = self.enterContext(Cluster(1)).members
        sound.start(*flags_of(sound))
        sound.wait_ready()
        for policy in "round_robin", "pick_first":
            # The second option shortens gRPC's 20 s for a handshake.
            options = {"grpc.lb_policy_name": policy, "grpc.min_reconnect_backoff_ms": 1000,
                       "grpc.ssl_target_name_override": "store"}
            put = self.channel([self.member, sound], options, credentials).unary_unary(PUT)
            for _ in range(30):
                put(REQUEST, timeout=PATIENCE_S, wait_for_ready=True)

    def test_the_c_core_uses_its_other_address(self):
        self.assert_passed_over(lambda member: [])

    def test_the_c_core_uses_its_other_address_with_tls(self):
        authority = make_certificate(self.cluster.root / "ca", "/CN=ca")
        stem = make_certificate(self.cluster.root / "store", "/CN=store", authority,
                                ["subjectAltName=DNS:store"])
        self.assert_passed_over(
            lambda member: [f"--listen-client-urls=https://{member.host}:{member.port}",
                            f"--cert-file={stem}.crt", f"--key-file={stem}.key"],
            grpc.ssl_channel_credentials(pathlib.Path(f"{authority}.crt").read_bytes()))

    def test_the_c_core_without_another_address_waits_for_the_quorum(self):
        self.strand()
        channel = self.channel([self.member], {"grpc.min_reconnect_backoff_ms": 600_000})
        put = channel.unary_unary(PUT).future(REQUEST, timeout=PATIENCE_S)
        with self.assertRaises(grpc.FutureTimeoutError):
            put.result(1)
        self.peer.start()
        put.result()

    def test_pintlectl_of_the_last_release_gets_the_status_and_a_snapshot(self):
        command = releases.program("pintlectl"), f"--endpoints={self.member.url}"
        self.strand()
        self.assertIn("no leader", self.run_tool(*command, "endpoint", "status"))
        self.run_tool(*command, "snapshot", "save", self.saved)
        self.run_tool(f"{BINARY_DIR}/bin/pintleutl", "check", self.saved)

    def test_etcdctl_saves_a_snapshot(self):
        self.strand()
        self.run_tool("etcdctl", f"--endpoints={self.member.url}", "snapshot", "save", self.saved)
        self.run_tool(f"{BINARY_DIR}/bin/pintleutl", "check", self.saved)

    @unittest.skipUnless(shutil.which("go"), "needs Go")
    def test_a_liveness_probe_on_grpc_for_go_passes(self):
        program = lab.build_client(pathlib.Path(BINARY_DIR).resolve())
        self.strand()
        with subprocess.Popen([program, "calls", self.member.url], text=True, env=lab.environment(),
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as probe:
            print(f"1 health {self.member.url} 60", file=probe.stdin, flush=True)
            self.assertEqual(probe.stdout.readline(), "1\n")


class Hello:
    """A TLS client that has sent its ClientHello, and reads nothing until `finish`."""

    def __init__(self, port, context):
        self.socket = context.wrap_socket(socket.create_connection(("127.0.0.1", port)),
                                          do_handshake_on_connect=False)
        self.socket.setblocking(False)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.socket.do_handshake()

    def has_news(self, seconds=0):
        """Whether an answer or the end of the connection has arrived."""
        with selectors.PollSelector() as selector:
            selector.register(self.socket, selectors.EVENT_READ)
            return self.socket.version() is not None or bool(selector.select(seconds))

    def finish(self):
        self.socket.settimeout(PATIENCE_S)
        self.socket.do_handshake()
        return self.socket.selected_alpn_protocol()


class OverTls(Case):
    def setUp(self):
        super().setUp()
        self.ca = f"{make_certificate(self.cluster.root / 'ca', '/CN=ca')}.crt"
        stem = make_certificate(self.cluster.root / "store", "/CN=store", self.cluster.root / "ca",
                                ["subjectAltName=IP:127.0.0.1"])
        self.url = self.member.url.replace("http:", "https:")
        self.strand(f"--listen-client-urls={self.url}", f"--cert-file={stem}.crt",
                    f"--key-file={stem}.key", "--io-loops=1")

    def context(self, *names, version=ssl.TLSVersion.TLSv1_3):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.maximum_version = False, version
        context.load_verify_locations(self.ca)
        if names:
            context.set_alpn_protocols(names)
        return context

    def hello(self, context):
        hello = Hello(self.member.port, context)
        self.addCleanup(hello.socket.close)
        return hello

    def probe(self, *names):
        """It is answered after the handshakes that began before it have been looked at."""
        link = http.client.HTTPSConnection("127.0.0.1", self.member.port, timeout=PATIENCE_S,
                                           context=self.context(*names))
        with contextlib.closing(link):
            link.request("GET", "/livez")
            return link.getresponse().status

    def test_only_the_handshakes_of_other_grpc_clients_wait_for_the_quorum(self):
        held = [self.hello(self.context("h2")), self.hello(self.context("grpc-exp", "h2")),
                self.hello(self.context("h2", version=ssl.TLSVersion.TLSv1_2))]
        self.hello(self.context("h2")).socket.close()
        # These two get no h2 from ALPN, speak it anyway, and wait for the server's SETTINGS.
        silent = [self.enterContext(Connection(self.member.port, tls=self.context(*names)))
                  for names in ([], ["h2", "http/1.1"])]
        for names in [], ["http/1.1"], ["h2", "http/1.1"]:
            self.assertEqual(self.probe(*names), 200)
        command = f"{BINARY_DIR}/bin/pintlectl", f"--endpoints={self.url}", f"--cacert={self.ca}"
        self.assertIn("no leader", self.run_tool(*command, "--command-timeout=60s", "endpoint",
                                                 "status"))
        self.run_tool(*command, "snapshot", "save", self.saved)
        self.assertEqual([hello.has_news() for hello in held], [False] * 3)
        for connection in silent:
            connection.socket.settimeout(0.1)
            self.assertRaises(TimeoutError, connection.read_frame)
            connection.socket.settimeout(PATIENCE_S)
        self.peer.start()
        self.assertEqual([hello.finish() for hello in held], ["h2"] * 3)
        for connection in silent:
            self.assertTrue(connection.read_frame())
            self.assertEqual(connection.call(PUT, message(REQUEST)).status()[0], 0)
        self.assertNotIn("rejected connection", self.member.said())

    def test_only_so_many_handshakes_wait_without_a_deadline(self):
        context = self.context("h2")
        leaving = self.hello(context)
        self.probe()
        os.write(leaving.socket.fileno(), CANCELED_ALERT)
        self.assertTrue(leaving.has_news(PATIENCE_S))
        held = [self.hello(context) for _ in range(HELD_MAX + 4)]
        self.cluster.wait_until(lambda: sum(hello.has_news() for hello in held) >= 4,
                                "the end of the surplus")
        self.probe()
        held = [hello for hello in held if not hello.has_news()]
        self.assertEqual(len(held), HELD_MAX)
        for hello in held[20:]:  # the rest still takes several turns of the loop
            hello.socket.close()
        self.peer.start()
        self.cluster.wait_until(lambda: all(hello.has_news() for hello in held[:20]), "the answers")

    def test_a_member_stops_while_handshakes_wait(self):
        hello = self.hello(self.context("h2"))
        self.probe()
        self.member.stop()
        self.assertRaises(OSError, hello.finish)


if __name__ == "__main__":
    unittest.main()
