"""`pintle restore` and `pintle recover`, and what the other hosts do afterwards."""
import os
import pathlib
import re
import shutil
import struct
import subprocess
import time
import unittest

from case import BRIEFLY, QUICK, Case, set_phase
from fixtures import PINTLE, ROOT, Failure, Member, b64, wait_for, wait_to_pass
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen
from fixtures.store import READY
from fixtures.up import run

APPLY = "--apply"
PLANNED = "Nothing was changed"


def snapshots(host):
    return sorted(host.backups.glob("*.db.zst"))


def log_of(snapshot):
    return snapshot.with_name(snapshot.name.replace(".db.", ".log."))


def next_second():
    """Waits for the next whole second to begin, and returns it."""
    second = int(time.time()) + 1
    wait_for(lambda: time.time() > second)
    return time.strftime("%FT%TZ", time.gmtime(second))


def set_clock(host, ahead_s):
    library, offset = host.home.parent / "clock.so", host.home.parent / f"{host.name}.clock"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library,
                    f"{ROOT}/tests/kube/rigs/clock.c"], check=True)
    offset.write_bytes(struct.pack("q", ahead_s))
    host.environment = {"LD_PRELOAD": str(library), "PINTLE_TEST_CLOCK": str(offset),
                        "ASAN_OPTIONS": "verify_asan_link_order=0"}


class Restores(Case):
    def backed_up(self, names, *flags):
        """A cluster whose later writes are all in the archived logs."""
        hosts = self.cluster(names, *flags)
        for host in hosts:
            wait_for(lambda: list(host.backups.glob("*.log.zst")), "the first backup")
        return hosts

    def restore(self, host, *words, verb="restore"):
        """Returns the first revision."""
        host.launch(verb, *words, APPLY).wait_ready()
        self.assertIn("Authentication Status: true", host.ctl("auth", "status"))
        revision = host.json("get", "none")["header"]["revision"]
        self.assertIn(f"begins at revision {revision}.", host.said())
        return revision

    def plan(self, host, *words, verb="restore"):
        before = host.files()
        said = host.run(verb, *words)
        self.assertIn(PLANNED, said)
        self.assertEqual(host.files(), before)
        return said

    def stop(self, *hosts):
        for host in hosts:
            host.stop()

    def test_a_cluster_goes_back_to_a_revision_and_the_others_join_it(self):
        a, b, c = self.backed_up("abc")
        shop = self.application(a, "shop", "--prefix=/shop/")
        invitation, history, old_ids = a.invite(), self.history(a), self.ids(a)
        wanted = f"--to-revision={self.put(a, 'kept')}"
        last = self.put(a, "lost")
        a.stop()
        for flags in [], ["--gone=b,c"], ["--gone=b,c", APPLY]:
            self.refuses(a, "still answer: [bc], [bc]", "restore", wanted, *flags)
        self.refuses(a, "still answer", "restore", f"--gone=b,c,{b.url},{c.url}", APPLY)
        self.stop(b, c)
        self.refuses(a, "silent.*: c. .*--gone b,c", "restore", wanted, "--gone=b", APPLY)
        plan = self.plan(a, wanted, "--gone=b,c")
        for fact in f"revision {last - 1} of history {history}", shop.user, "only cut off", b.url:
            self.assertIn(fact, plan)
        store = a.files()["data/member/snap/store.mdb"]
        self.assertGreater(self.restore(a, wanted, "--gone=b,c"), last)
        self.assertEqual(a.files()[f"data/member.{history}/snap/store.mdb"], store)
        self.assertEqual((self.keys(a), list(self.ids(a))), (["kept"], ["a"]))
        self.assertIn("compacted", a.ctl("get", "kept", f"--rev={last - 1}", status=1))
        shop.etcdctl("put", "/shop/new", "1", at=a)

        # Neither a host with the old data nor an empty one follows by itself.
        shutil.rmtree(c.data_dir)
        for host in b, c:
            host.launch("up").process.wait_said("cluster ID mismatch")
        self.put(a, "later")
        self.assertEqual(list(self.ids(a)), ["a"])
        self.stop(b, c)
        for host in b, c:
            self.assertNotIn(READY, host.said())
            self.assertEqual(self.history(host), history)
            self.assertEqual(list(host.data_dir.glob("member.*")), [])
            host.launch("up", "--join", invitation)
        a.wait_voters("abc")
        self.assertIn(f"set aside in {b.data_dir}/member.{history}", b.said())
        self.assertEqual(self.keys(b.wait_ready()), ["/shop/new", "kept", "later"])
        self.assertFalse(set(old_ids.values()) & set(self.ids(a).values()))

    def test_a_restore_to_a_time_and_a_second_one_behind_it(self):
        a, = self.backed_up("a")
        self.put(a, "first")
        next_second()  # the archive notes the time about once a second
        next_second()
        moment = next_second()
        self.put(a, "second")
        plan = wait_to_pass(lambda: a.run("restore", "--to-time", moment), "the archive")
        self.assertIn(PLANNED, plan)
        self.assertIn("a member runs in", a.run("restore", APPLY, status=1))
        self.assertEqual(self.keys(a), ["first", "second"])
        a.stop()
        for reason, *flags in [("the record begins later", "--to-time=2001-01-01T00:00:00Z"),
                               ("with its zone", "--to-time=2026-12-25 06:30"),
                               ("either", "--to-time", moment, "--to-revision=2"),
                               ("takes a revision", "--to-revision=0"),
                               ("archive ends", "--to-revision=99"),
                               ("no sound backup", "--history=0123456789abcdef"),
                               ("no such file", "/nonexistent")]:
            self.refuses(a, reason, "restore", *flags, APPLY)
        n_backups, old = len(snapshots(a)), self.history(a)
        self.restore(a, "--to-time", moment)
        self.assertEqual(self.keys(a), ["first"])
        wait_for(lambda: len(snapshots(a)) > n_backups, "a backup of the new history")
        highest = self.put(a, "third")
        a.stop()
        self.assertGreater(self.restore(a), highest)
        self.assertEqual(self.keys(a), ["first", "third"])
        highest = self.put(a, "fourth")
        a.stop()
        self.assertGreater(self.restore(a, "--history", old), highest)
        self.assertEqual(self.keys(a), ["first", "second"])
        self.assertEqual(len(list(a.data_dir.glob("member.*"))), 3)

    def test_the_times_around_a_restart_of_an_idle_member_are_restored(self):
        a, = self.backed_up("a")
        revision = self.put(a, "first")
        moments = [next_second()]
        a.stop()
        self.assertIn(f"revision {revision} ", a.run("restore", "--to-time", moments[0]))
        moments += [next_second() for _ in range(5)]
        self.assertIn("ends before it", a.run("restore", "--to-time", moments[-1], status=1))
        a.up()
        self.put(a, "second")
        a.stop()
        for moment in moments:
            self.assertIn(f"revision {revision} ", a.run("restore", "--to-time", moment))

    def test_the_revision_rises_also_on_blank_hosts_and_with_a_clock_that_is_behind(self):
        a, = self.backed_up("a")
        invitation = a.invite()
        a.stop()
        b, c = self.hosts.add("b"), self.hosts.add("c")
        words = a.backups, "--invitation", invitation, "--gone=a"
        self.restore(b, *words)
        highest = self.put(b, "key")
        b.stop()
        self.assertGreater(self.restore(c, *words), highest)  # it knows nothing of b
        highest = self.put(c, "key")
        c.stop()
        set_clock(c, -3 * 86400)
        self.assertGreater(self.restore(c, *words), highest)
        self.assertIn("clock seems to be behind", c.said())

    def test_revocations_are_repeated(self):
        a, = self.backed_up("a")
        kept, early, late = (self.application(a, name, "--prefix=/app/")
                             for name in ("kept", "early", "late"))
        wanted = f"--to-revision={self.put(a, 'key')}"
        snapshot = self.hosts.root / "snapshot.db"
        a.ctl("snapshot", "save", snapshot)
        self.put(a, "later")
        a.ctl("user", "delete", early.user)
        wait_for(lambda: a.record().get("revoked"))
        invitation = a.invite()
        a.ctl("user", "delete", late.user)
        a.ctl("role", "delete", late.user)
        a.stop()
        blank = self.hosts.add("b")
        plan = self.plan(blank, a.backups, wanted, "--invitation", invitation, "--gone=a")
        self.assertIn(f"users are: root, {kept.user}.", plan)  # by the end of the archived log
        self.assertIn(f"    user {late.user}\n    user {early.user}\n", plan)
        plan = self.plan(blank, snapshot, "--invitation", invitation, "--gone=a")
        self.assertIn(f"users are: root, {kept.user}, {late.user}.", plan)
        shutil.rmtree(a.data_dir)
        self.restore(a, wanted)
        kept.etcdctl("put", "/app/a", "1")
        for application in early, late:
            self.assertIn("permission denied", application.etcdctl("get", "/app/a", status=1))
        blank.up("--join", invitation)
        wait_for(lambda: len(blank.record()["revoked"]) == 2, "the new host to know both")

    def test_a_snapshot_of_a_cluster_that_up_did_not_make(self):
        snapshot = self.hosts.root / "snapshot.db"
        old = Member(self.hosts.root / "old", "old")
        self.addCleanup(old.kill)
        old.launch().wait_ready().call("kv/put", key=b64("key"), value=b64("1"))
        run([f"{PINTLE}ctl", "--endpoints", old.url, "snapshot", "save", snapshot])
        a = self.hosts.add("a")
        self.refuses(a, "still answer: old", "restore", snapshot, APPLY)
        old.stop()
        self.refuses(a, "--gone old", "restore", snapshot, APPLY)
        self.refuses(a, "needs a directory", "restore", snapshot, "--to-time", next_second())
        whole, damaged = snapshot.read_bytes(), self.hosts.root / "damaged.db"
        for reason, content in [("cut short", whole[:-4096]), ("damaged.db", b""),
                                ("is damaged", whole[:-40] + b"?" + whole[-39:]),
                                ("damaged.db", b"<html>Not Found</html>\n" * 1000)]:
            damaged.write_bytes(content)
            self.refuses(a, reason, "restore", damaged, "--gone=old", APPLY)
        self.assertIn("gets new CAs", self.plan(a, snapshot, "--gone=old"))
        self.restore(a, snapshot, "--gone=old")
        self.assertEqual(self.keys(a), ["key"])
        self.assertIn("permission denied",
                      self.application(a, "shop", "--prefix=/").etcdctl("get", "key", status=1))

        # A snapshot of its own needs no further flag.
        a.ctl("snapshot", "save", snapshot)
        highest = self.put(a, "later")
        a.stop()
        self.assertGreater(self.restore(a, snapshot), highest)
        self.assertEqual(self.keys(a), ["key"])

    def test_a_blank_host_restores_from_a_bucket_with_a_saved_invitation(self):
        bucket = self.enterContext(S3Server())
        identity, recipient = age_keygen(self.hosts.root)
        a, b, stranger = (self.hosts.add(name) for name in ("a", "b", "stranger"))
        a.environment = b.environment = {"AWS_ACCESS_KEY_ID": KEY_ID,
                                         "AWS_SECRET_ACCESS_KEY": SECRET}
        a.up("--snapshot-url", bucket.url("store"), "--snapshot-recipients", recipient)
        shop, invitation = self.application(a, "shop", "--prefix=/shop/"), a.invite()
        revision = self.put(a, "/shop/key")
        words = "--invitation", invitation, "--identity", identity, "--gone=a"
        wait_for(lambda: f"Restore revision {revision} " in b.run("restore", *words, status=None),
                 "the upload", pause_max_s=0.5)
        a.kill()
        shutil.rmtree(a.home)
        copy = self.hosts.add("copy")
        copy.environment = b.environment
        self.restore(copy, *words[:4], "--copy")
        self.assertNotIn("SNAPSHOT_URL='s3", (copy.state_dir / "member.env").read_text())
        self.refuses(b, "--identity", "restore", *words[:2], "--gone=a", APPLY)
        self.refuses(b, "CAs of the invitation are not those of the backup", "restore",
                     bucket.url("store"), "--invitation", self.invitation_of(stranger),
                     "--identity", identity, "--gone=a,stranger", APPLY)
        self.restore(b, *words)
        self.assertEqual(shop.etcdctl("get", "/shop/key", at=b), "/shop/key\n1\n")
        self.assertIn(f"--snapshot-recipients={recipient}\n", b.said())

    def invitation_of(self, host):
        invitation = host.up().invite()
        host.stop()
        return invitation

    def test_damaged_backups_and_gaps_are_named(self):
        a, = self.backed_up("a", "--snapshot-schedule=1s", "--snapshot-retention=0")
        revisions = []
        for key in "123":
            n_backups = len(snapshots(a))
            revisions.append(self.put(a, key))
            wait_for(lambda: len(snapshots(a)) > n_backups, "the next backup")
        a.stop()
        whole = shutil.copytree(a.backups, self.hosts.root / "whole")
        self.assertIn(f"Restore revision {revisions[-1]} ", self.plan(a))

        # The log of an earlier snapshot leads past a damaged one.
        newest = snapshots(a)[-1]
        newest.write_bytes(newest.read_bytes()[:-50])
        plan = self.plan(a)
        self.assertIn(f"Restore revision {revisions[-1]} ", plan)
        self.assertRegex(plan, f"cannot be used.*{re.escape(newest.name[:-7])}")

        for snapshot in snapshots(a)[1:]:
            snapshot.write_bytes(snapshot.read_bytes()[:-50])
        for log in a.backups.glob("*.log.zst"):
            if log != log_of(snapshots(a)[-1]):
                log.unlink()
        for flags in [], [f"--to-revision={revisions[-1]}"]:
            self.refuses(a, "reach revisions 1 to 1, short of .*log.zst", "restore", *flags, APPLY)
        snapshots(a)[0].write_bytes(b"")
        self.refuses(a, "no sound backup", "restore", APPLY)
        self.restore(a, whole)
        self.assertEqual(self.keys(a), ["1", "2", "3"])

    def test_a_damaged_log_is_never_passed_over_in_silence(self):
        a, = self.backed_up("a")
        last = self.put(a, "key", os.urandom(20000).hex())
        a.stop()
        log = log_of(snapshots(a)[-1])
        whole = log.read_bytes()
        half = len(whole) // 2
        log.write_bytes(whole[:half] + bytes(8) + whole[half + 8:])
        self.refuses(a, f"reach revisions 1 to {last - 1}: {log}", "restore", APPLY)
        self.plan(a, f"--to-revision={last - 1}")
        log.write_bytes(whole[:half])
        self.assertRegex(self.plan(a), f"(?s)Restore revision {last - 1} .*log is cut short")

    def test_a_host_in_any_state_restores_and_one_with_its_store_recovers(self):
        a, = self.backed_up("a")
        self.put(a, "key")
        a.stop()
        whole = shutil.copytree(a.home, self.hosts.root / "whole")
        for verb, phase, *lost in [("restore", "member", "data", "data-state"),
                                   ("restore", "member", "data"),
                                   ("restore", "founding", "data"),
                                   ("restore", "pending", "data"),
                                   ("restore", "removed"),
                                   ("restore", "member", "data-state/cluster"),
                                   ("restore", "member", "data-state/member.env"),
                                   ("recover", "founding")]:
            with self.subTest(verb=verb, phase=phase, lost=lost):
                shutil.rmtree(a.home)
                shutil.copytree(whole, a.home)
                set_phase(a, phase)
                subprocess.run(["rm", "-rf", *lost], cwd=a.home, check=True)
                self.restore(a, verb=verb)
                self.assertEqual(self.keys(a), ["key"])
                self.assertEqual(len(list(a.data_dir.glob("member.*"))), "data" not in lost)
            a.stop()

    def test_a_survivor_recovers_a_lost_quorum(self):
        a, b, c, d, e = self.cluster("abcde", "--snapshot-schedule=")
        invitation, last = a.invite(), self.put(a, "key")
        self.assertEqual(self.keys(b), ["key"])
        for host in c, d, e:
            host.kill()
        self.assertIn("no member with a quorum", b.run("invite", status=1))
        self.assertIn("still answer: b.", a.run("recover", "--gone=c,d,e", status=1))
        b.kill()
        self.assertIn(PLANNED, a.run("recover", "--gone=b,c,d,e"))
        a.process.check_alive()
        a.kill()
        self.refuses(a, "silent.*: b. ", "recover", "--gone=c,d,e", APPLY)
        self.assertRegex(self.plan(a, "--gone=b,c,d,e", verb="recover"), r"term \d+ and index \d+")
        self.assertGreater(self.restore(a, "--gone=b,c,d,e", verb="recover"), last)
        b.up("--join", invitation)
        self.assertEqual(b.ctl("get", "key", "--consistency=s"), "key\n1\n")

        # A majority that was called gone returns, and serves while the new cluster is off.
        self.stop(a, b)
        for host in c, d, e:
            host.launch("up")
        wait_for(lambda: self.put(c.wait_ready(), "split"), despite=Failure)
        self.refuses(a, "not restored from this host's.*--discard", "up", "--join", invitation)
        c.stop()
        self.refuses(c, "no member with a quorum", "up", "--join", invitation, BRIEFLY,
                     "--endpoints", a.url)

    def test_a_member_without_its_keys_or_a_removed_one_recovers(self):
        a, b = self.cluster("ab", "--snapshot-schedule=")
        self.put(a, "key")
        invitation = a.invite()
        wait_for(lambda: b.ctl("get", "key", "--consistency=s"))
        a.ctl("member", "remove", "b")
        b.process.wait_exit()
        a.stop()
        self.restore(b, "--gone=a", verb="recover")
        self.assertEqual(self.keys(b), ["key"])
        b.stop()
        for lost in "cluster", "member.env":
            (a.state_dir / lost).unlink()
            self.restore(a, "--invitation", invitation, "--gone=b", verb="recover")
            self.assertEqual(self.keys(a), ["key"])
            a.stop()

    def test_putting_the_old_store_back_undoes_a_restore(self):
        a, b, c = self.backed_up("abc")
        wanted, ids = f"--to-revision={self.put(a, 'kept')}", self.ids(a)
        self.put(a, "lost")
        history = self.history(a)
        self.stop(a, b, c)
        self.restore(a, wanted, "--gone=b,c", *QUICK)
        aside = pathlib.Path(re.search(r"set aside in (\S+)\. ", a.said())[1])
        a.stop()
        shutil.rmtree(a.data_dir / "member")
        aside.rename(a.data_dir / "member")
        b.launch("up")
        a.up()
        self.assertEqual((self.keys(a), self.ids(a)), (["kept", "lost"], ids))
        self.assertEqual(self.history(a), history)
        self.wait_peers(a, "abc")


if __name__ == "__main__":
    unittest.main()
