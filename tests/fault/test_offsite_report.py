"""Real members and a real bucket: what they report, what they refuse, and what they keep.

offsite-sim judges the same rules under random faults. PINTLE_SOAK=1 adds the slow cases.
"""
import json
import re
import subprocess
import unittest

import test_offsite
from test_offsite import LAG, PINTLE, SOAK, Case, FaultyProxy, age_keygen, error_reply, metric

import releases

setUpModule = test_offsite.setUpModule
OFTEN = "--snapshot-schedule=1s"


def gauge(member, name):
    return metric(member, re.escape(f"pintle_backup_offsite_{name}"))


class OneMember(Case):
    def wait_span_end(self, revision):
        self.cluster.wait_until(lambda: gauge(self.member, "span_end_revision") == revision,
                                "the span")

    def test_an_upload_that_is_not_listed_does_not_count(self):
        proxy = self.enterContext(FaultyProxy(self.s3))
        self.start(self.member, via=proxy)
        self.wait_span_end(before := self.put())
        proxy.fault = lambda r: r.command == "PUT" and error_reply(412, "PreconditionFailed")
        after = self.put()
        self.cluster.wait_until(lambda: gauge(self.member, "failures_total") > 1, "failures")
        self.assertEqual(gauge(self.member, "span_end_revision"), before)
        self.assertGreater(metric(self.member, LAG), 0)
        proxy.fault = None
        self.wait_span_end(after)

    def test_a_cut_snapshot_is_replaced(self):
        self.start(self.member)
        self.wait_span_end(self.put())
        last = self.put()
        self.member.stop()
        for name in self.names("snapshots"):
            self.s3.put(name, self.s3.get(name)[:-1])
        self.start(self.member)
        self.cluster.leader()
        self.wait_span_end(last)
        first = int(gauge(self.member, "span_start_revision"))
        self.assertEqual(self.verify("--to-revision", first)["revision"], first)
        self.assertEqual(self.verify()["revision"], last)

    def test_a_restored_cluster_uploads_in_the_clear_only_when_told_to(self):
        identity, recipient = age_keygen(self.root)
        both = f"{recipient},{age_keygen(self.root, 'other')[1]}"
        self.start(self.member, f"--snapshot-recipients={both}")
        self.wait_span_end(self.put())
        self.member.stop()

        def plain():
            return [name for name in self.names() if name.endswith(".zst")]
        flags = OFTEN, f"--snapshot-url={self.url}"
        restored = self.restore("--identity", identity).launch(*flags, environment=self.s3.env())
        self.cluster.wait_until(lambda: restored.said().count("saved scheduled") > 3
                                and "uploads nothing" in restored.said(), "the refusal")
        restored.stop()
        self.assertEqual(plain(), [])
        restored.launch(*flags, "--snapshot-unencrypted", environment=self.s3.env())
        self.cluster.wait_until(plain, "a plain upload")

    def test_a_span_outlasts_the_count_and_a_lower_one_frees_a_full_bucket(self):
        proxy = self.enterContext(FaultyProxy(self.s3))
        flags = OFTEN, "--snapshot-retention=1"
        self.start(self.member, *flags, "--snapshot-bucket-retention=1d12h", via=proxy)
        self.wait_span_end(first := self.put())
        self.cluster.wait_until(lambda: self.put() and self.member.said().count(
            "uploaded a backup") > len(self.names("snapshots")), "thinning")
        self.member.stop()
        self.assertEqual(self.verify("--to-revision", first)["revision"], first)
        proxy.fault = lambda r: r.command == "PUT" and error_reply(403, "QuotaExceeded")
        oldest = self.names("snapshots")[0]
        self.start(self.member, *flags, via=proxy)
        self.cluster.wait_until(lambda: oldest not in self.names(), "the retention")
        self.assertGreater(self.verify()["revision"], first)

    def test_wrong_durations_end_the_start(self):
        for flag, value in [("retention", "7"), ("retention", "-1h"), ("retention", "1 week"),
                            ("interval", "0"), ("interval", "1d")]:
            self.start(self.member, f"--snapshot-bucket-{flag}={value}")
            self.assertNotEqual(self.member.wait_exit(), 0)
            self.assertIn(f"--snapshot-bucket-{flag} takes a duration", self.member.said())


class Upgrade(Case):
    size = 3

    def test_two_releases_share_a_bucket_and_both_restore_it(self):
        cluster = self.cluster
        identity, recipient = age_keygen(self.root)
        flags = ("--snapshot-schedule=5s", "--snapshot-retention=100",
                 f"--snapshot-recipients={recipient}")
        old_tool = releases.program("pintleutl")
        for member in cluster.members:
            member.program = releases.program("pintle")
            self.start(member, *flags)
        revisions, moments = [], []

        def write_at(leader):
            cluster.wait_whole()
            cluster.move_leader(leader)
            revisions.append(self.put())
            self.wait_uploaded(revisions[-1])
            moments.append(test_offsite.now())
            self.wait_uploaded(self.put())
        self.wait_uploaded(self.put())
        for member in cluster.members:
            write_at(member)
            member.stop()
            member.program = PINTLE
            self.start(member, *flags)
            write_at(member)
        for member in cluster.members:
            cluster.wait_until(lambda m=member: gauge(m, "span_end_revision") > revisions[-1],
                               "the span")
            self.assertLessEqual(gauge(member, "span_start_revision"), revisions[0])
        targets = [f"--to-revision={r}" for r in revisions] + [f"--to-time={m}" for m in moments]
        for revision, target in zip(revisions * 2, targets):
            words = ["--identity", str(identity), target]
            old = subprocess.check_output(
                [old_tool, "snapshot", "verify", self.url, "-w", "json", *words], env=self.s3.env())
            expected = test_offsite.hash_of(self.member, revision)
            self.assertEqual((json.loads(old)["hash"], self.verify(*words)["hash"]),
                             (expected, expected))


if not SOAK:
    del Upgrade

if __name__ == "__main__":
    unittest.main()
