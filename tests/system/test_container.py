"""A member in a cgroup: its threads follow the cores, and no load makes it outgrow its memory."""
import json
import os
import struct
import subprocess
import unittest

from harness import BINARY_DIR, PINTLE, wait_for
from fixtures import Cluster, Process, Refused, b64
from fixtures.cgroup import cpu_quota, memory_limit
from raw_http2 import PING, WINDOW_UPDATE, Connection, frame, message
from wire import field

MIB = 1 << 20
LIMIT_MIB = 128
DEADLINE_EXCEEDED = 4


class Cores(unittest.TestCase):
    def start(self, *flags, prefix=()):
        """Returns what the member says of itself. It sees a host of 64 cores."""
        if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
            self.skipTest("needs mount namespaces")
        with Cluster() as cluster:
            member, = cluster.found(1)
            (cluster.root / "online").write_text("0-63\n")
            large = ["unshare", "--mount", "sh", "-c",
                     'mount --bind "$0" /sys/devices/system/cpu/online && exec "$@"',
                     str(cluster.root / "online")]
            member.launch(*flags, prefix=[*prefix, *large]).wait_ready()
            line, = (line for line in member.said().split("\n") if "usable-cores" in line)
            said = json.loads(line)
            member.stop()
            return said["usable-cores"], said["io-loops"]

    def test_the_affinity_mask_counts(self):
        one = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
        self.assertEqual(self.start(prefix=one), (1, 1))

    def test_a_quota_counts_and_the_flag_wins(self):
        with cpu_quota(0.9) as prefix:
            self.assertEqual(self.start(prefix=prefix), (1, 1))
            self.assertEqual(self.start("--io-loops=3", prefix=prefix), (1, 3))


class Limits(unittest.TestCase):
    def test_a_call_that_waits_for_a_quorum_does_not_read_them_again(self):
        with Cluster() as cluster:
            members = [member.launch() for member in cluster.found(2)]
            for member in [member.wait_ready() for member in members]:
                member.kill()
            member.launch()
            wait_for(lambda: member.call("maintenance/status"), "the port", despite=Refused)
            tracer = trace(self, member, "-e", "trace=openat")
            with Connection(member.port) as client:
                late = client.call("/etcdserverpb.KV/Put", more=[("grpc-timeout", "200m")])
            self.assertEqual(late.status()[0], DEADLINE_EXCEEDED)
            self.assertNotIn("mountinfo", tracer.said())


def trace(test, member, *options):
    if subprocess.run("strace true", shell=True, capture_output=True).returncode != 0:
        test.skipTest("strace does not work")
    tracer = Process(["strace", "-f", "-p", str(member.process.pid), *options],
                     f"{member.log_path}.trace")
    test.addCleanup(tracer.kill)
    return tracer.wait_said("attached")


def write(member, count, value_bytes=MIB, connections=1):
    """Puts to ten keys. Returns a CompletedProcess, whose status is 0 if all of them succeeded."""
    return subprocess.run(
        [f"{BINARY_DIR}/bin/pintle-bench", "many", "--endpoint", f"{member.host}:{member.port}",
         "--requests", str(count), "--value-bytes", str(value_bytes), "--keys", "10",
         "--connections", str(connections), "--depth", "1"], capture_output=True, text=True)


def revision_of(member):
    return int(member.call("kv/range", key=b64("none"), serializable=True)["header"]["revision"])


class Memory(unittest.TestCase):
    def setUp(self):
        if "san.so" in subprocess.check_output(["ldd", PINTLE], text=True):
            self.skipTest("the server has a sanitizer of its own")
        self.prefix = self.enterContext(memory_limit(LIMIT_MIB))
        self.cluster = self.enterContext(Cluster())

    def start(self, *flags):
        member, = self.cluster.found(1)
        return member.launch(*flags, prefix=self.prefix).wait_ready()

    def assert_writes(self, member, *load, **options):
        done = write(member, *load, **options)
        member.process.check_alive()
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def stall_store(self, member):
        """Its commits hang until the returned process ends."""
        return trace(self, member, "-e", "trace=fdatasync",
                     "-P", f"{member.data_dir}/member/snap/store.mdb",
                     "-e", "inject=fdatasync:delay_enter=600s")

    def test_large_writes_all_succeed(self):
        member = self.start()
        self.assertIn(f'"memory-limit-bytes":{LIMIT_MIB * MIB}', member.said())
        self.assert_writes(member, 160, connections=16)

    def test_a_request_may_exceed_the_small_budgets(self):
        member = self.start(f"--max-request-bytes={11 * MIB}")
        put = message(field(1, "large") + field(2, bytes(10 * MIB)))
        with Connection(member.port) as client:
            for _ in range(3):
                self.assertEqual(client.call("/etcdserverpb.KV/Put", put).status(), (0, ""))

    def test_a_crowd_of_large_writes_is_survived(self):
        member = self.start("--io-loops=4")
        write(member, 200, connections=200)
        member.process.check_alive()
        wait_for(lambda: write(member, 1).returncode == 0, "a write after the crowd")

    def test_a_follower_with_a_stalled_store_falls_behind_and_catches_up(self):
        *large, small = self.cluster.found(3)
        for member in large:
            member.launch()
        leader = large[0].wait_ready()
        small.launch("--leader-priority=0", prefix=self.prefix).wait_ready()
        tracer = self.stall_store(small)
        self.assert_writes(leader, 160, connections=2)
        small.process.check_alive()
        revision = revision_of(leader)
        self.assertLess(revision_of(small), revision - 100)
        tracer.kill()
        small.process.wait_until(lambda: revision_of(small) == revision, "catching up")

    def test_watchers_that_do_not_read_keep_their_watches(self):
        member = self.start()
        everything = message(field(1, field(1, b"\0") + field(2, b"\0")))
        clients = [self.enterContext(Connection(member.port, b"")) for _ in range(20)]
        for client in clients:
            for _ in range(25):
                stream = client.open("/etcdserverpb.Watch/Watch")
                client.data(stream, everything, end=False)
                client.until(lambda: client.response(stream).data)
        self.assert_writes(member, 200, 8192)
        member.call("kv/put", key=b64("the last key"))
        for client in clients:
            client.send(frame(PING, 0, 0, bytes(8)))
            self.assertTrue(client.until(lambda: client.pongs))
        client.send(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", 16 * MIB)))
        events = client.response(stream).data
        self.assertTrue(client.until(lambda: b"the last key" in events[-100:]))
        self.assertGreater(len(events), 200 * 8192)


if __name__ == "__main__":
    unittest.main()
