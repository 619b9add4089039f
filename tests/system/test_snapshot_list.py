"""`pintleutl snapshot list`, on buckets whose objects have only names and sizes."""
import json
import pathlib
import subprocess
import tempfile
import unittest

from harness import BINARY_DIR
from fixtures.bucket import FolderBucket

HISTORY = "00000000000000ab"
SIZE = 9


def name_of(folder, index, rest, suffix, tag="b17e5"):
    """The index is also the revision, and the day in January."""
    return (f"{HISTORY}/{folder}/{index:020}-r{index}-202601{index:02}T000000.500Z-{rest}"
            f"-{tag}001{SIZE:08x}-00000000{suffix}")


def snapshot(index, size=SIZE):
    return name_of("snapshots", index, "due0", ".db.zst"), size


def piece(first, last, size=SIZE, tag="b17e5"):
    return name_of("log", last, f"from{first}-{1:016x}", ".log.zst", tag), size


def moment(index):
    return f"2026-01-{index:02}T00:00:01Z"


def point(index):
    return f"{moment(index)} (revision {index})"


class List(unittest.TestCase):

    def list(self, objects, *flags):
        with tempfile.TemporaryDirectory() as folder:
            for name, size in objects:
                path = pathlib.Path(folder, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(bytes(size))
            with FolderBucket(folder) as bucket:
                return subprocess.run(
                    [f"{BINARY_DIR}/bin/pintleutl", "snapshot", "list", bucket.url(), *flags],
                    env=bucket.env(), capture_output=True, text=True, check=True)

    def test_the_summary_says_what_can_be_restored(self):
        def span(first, last, times=None):
            since, until = times or (first, last)
            return (f"Restores any moment from {moment(since)} to {moment(until)}\n  "
                    f"Restores any revision from {first} to {last}"
                    + ("; their times have gaps" if times else ""))

        earlier, hole = f"Earlier snapshots: 1, back to {point(2)}", "Holes in the log: 1"
        for claim, objects, wanted in [
                ("one chain", [snapshot(2), piece(3, 9), snapshot(5)], [span(2, 9)]),
                ("a gap in the times", [snapshot(2), piece(3, 4, tag="b17e6"), piece(5, 9)],
                 [span(2, 9, times=(4, 9))]),
                ("a gap at the end", [snapshot(2), piece(3, 4), piece(5, 9, tag="b17e6")],
                 [span(2, 9, times=(2, 4))]),
                ("a snapshot after a gap",
                 [snapshot(2), piece(3, 4), piece(5, 5, tag="b17e6"), snapshot(5)],
                 [span(2, 5, times=(5, 5))]),
                ("a daily snapshot is no hole", [snapshot(2), snapshot(5), piece(6, 9)],
                 [span(5, 9), earlier]),
                ("no log", [snapshot(2), snapshot(5)], [span(5, 5), earlier]),
                ("a missing piece", [snapshot(2), piece(3, 4), snapshot(6), piece(7, 9)],
                 [span(6, 9), earlier, hole]),
                ("a cut piece", [snapshot(2), piece(3, 4, size=1), piece(5, 9)],
                 [span(2, 2), hole]),
                ("a cut snapshot", [snapshot(2, size=1), piece(3, 9)],
                 ["Nothing can be restored."])]:
            with self.subTest(claim):
                summary = self.list(objects).stderr.partition(f"History {HISTORY}, ")[2]
                self.assertEqual(summary.strip(), "\n  ".join(["encryption none", *wanted]))

    def test_a_cut_snapshot_keeps_its_row_and_reaches_nothing(self):
        objects = [snapshot(2), snapshot(5, size=1), piece(3, 9)]
        self.assertRegex(self.list(objects).stdout, r" 5 .* cut ")
        whole, cut = map(json.loads, self.list(objects, "-w", "json").stdout.splitlines())
        self.assertEqual(whole, {"history": HISTORY, "revision": 2, "time": "2026-01-02T00:00:01Z",
                                 "size": SIZE, "encrypted": False, "lastRevision": 9,
                                 "lastTime": "2026-01-09T00:00:01Z"})
        self.assertEqual((cut.keys(), cut["lastRevision"]), (whole.keys(), 0))


if __name__ == "__main__":
    unittest.main()
