"""Counts the server's instructions for fixed mixes of requests, with callgrind.

Unlike a time, the count hardly depends on the machine's load: one client calls at a time, and the
server's timers are set far apart. The store thread works by the clock, so it is not counted.
After a deliberate change, write the new counts with --update.
"""
import contextlib
import json
import platform
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import harness
from fixtures.waiting import wait_for

RECORDED = Path(__file__).with_name("instructions.json")
TOLERANCE = 0.15
# jemalloc shrinks the thread caches that a mix leaves idle, which moves later counts by a tenth.
STEADY_ALLOCATOR = {"MALLOC_CONF": f"tcache_gc_incr_bytes:{1 << 40}"}
MIXES = {
    "bulk load": "load --keys 5000 --requests 5000 --batch 100",
    "get": "many --path get --keys 5000 --requests 1000",
    "page of 500": "range --keys 5000 --limit 500 --spread --requests 40",
    "put": "many --path put --requests 1000",
    "transaction": "many --path txn --first 5000 --keys 100 --value-bytes 1024 --requests 1000",
    "keep-alive": "renew --first 6000 --keys 10 --requests 1000",
    "watch": "watch --first 7000 --keys 10 --watchers 300 --rate 10 --seconds 1",
}


class CountedServer(harness.Server):
    def __init__(self, output):
        super().__init__(["--heartbeat-interval=5000", "--election-timeout=50000", "--io-loops=1",
                          "--backend-batch-interval=1h", "--unsafe-no-fsync",
                          "--warning-apply-duration=1h", "--warning-unary-request-duration=1h"],
                         environment=STEADY_ALLOCATOR)
        self.output = output
        self.dumps = 0

    def command(self):
        return ["valgrind", "--tool=callgrind", f"--callgrind-out-file={self.output}",
                "--toggle-collect=store_main", "--collect-atstart=yes",
                f"--vgdb-prefix={self.output}-pipe", *super().command()]

    def instructions(self):
        """Since the last call."""
        subprocess.run(["vgdb", f"--vgdb-prefix={self.output}-pipe", f"--pid={self.process.pid}",
                        "dump"], check=True, capture_output=True, timeout=120)
        self.dumps += 1
        profile = Path(f"{self.output}.{self.dumps}").read_text()
        return int(re.search(r"^totals: (\d+)", profile, re.MULTILINE)[1])

    def inclusive_cost(self, function):
        """Of "file:function" with all that it calls, in the last count."""
        report = subprocess.run(["callgrind_annotate", "--inclusive=yes", "--auto=no",
                                 "--threshold=100", f"{self.output}.{self.dumps}"],
                                check=True, capture_output=True, text=True).stdout
        found = re.findall(rf"^ *([\d,]+) .*/{function}\b", report, re.MULTILINE)
        return max((int(count.replace(",", "")) for count in found), default=0)

    def cost(self, words):
        harness.etcdctl(self, "defrag", "--command-timeout=100s", timeout=120)  # commits
        self.instructions()
        subprocess.run([harness.PINTLE + "-bench", "--endpoint", self.endpoint,
                        "--connections=1", "--depth=1", *words.split()],
                       check=True, stdout=subprocess.DEVNULL)
        return self.instructions()


@contextlib.contextmanager
def counted_server():
    with tempfile.TemporaryDirectory() as folder:
        server = CountedServer(f"{folder}/profile")
        try:
            yield server.start()
        finally:
            server.close()


def counts(server):
    return {name: server.cost(words) for name, words in MIXES.items()}


@unittest.skipUnless(platform.machine() == "x86_64" and Path(harness.BINARY_DIR).name == "release",
                     "the counts are those of the release build on x86-64")
class Instructions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(counted_server())
        cls.counts = counts(cls.server)

    def test_no_mix_costs_more_than_recorded(self):
        recorded = json.loads(RECORDED.read_text())
        for name, count in self.counts.items():
            print(f"{name}: {count:,} instructions, {count / recorded[name]:.1%} of the record")
            with self.subTest(name):
                self.assertLess(count, recorded[name] * (1 + TOLERANCE))
                self.assertGreater(count, recorded[name] / 2, "record the gain with --update")

    def test_top_adds_under_three_percent_to_a_put(self):
        """Two runs can differ by more than that, so this adds up the accounting's own calls."""
        top = self.enterContext(subprocess.Popen(
            [harness.PINTLE + "ctl", "--endpoints", self.server.endpoint, "top", "--duration=1m"]))
        self.addCleanup(top.kill)
        wait_for(lambda: re.search(r'_started_total{.*"Top".*} 1', self.server.fetch("/metrics")))
        total = self.server.cost(MIXES["put"])
        self.assertIsNone(top.poll())
        costs = [self.server.inclusive_cost(f"insight_top.c:{name}")
                 for name in ("on_received", "on_sent", "top_count_unary")]
        share = sum(costs) / (total - sum(costs))
        print(f"top adds {sum(costs):,} instructions to the puts, or {share:.1%}")
        self.assertTrue(all(costs), costs)
        self.assertLess(share, 0.03)


if __name__ == "__main__":
    if sys.argv[1:] == ["--update"]:
        with counted_server() as counted:
            RECORDED.write_text(json.dumps(counts(counted), indent=2) + "\n")
    else:
        unittest.main()
