"""No signal makes a program dump core, unless PINTLE_CORE_DUMPS asks for that."""
import contextlib
import fcntl
import os
import re
import resource
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from fault_cluster import PINTLE, Cluster
from fixtures import wait_for

PROGRAMS = "pintle", "pintlectl", "pintleutl", "pintle-kube", "pintle-node"
DUMPING = [signal.Signals[f"SIG{name}"]
           for name in "ABRT BUS FPE ILL QUIT SEGV SYS TRAP XCPU XFSZ".split()]
CORE_BYTES_MAX = 1 << 20


def signals_of(status, field):
    mask = int(re.search(rf"{field}:\s*(\w+)", status.read_text())[1], 16)
    return {number for number in DUMPING if mask >> (number - 1) & 1}


class CoreDumps(unittest.TestCase):
    def setUp(self):
        if re.search(r"[/|]", Path("/proc/sys/kernel/core_pattern").read_text()):
            self.skipTest("this machine would collect the dumps outside the test's folder")
        hard = resource.getrlimit(resource.RLIMIT_CORE)[1]
        if hard != resource.RLIM_INFINITY and hard < CORE_BYTES_MAX:
            self.skipTest("this user may not dump core")
        resource.setrlimit(resource.RLIMIT_CORE, (CORE_BYTES_MAX, hard))
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.chdir(self.folder))

    def strike(self, program, number, variables):
        """Returns the wait status. The program waits for a full pipe to take its help."""
        reader, writer = os.pipe()
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        path = str(Path(PINTLE).with_name(program))
        pid = os.posix_spawn(path, [path, "--help"], variables, setsigdef=DUMPING, file_actions=[
            (os.POSIX_SPAWN_DUP2, writer, 1), (os.POSIX_SPAWN_OPEN, 2, os.devnull, os.O_WRONLY, 0)])
        try:
            wait_for(lambda: signal.SIGTRAP in signals_of(Path(f"/proc/{pid}/status"), "SigCgt"),
                     "the last signal handler")
            os.kill(pid, number)
            return os.waitpid(pid, 0)[1]
        finally:
            os.close(reader)
            os.close(writer)

    def test_each_program_ends_by_each_signal_without_a_dump(self):
        for program in PROGRAMS:
            for number in DUMPING:
                with self.subTest(program=program, signal=number.name):
                    status = self.strike(program, number, {})
                    self.assertEqual(os.waitstatus_to_exitcode(status), -number)
                    self.assertFalse(os.WCOREDUMP(status))

    def test_the_variable_allows_a_dump(self):
        for number in signal.SIGQUIT, signal.SIGXCPU:
            self.assertTrue(os.WCOREDUMP(self.strike("pintle", number, {"PINTLE_CORE_DUMPS": "1"})))

    def test_a_member_leaves_no_dump_and_a_child_keeps_its_limit(self):
        with Cluster(1) as cluster:
            cluster.start()
            member, = cluster.members
            limits = subprocess.check_output(
                [f"{PINTLE}ctl", f"--endpoints={member.url}", "lock", "a", "cat",
                 "/proc/self/limits"], text=True)
            self.assertRegex(limits, rf"Max core file size +{CORE_BYTES_MAX} ")
            # The kernel skips the handler of a fault in a thread that blocks its signal.
            for status in Path(f"/proc/{member.process.pid}/task").glob("*/status"):
                if "jemalloc" not in status.read_text():
                    self.assertNotIn(signal.SIGSEGV, signals_of(status, "SigBlk"))
            member.process.stop(signal.SIGQUIT, good=[-signal.SIGQUIT])
        self.assertEqual(os.listdir(self.folder), [])


if __name__ == "__main__":
    unittest.main()
