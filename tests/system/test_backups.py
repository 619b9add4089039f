"""Which backups the retention removes, how far a restore gets, and the tools on real volumes.

As root, the file runs in a mount namespace of its own, and small volumes are tmpfs.
"""
import base64
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))
from fault_cluster import PINTLE, Cluster, b64  # noqa: E402
from fixtures.backups import overdue_schedule  # noqa: E402

INSIDE = "PINTLE_TEST_OWN_MOUNTS"
NEVER = "--snapshot-schedule=0 3 29 2 *"
OFTEN = "--snapshot-schedule=1s"
ARCHIVING = (NEVER, "--snapshot-archive-log")
LABEL_BYTES = 64
MIB = 1 << 20
USER = 12345
needs_mounts = unittest.skipUnless(INSIDE in os.environ, "needs root and mount namespaces")


def log_of(snapshot):
    return snapshot.with_name(snapshot.name.replace(".db.zst", ".log.zst"))


def cut(path, length):
    path.write_bytes(path.read_bytes()[:length])


def flip(path, at):
    content = bytearray(path.read_bytes())
    content[at] ^= 1
    path.write_bytes(content)


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1))
        self.member = self.cluster.members[0]
        self.folder = self.cluster.root / "backups"

    def tool(self, *words, code=0):
        done = subprocess.run([f"{PINTLE}utl", *map(str, words)], text=True, timeout=120,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertNotIn("Sanitizer", done.stdout)
        return done.stdout

    def start(self, *flags):
        self.member.start(f"--snapshot-dir={self.folder}", *flags)
        self.cluster.wait_until(self.revision, "a read")

    def revision(self):
        answer = self.member.ask("kv/range", {"key": b64("k")}, timeout=60)
        return answer and int(answer["header"]["revision"])

    def put(self, count, value="dg=="):
        for i in range(count):
            self.assertTrue(self.member.ask("kv/put", {"key": b64(f"k{i}"), "value": value}, 60))

    def saved(self):
        """The backups of this run, oldest first."""
        found = re.findall(r'saved scheduled backup","path":"([^"]+)', self.member.said())
        return [pathlib.Path(path) for path in found]

    def wait_saved(self, count=1):
        return self.cluster.wait_until(lambda: self.saved()[count - 1:], "backups")[0]

    def overdue(self):
        return overdue_schedule(self.folder), "--snapshot-archive-log"

    def session(self, puts=0, retention=0):
        """Start, get one backup, write into its log, and stop. Returns the backup."""
        self.start(*self.overdue(), f"--snapshot-retention={retention}")
        backup = self.wait_saved()
        self.put(puts)
        self.member.stop()
        return backup

    def kept(self):
        return set(self.folder.glob("*.db.zst"))

    def restore(self, snapshot, *flags, code=0):
        member = self.member
        shutil.rmtree(member.data_dir / "member", ignore_errors=True)
        return self.tool("snapshot", "restore", snapshot, "--data-dir", member.data_dir, *flags,
                         "--name=m0", f"--initial-cluster=m0={member.peer_url}",
                         f"--initial-advertise-peer-urls={member.peer_url}", code=code)

    def mount(self, path, megabytes):
        path.mkdir(exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", path],
                       check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", path], check=True)
        (path / "lost+found").mkdir()

    def as_released(self, snapshot):
        """Earlier releases wrote no labels."""
        cut(snapshot, -LABEL_BYTES)
        log_of(snapshot).write_bytes(log_of(snapshot).read_bytes()[LABEL_BYTES:])


class Retention(Case):
    def test_an_empty_store_keeps_the_old_backups_even_beyond_their_revision(self):
        old = {self.session(puts=3), self.session(puts=3)}
        self.as_released(min(old))
        shutil.rmtree(self.member.data_dir)
        self.session(puts=20, retention=1)
        self.assertIn("later revisions than the store", self.member.said())
        newest = self.session(retention=1)
        self.assertIn("backups of another history", self.member.said())
        self.assertEqual(self.kept(), old | {newest})

    def test_a_restored_store_keeps_the_backups_of_its_predecessor(self):
        old = [self.session(puts=3) for _ in range(3)]
        self.restore(old[1])
        self.session(puts=20, retention=1)
        newest = self.session(retention=1)
        self.assertEqual(self.kept(), {*old, newest})

    def test_a_store_that_went_back_in_time_keeps_the_backups_that_it_lost(self):
        first = self.session()
        image = shutil.copytree(self.member.data_dir, self.cluster.root / "image", symlinks=True)
        self.start(*ARCHIVING)
        self.put(5, value=b64("lost"))
        self.member.stop()
        lost = self.session()
        shutil.rmtree(self.member.data_dir)
        image.rename(self.member.data_dir)
        passed = self.session(puts=20, retention=1)
        self.session(retention=1)
        self.assertEqual((lost.exists(), passed.exists(), log_of(first).exists()),
                         (True, False, True))

    def test_backups_without_a_label_go_only_if_the_store_descends_from_them(self):
        self.session(puts=3)
        ancestor = self.session(puts=3)
        self.as_released(ancestor)
        compacted = self.session(puts=3)
        self.session(retention=1)
        self.assertFalse(ancestor.exists() or compacted.exists())
        self.start(*self.overdue())
        compacted = self.wait_saved()
        self.put(3)
        self.assertTrue(self.member.ask("kv/compaction", {"revision": self.revision()}, 60))
        self.member.stop()
        self.as_released(compacted)
        newest = self.session(retention=1)
        self.assertIn("may be of another history", self.member.said())
        self.assertEqual(self.kept(), {compacted, newest})

    def test_damaged_backups_do_not_count(self):
        good, altered, truncated, empty = (self.session(puts=1) for _ in range(4))
        flip(altered, 100)
        cut(truncated, 200)
        cut(empty, 0)
        newest = self.session(retention=2)
        self.assertEqual(self.member.said().count("a backup is damaged"), 2)
        self.assertLessEqual({good, newest}, self.kept())

    def test_large_unread_backups_are_left_to_the_scrub_and_pruned_after_it(self):
        self.start()
        self.put(1, base64.b64encode(os.urandom(200_000)).decode())
        self.member.stop()
        old = [self.session() for _ in range(3)]
        self.start(*self.overdue(), "--snapshot-retention=2", "--scrub-bytes-per-second=150000")
        newest = self.wait_saved()
        self.assertEqual(self.kept(), {*old, newest})
        self.cluster.wait_until(lambda: self.kept() == {old[-1], newest}, "the removal")

    def fail_to_open(self, path):
        """Lets the member's attempts to open the file fail, until the returned process ends."""
        failing = self.enterContext(subprocess.Popen(
            ["strace", "-qq", "-f", "-o", os.devnull, "-p", str(self.member.process.pid),
             "-P", path, "-e", "trace=openat", "-e", "inject=openat:error=EIO"]))
        self.addCleanup(failing.kill)
        return failing

    def wait_usable(self, count):
        line = f"\npintle_backup_local_snapshots {count}\n"
        self.cluster.wait_until(lambda: line in self.member.fetch("/metrics"), f"{count} backups")

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("strace"), "needs root and strace")
    def test_a_snapshot_that_the_scrub_cannot_open_does_not_count_until_it_opens_again(self):
        old, _ = self.session(), self.session()
        self.start(*ARCHIVING, "--scrub-interval=50ms")
        self.wait_usable(2)
        failing = self.fail_to_open(old)
        warning = f'cannot open a backup to check it","error":"open {old}: input/output error'
        self.cluster.wait_until(lambda: warning in self.member.said(), "a warning")
        self.wait_usable(1)
        failing.terminate()
        self.wait_usable(2)

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("strace"), "needs root and strace")
    def test_a_log_that_the_scrub_cannot_open_is_reported_and_a_missing_one_is_not(self):
        without_log, old, _ = (self.session(puts=1) for _ in range(3))
        log_of(without_log).unlink()
        self.start(*ARCHIVING, "--scrub-interval=50ms")
        self.wait_usable(3)
        self.fail_to_open(log_of(old))
        reported = self.cluster.wait_until(
            lambda: re.findall(r'read to its end","path":"([^"]+)', self.member.said()), "a report")
        self.assertEqual(reported, [str(log_of(old))])

    def test_the_order_does_not_depend_on_the_clock(self):
        first = self.session()
        for path in first, log_of(first):
            path.rename(path.with_name(path.name.replace("m0-2", "m0-3")))
        later = {self.session(retention=2), self.session(retention=2)}
        self.assertEqual(self.kept(), later)

    def test_clusters_with_one_member_name_share_a_folder(self):
        other = self.enterContext(Cluster(1))
        flags = (OFTEN, "--snapshot-retention=1", f"--snapshot-dir={self.folder}")
        other.members[0].start(*flags)
        self.start(*flags)
        self.wait_saved(2)
        other.wait_until(lambda: other.members[0].said().count("saved sched") >= 2, "backups")
        self.member.stop()
        other.members[0].stop()
        shown = [self.tool("snapshot", "status", "-w=fields", path) for path in self.kept()]
        histories = [re.search(r'"History" : (\w+)', text)[1] for text in shown]
        self.assertEqual((len(histories), len(set(histories))), (2, 2))

    @needs_mounts
    def test_a_short_disk_costs_the_oldest_backups_but_only_if_that_makes_room(self):
        self.mount(self.folder, 64 + 1 + 7)  # the member's reserve, a frame, and three backups
        self.start()
        self.put(4, value=base64.b64encode(os.urandom(MIB // 2)).decode())
        self.member.stop()
        backups = [self.session(retention=9) for _ in range(4)]
        self.assertIn("removed a backup early", self.member.said())
        self.assertEqual(self.kept(), set(backups[1:]))
        (self.folder / "filler").write_bytes(bytes(5 * MIB))
        self.start(*self.overdue())
        self.cluster.wait_until(lambda: "are needed" in self.member.said(), "a failure")
        self.assertEqual(self.kept(), set(backups[1:]))

    @needs_mounts
    def test_an_unconfirmed_backup_gets_no_room_from_confirmed_ones(self):
        self.mount(self.folder, 64 + 1 + 7)
        self.start()
        self.put(4, value=base64.b64encode(os.urandom(MIB // 2)).decode())
        self.member.stop()
        backups = {self.session(retention=9) for _ in range(3)}
        self.start()
        self.member.ask("cluster/member/add", {"peerURLs": ["http://127.0.0.1:1"]}, 60)
        self.member.stop()
        self.member.start(f"--snapshot-dir={self.folder}", *self.overdue())
        self.cluster.wait_until(lambda: "are needed" in self.member.said(), "a failure")
        self.assertEqual(self.kept(), backups)


class Archive(Case):
    """The archived log follows the write-ahead log."""

    def reaches(self, backup, revision):
        """Whether a copy can be restored at that revision now."""
        copy = self.cluster.root / "copy"
        shutil.rmtree(copy, ignore_errors=True)
        return subprocess.run([f"{PINTLE}utl", "snapshot", "restore", backup, "--data-dir", copy,
                               f"--to-revision={revision}"], capture_output=True).returncode == 0

    def wait_archived(self, backup):
        revision = self.revision()
        self.cluster.wait_until(lambda: self.reaches(backup, revision), "the archive")

    def test_restarts_and_kills_leave_no_gap_and_save_no_snapshot(self):
        self.start(*ARCHIVING)
        backup = self.wait_saved()
        for end in (self.member.stop, self.member.kill) * 2:
            self.put(3)
            end()
            self.start(*ARCHIVING)
        self.wait_archived(backup)
        self.assertEqual(self.kept(), {backup})

    def test_a_log_that_is_ahead_of_a_reset_disk_is_kept_and_not_continued(self):
        backup = self.session()
        image = shutil.copytree(self.member.data_dir, self.cluster.root / "image", symlinks=True)
        for n_lost, n_new in (9, 0), (1, 9):  # the store ends before the log's end, and beyond it
            shutil.rmtree(self.folder.with_name("kept"), ignore_errors=True)
            shutil.copytree(self.folder, self.folder.with_name("kept"))
            self.start(*ARCHIVING)
            self.put(n_lost, value=b64("lost"))
            self.member.stop()
            lost = log_of(backup).read_bytes()
            shutil.rmtree(self.member.data_dir)
            shutil.copytree(image, self.member.data_dir, symlinks=True)
            self.start()
            self.put(n_new)
            self.member.stop()
            self.start(*ARCHIVING)
            self.wait_saved()
            self.assertIn("is not the archived one", self.member.said())
            self.member.stop()
            self.assertEqual(log_of(backup).read_bytes(), lost)
            for path in self.member.data_dir, self.folder:
                shutil.rmtree(path)
            shutil.copytree(image, self.member.data_dir, symlinks=True)
            self.folder.with_name("kept").rename(self.folder)

    def test_a_snapshot_without_a_quorum_does_not_join_a_reset_store_to_the_old_log(self):
        self.cluster = self.enterContext(Cluster(3))
        self.member, *others = self.cluster.members

        def start(*flags):
            for member in others:
                member.start()
            self.start(*flags)

        def stop():
            for member in self.cluster.members:
                member.stop()

        start(*ARCHIVING)
        backup = self.wait_saved()
        self.cluster.wait_whole()
        stop()
        for member in self.cluster.members:
            shutil.copytree(member.data_dir, f"{member.data_dir}.image", symlinks=True)
        start(*ARCHIVING)
        self.put(20, value=b64("lost"))
        self.wait_archived(backup)
        stop()
        # The directories stay, as in the image of a disk. A member would notice new ones.
        for member in self.cluster.members:
            for path in [path for path in member.data_dir.rglob("*") if path.is_file()]:
                path.unlink()
            shutil.copytree(f"{member.data_dir}.image", member.data_dir, dirs_exist_ok=True)
        self.member.start(f"--snapshot-dir={self.folder}", OFTEN, "--snapshot-archive-log")
        self.cluster.wait_until(lambda: self.member.said().count("no quorum has confirmed") > 1,
                                "two attempts without a quorum")
        self.assertEqual(self.kept(), {backup})
        for member in others:
            member.start()
        self.wait_saved()
        self.assertIn("is not the archived one", self.member.said())

    def test_an_extra_backup_stays_until_it_is_older_than_the_scheduled_ones(self):
        first, scheduled = self.session(retention=1), self.session(retention=1)
        extra = set()
        for _ in range(3):
            cut(log_of(max(self.kept())), 0)
            self.start(*ARCHIVING, "--snapshot-retention=1")
            extra.add(self.wait_saved())
            self.member.stop()
        self.assertEqual((first.exists(), self.kept()), (False, {scheduled, *extra}))
        newest = self.session(retention=1)
        self.assertEqual(self.kept(), {newest})

    @needs_mounts
    def test_a_disk_that_was_full_for_a_while_leaves_no_gap(self):
        self.mount(self.folder, 80)
        self.start(*ARCHIVING)
        backup = self.wait_saved()
        (self.folder / "filler").write_bytes(bytes(20 * MIB))
        self.put(5)
        self.cluster.wait_until(lambda: "is full" in self.member.said(), "a failure")
        (self.folder / "filler").unlink()
        self.cluster.wait_until(lambda: self.reaches(backup, 3), "the archive")

    @needs_mounts
    def test_the_oldest_logs_go_near_the_budget_and_the_scheduled_snapshot_stays(self):
        self.mount(self.folder, 64 + 100)
        self.session()
        self.start(*self.overdue(), "--snapshot-retention=5")
        scheduled = self.wait_saved()
        for i in range(150):
            self.put(1, base64.b64encode(os.urandom(MIB)).decode())
            self.assertTrue(self.member.ask("kv/compaction", {"revision": i + 2}, 60))
        self.cluster.wait_until(lambda: not log_of(scheduled).exists(), "a removal")
        self.wait_archived(self.wait_saved(3))
        self.assertTrue(scheduled.exists())
        self.assertNotRegex(self.member.said(), "backup failed|has a gap")


class Schedule(Case):
    DAILY = "--snapshot-schedule=0 3 * * *"

    def test_a_backup_that_fell_due_during_a_stop_is_made_up_once(self):
        self.start(self.DAILY)
        note = self.member.data_dir / "member/snap/BACKUP-SERIES"
        self.cluster.wait_until(note.exists, "a series")
        self.member.stop()
        os.utime(note, (1, 1))  # the schedule began long ago, and there is no backup
        self.start(self.DAILY)
        first = self.wait_saved()
        self.member.stop()
        first.rename(first.with_name(first.name.replace("m0-2", "m0-1")))
        self.start(self.DAILY)
        self.assertRegex(self.wait_saved().name, r"Z\.db\.zst")
        self.member.stop()
        self.start(self.DAILY, "--snapshot-archive-log")
        self.assertIn("-extra", self.wait_saved().name)

    def test_a_hung_backup_is_reported_while_the_member_serves(self):
        self.start(OFTEN)
        self.wait_saved()
        self.assertIn("\npintle_backup_failing 0\n", self.member.fetch("/metrics"))
        self.member.stop()
        note = self.member.data_dir / "member/snap/BACKUP-SERIES"
        note.unlink()
        os.mkfifo(note)  # opening it never ends
        self.start(OFTEN)
        self.cluster.wait_until(lambda: "it has hung" in self.member.said(), "a report")
        self.assertIn("pintle_backup_failures_total 1", self.member.fetch("/metrics"))
        self.assertIn("\npintle_backup_failing 1\n", self.member.fetch("/metrics"))
        self.put(1)

    @unittest.skipUnless(os.geteuid() == 0 and shutil.which("strace"), "needs root and strace")
    def test_a_store_that_is_slow_to_walk_neither_counts_as_hung_nor_delays_a_stop(self):
        self.start("--compress-values")
        for batch in range(400):
            puts = [{"requestPut": {"key": b64(f"{batch}/{i}"),
                                    "value": b64(os.urandom(400).hex())}} for i in range(100)]
            self.assertTrue(self.member.ask("kv/txn", {"success": puts}, 60))
        self.member.stop()
        self.start("--compress-values", "--snapshot-schedule=3s")
        thread, = (path.parent.name for path in
                   pathlib.Path(f"/proc/{self.member.process.pid}/task").glob("*/comm")
                   if path.read_text() == "backup\n")
        # The walk asks the kernel which pages are in memory, and strace delays each such call.
        trace = self.cluster.root / "trace"
        slowing = self.enterContext(subprocess.Popen(
            ["strace", "-qq", "-f", "-o", trace, "-p", thread, "-e", "trace=mincore",
             "-e", "inject=mincore:delay_exit=5000"]))
        self.addCleanup(slowing.kill)
        # That takes 13 s, and a backup counts as hung after 10 s without progress.
        self.cluster.wait_until(lambda: trace.exists() and trace.read_text().count("\n") > 2600,
                                "a long walk")
        self.assertEqual([path.stat().st_size for path in self.folder.glob("*.db.part")], [0])
        self.assertNotIn("it has hung", self.member.said())
        n_calls = trace.read_text().count("\n")
        self.member.stop()
        self.assertLess(trace.read_text().count("\n"), n_calls + 1500)


@needs_mounts
class UndoLog(Case):
    FLAGS = NEVER, "--snapshot-undo-log"
    DISK_MIB = 300

    def setUp(self):
        super().setUp()
        self.mount(self.folder, self.DISK_MIB)

    def logs(self):
        return set(self.folder.glob("*.log.zst"))

    def put_noise(self, megabytes):
        for _ in range(megabytes):
            self.put(1, base64.b64encode(os.urandom(MIB)).decode())

    def put_logged(self, backup):
        size = log_of(backup).stat().st_size
        self.put_noise(1)
        self.cluster.wait_until(lambda: log_of(backup).stat().st_size > size + MIB, "the entry")

    def leave_free(self, megabytes):
        with open(self.folder / "filler", "wb") as file:
            room = shutil.disk_usage(self.folder).free
            os.posix_fallocate(file.fileno(), 0, room - megabytes * MIB)

    def assert_no_failure(self):
        self.assertIn("\npintle_backup_failures_total 0\n", self.member.fetch("/metrics"))

    def test_a_clean_restart_goes_on_in_the_same_log(self):
        for _ in range(3):
            self.start(*self.FLAGS)
            backup, = self.cluster.wait_until(self.kept, "a backup")
            self.put_logged(backup)
            self.member.stop()
        self.assertEqual(self.kept(), {backup})
        self.restore(backup, "--to-revision=4")

    def test_a_torn_log_is_mended(self):
        for _ in range(3):
            self.start(*self.FLAGS)
            backup, = self.cluster.wait_until(self.kept, "a backup")
            self.put(1)
            self.member.stop()
            cut(log_of(backup), -100)
        self.start(*self.FLAGS)
        self.member.stop()
        self.assertEqual(self.kept(), {backup})
        self.restore(backup, "--to-revision=4")

    def test_lost_logs_cost_three_snapshots_and_then_none(self):
        for _ in range(3):
            self.start(*self.FLAGS)
            backup = self.wait_saved()
            self.put_logged(backup)
            self.member.stop()
            cut(log_of(backup), 1)
        self.start(*self.FLAGS)
        self.put_noise(3)
        self.leave_free(150)
        self.cluster.wait_until(lambda: not self.logs(), "a later tick")
        self.assertEqual((self.saved(), self.kept()), ([], {backup}))

    def test_it_gives_way_without_a_failure_and_returns(self):
        promised = self.session(puts=1)
        self.start(*self.FLAGS)
        self.put_logged(self.wait_saved())
        self.leave_free(150)
        self.cluster.wait_until(lambda: "no room for a new" in self.member.said(), "a warning")
        self.assertEqual(self.logs(), {log_of(promised)})
        (self.folder / "filler").unlink()
        self.put_logged(self.wait_saved(2))
        self.assert_no_failure()

    def test_a_scheduled_backup_gets_the_room_of_the_log(self):
        self.start(*self.FLAGS)
        extra = self.wait_saved()
        for _ in range(6):
            self.put_logged(extra)
        self.member.stop()
        self.leave_free(67)
        self.start("--snapshot-schedule=2s", "--snapshot-undo-log")
        self.wait_saved()
        self.assertEqual(self.logs(), set())
        self.assertNotIn("backup failed", self.member.said().split("saved scheduled")[0])

    def test_the_last_snapshot_stays_even_if_its_room_would_be_enough(self):
        self.start()
        self.put_noise(6)
        self.member.stop()
        self.start(*self.FLAGS)
        extra = self.wait_saved()
        self.member.stop()
        self.leave_free(67)
        self.start("--snapshot-schedule=2s", "--snapshot-undo-log")
        self.cluster.wait_until(lambda: "backup failed" in self.member.said(), "a failure")
        self.assertEqual(self.kept(), {extra})

    def test_the_oldest_log_goes_when_the_logs_exceed_their_budget(self):
        def used_mib():
            return shutil.disk_usage(self.folder).used // MIB

        self.start(*self.FLAGS)
        first = self.wait_saved()
        while first.exists():  # the logs get half of the spare room, which is about 20 MiB here
            before = used_mib()
            self.put_noise(1)
            self.cluster.wait_until(lambda: used_mib() != before, "the entry")
        second = self.saved()[1]
        self.assertEqual([log_of(path).exists() for path in (first, second)], [False, True])
        self.assertNotIn("dropped the undo log", self.member.said())
        self.assert_no_failure()

    def test_switching_it_off_erases_no_promised_log(self):
        promised = self.session(puts=1)
        self.start(*self.FLAGS)
        self.wait_saved()
        self.member.stop()
        self.start(NEVER)
        self.cluster.wait_until(lambda: self.logs() == {log_of(promised)}, "a removal")

    def test_switching_it_off_spares_the_log_of_another_history(self):
        self.start(*self.FLAGS)
        earlier = self.wait_saved()
        self.put_logged(earlier)
        self.member.stop()
        shutil.rmtree(self.member.data_dir)
        self.start("--snapshot-schedule=2s")
        self.wait_saved()
        self.assertEqual(self.logs(), {log_of(earlier)})


class RollForward(Case):
    def reached(self, snapshot, wanted="latest"):
        said = self.restore(snapshot, f"--to-revision={wanted}")
        return int(re.search(r'applied the archived log.*"revision": ?(\d+)', said)[1])

    def test_it_goes_on_through_restarts_and_past_damage(self):
        first, second, third = (self.session(puts=3) for _ in range(3))
        self.assertEqual([self.reached(first, n) for n in (3, 4, 6, 9, "latest")], [3, 4, 6, 9, 10])
        cut(third, 200)  # its log continues the second's
        self.assertEqual(self.reached(first), 10)
        cut(log_of(first), 0)
        self.assertEqual(self.reached(first), 10)
        said = self.restore(first, "--to-revision=3", code=1)
        self.assertRegex(said, rf"revisions 1 to 1, short of {third.name}: .*gap up to revision 4")
        self.assertIn(second.name, said)
        cut(log_of(second), LABEL_BYTES)
        said = self.restore(first, "--to-revision=latest", code=1)
        self.assertRegex(said, rf"revisions 1 to 4, short of {third.name}: .*no log leads past")

    def test_the_end_of_the_last_log_is_judged(self):
        other = log_of(self.session()).read_bytes()
        backup = self.session(puts=3)
        log = log_of(backup)
        whole = log.read_bytes()
        for content, reaches_end in ((whole + bytes(4096), True), (whole[:-20], False),
                                     (whole[:-20] + bytes(4096), False)):
            log.write_bytes(content)
            self.assertEqual(self.reached(backup) == 4, reaches_end)
            self.assertIn("cut short", self.restore(backup, "--to-revision=latest"))
        for content, complaint in ((b"", "truncated"), (other, "another backup"),
                                   (whole + bytes(64) + whole, "frame at byte")):
            log.write_bytes(content)
            self.assertIn(complaint, self.restore(backup, "--to-revision=latest", code=1))
            self.assertIn(complaint, self.tool("check", log, code=1))

    def test_check_takes_the_directory_of_backups(self):
        backup = self.session(puts=3)
        self.assertIn(backup.name, self.tool("check", backup.parent))
        backup.write_bytes(backup.read_bytes()[:-20])
        self.assertIn("FAILED", self.tool("check", backup.parent, code=1))

    def test_another_history_is_left_out(self):
        first = self.session(puts=3)
        shutil.rmtree(self.member.data_dir)
        self.session(puts=9)
        other = self.session(puts=9)
        self.assertEqual(self.reached(first), 4)
        self.assertIn(other.name, self.restore(first, "--to-revision=8", code=1))

    def test_backups_without_labels_are_followed_only_if_they_join_up(self):
        backups = [self.session(puts=3) for _ in range(3)]
        for backup in backups:
            self.as_released(backup)
        self.assertEqual(self.reached(backups[0]), 10)
        cut(log_of(backups[1]), 0)
        said = self.restore(backups[0], "--to-revision=latest", code=1)
        self.assertIn(f"revisions 1 to 4, short of {backups[2].name}", said)


class Tools(Case):
    @needs_mounts
    def test_a_restore_takes_fresh_volumes_and_keeps_their_owner(self):
        backup = self.session(puts=3)
        data, wal = self.member.data_dir, self.cluster.root / "wal"
        for volume in data, wal:
            self.mount(volume, 300)
            os.chown(volume, USER, USER)
        (data / "member.before").mkdir()
        self.restore(backup, "--to-revision=latest", "--wal-dir", wal)
        self.assertIn("exists", self.tool("snapshot", "restore", backup, "--wal-dir", wal,
                                          "--data-dir", self.cluster.root / "new", code=1))
        for command in ("defrag", "--data-dir"), ("hashkv",):
            (data / "member/snap/store.mdb-lock").unlink(missing_ok=True)
            self.tool(*command, data)
            made = [*data.glob("member/**/*"), *wal.glob("*.*")]
            self.assertEqual([path for path in made if path.lstat().st_uid != USER], [])
        self.start("--wal-dir", str(wal))
        self.assertEqual(self.revision(), 4)

    @needs_mounts
    def test_recover_does_not_blame_a_survivor_for_a_full_disk(self):
        self.mount(self.member.data_dir, 300)
        self.session(puts=3)
        filler = self.member.data_dir / "filler"
        room = shutil.disk_usage(self.member.data_dir).free
        for left in 0, 16384, 32768:
            with open(filler, "wb") as file:
                os.posix_fallocate(file.fileno(), 0, room - left)
            said = self.tool("recover", self.member.data_dir, code=1)
            self.assertIn("no room for a scratch copy", said)
            self.assertNotIn("unreadable", said)
        filler.unlink()
        self.tool("recover", self.member.data_dir)


if __name__ == "__main__":
    if INSIDE not in os.environ and os.geteuid() == 0 and subprocess.run(
            ["unshare", "-m", "true"], capture_output=True).returncode == 0:
        os.execvpe("unshare", ["unshare", "-m", sys.executable, *sys.argv],
                   {**os.environ, INSIDE: "1"})
    unittest.main()
