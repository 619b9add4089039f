"""bench/wide with etcd's real clients, on stores that work and on some that do not."""
import json
import os
import runpy
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from fixtures import BINARY_DIR, SEED, b64  # noqa: E402
from workloads import loads  # noqa: E402
from workloads.clusters import cluster_of  # noqa: E402
from workloads.report import DELAY, WRITTEN  # noqa: E402
from workloads.rows import Job, Load, Row, Shape, Tool  # noqa: E402
from workloads.sizes import Sizes  # noqa: E402

BENCH = runpy.run_path(str(ROOT / "bench/wide"))
BUILD = Path(BINARY_DIR)
ROWS = ["one/list", "one/catch-up-prev-kv", "one/gateway-put", "one/lock", "one/ctl-get",
        "one/snapshot-restore", "one/benchmark-watch", "three/idle", "three/delay-200-follower",
        "proxy/put", "up/get-token", "compressed/join", "steady/updates"]


@unittest.skipUnless(shutil.which("go"), "no Go here")
class Wide(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def wide(self, rows, *words):
        """The exit status, the page, and the samples by row and subject."""
        file = self.folder / "samples.json"
        done = subprocess.run(
            [ROOT / "bench/wide", BUILD, f"--rows=^({'|'.join(rows)})$", "--seconds=0.05",
             "--scale=0.03", f"--seed={SEED}", f"--json={file}", f"--directory={self.folder}",
             *words], stdout=subprocess.PIPE, text=True)
        found = json.loads(file.read_text())["rows"]
        return done.returncode, done.stdout, {row["name"]: row["samples"] for row in found}

    def further(self, script):
        (self.folder / "pintle").write_text(f"#!/bin/sh\n{script}\n")
        os.chmod(self.folder / "pintle", 0o755)
        return f"--also=other={self.folder}"

    def measure(self, work, *flags, spoil=lambda cluster: None):
        run = BENCH["Run"](Sizes(SEED, 0.05, 1), BENCH["build_tools"](BUILD), self.folder, None)
        subject = BENCH["pintle_in"](BUILD / "bin", "Pintle")
        shape = Shape("small", 1, objects=20, updates=10, pintle_flags=flags)
        with cluster_of(subject, shape, self.folder, self.folder) as cluster:
            cluster.start()
            loads.fill(run.trial(cluster, "fill"))
            spoil(cluster)
            return run.sample(cluster, Row("row", "", work))

    def test_each_kind_of_row_gives_its_figures(self):
        status, page, samples = self.wide(ROWS)
        self.assertEqual(status, 0, page)
        self.assertCountEqual(samples, ROWS)
        for name, subjects in samples.items():
            self.assertIn(f"| `{name}` |", page)
            self.assertCountEqual(subjects, ["etcd", "Pintle"])
            for sample, in subjects.values():
                self.assertGreater(sample["operations"], 0, name)
        for subject in "etcd", "Pintle":
            paced, = samples["three/delay-200-follower"][subject]
            self.assertEqual((paced["operations"], paced["rate"]), (20, None))
            self.assertIn(DELAY, paced["figures"])
            self.assertGreater(samples["steady/updates"][subject][0]["figures"][WRITTEN], 1)

    def test_a_further_subject_runs_each_round_of_the_rows_that_it_has_programs_for(self):
        status, page, samples = self.wide(["one/get", "one/ctl-get"], "--rounds=2",
                                          self.further(f'exec "{BUILD}/bin/pintle" "$@"'))
        self.assertEqual(status, 0, page)
        self.assertEqual(len(samples["one/get"]["other"]), 2)
        self.assertNotIn("other", samples["one/ctl-get"])

    def test_a_subject_that_does_not_start_fails_the_run(self):
        status, page, _ = self.wide(["one/get"], self.further("echo no disk; exit 3"))
        self.assertEqual(status, 1)
        self.assertIn("`one/get` on other: no cluster: m0 has ended with 3: no disk", page)

    def test_refused_requests_are_counted(self):
        for work in Load("put", 1, size=500_000), Tool("put --val-size 500000 --total", 100):
            with self.subTest(work):
                sample = self.measure(work, "--max-request-bytes=100000")
                self.assertEqual(sample.operations, 0)
                self.assertGreater(sample.failed, 1)
                self.assertIn("too large", sample.error)

    def test_wrong_replies_are_failures(self):
        def change(cluster):
            cluster.call(cluster.leader(), "kv/put", key=b64(cluster.data["key"]),
                         value=b64("another value"))

        def delete(cluster):
            cluster.call(cluster.leader(), "kv/deleterange", key=b64(cluster.data["key"]))

        def expect_an_earlier_event(cluster):
            cluster.data["prefix"] += "other/"
            cluster.call(cluster.leader(), "kv/put", key=b64(f"{cluster.data['prefix']}pods/a"))

        for work, spoil, error in ((Load("range-stream"), change, "wrong value"),
                                   (Job.CTL_GET, change, "wrong value"),
                                   (Load("range-stream"), delete, "key: got"),
                                   (Load("catch-up"), expect_an_earlier_event, "revision of an")):
            with self.subTest(work=work, spoil=spoil.__name__):
                sample = self.measure(work, spoil=spoil)
                self.assertEqual(sample.operations, 0)
                self.assertIn(error, sample.error)


if __name__ == "__main__":
    unittest.main()
