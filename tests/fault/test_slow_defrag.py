"""A member serves, commits and compacts during a defragmentation, which slow syncs draw out."""
import concurrent.futures
import os
import signal
import unittest

from rig import PATIENCE_SECONDS, Cluster, Refused, bulk, decode, encode, require_injector, wait_for

import fixtures  # rig has put it on the path

COPY = "/member/snap/store.mdb.new"
KEYS, VALUE_BYTES = 80, 500_000  # about 20 steps of the copy, and so 10 s
FINISHED = '"finished defragment"'


def large(number):
    return f"{number:5}" + bulk(VALUE_BYTES - 5)


class SlowDefragmentation(unittest.TestCase):
    def setUp(self):
        require_injector()
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.cluster = self.enterContext(Cluster(1))
        self.cluster.start()
        self.member, = self.cluster.members
        self.copy = self.member.data_dir + COPY
        for number in range(KEYS):
            self.cluster.put(self.member, f"large/{number}", large(number))

    def request(self):
        """The future of a defragmentation's answer. It has a connection of its own."""
        return self.pool.submit(fixtures.Member.fetch, self.member, "/v3/maintenance/defragment",
                                "{}", timeout=PATIENCE_SECONDS)

    def begin(self):
        self.member.stop()
        self.member.start("slow", lasting=True, below=COPY)
        self.member.wait_ready()
        self.member.begin_fault()
        answer = self.request()
        wait_for(lambda: os.path.exists(self.copy) and os.path.getsize(self.copy) > 4 * VALUE_BYTES,
                 "the first step of the copy")
        return answer

    def put(self, key, value):
        """Unlike the cluster's put, this one is not repeated after a failure."""
        answer = self.member.call("kv/put", key=encode(key), value=encode(value))
        self.cluster.expected[key] = value
        return answer["header"]["revision"]

    def change(self, value):
        """Make a record obsolete on each side of the copy's cursor, and compact."""
        for key in "large/0", f"large/{KEYS - 1}":
            revision = self.put(key, value)
            found = self.member.call("kv/range", key=encode(key))
            self.assertEqual(decode(found["kvs"][0]["value"]), value)
        self.member.call("kv/compaction", revision=revision, physical=True)

    def assert_sound(self):
        """It has every write, also after a start that checks the whole store."""
        self.cluster.verify()
        self.member.stop(signal.SIGKILL)
        self.cluster.start()
        self.assertFalse(os.path.exists(self.copy))
        self.assertNotIn("self-healing", self.member.log())

    def test_puts_gets_and_compactions_are_answered_meanwhile(self):
        answer = self.begin()
        self.change("first")
        self.change("second")
        self.assertNotIn(FINISHED, self.member.said())
        self.member.end_fault()
        answer.result()
        self.assertLess(int(self.member.status()["dbSize"]), KEYS * VALUE_BYTES)
        self.assert_sound()

    def test_a_second_request_gets_a_copy_of_its_own(self):
        first, second = self.begin(), self.request()
        self.cluster.delete(self.member, "large/")
        self.cluster.compact(self.member)
        self.member.end_fault()
        first.result()
        second.result()
        self.assertGreaterEqual(self.member.said().count(FINISHED), 2)
        self.assertLess(int(self.member.status()["dbSize"]), VALUE_BYTES)
        self.assert_sound()

    def test_updates_near_the_quota_raise_no_alarm(self):
        room = 14 * VALUE_BYTES
        self.member.flags.append(f"--quota-backend-bytes={KEYS * VALUE_BYTES + room}")
        answer, written = self.begin(), 0
        while not answer.done():
            for _ in range(4):
                revision = self.put(f"large/{written % KEYS}", large(KEYS + written))
                written += 1
            self.member.call("kv/compaction", revision=revision, physical=True)
        answer.result()
        self.assertGreater(written * VALUE_BYTES, room)
        self.member.end_fault()
        self.assertNotIn("NOSPACE", self.member.said())
        self.assertNotIn("alarms", self.member.call("maintenance/alarm"))
        self.assert_sound()

    def test_a_kill_or_a_stop_loses_only_the_copy(self):
        for how in signal.SIGKILL, signal.SIGTERM:
            answer = self.begin()
            self.change(how.name)
            self.put("only in the log", how.name)
            self.member.stop(how)
            self.assertNotIn(FINISHED, self.member.said())
            self.assertRaises(Refused, answer.result)
            self.assertEqual(os.path.exists(self.copy), how == signal.SIGKILL)
            self.cluster.start()
            self.assertFalse(os.path.exists(self.copy))
        self.assert_sound()


if __name__ == "__main__":
    unittest.main()
