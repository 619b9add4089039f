"""The store's file shrinks by itself after a compaction, while clients write."""
import concurrent.futures
import os
import subprocess
import time
import unittest

import harness
from fixtures import b64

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

    def contents(self):
        found = self.server.call("kv/range", key=b64("\0"), range_end=b64("\0"))
        return {kv["key"]: kv for kv in found["kvs"]}

    def file_ratio(self):
        path = f"{self.server.data_dir}/member/snap/store.mdb"
        return os.path.getsize(path) / (KEYS * VALUE_BYTES)

    def test_the_file_shrinks_and_keeps_every_write(self):
        self.churn()
        loaded, written = self.contents(), []
        deadline = time.monotonic() + 60
        with concurrent.futures.ThreadPoolExecutor() as pool:
            compacted = pool.submit(self.bench, "compact --physical")
            while not compacted.done() or self.file_ratio() > 1.3 and time.monotonic() < deadline:
                written.append(b64(f"meanwhile/{len(written)}"))
                self.server.call("kv/put", key=written[-1])
                time.sleep(0.005)
        compacted.result()
        self.assertLess(self.file_ratio(), 1.3)
        before = harness.etcdctl(self.server, "endpoint", "hashkv")
        self.server.kill()
        self.server.start()
        after = harness.etcdctl(self.server, "endpoint", "hashkv")
        self.assertEqual((after.code, after.out), (0, before.out))
        found = self.contents()
        self.assertEqual(found.keys(), {*loaded, *written})
        self.assertEqual([key for key in loaded if found[key] != loaded[key]], [])
        self.assertNotIn("self-healing", self.server.log_text())

    def test_an_idle_member_gives_back_half_of_its_file(self):
        self.churn()
        self.bench(f"load --first {KEYS} --keys {11 * KEYS} --requests {11 * KEYS} "
                   f"--value-bytes {VALUE_BYTES}")
        self.bench("compact --physical")
        harness.wait_for(lambda: self.file_ratio() < 14, "a smaller file", 120)

    def test_the_flag_turns_it_off(self):
        self.churn("--auto-defrag=false")
        self.bench("compact --physical")
        self.server.stop()
        self.assertGreater(self.file_ratio(), 11)


if __name__ == "__main__":
    unittest.main()
