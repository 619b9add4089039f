"""The store's file shrinks by itself after a compaction, while clients write."""
import os
import subprocess
import time
import unittest

import harness

KEYS, VALUE_BYTES = 2000, 1900


class AutoDefrag(unittest.TestCase):
    def bench(self, words):
        subprocess.run([harness.PINTLE + "-bench", "--endpoint", self.server.endpoint,
                        *words.split()], check=True, stdout=subprocess.DEVNULL)

    def churn(self, *flags):
        self.server = harness.Server(flags)
        self.addCleanup(self.server.close)
        self.server.start()
        self.bench(f"load --keys {KEYS} --requests {11 * KEYS} --value-bytes {VALUE_BYTES}")
        self.bench("compact --physical")

    def file_ratio(self):
        path = f"{self.server.data_dir}/member/snap/store.mdb"
        return os.path.getsize(path) / (KEYS * VALUE_BYTES)

    def test_the_file_shrinks_and_keeps_every_write(self):
        self.churn()
        deadline = time.monotonic() + 60
        while self.file_ratio() > 1.3 and time.monotonic() < deadline:
            self.bench("put --requests 1 --value-bytes 1")
        self.assertLess(self.file_ratio(), 1.3)
        before = harness.etcdctl(self.server, "endpoint", "hashkv")
        self.server.kill()
        self.server.start()
        after = harness.etcdctl(self.server, "endpoint", "hashkv")
        self.assertEqual((after.code, after.out), (0, before.out))
        self.assertNotIn("self-healing", self.server.log_text())

    def test_the_flag_turns_it_off(self):
        self.churn("--auto-defrag=false")
        self.server.stop()
        self.assertGreater(self.file_ratio(), 11)


if __name__ == "__main__":
    unittest.main()
