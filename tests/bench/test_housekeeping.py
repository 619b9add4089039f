"""Housekeeping on a store that is larger than its memory costs what has changed.

This runs bench/housekeeping at a small size, and judges bytes and failed calls, but no time.
"""
import json
import os
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests"))
from fixtures import BINARY_DIR, cgroup, tied  # noqa: E402

OBJECT_BYTES = 12_000  # the average put; four calls of five are puts
RESTARTS = ["restart", "restart-kill", "restart-kubeadm"]
# The scrub follows the defragmentation, so that no free pages can hide its effect on the file.
JOBS = ["compaction", *RESTARTS, "backup", "join", "defragmentation", "scrub"]
# During a pass of the scrub, the clients write more than a tenth of the file. The file then stays
# small only if the pages that the frequent compactions free are used again.
OPTIONS = ["--data-mib=300", "--memory-mib=128", "--update-mb-per-second=2.5",
           "--compaction-seconds=1", "--scrub-bytes-per-second=20000000", "--warm-up-seconds=1"]


def run(*options):
    """Returns the exit status, and the row of each job."""
    if os.geteuid() != 0 or not cgroup.can_limit("memory"):
        raise unittest.SkipTest("needs root and writable cgroups")
    with tempfile.NamedTemporaryFile("r") as results:
        status = tied([sys.executable, str(ROOT / "bench/housekeeping"), BINARY_DIR,
                       f"--json={results.name}", *options]).wait()
        return status, {row["job"]: row for row in map(json.loads, results)}


class Housekeeping(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.status, cls.rows = run("--subject=pintle", f"--jobs={','.join(JOBS)}", *OPTIONS)

    def costs(self, job):
        self.assertEqual(self.rows[job]["failure"], "")
        return self.rows[job]["costs"]

    def test_every_job_finishes_and_no_call_fails(self):
        for job in JOBS:
            with self.subTest(job):
                row = self.rows[job]
                self.assertEqual(row["failure"], "")
                self.assertEqual(row["calls"]["failed"], 0, row["notes"])
                self.assertGreater(row["calls"]["sent"], 0)
        self.assertEqual(self.status, 0)

    def test_a_restart_reads_under_a_tenth_of_the_file_besides_the_log(self):
        for job in RESTARTS:
            with self.subTest(job):
                costs = self.costs(job)
                self.assertLess(costs["read_bytes"], costs["file_bytes"] // 10 + costs["log_bytes"])

    def test_a_small_compaction_reads_under_a_tenth_of_the_file(self):
        costs = self.costs("compaction")
        self.assertLess(costs["read_bytes"], costs["file_bytes"] // 10)

    def test_the_file_grows_by_under_a_tenth_during_a_scrub(self):
        costs = self.costs("scrub")
        self.assertLess(costs["growth_bytes"], costs["file_bytes"] // 10)

    def test_a_new_member_writes_its_store_once_and_reads_it_once(self):
        """The kernel's count of written bytes depends on the size of its folios, so this counts
        the bytes in write calls. The store does not write through its mapping.

        The member also logs, stores and compacts what the clients put meanwhile, at about three
        bytes for each. That share grows with the time that the join takes on this machine."""
        costs = self.costs("join")
        put_bytes = self.rows["join"]["calls"]["sent"] * 4 // 5 * OBJECT_BYTES
        self.assertGreater(costs["write_call_bytes"], costs["file_bytes"] * 3 // 4)
        self.assertLess(costs["read_bytes"] + costs["write_call_bytes"] - 4 * put_bytes,
                        2.5 * costs["file_bytes"])

    def test_the_reads_of_a_backup_are_seen(self):
        """If the kernel counted no reads, the other limits would prove nothing."""
        costs = self.costs("backup")
        self.assertGreater(costs["read_bytes"], costs["file_bytes"] * 3 // 4)


class Compressed(unittest.TestCase):
    def test_generated_objects_shrink_no_more_than_real_ones_and_are_restored_so(self):
        """In bench/compare-compression, upstream's history takes 0.32 bytes of file for a byte."""
        status, rows = run(f"--subject=compressed={BINARY_DIR}/bin/pintle --compress-values",
                           "--values=objects", "--data-mib=100", "--jobs=restore",
                           "--update-mb-per-second=0.1", "--warm-up-seconds=0.1")
        self.assertEqual((status, rows["restore"]["failure"]), (0, ""))
        restored_share = rows["restore"]["costs"]["growth_bytes"] / (100 << 20)
        self.assertGreater(restored_share, 0.32)
        self.assertLess(restored_share, 0.36)


class Installed(unittest.TestCase):
    def test_an_installed_member_is_compacted_restarted_and_restored(self):
        status, rows = run("--subject=installed", "--values=objects", "--data-mib=30",
                           "--jobs=compaction,restart-rest,restore", "--update-mb-per-second=0.1",
                           "--warm-up-seconds=0.1")
        self.assertEqual((status, {row["failure"] for row in rows.values()}), (0, {""}))
        self.assertIn("it served after", rows["restart-rest"]["notes"])


if __name__ == "__main__":
    unittest.main()
