"""The fixtures fail a test when a process ends badly."""
import signal
import sys
import tempfile
import threading
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from fixtures import Cluster, Failure, Process, b64, wait_for  # noqa: E402

IDLE = "echo up; while :; do sleep 0.05; done"


class Processes(unittest.TestCase):
    def start(self, script):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        process = Process(["sh", "-c", script], f"{folder}/log")
        self.addCleanup(process.kill)
        return process

    def test_only_a_clean_end_passes(self):
        self.assertEqual(self.start(f"trap 'exit 0' TERM; {IDLE}").wait_said("up").stop(), 0)
        for end, message in [("exit 3", "ended with 3"),
                             ("echo ERROR: LeakSanitizer: leaks; exit 0", "leaks")]:
            with self.assertRaisesRegex(Failure, message):
                self.start(f"trap '{end}' TERM; {IDLE}").wait_said("up").stop()

    def test_a_wait_ends_with_the_process_and_shows_its_log(self):
        with self.assertRaisesRegex(Failure, "ended with 4:\nno disk"):
            self.start("echo no disk; exit 4").wait_said("ready")

    def test_a_wait_for_the_end_passes_if_the_process_ends_just_after_a_poll(self):
        process = self.start(IDLE)

        def has_ended():
            ended = process.poll() is not None
            process.kill()
            return ended
        self.assertTrue(process.wait_until(has_ended))

    def test_a_process_outlives_the_thread_that_started_it(self):
        started = []
        thread = threading.Thread(target=lambda: started.append(self.start(IDLE).wait_said("up")))
        thread.start()
        wait_for(lambda: not Path(f"/proc/self/task/{thread.native_id}").exists())
        started[0].stop(good=[-signal.SIGTERM])

    def test_a_members_unnoticed_end_fails_its_stop(self):
        with Cluster() as cluster:
            first, second = cluster.found(2)
            cluster.start()
            first.call("kv/put", key=b64("key"))
            first.stop()
            second.process.send_signal(signal.SIGKILL)
            with self.assertRaisesRegex(Failure, "ended with -9"):
                second.stop()


if __name__ == "__main__":
    unittest.main()
