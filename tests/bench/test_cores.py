"""The estimate and the probes of bench/cores, and servers that see a large host."""
import argparse
import contextlib
import os
import runpy
import socket
import ssl
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from fixtures import BINARY_DIR, wait_for  # noqa: E402
from kube import planes  # noqa: E402
from scaling import estimate, probes, workloads  # noqa: E402
from scaling.probes import Lock, Thread  # noqa: E402
from store.servers import Failure, Subject  # noqa: E402

run = runpy.run_path(str(ROOT / "bench/cores"))["run"]


class Estimate(unittest.TestCase):
    def test_the_narrowest_place_decides(self):
        for threads, locks, ratio in (
                ([Thread("io", 5)], [], 10),
                ([Thread("api-1", 20), Thread("api-2", 2)], [], 5),
                ([Thread("passwords", 30), Thread("passwords", 20)], [], 4),
                ([Thread("io", 20)], [Lock(0, 0, taken=100, moves=9, held_us=40)], 2)):
            self.assertAlmostEqual(ratio, estimate.expected_ratio(
                estimate.Sample(1, 800, []), estimate.Sample(1, 80, threads), locks, 8))


class LargeHost(unittest.TestCase):
    def setUp(self):
        self.build = Path(BINARY_DIR)
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.build)))
        self.side = workloads.Side(argparse.Namespace(build=self.build, directory=self.folder),
                                   False, self.enterContext(contextlib.ExitStack()))

    def seeing(self, cores, times_locks=False):
        return mock.patch.dict(os.environ, probes.environment(self.folder, cores, times_locks),
                               PINTLE_API_LOOPS="")

    def test_both_programs_follow_the_cores(self):
        with self.seeing(16):
            plane = self.enterContext(planes.Plane(planes.SPLIT, self.side.options))
        if '"usable-cores":16,"memory-limit-bytes":0' not in (plane.dir / "log").read_text():
            self.skipTest("a cgroup limits this test")
        kinds = estimate.by_kind(list(probes.threads_of(plane.pids()).values()))
        self.assertEqual((len(kinds["io"]), len(kinds["api"])), (14, 14))  # and the main threads

    def test_clients_leave_descriptors_for_files_beside_many_loops(self):
        command = ["prlimit", "--nofile=800", f"{self.build}/bin/pintle", "--io-loops=64"]
        server = self.enterContext(Subject(command, self.build, self.folder).running())
        for _ in range(700):
            self.enterContext(socket.create_connection(("127.0.0.1", server.url.split(":")[2])))
        wait_for(lambda: "no file descriptors" in (server.home / "log").read_text(), "the warning")
        self.assertLess(len(os.listdir(f"/proc/{server.process.pid}/fd")), 750)

    def test_a_handshake_takes_no_lock_a_thousand_times(self):
        with self.seeing(4, times_locks=True), mock.patch.dict(os.environ, ETCD_IO_LOOPS="3",
                                                               OPENSSL_CONF=os.devnull):
            target = workloads.mutual_tls(self.side)
        with mock.patch.object(workloads, "SECONDS", 600):
            target.loads["handshake"](6)
            locks = run(target, "handshake", 12, self.folder).locks
        most = max(locks, key=lambda lock: lock.taken)
        self.assertLess(most.taken, 1000)
        if ssl.OPENSSL_VERSION_INFO < (3, 2):
            self.assertEqual(probes.name_of(most), "libcrypto")

    def test_failed_requests_are_counted(self):
        server = workloads.enable_auth(self.side.store("--bcrypt-cost=4"))
        with self.assertRaisesRegex(Failure, "5 calls failed"):
            workloads.calls(server, "--path get", 5)


if __name__ == "__main__":
    unittest.main()
