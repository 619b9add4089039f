"""A start from the saved index serves what a scan would, and uses no file that it cannot trust."""
import json
import os
import re
import resource
import shutil
import signal
import subprocess
import time
import unittest

import log_damage
from fault_cluster import FAST, PATIENCE_S, PINTLE, Cluster, b64, value_of
from store_damage import (LOADED, PAGE, PROGRAMS, REBUILDING, SAVED_HEADS, SAVING_MEGABYTES,
                          SCRUBBING, commit, diverge, fill, flip_in_blocks, flip_in_file,
                          flip_in_heads, flip_in_value, metric, restart_from_saved_index,
                          saved_index, store, wait_said)

import releases  # fault_cluster has put it on the path

REJECTED = "read the whole store instead of the saved index"
OTHER_COMMIT = "does not describe the store's last commit"
NO_SOURCE = "no other copy can repair this damage"
SCRUBBED = "pintle_scrub_bytes_total"
ALL_KEYS = {"key": b64("\0"), "range_end": b64("\0")}
OWN_KEYS = {"key": b64("own/"), "range_end": b64("own0")}
LEASES = (7, 8, 9)


def call(member, path, **body):
    return member.cluster.wait_until(lambda: member.ask(path, body, PATIENCE_S), path)


def put(member, name, value="value", **more):
    answer = call(member, "kv/put", key=b64(f"own/{name}"), value=b64(value), **more)
    return int(answer["header"]["revision"])


def remove(member, name):
    return int(call(member, "kv/deleterange", key=b64(f"own/{name}"))["header"]["revision"])


def compact(member, revision):
    call(member, "kv/compaction", revision=revision, physical=True)


def view(member):
    """What clients can see. The hash stands for the values of the filling."""
    seen = {"keys": call(member, "kv/range", **ALL_KEYS, keys_only=True)["kvs"]}
    hashed = call(member, "maintenance/hashkv")
    seen["hash"] = hashed["hash"]
    first, last = max(1, int(hashed["compact_revision"])), int(hashed["header"]["revision"])
    for revision in {*range(first, min(first + 30, last)), *range(max(first, last - 30), last + 1)}:
        seen[revision] = call(member, "kv/range", **OWN_KEYS, revision=revision).get("kvs")
    for lease in call(member, "lease/leases").get("leases", []):
        answer = call(member, "lease/timetolive", ID=lease["ID"], keys=True)
        seen[f"lease {lease['ID']}"] = answer["grantedTTL"], sorted(answer.get("keys", []))
    return seen


def copy(source, target):
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


class Case(unittest.TestCase):
    def assert_view(self, member, expected):
        """assertEqual would take minutes to describe a difference between such long lists."""
        found = view(member)
        self.assertEqual([part for part in found | expected
                          if found.get(part) != expected.get(part)], [])

    def assert_rejected(self, member, reason):
        self.assertRegex(member.said(), f"{REJECTED}.*({reason})")
        self.assertNotIn(LOADED, member.said())


class SoleMember(Case):
    """Each test gets a copy of one directory, whose log is too short to rebuild the store."""

    @classmethod
    def setUpClass(cls):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.cluster.start()
        cls.member = member = cls.cluster.members[0]
        cls.cluster.write(5)
        cls.key = cls.cluster.acknowledged[0]
        for lease in LEASES:
            call(member, "lease/grant", ID=lease, TTL=3600)
        put(member, "compacted")
        put(member, "updated", "first")
        remove(member, "compacted")
        compacted = put(member, "updated", "second")
        for name in "stays", "moved", "freed", "deleted":
            put(member, name, lease=7)
        put(member, "revoked", lease=9)
        first_segment = log_damage.segment(member)
        fill(member, SAVING_MEGABYTES, 40_000)
        cls.cluster.wait_until(saved_index(member).exists, "a saved index")
        cls.cluster.wait_until(lambda: cls.cluster.put(member) and not first_segment.exists(),
                               "a shorter log")
        restart_from_saved_index(member)
        # The file has the versions above, and these changes outdate some of them.
        put(member, "moved", lease=8)
        put(member, "freed")
        remove(member, "deleted")
        call(member, "lease/revoke", ID=9)
        compact(member, compacted)
        cls.view = view(member)
        member.stop()
        cls.original = cls.cluster.root / "original"
        member.data_dir.rename(cls.original)

    def setUp(self):
        self.member.program = PINTLE
        self.addCleanup(self.member.kill)
        copy(self.original, self.member.data_dir)
        self.file = saved_index(self.member)

    def start(self, *flags):
        self.member.start(*flags)
        self.member.wait_ready()

    def test_a_copied_directory_starts_from_the_file_and_reads_few_records(self):
        self.start()
        line = json.loads(re.search(f".*{LOADED}.*", self.member.said())[0])
        self.assertLess(line["records-read"], line["records"] / 5)
        self.assert_view(self.member, self.view)
        self.assertEqual(self.view["lease 7"][1], [b64("own/stays")])
        call(self.member, "lease/revoke", ID=7)
        left = call(self.member, "kv/range", **OWN_KEYS)["kvs"]
        self.assertEqual([kv["key"] for kv in left],
                         [b64(f"own/{name}") for name in ("freed", "moved", "updated")])

    def test_a_stop_or_a_kill_after_changes_keeps_the_file_valid(self):
        member = self.member
        self.start()
        changes = (lambda: put(member, "stays", "only in the log", lease=8),
                   lambda: compact(member, remove(member, "updated")),
                   lambda: commit(member))
        for end in member.kill, member.stop:
            for change in changes:
                put(member, "updated", lease=7)
                change()
                expected = view(member)
                end()
                self.start()
                self.assertIn(LOADED, member.said())
                self.assert_view(member, expected)

    def test_the_last_release_and_this_one_use_each_others_file(self):
        member = self.member
        member.program = releases.program("pintle")
        self.start()
        self.assertIn(LOADED, member.said())
        self.assert_view(member, self.view)
        put(member, "stays", "by the last release", lease=8)
        compact(member, remove(member, "updated"))
        expected = view(member)
        member.stop()
        self.file.unlink()
        self.start()  # it saves a file of its own
        member.stop()
        member.program = PINTLE
        self.start()
        self.assertIn(LOADED, member.said())
        self.assert_view(member, expected)

    def test_a_restored_store_does_not_use_the_file_of_its_source(self):
        member, backup = self.member, self.cluster.root / "backup.db"
        self.start()
        subprocess.run([PROGRAMS / "pintlectl", "--endpoints", member.url, "snapshot", "save",
                        backup], check=True, capture_output=True)
        self.addCleanup(backup.unlink)
        member.stop()
        content = self.file.read_bytes()
        shutil.rmtree(member.data_dir)
        subprocess.run([PROGRAMS / "pintleutl", "snapshot", "restore", backup, "--data-dir",
                        member.data_dir, *member.identity()], check=True, capture_output=True)
        self.file.write_bytes(content)
        self.start()
        self.assert_rejected(member, OTHER_COMMIT)
        self.assert_view(member, self.view)

    def test_the_file_of_a_twin_directory_is_not_used(self):
        member, files = self.member, []
        for name in "twin-a", "twin-b":  # equal lengths make equal sizes
            copy(self.original, member.data_dir)
            self.file.unlink()
            self.start()
            put(member, name)
            expected = view(member)
            member.stop()
            self.file.unlink()
            self.start()  # the new file has that key
            member.stop()
            files.append(self.file.read_bytes())
        self.assertEqual(len(files[0]), len(files[1]))
        self.file.write_bytes(files[0])
        self.start()
        self.assert_rejected(member, OTHER_COMMIT)
        self.assert_view(member, expected)

    def test_a_damaged_file_costs_only_a_scan(self):
        member, file = self.member, self.file
        for damage, reason in (
                (lambda _: flip_in_file(file, file.stat().st_size - 1), "checksum|malformed"),
                (flip_in_blocks, "checksum|malformed|too long"),
                (flip_in_heads, OTHER_COMMIT),
                (lambda _: os.truncate(file, file.stat().st_size - 1), "cut off"),
                (lambda _: os.truncate(file, SAVED_HEADS * PAGE), "cut off"),
                (lambda _: os.truncate(file, 0), OTHER_COMMIT)):
            damage(member)
            self.start()
            self.assert_rejected(member, reason)
            self.assertNotIn("self-healing", member.said())
            self.assert_view(member, self.view)
            member.stop()

    def test_a_member_without_scrubs_checks_everything_at_its_start(self):
        self.start("--scrub-interval=0")
        self.assertNotIn(LOADED, self.member.said())
        self.assert_view(self.member, self.view)

    def test_the_start_after_a_crash_report_checks_everything(self):
        member = self.member
        self.start()
        member.process.stop(signal.SIGQUIT, good=None)  # it ends the process with a report
        report = member.data_dir / "member/crash-reports.txt"
        self.assertIn("SIGQUIT", report.read_text())
        report.rename(self.cluster.root / report.name)
        copy(self.original, member.data_dir)  # the file is valid again
        (self.cluster.root / report.name).rename(report)
        self.start()
        self.assertNotIn(LOADED, member.said())
        self.assert_view(member, self.view)
        self.cluster.wait_until(lambda: time.time() > report.stat().st_mtime + 1.1, "a later time")
        put(member, "later")
        restart_from_saved_index(member)

    def test_a_damaged_value_is_not_served_and_ends_the_file(self):
        member = self.member
        flip_in_value(member, self.key)
        self.start()
        self.assertIn(LOADED, member.said())
        self.assertIsNone(member.ask("kv/range", {"key": b64(self.key)}, PATIENCE_S))
        wait_said(member, NO_SOURCE)
        member.stop()
        self.assertFalse(self.file.exists())
        member.start()
        self.assertEqual(member.wait_exit(), 1)
        self.assertIn("restore a snapshot", member.said())

    def passes_before_damage(self):
        """Damage the first record, and count the scrubs that end well before one finds it."""
        flip_in_value(self.member, self.key)
        self.start(*SCRUBBING)
        self.assertIn(LOADED, self.member.said())
        wait_said(self.member, NO_SOURCE)
        self.assertFalse(self.file.exists())
        return metric(self.member, "pintle_scrub_passes_total")

    def test_the_first_scrub_finds_damage_that_the_start_has_skipped(self):
        self.assertEqual(self.passes_before_damage(), 0)

    def test_a_scrub_keeps_its_limit_and_goes_on_after_a_kill(self):
        member, rate, step_bytes = self.member, 6_000_000, 500_000
        begun = time.monotonic()
        self.start("--scrub-interval=100ms", f"--scrub-bytes-per-second={rate}")
        self.cluster.wait_until(lambda: metric(member, SCRUBBED) > 2 * rate, "two seconds' bytes")
        before = self.file.read_bytes()
        self.cluster.wait_until(lambda: self.file.read_bytes() != before, "the scrub's place")
        self.assertLess(metric(member, SCRUBBED), rate * (time.monotonic() - begun) + step_bytes)
        member.kill()
        self.assertEqual(self.passes_before_damage(), 1)

    def test_a_limit_below_the_default_pace_of_an_hour_is_kept(self):
        member = self.member
        self.start("--scrub-interval=100ms", "--scrub-bytes-per-second=1")
        self.cluster.wait_until(lambda: metric(member, SCRUBBED), "the first step")
        time.sleep(0.5)
        first_step = metric(member, SCRUBBED)
        pause_s = first_step / (store(member).stat().st_size / 3600)
        time.sleep(pause_s * 1.2)
        self.assertEqual(metric(member, SCRUBBED), first_step)

    def test_an_idle_member_does_not_write_the_file(self):
        member = self.member
        self.start()
        compact(member, put(member, "last"))  # that commits all that is pending
        time.sleep(1.5)  # the entry of the compaction may be committed a second later
        before = self.file.stat()
        self.assertEqual(len(view(member)["keys"]), len(self.view["keys"]) + 1)
        time.sleep(2.5)
        after = self.file.stat()
        self.assertEqual((after.st_ino, after.st_mtime_ns), (before.st_ino, before.st_mtime_ns))

    def test_a_file_that_cannot_be_written_stops_nothing(self):
        member, expected = self.member, self.view
        # Without that capability root, too, must obey a file's mode.
        prefix = ["setpriv", "--bounding-set=-dac_override"] if os.getuid() == 0 else []
        for obstruct in (lambda: self.file.chmod(0o400),
                         lambda: (self.file.unlink(), self.file.mkdir()),
                         lambda: (self.file.rmdir(), self.file.with_suffix(".new").mkdir())):
            obstruct()
            member.launch(prefix=prefix).wait_ready()
            self.assertNotIn(LOADED, member.said())
            self.assert_view(member, expected)
            compact(member, put(member, "updated"))
            expected = view(member)
            member.stop()
            self.assertNotIn("self-healing", member.said())
        self.assertIn("failed to save the index", member.said())


class ThreeMembers(Case):
    """The tests share a cluster, and each leaves it sound."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, (
            *FAST[:2], "--digest-interval=200ms",
            "--snapshot-catchup-entries=1", "--snapshot-count=50")))
        cls.cluster.start()
        cls.cluster.write(10)
        cls.key = cls.cluster.acknowledged[0]
        leader = cls.cluster.leader()
        call(leader, "lease/grant", ID=7, TTL=3600)
        put(leader, "leased", lease=7)
        fill(leader, SAVING_MEGABYTES, 40_000)
        cls.cluster.wait_whole()

    def setUp(self):
        self.leader = self.cluster.leader()
        self.victim = next(m for m in self.cluster.members if m is not self.leader)
        restart_from_saved_index(self.victim)

    def assert_sound(self):
        """The victim equals the leader, also after it has saved a new index and loaded that."""
        self.cluster.wait_whole()
        expected = view(self.leader)
        self.assert_view(self.victim, expected)
        restart_from_saved_index(self.victim)
        self.assert_view(self.victim, expected)
        self.cluster.check()

    def assert_rebuilt_without_the_file(self):
        wait_said(self.victim, REBUILDING)
        self.cluster.wait_whole()
        self.assertEqual(self.victim.said().count(LOADED), 1)
        self.assertLess(self.victim.said().index(LOADED), self.victim.said().index(REBUILDING))
        self.assert_sound()

    def test_the_file_from_before_a_snapshot_is_not_used(self):
        victim = self.victim
        victim.stop()
        before = saved_index(victim).read_bytes()
        compact(self.leader, remove(self.leader, "leased"))
        put(self.leader, "missed", "unreadable entry")
        self.cluster.write(120)
        # A leader with a large store sends a snapshot only if its log's files do not help.
        at = log_damage.segment(self.leader).read_bytes().index(b"unreadable entry")
        log_damage.poke(self.leader, at, b"U")
        victim.start()
        wait_said(victim, "applying snapshot")
        log_damage.poke(self.leader, at, b"u")
        self.assert_sound()
        victim.kill()
        saved_index(victim).write_bytes(before)
        victim.start()
        self.cluster.wait_whole()
        self.assert_rejected(victim, OTHER_COMMIT)
        self.assert_view(victim, view(self.leader))

    def test_a_diverged_member_scans_before_and_after_its_resync(self):
        diverge(self.victim, self.key)
        self.assert_rejected(self.victim, OTHER_COMMIT)
        self.assertIn("fetched 1 of 1024 buckets", self.victim.said())
        self.assert_sound()

    def test_a_read_of_a_damaged_value_heals_the_member(self):
        victim = self.victim
        victim.stop()
        flip_in_value(victim, self.key)
        victim.start()
        self.cluster.wait_whole()
        self.assertNotIn("self-healing", victim.said())
        answer = call(victim, "kv/range", key=b64(self.key))
        self.assertEqual(answer["kvs"][0]["value"], value_of(self.key))
        self.assert_rebuilt_without_the_file()

    def test_the_scrub_heals_damage_that_nothing_reads(self):
        self.victim.stop()
        flip_in_value(self.victim, self.key)
        self.victim.start(*SCRUBBING)
        wait_said(self.victim, "scrub: bucket key")
        self.assert_rebuilt_without_the_file()

    def test_the_initial_check_does_not_vouch_for_records_that_it_has_not_read(self):
        self.victim.stop()
        flip_in_value(self.victim, self.key)
        self.victim.start("--feature-gates=InitialCorruptCheck=true", "--scrub-bytes-per-second=0")
        wait_said(self.victim, "scrub: bucket key")
        before_the_scrub = self.victim.said().partition("scrub: bucket key")[0]
        self.assertIn("compared only the saved digest", before_the_scrub)
        self.assertNotIn("no corruption", before_the_scrub)
        self.assert_rebuilt_without_the_file()


if __name__ == "__main__":
    unittest.main()
