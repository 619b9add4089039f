"""The loads of bench/housekeeping do the work that they report, and count every failed call."""
import os
import re
import signal
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from fixtures import BINARY_DIR, PINTLE, wait_for  # noqa: E402
from store.servers import Subject  # noqa: E402

OBJECTS = 50


class Loads(unittest.TestCase):
    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.server = self.enterContext(Subject([PINTLE], Path(BINARY_DIR), folder).running())

    def metric(self, name):
        found = re.search(rf"(?m)^etcd_debugging_mvcc_{name} (\S+)", self.server.metrics())
        return int(float(found[1]))

    def writes(self):
        return self.metric("current_revision") - 1

    def churn(self, objects):
        """Returns once the server has applied twenty of its puts."""
        before = self.writes()
        process = self.enterContext(self.server.launch(f"churn --keys={objects} --rate=200"))
        self.addCleanup(process.kill)
        wait_for(lambda: self.writes() >= before + 20, "twenty puts")
        return process

    def finish(self, process):
        process.send_signal(signal.SIGINT)
        output = process.communicate()[0]
        calls, failed = map(int, re.search(r"calls=(\d+) failed=(\d+)", output).groups())
        self.assertEqual(process.returncode, int(failed > 0))
        return calls, failed, output

    def test_churn_updates_and_finds_the_objects_of_fill(self):
        self.server.run(f"fill --keys={OBJECTS} --requests={OBJECTS}")
        self.assertEqual((self.writes(), self.metric("keys_total")), (OBJECTS, OBJECTS))
        calls, failed, _ = self.finish(self.churn(OBJECTS))
        puts = self.writes() - OBJECTS
        self.assertEqual((calls, failed), (puts + (puts + 3) // 4, 0))
        self.assertEqual(self.metric("keys_total"), OBJECTS)

    def test_a_get_that_finds_no_object_fails(self):
        _, failed, output = self.finish(self.churn(1_000_000_000))
        self.assertGreater(failed, 0)
        self.assertIn("the object is missing", output)

    def test_calls_to_a_dead_server_fail(self):
        self.server.run(f"fill --keys={OBJECTS} --requests={OBJECTS}")
        process = self.churn(OBJECTS)
        self.server.kill()
        said = bytearray()
        while b"failed: " not in said:
            said += os.read(process.stdout.fileno(), 4096) or self.fail(said)
        self.assertGreater(self.finish(process)[1], 0)


if __name__ == "__main__":
    unittest.main()
