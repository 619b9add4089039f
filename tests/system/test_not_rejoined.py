"""Real clients at a member that has restarted and finds no quorum.

Clients that know a sound endpoint must use it, and the tools for a rescue must get their answers.
"""
import pathlib
import shutil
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

PUT, REQUEST = "/etcdserverpb.KV/Put", b"\x0a\x01k"
STRANDED = "serving only Status and Snapshot"


class NotRejoined(unittest.TestCase):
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


if __name__ == "__main__":
    unittest.main()
