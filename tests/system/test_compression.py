"""A store with --compress-values, as its operator sees it: conversions, the quota, repairs, members
that differ, and the last release.
"""
import base64
import hashlib
import json
import random
import signal
import subprocess
import sys
import unittest

from harness import BINARY_DIR, PINTLE, ROOT, Process

sys.path.append(f"{ROOT}/tests/fault")
import releases  # noqa: E402
from fault_cluster import FAST, Cluster, Refused, b64  # noqa: E402
from fixtures import wait_for  # noqa: E402
from migration import ETCDS  # noqa: E402
from store_damage import alter, flip_in_value, metric, store, wait_said  # noqa: E402

MIB = 1 << 20
VALUE_BYTES = 16384
VALUES_PER_MIB = MIB // VALUE_BYTES
COMPARING = (*FAST, "--digest-interval=200ms")
KEPT = "the store stays compressed, because the plain one would exceed the quota"
DIFFER = "members differ in compression"
CONFIRMED = "a majority has confirmed the state at"
PLAIN, COMPRESSED, OLD, ETCD = "plain", "compressed", "the last release", "etcd"


def text():
    """It shrinks by a quarter."""
    return base64.b64encode(random.randbytes(VALUE_BYTES * 3 // 4))


def constant():
    return b"x" * VALUE_BYTES


def db_size(member):
    return int(member.call("maintenance/status")["dbSize"])


def member_id(member):
    return f"{int(member.call('maintenance/status')['header']['member_id']):x}"


class Case(unittest.TestCase):
    def found(self, *kinds, flags=FAST):
        self.cluster = self.enterContext(Cluster(len(kinds), flags))
        self.n_values = 0
        for member, kind in zip(self.cluster.members, kinds):
            member.compresses = kind == COMPRESSED
            if kind == OLD:
                member.program = releases.program("pintle")
            elif kind == ETCD:
                member.program = ETCDS.get("3.7") or self.skipTest("no etcd 3.7")
        self.cluster.start()
        return self.cluster.members

    def fill(self, mib, make=text):
        """Writes the keys v0, v1 and so on."""
        for _ in range(mib):
            puts = [{"request_put": {"key": b64(f"v{self.n_values + i}"),
                                     "value": base64.b64encode(make()).decode()}}
                    for i in range(VALUES_PER_MIB)]
            self.cluster.leader().call("kv/txn", success=puts)
            self.n_values += VALUES_PER_MIB

    def restart(self, member, compresses, *flags):
        member.stop()
        member.compresses = compresses
        member.start(*flags)
        self.cluster.wait_whole()

    def assert_form(self, member, compressed):
        self.assertEqual(member.has_compressed_values(), compressed, member.name)

    def convert(self, member):
        self.cluster.wait_until(lambda: self.cluster.read(member, last=1), "a read")
        member.defragment()
        self.assert_form(member, member.compresses)

    def diverge(self, member):
        """Its value of v0 changes, and a resync brings the right one back."""
        member.stop()
        alter(member, "v0", "diverged " * 100)
        member.start()
        wait_said(member, CONFIRMED)
        self.assertIn("fetched 1 of", member.said())
        self.cluster.wait_whole()
        self.cluster.check()


class Conversion(Case):
    def kill_in_defragmentation(self, member, calls, nth):
        """Kills the member at one of its system calls on the new file."""
        copy = store(member).with_suffix(".mdb.new")
        tracer = Process(["strace", "-f", f"--attach={member.process.pid}", f"--trace={calls}",
                          "-P", copy, "-P", copy.name, f"--inject={calls}:signal=KILL:when={nth}"],
                         self.cluster.root / "strace.log")
        self.addCleanup(tracer.kill)
        tracer.wait_said("attached")
        self.assertRaises(Refused, member.defragment)
        self.assertEqual(member.wait_exit(), -signal.SIGKILL)

    def test_it_goes_both_ways_under_load_and_outlasts_kills(self):
        member, *_ = self.found(PLAIN, PLAIN, PLAIN)
        self.fill(12, lambda: text()[:512] * 32)
        self.convert(member)
        plain_bytes = store(member).stat().st_size
        with self.cluster.load():
            for compresses in True, False:
                self.restart(member, compresses)
                for calls, nth in ("fdatasync", 2), ("/^rename", 1):
                    self.kill_in_defragmentation(member, calls, nth)
                    self.restart(member, compresses)
                    self.assertNotIn("rebuilding", member.said())
                    self.assert_form(member, not compresses)
                self.convert(member)
                self.assertEqual(store(member).stat().st_size < plain_bytes / 8, compresses)
                self.cluster.check()
        self.cluster.check()

    def test_a_snapshot_is_that_of_a_plain_member(self):
        members = self.found(COMPRESSED, PLAIN)
        self.fill(2)
        self.cluster.write(5)
        self.cluster.leader().call("kv/deleterange", key=b64("v1"), range_end=b64("v2"))
        digests = set()
        for member in members:
            self.convert(member)
            path = self.cluster.root / f"{member.name}.db"
            subprocess.run([f"{BINARY_DIR}/bin/pintlectl", "--endpoints", member.url, "snapshot",
                            "save", path], check=True, capture_output=True)
            digests.add(hashlib.sha256(path.read_bytes()).hexdigest())
        self.assertEqual(len(digests), 1)


class Damage(Case):
    def test_a_record_that_cannot_be_decompressed_is_repaired(self):
        member, = self.found(COMPRESSED)
        self.fill(1, constant)
        for _ in range(2):  # the second repair finds the first one's damaged file
            member.stop()
            alter(member, "v0", constant(), "--undecodable")
            member.start()
            answer = wait_for(lambda: member.ask("kv/range", {"key": b64("v0")}), "the repair")
            self.assertEqual(base64.b64decode(answer["kvs"][0]["value"]), constant())
            self.cluster.wait_whole()
        self.assertIn("rebuilding the store", member.said())
        self.assertEqual(list(store(member).parent.glob("*kept*")), [])


class Quota(Case):
    def test_constant_values_count_with_an_eighth_of_their_plain_size(self):
        member, = self.found(COMPRESSED, flags=(*FAST, f"--quota-backend-bytes={2 * MIB}"))
        with self.assertRaisesRegex(Refused, "database space exceeded"):
            for _ in range(17 * 4):  # a commit follows each quarter of a MiB
                for _ in range(VALUES_PER_MIB // 4):
                    self.n_values += 1
                    member.call("kv/put", key=b64(f"v{self.n_values}"),
                                value=b64(constant().decode()))
                member.defragment()
        member.defragment()
        self.assertGreater(self.n_values, 8 * VALUES_PER_MIB)
        self.assertEqual(member.call("maintenance/alarm")["alarms"][0]["alarm"], "NOSPACE")
        plain_bytes = metric(member, "pintle_store_plain_size_bytes")
        self.assertGreater(plain_bytes, (self.n_values - 1) * VALUE_BYTES)
        self.assertAlmostEqual(db_size(member), plain_bytes / 8, delta=4096)
        self.assertLess(metric(member, "pintle_store_file_size_bytes"), db_size(member) / 2)

    def test_a_store_that_would_not_fit_stays_compressed_without_the_flag(self):
        member, *_ = members = self.found(COMPRESSED, COMPRESSED, COMPRESSED, flags=COMPARING)
        self.fill(4, constant)
        for each in members:
            self.convert(each)
        self.cluster.flags += (f"--quota-backend-bytes={2 * MIB}",)
        self.restart(member, False)

        def assert_kept():
            self.cluster.check()
            self.assertEqual(member.call("maintenance/alarm").get("alarms"), None)
            self.cluster.wait_until(lambda: db_size(member) > MIB / 2, "a commit")
            self.assertLess(store(member).stat().st_size, MIB)
            self.assert_form(member, True)

        with self.subTest("a defragmentation"):
            n_warnings = member.said().count(KEPT)
            member.defragment()
            self.assertEqual(member.said().count(KEPT), n_warnings + 1)
            assert_kept()
        with self.subTest("a defragmentation by pintlectl"):
            inode = store(member).stat().st_ino
            done = subprocess.run([PINTLE + "ctl", "--endpoints", member.endpoint, "defrag",
                                   "--command-timeout=2m"], capture_output=True, text=True)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("stays compressed: the plain store would exceed the quota", done.stderr)
            self.assertNotEqual(store(member).stat().st_ino, inode)
            assert_kept()
        with self.subTest("a rebuild"):
            member.kill()
            flip_in_value(member, "v0")
            member.start()
            wait_said(member, "the store is rebuilt")
            self.assertIn(KEPT, member.said().partition("rebuilding the store")[2])
            assert_kept()
        with self.subTest("a resync"):
            self.diverge(member)
            self.assertIn(KEPT, member.said().partition("found another digest")[2])
            assert_kept()
        self.restart(member, False, f"--quota-backend-bytes={16 * MIB}")
        self.convert(member)
        self.assertNotIn(KEPT, member.said())


class Mixed(Case):
    def send_snapshot(self, sender, receiver):
        """The sender restarts, because it keeps its log for a while after an earlier snapshot."""
        cluster = self.cluster
        self.restart(sender, sender.compresses)
        cluster.move_leader(sender)
        receiver.kill()
        self.fill(1)
        cluster.write(150)  # old entries leave memory a hundred at a time
        sender.defragment()
        receiver.start()
        name = f'etcd_network_snapshot_receive_success{{From="{member_id(sender)}"}}'
        cluster.wait_until(lambda: cluster.put(sender) and metric(receiver, name), "a snapshot")
        cluster.wait_whole()
        cluster.check()

    def test_snapshots_go_to_and_from_each_kind_of_member(self):
        ours, *others = self.found(COMPRESSED, PLAIN, OLD, ETCD, flags=(
            "--election-timeout=500", "--heartbeat-interval=50",
            "--snapshot-catchup-entries=10", "--snapshot-count=10"))
        for other in others:
            self.send_snapshot(ours, other)
            self.assert_form(other, False)
            self.send_snapshot(other, ours)
            self.assert_form(ours, True)

    def test_resyncs_go_to_and_from_each_kind_of_pintle(self):
        for kind, others in ((COMPRESSED, PLAIN), (COMPRESSED, OLD), (PLAIN, COMPRESSED),
                             (OLD, COMPRESSED)):
            with self.subTest(f"{kind} from {others}"):
                members = self.found(kind, others, others, flags=COMPARING)
                self.fill(1)
                self.cluster.check()
                for member in members:
                    self.convert(member)
                self.diverge(members[0])
                self.assert_form(members[0], kind == COMPRESSED)
                self.cluster.close()

    def test_a_member_warns_once_of_each_peer_that_differs(self):
        ours, same, plain, old, etcd = self.found(COMPRESSED, COMPRESSED, PLAIN, OLD, ETCD)
        self.restart(etcd, False)  # its first probes may have come before a peer had started

        def named_by(member):
            lines = [json.loads(line) for line in member.said().split("\n")[:-1] if DIFFER in line]
            return sorted(line["remote-peer-id"] for line in lines)

        def n_probes(member, peer):
            return metric(member, "etcd_network_peer_round_trip_time_seconds_count"
                                  f'{{To="{member_id(peer)}"}}')

        # The second of the probes is not counted, so two follow the one that brings the warning.
        self.cluster.wait_until(lambda: n_probes(ours, plain) >= 2 and n_probes(plain, etcd) >= 2,
                                "the third probe")
        self.assertEqual(named_by(ours), sorted(map(member_id, (plain, old, etcd))))
        self.assertEqual(named_by(plain), sorted(map(member_id, (ours, same))))
        self.cluster.wait_until(lambda: n_probes(etcd, ours) >= 1, "a probe of etcd")
        self.assertNotIn("prober detected unhealthy", etcd.said())  # it reads the longer answer


if __name__ == "__main__":
    unittest.main()
