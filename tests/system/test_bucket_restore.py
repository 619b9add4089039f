"""`snapshot restore` and `snapshot verify` with long logs, wrong clocks, faults and signals."""
import collections
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import threading
import time
import unittest

import harness  # noqa: F401  (it finds the fixtures)
from fixtures import PATIENCE_S, PINTLE, tied, wait_for
from fixtures.bucket import Reply, age_keygen, error_reply
from fixtures.made_bucket import HISTORY, MadeBucket

HOUR = 3600
START = int(time.time()) - 10 * HOUR


def moment(seconds):
    return time.strftime("%FT%TZ", time.gmtime(START + seconds))


def to_time(seconds):
    return f"--to-time={moment(seconds)}"


class Case(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.work = self.root / "work"
        self.work.mkdir()
        self.bucket = self.enterContext(MadeBucket(self.root))
        self.bucket.add_snapshot(START)

    def add_log(self, seconds, puts=1):
        return self.bucket.add_pieces([START + at for at in seconds], puts)

    def spoil(self, fault):
        self.bucket.fault = lambda request: fault(request) or self.bucket.reply(request)

    def launch(self, program, *words, identity=True):
        keys = [f"--identity={self.bucket.identity}"] if identity else []
        child = self.enterContext(tied(
            [program, *words, self.bucket.url(timeout="1h"), *keys],
            env=self.bucket.env(TMPDIR=str(self.work)), text=True, start_new_session=True,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(child.kill)
        return child

    def start_verify(self, *flags):
        return self.launch(f"{PINTLE}utl", "snapshot", "verify", "-w", "json", *flags)

    def finish(self, child, code=0):
        """Returns how many revisions were restored after the snapshot."""
        output, self.said = child.communicate(timeout=2 * PATIENCE_S)
        self.assertEqual(child.returncode, code, self.said)
        self.assertNotIn("Sanitizer", self.said)
        self.found = json.loads(output or "{}")
        return output and self.found["revision"] - self.bucket.revision

    def verify(self, *flags, code=0):
        return self.finish(self.start_verify(*flags), code)

    def downloads(self):
        return [path for _, path in self.bucket.seen if ".log.zst" in path]


class Downloads(Case):
    def fetched_while_the_first_waits(self, names, count, *flags, code=0):
        release = threading.Event()
        self.addCleanup(release.set)
        self.spoil(lambda request: names[0] in request.path and not release.wait())
        child = self.start_verify(*flags)
        wait_for(lambda: len(self.downloads()) >= count, "a full window")
        next(line for line in child.stderr if "applying the archived log" in line)
        self.assertEqual(len(self.downloads()), count)
        release.set()
        return self.finish(child, code)

    def test_so_many_pieces_are_fetched_ahead_and_each_only_once(self):
        names = self.add_log(range(1100))
        self.assertEqual(self.fetched_while_the_first_waits(names, 1024), 1100)
        self.assertEqual(len(self.downloads()), 1100)

    def test_so_many_bytes_are_fetched_ahead(self):
        names = self.add_log(range(6))
        self.bucket.objects.update(dict.fromkeys(names[1:], bytes(30 << 20)))
        self.fetched_while_the_first_waits(names, 3, code=1)

    def test_a_restore_outlasts_more_refusals_than_a_request_has_attempts(self):
        def refuse(request):
            tries[request.path] += 1
            if names[20] in request.path and tries[request.path] <= 8:
                return error_reply(503, "SlowDown")

        names, tries = self.add_log(range(50)), collections.Counter()
        self.spoil(refuse)
        self.assertEqual(self.verify(), 50)

    def test_a_restore_that_has_begun_outlasts_refused_credentials(self):
        def refuse(request):
            tries[request.path] += 1
            if names[20] in request.path and tries[request.path] <= 5:
                return error_reply(403, "AccessDenied")
            return "db.zst" in request.path and tries[request.path] == 1 and expired

        names, tries = self.add_log(range(50)), collections.Counter()
        expired = error_reply(400, "ExpiredToken")
        self.spoil(refuse)
        self.assertEqual(self.verify(), 50)
        self.assertEqual([n for path, n in tries.items() if "db.zst" in path], [2])

    def test_keys_that_may_only_list_get_no_patience(self):
        self.spoil(lambda request: "?" not in request.path and error_reply(403, "AccessDenied"))
        self.verify(code=1)
        self.assertIn("AccessDenied", self.said)

    def test_a_wrong_endpoint_or_key_gets_no_patience(self):
        for reply, tries in (Reply(body=b"<html/>"), 4), (error_reply(403, "AccessDenied"), 1):
            self.bucket.seen.clear()
            self.spoil(lambda _: reply)
            self.verify(code=1)
            self.assertEqual(len(self.bucket.seen), tries)

    def test_the_log_is_listed_and_fetched_only_as_far_as_needed(self):
        self.add_log(range(3, 3300, 3))
        self.assertEqual(self.verify(f"--to-revision={self.bucket.revision + 10}"), 10)
        self.assertLessEqual(len(self.downloads()), 11)
        self.assertFalse([path for _, path in self.bucket.seen if "continuation" in path])
        self.bucket.seen.clear()
        self.assertEqual(self.verify(to_time(300)), 100)
        self.assertLessEqual(len(self.downloads()), 100 + 1)  # one of them for the proof

    def test_a_listing_may_be_out_of_order(self):
        self.add_log(range(3, 60, 3))
        self.bucket.in_order = lambda: sorted(self.bucket.objects, reverse=True)
        for flag in f"--to-revision={self.bucket.revision + 10}", to_time(30):
            self.assertEqual(self.verify(flag), 10)

    def test_a_longer_piece_bridges_a_damaged_one(self):
        names = self.add_log(range(20))
        self.add_log([9], puts=10)
        self.bucket.objects[names[2]] = b"damaged"
        self.assertEqual(self.verify(code=1), 20)
        self.assertEqual(self.verify(f"--to-revision={self.bucket.revision + 5}", code=1), 5)

    def test_every_identity_is_used(self):
        self.add_log([1])
        fitting, (self.bucket.identity, _) = self.bucket.identity, age_keygen(self.root, "a,b")
        self.assertEqual(self.verify("--identity", fitting), 1)


class Times(Case):
    def add_wrong_log(self, shown):
        """A piece is really written every 10 seconds."""
        for i, name in enumerate(self.add_log(shown)):
            self.bucket.stored[name] = START + 10 * (i + 1)

    def check_refused(self, at, pattern):
        self.verify(to_time(at), code=1)
        self.assertRegex(self.said, f"cannot prove the state at {moment(at)}, because {pattern}"
                                    ".*--to-revision")

    def test_only_confirmed_times_are_restored(self):
        """The member was cut off from 25 on, and caught up at 60."""
        self.bucket.add_pieces([START + at for at in (10, 20, 60, 70)],
                               confirmed=[START + at for at in (9, 19, 25, 69)])
        for at, wanted in (0, 0), (9, 0), (10, 1), (25, 2), (60, 3), (69, 3), (70, 4):
            self.assertEqual(self.verify(to_time(at)), wanted)
            self.assertNotIn("release 0.7", self.said)
        for at in 26, 59:
            self.check_refused(at, f"the record has a gap there.*{moment(25)}.*{moment(60)}")
        self.check_refused(71, f"the record ends before it.*{moment(70)}")
        self.check_refused(-1, f"the record begins later.*{moment(0)}")
        _, said = self.launch(f"{PINTLE}utl", "snapshot", "list", identity=False).communicate()
        self.assertIn(f"any moment from {moment(60)} to {moment(70)}", said)

    def test_a_damaged_piece_proves_no_time(self):
        names = self.add_log([10, 20, 30])
        self.bucket.objects[names[1]] = b"damaged"
        self.check_refused(15, "the record ends before it")
        self.assertIn(names[1], self.said)

    def test_the_times_of_an_earlier_release_are_said_to_be_inferred(self):
        self.add_log([10, 20])
        self.assertEqual(self.verify(to_time(15)), 1)
        self.assertIn("recorded by release 0.7 or earlier", self.said)

    def test_times_that_a_clock_showed_twice_are_refused(self):
        self.add_wrong_log([10, 20, 30, 15, 25, 35, 45])
        self.bucket.stored[self.bucket.add_snapshot(START + 26, offset=5)] = START + 51
        for is_copy in False, True:
            if is_copy:
                self.bucket.stored = dict.fromkeys(self.bucket.objects, START + HOUR)
            self.assertEqual(self.verify(to_time(12)), 1)
            for at in 16, 26, 29:
                self.check_refused(at, "a clock went back")
            self.assertEqual(self.verify(to_time(45), code=1), 7)  # the made snapshot is damaged

    def test_a_clock_that_was_ahead_holds_nothing_back(self):
        self.add_wrong_log([10, 5 * HOUR, 30, 40, 50])
        self.assertEqual([self.verify(to_time(at)) for at in (10, 30, 40)], [1, 3, 4])
        self.check_refused(25, "the record has a gap there")

    def test_a_bucket_with_a_slow_clock_holds_nothing_back(self):
        self.add_log([10, 20, 30])
        self.bucket.stored = {name: at - 600 for name, at in self.bucket.stored.items()}
        self.assertEqual(self.verify(to_time(25)), 2)

    def test_a_single_snapshot_restores_at_its_own_time(self):
        self.bucket.add_snapshot(START + HOUR, offset=100)
        self.assertEqual(self.verify(to_time(0)), 0)
        self.verify(to_time(1), code=1)

    def test_the_greatest_age(self):
        self.verify("--max-age=9h", code=1)
        self.assertIn("more than --max-age", self.said)
        name, = self.add_log([99 * HOUR])
        self.bucket.stored[name] = START + 5 * HOUR
        self.verify("--max-age=9h")
        self.verify("--max-age=4h", code=1)
        self.verify("--max-age=0s", code=128)


class Histories(Case):
    def test_they_are_ordered_by_time(self):
        self.bucket.objects["00000000000000ee/members/1"] = b""
        self.verify()
        newer, older = "00000000000000bb", "00000000000000cc"
        self.bucket.add_snapshot(START + 10, newer)
        self.bucket.stored[self.bucket.add_snapshot(START + 99 * HOUR, older)] = START - 10
        self.verify(code=1)
        self.assertRegex(self.said, f"(?s)3 histories.*{newer}.*{HISTORY}.*{older}")
        self.verify("--history=latest")
        self.assertEqual(self.found["history"], newer)
        self.verify("--history", HISTORY)
        self.assertRegex(self.said, f"later writes.*{newer}")
        self.add_log([20])
        self.verify("--history", HISTORY)
        self.assertNotIn("later writes", self.said)

    def test_keys_for_one_history_restore_it(self):
        self.spoil(lambda request: HISTORY not in request.path and error_reply(403, "AccessDenied"))
        self.verify("--history", HISTORY)


class Signals(Case):
    def stalled(self, *command):
        self.add_log([1])
        self.bucket.seen.clear()
        self.spoil(lambda request: ".log.zst" in request.path and request.stall())
        child = self.launch(*command)
        wait_for(self.downloads, "a request for a piece")
        self.assertTrue(self.files())
        return child

    def files(self):
        return [path for path in self.work.rglob("*") if path.is_file() and path.stat().st_size]

    def check_signals(self, *command):
        for number in signal.SIGTERM, signal.SIGKILL:
            child = self.stalled(*command)
            os.killpg(child.pid, number)
            self.assertEqual(child.wait(PATIENCE_S), -number)
            if number == signal.SIGKILL:
                child.communicate(timeout=PATIENCE_S)  # the janitor holds the pipes
            self.assertEqual(self.files(), [])

    def test_verify_leaves_nothing(self):
        self.check_signals(f"{PINTLE}utl", "snapshot", "verify")

    def test_a_restore_leaves_only_its_mark_and_can_be_repeated(self):
        command = f"{PINTLE}utl", "snapshot", "restore", f"--data-dir={self.work}/data"
        self.check_signals(*command)
        self.assertTrue((self.work / "data/member.restoring").exists())
        self.spoil(lambda _: None)
        self.finish(self.launch(*command, f"--wal-dir={self.work}/wal"))
        self.assertEqual({path.parent.name for path in self.files()}, {"snap", "wal"})

    def test_a_restore_of_kubernetes_leaves_nothing(self):
        self.check_signals(f"{PINTLE}-kube", "restore", f"--data-dir={self.work}/data")

    def test_verify_removes_the_files_of_a_dead_run_only(self):
        child = self.stalled(f"{PINTLE}utl", "snapshot", "verify")
        files = self.files()
        self.spoil(lambda _: None)
        self.verify()
        janitor = pathlib.Path(f"/proc/{child.pid}/task/{child.pid}/children").read_text()
        os.kill(int(janitor), signal.SIGKILL)
        child.kill()
        child.communicate(timeout=PATIENCE_S)
        self.assertEqual(self.files(), files)
        wait_for(lambda: self.verify() and not self.files(), "the removal")


if __name__ == "__main__":
    unittest.main()
