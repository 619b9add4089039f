"""pintle-bench does the work that it reports. No time is judged."""
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import harness


class Loads(harness.ServerCase):
    def bench(self, words):
        output = subprocess.check_output([harness.PINTLE + "-bench", "--connections=3", "--depth=4",
                                          "--endpoint", self.server.endpoint, *words.split()])
        return {name: float(n) for name, n in re.findall(r"(\w+)=(-?[\d.]+)", output.decode())}

    def writes(self):
        return self.json("get", "x")["header"]["revision"] - 1

    def test_a_transaction_that_conflicts_is_not_counted(self):
        self.assertEqual(self.bench("many --path put --keys 50 --requests 50")["units"], 50)
        found = self.bench("many --path txn --keys 50 --requests 500")
        self.assertGreaterEqual(found["conflicts"], 50)
        self.assertGreater(found["units"], 0)
        self.assertEqual(self.writes(), 50 + found["units"])

    def test_every_watcher_gets_every_put(self):
        found = self.bench("watch --keys 5 --watchers 7 --rate 100 --seconds 1")
        self.assertEqual((self.writes(), found["units"]), (100, 700))

    def test_the_mix_of_kubernetes_has_lists_and_events(self):
        found = self.bench("kube --keys 900 --rate 1000 --seconds 2")
        self.assertEqual((found["requests"], found["events"]), (2000, 3 * self.writes()))
        self.assertGreater(found["lists"], 0)

    def test_leases_expire_with_their_keys_and_not_early(self):
        self.assertGreater(self.bench("expire --keys 30 --seconds 3")["gone_after_s"], -0.01)
        self.assertNotIn("kvs", self.json("get", "--prefix", "/bench/"))
        self.assertEqual(self.bench("renew --keys 30 --requests 200")["units"], 200)

    def test_the_bare_socket_answers_each_request(self):
        self.assertEqual(self.bench("loopback --value-bytes 300000 --requests 9")["requests"], 9)

    def test_the_floor_counts_every_put_when_syncs_fall_behind(self):
        with tempfile.TemporaryDirectory() as folder:
            found = self.bench(f"floor --path {folder} --rate 100000 --seconds 1")
        self.assertEqual(found["requests"], 100000)


class Failover(unittest.TestCase):
    def test_no_put_fails_or_is_applied_twice_when_leaders_die(self):
        script = Path(__file__).resolve().parents[2] / "bench/compare-failover"
        output = subprocess.check_output([sys.executable, script, Path(harness.PINTLE).parents[1],
                                          "--kills=2", "--etcd-kills=0"], text=True)
        rows = re.findall(r"\| Pintle \| (\d) \| 2 \| [1-9][\d,]+ \| 0 \| 0 \| 0 \|", output)
        self.assertEqual(rows, ["3", "5"], output)

    def test_elections_are_timed_for_both_programs(self):
        script = Path(__file__).resolve().parents[2] / "bench/compare-elections"
        output = subprocess.check_output(
            [sys.executable, script, harness.PINTLE, "--seconds=0", "--only=killed"], text=True)
        self.assertRegex(output, r"is killed \| 3 \| 1 (\| [\d,]+ ){4}\|")


if __name__ == "__main__":
    unittest.main()
