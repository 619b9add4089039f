"""Crash reports of programs with planted bugs, and the ways back that docs/crashes.md describes."""
import fcntl
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from fault_cluster import PINTLE, TESTS, Cluster, b64
from fixtures import wait_for

sys.path += [str(TESTS / "mutants"), str(TESTS.parent / "tools")]
import planting  # noqa: E402
from dev.dist import debug_files  # noqa: E402

BUILD = Path(PINTLE).parents[1]
MARKER = "marker-3f9c1e"
# The key that sets a fault off, its code, and the signal.
FAULTS = {
    "null": ("*(volatile int *)(uintptr_t)(key.len - 4) = 1;", signal.SIGSEGV),
    "assertion": ("ASSERT(key.len == 0);", signal.SIGABRT),
    "call": ("((void (*)(void))(uintptr_t)(key.len * 2))(); __asm__ volatile(\"\");",
             signal.SIGSEGV),
    "library": ("lease = atoi((char *)key.len);", signal.SIGSEGV),
    "overflow": ("int dive(int n) { volatile char a[999]; a[n % 9] = 1;"
                 " return dive(n + a[1]) / 2; } lease = dive(0);", signal.SIGSEGV),
    "loop": ("for (;;) __asm__ volatile(\"\");", None),
}
PUT = "    mvcc_put(w, key, value, lease);\n"
KEY_BUGS = {"file": "engine/txn.c", "what": PUT, "instead": "".join(
    f'if (key.len == {len(key)} && !memcmp(key.data, "{key}", key.len)) {{ {code} }}\n'
    for key, (code, _) in FAULTS.items()) + PUT}
# A full leaf of the index is packed with a prefix that does not fit.
LEAF_BUG = {"file": "engine/index_leaf.c", "what": "bytes > LEAF_BYTES_MAX && prefix > 0",
            "instead": "0"}


def tool(program, *words):
    return subprocess.run([program, *map(str, words)], text=True, timeout=120,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


class Planted(unittest.TestCase):
    bug = None

    @classmethod
    def setUpClass(cls):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="planted-")))
        planting.plant(cls.bug, BUILD, ["bin/pintle", "bin/pintleutl"], cls.folder)
        cls.server, cls.utl = cls.folder / "bin/pintle", cls.folder / "bin/pintleutl"

    def start(self, size):
        self.cluster = self.enterContext(Cluster(size, program=str(self.server)))
        self.cluster.start()
        return self.cluster.members

    def run_fixed(self, members):
        for member in members:
            member.program = PINTLE
            member.start()
        self.cluster.wait_whole()


class Reports(Planted):
    bug = KEY_BUGS

    @classmethod
    def setUpClass(cls):
        """The program is stripped as in a release."""
        super().setUpClass()
        cls.debug_file = cls.folder / "pintle.debug"
        debug_files.extract(cls.server, cls.debug_file)
        debug_files.strip(cls.server)

    def strike(self, member, key):
        # A new member proposes the cluster's version, and that entry could precede the put.
        wait_for(lambda: re.search(r'"etcdcluster":"\d', str(member.fetch("/version"))),
                 "the cluster's version")
        index = int(member.status()["raftIndex"]) + 1
        self.assertIsNone(member.ask("kv/put", {"key": b64(key), "value": b64(MARKER)}))
        return index

    def check_report(self, member, key, index):
        report = (member.data_dir / "member/crash-reports.txt").read_text()
        self.assertIn(report, member.said())
        self.assertIn(f"work: applying entry {index}\n", report)
        self.assertNotIn(MARKER, report)
        self.assertIn(re.search(r"build id: (\w{16,})", report)[1],
                      tool("readelf", "-n", self.debug_file).stdout)
        name, address = re.search(r"entry \d+\n(?:.*\n)*?    (\S+) \(pintle\+(0x\w+)\)",
                                  report).groups()
        self.assertNotEqual(name, "?")
        if key == "assertion":  # its first frame is assert_failed
            address = re.search(r"assert_failed.*\n.*\(pintle\+(0x\w+)\)", report)[1]
        source = (self.folder / "copy.c").read_text().splitlines()
        line = 1 + next(n for n, text in enumerate(source) if f'key.data, "{key}"' in text)
        self.assertRegex(tool("addr2line", "-ie", self.debug_file, address).stdout,
                         rf"copy\.c:{line}\b")
        return report

    def test_the_report_and_the_debug_file_give_the_line(self):
        for key, (_, number) in FAULTS.items():
            if number is None:
                continue
            with self.subTest(key):
                member, = self.start(1)
                index = self.strike(member, key)
                self.assertEqual(member.wait_exit(), -number)
                self.assertIn(f"signal: {number.name}", self.check_report(member, key, index))
                self.assertRegex(member.said().splitlines()[-1],
                                 rf'"error".*applying entry {index}".*"next-step"')

    def test_a_signal_shows_where_an_endless_loop_is(self):
        for number in signal.SIGQUIT, signal.SIGABRT:
            with self.subTest(number):
                member, = self.start(1)
                index = self.strike(member, "loop")
                member.process.stop(number, good=[-number])
                report = self.check_report(member, "loop", index)
                self.assertIn(f"sent by process {os.getpid()}", report)
                self.assertRegex(report, r'"store":\n(    .*\n)*    store_main')

    def test_an_unread_log_does_not_delay_the_end(self):
        member, = self.start(1)
        member.stop()
        unread, output = os.pipe()
        self.addCleanup(os.close, unread)
        os.write(output, bytes(fcntl.fcntl(output, fcntl.F_GETPIPE_SZ)))
        member.launch("--self-heal=false", stderr=output)
        os.close(output)
        self.cluster.wait_whole()
        self.strike(member, "null")
        self.assertEqual(member.wait_exit(), -signal.SIGSEGV)  # a handler that hangs gets SIGKILL
        self.assertIn("end of the report",
                      (member.data_dir / "member/crash-reports.txt").read_text())


class EveryMemberCrashes(Planted):
    bug = LEAF_BUG

    def fill_leaves(self, member):
        """Long keys in rising order, until a write fails."""
        for number in range(500):
            key = f"leaf/{number:0600}"
            for _ in range(1 + (number % 31 == 0)):
                if not member.ask("kv/put", {"key": b64(key), "value": b64("v")}, timeout=3):
                    return
                self.long_keys.add(b64(key))
        self.fail("the planted bug has not struck")

    def crash(self):
        """Returns the members, and the entry that the log names."""
        members = self.start(3)
        self.long_keys = set()
        leader = self.cluster.leader()
        self.fill_leaves(leader)
        self.assertEqual(leader.wait_exit(), -signal.SIGABRT)
        for member in members:
            member.kill()
        return members, leader, int(re.search(r'applying entry (\d+)"', leader.said())[1])

    def check_writes(self):
        self.cluster.write(1)
        self.cluster.check()
        for member in self.cluster.running():
            found = member.call("kv/range", key=b64("leaf/"), range_end=b64("leaf0"))
            self.assertLessEqual(self.long_keys, {kv["key"] for kv in found["kvs"]})

    def test_another_release_has_every_write(self):
        members, _, _ = self.crash()
        self.run_fixed(members)
        self.check_writes()

    def test_etcd_has_every_write(self):
        if not (etcd := BUILD / "oracle/etcd-go").exists():
            self.skipTest("no etcd 3.7")
        members, _, _ = self.crash()
        for member in members:
            done = tool(self.utl, "export", "--data-dir", member.data_dir)
            self.assertEqual(done.returncode, 0, done.stdout)
            member.program = str(etcd)
            member.start()
        self.cluster.wait_whole()
        self.check_writes()

    def test_the_last_resort_lists_what_it_drops(self):
        members, first, index = self.crash()
        done = tool(self.utl, "recover", first.data_dir)
        self.assertRegex(done.stdout, rf"(?s)log ends at \d+/{index}\n.*applying entry {index}\n")

        recover = self.utl, "recover", "--from", first.data_dir
        self.assertIn("already holds", tool(*recover, "--before-index=0", "--accept-loss").stdout)
        self.assertIn("another survivor is fresher", tool(
            *recover, f"--before-index={index}", "--others=999/1", "--accept-loss").stdout)
        done = tool(*recover, f"--before-index={index}")
        self.assertRegex(done.stdout, r"(?s)left out.*was not changed")
        self.assertFalse((first.data_dir / "member.pintle").exists())
        done = tool(*recover, f"--before-index={index}", "--accept-loss")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(re.findall(r"^entry index=(\d+) .*leaf/", done.stdout, re.M), [str(index)])
        self.assertIn("nothing is left out",
                      tool(self.utl, "recover", first.data_dir, "--before-index=999999").stdout)
        self.assertNotIn("--from", tool(self.utl, "recover", first.data_dir / "absent").stdout)

        self.cluster.members[:] = [first]
        first.start()
        self.cluster.wait_whole()
        self.check_writes()
        self.assertGreater(int(first.status()["header"]["revision"]), 10**9)

    def test_check_meets_the_bug_in_a_store_that_holds_the_entry(self):
        members, first, _ = self.crash()
        self.run_fixed(members)
        self.cluster.write(1)
        for member in members:
            member.stop()
        shutil.copy(first.data_dir / "member/snap/store.mdb", store := self.cluster.root / "copy")
        self.assertEqual(tool(f"{PINTLE}utl", "check", store).returncode, 0)
        self.assertIn("work: indexing the record of revision",
                      tool(self.utl, "check", store).stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
