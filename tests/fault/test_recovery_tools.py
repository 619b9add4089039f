"""Scheduled backups, restores to a revision, and pintleutl's check and recover, on real members."""
import re
import shutil
import socket
import subprocess
import threading
import unittest

from fault_cluster import PINTLE, Cluster, b64, value_of

ARCHIVING = ("--snapshot-schedule=0 3 29 2 *", "--snapshot-archive-log")


def alter(path, text):
    """Changes one bit of each place that holds `text`."""
    content = path.read_bytes()
    assert text in content
    path.write_bytes(content.replace(text, bytes([text[0] ^ 1]) + text[1:]))


class Case(unittest.TestCase):
    def start(self, *flags, size=1):
        self.cluster = self.enterContext(Cluster(size))
        self.member = self.cluster.members[0]
        self.backups = self.member.data_dir / "backups"
        for member in self.cluster.members:
            member.start(*flags)
        self.cluster.wait_whole()

    def tool(self, *words, code=0, program="utl"):
        done = subprocess.run([f"{PINTLE}{program}", *map(str, words)], text=True, timeout=120,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertNotIn("Sanitizer", done.stdout)
        return done.stdout

    def ask(self, path, **body):
        return self.member.ask(path, body, timeout=60)

    def saved(self, count=1):
        self.cluster.wait_until(lambda: self.member.said().count("saved sched") >= count,
                                "a backup")
        return max(self.backups.glob("m0-2*.db.zst"))

    def restore(self, snapshot, *flags, code=0):
        member = self.member
        shutil.rmtree(member.data_dir / "member", ignore_errors=True)
        return self.tool("snapshot", "restore", snapshot, "--data-dir", member.data_dir, *flags,
                         "--name=m0", f"--initial-cluster=m0={member.peer_url}",
                         f"--initial-advertise-peer-urls={member.peer_url}", code=code)

    def restart(self, *flags):
        self.member.start(*flags)
        self.cluster.wait_whole()


class Backups(Case):
    def state(self):
        found = self.ask("kv/range", key=b64("k"), range_end=b64("l"))
        return int(found["header"]["revision"]), found.get("kvs")

    def test_every_revision_is_restored_even_across_a_compaction(self):
        self.start(*ARCHIVING)
        snapshot = self.saved()
        states = [self.state()]
        self.ask("lease/grant", ID=7, TTL=3600)
        for path, body in (("kv/put", {"key": b64("k1"), "value": value_of("1")}),
                           ("kv/put", {"key": b64("k2"), "lease": 7}), ("lease/revoke", {"ID": 7}),
                           ("kv/deleterange", {"key": b64("k1")})):
            self.ask(path, **body)
            states.append(self.state())
            self.ask("kv/compaction", revision=states[-1][0])
        self.member.stop()
        for wanted, state in [*((state[0], state) for state in states), ("latest", states[-1])]:
            self.restore(snapshot, f"--to-revision={wanted}")
            self.restart()
            self.assertEqual(self.state(), state)
            self.member.stop()
        self.assertIn("revisions 1 to 5", self.restore(snapshot, "--to-revision=6", code=1))
        self.assertIn("takes a revision", self.restore(snapshot, "--to-revision=", code=1))

        log, = self.backups.glob("*.log.zst")
        content = log.read_bytes()
        log.write_bytes(content + content[:20])  # a crash in the middle of a frame
        self.restore(snapshot, "--to-revision=latest")
        log.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))
        self.assertIn("frame at byte", self.restore(snapshot, "--to-revision=latest", code=1))
        self.assertIn("FAILED", self.tool("check", log, code=1))
        snapshot.write_bytes(snapshot.read_bytes()[:-3])
        self.assertIn("truncated", self.restore(snapshot, code=1))
        self.assertFalse((self.member.data_dir / "member").exists())

    def test_backups_under_load_join_up_and_old_ones_go(self):
        self.start("--snapshot-schedule=1s", "--snapshot-retention=2", "--snapshot-archive-log")
        self.saved()
        strangers = [self.backups / name for name in
                     ("m0-before-upgrade.db.zst", "m0-b-20200101T000000.000Z.db.zst")]
        unfinished = self.backups / "m0-20200101T000000.000Z.db.part"
        for path in *strangers, unfinished:
            path.touch()
        with self.cluster.load():
            self.saved(self.member.said().count("saved sched") + 3)
        self.member.stop()
        older, newer = sorted(self.backups.glob("m0-2*.db.zst"))
        self.assertEqual(len(list(self.backups.glob("*.log.zst"))), 2)
        self.assertEqual([path.exists() for path in (*strangers, unfinished)], [True, True, False])
        revision = re.search(r"sound.* revision (\d+)", self.tool("check", newer))[1]
        self.restore(older, "--to-revision", revision)
        self.assertIn("an earlier one", self.restore(newer, "--to-revision=1", code=1))
        self.restore(newer, "--to-revision=latest")
        self.restart()
        self.cluster.check()

    def test_restarts_do_not_push_out_scheduled_backups(self):
        self.start("--snapshot-schedule=1s", "--snapshot-retention=1")
        self.saved()
        for n in range(3):
            self.member.stop()
            self.restart(*ARCHIVING, "--snapshot-retention=1")
            if n == 0:
                self.saved()  # it begins the log, which the later starts continue
        self.member.stop()
        self.assertEqual(["extra" in path.name for path in sorted(self.backups.glob("*.db.zst"))],
                         [False, True])

    def test_a_failing_backup_is_reported_and_the_member_serves(self):
        self.start("--snapshot-schedule=1s", "--snapshot-dir=/dev/null/backups")
        self.cluster.wait_until(lambda: "scheduled backup failed" in self.member.said(), "a report")
        self.cluster.write(1)
        self.member.stop()
        for schedule in "hourly", "10ms", "0 0 31 2 *", "":
            self.member.start(f"--snapshot-schedule={schedule}", "--snapshot-archive-log")
            self.assertEqual(self.member.wait_exit(), 1)
            self.assertIn("--snapshot-schedule", self.member.said())

    def test_a_snapshot_that_is_altered_on_its_way_is_not_saved(self):
        self.start()
        self.ask("kv/put", key=b64("k"), value=b64("precious" * 100))
        relay = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server = self.enterContext(socket.create_connection(("127.0.0.1", self.member.port)))

        def copy(source, target):
            while data := source.recv(1 << 20):
                target.sendall(data.replace(b"precious", b"previous"))

        def serve():
            with relay.accept()[0] as client:
                threading.Thread(target=copy, args=(server, client), daemon=True).start()
                copy(client, server)

        threading.Thread(target=serve, daemon=True).start()
        backup = self.cluster.root / "backup.db"
        backup.write_text("yesterday's")
        said = self.tool(f"--endpoints=127.0.0.1:{relay.getsockname()[1]}", "snapshot", "save",
                         backup, program="ctl", code=5)
        self.assertIn("sha256 is not the server's", said)
        self.assertEqual(backup.read_text(), "yesterday's")


class Check(Case):
    def setUp(self):
        self.start()
        self.cluster.write(20)
        self.tool("check", self.member.data_dir, code=2)
        self.member.stop()
        self.assertIn("20 records, up to revision 21", self.tool("check", self.member.data_dir))
        self.store = self.member.data_dir / "member/snap/store.mdb"
        self.victim = self.cluster.acknowledged[9].encode()

    def test_the_advice_for_a_damaged_log_saves_the_store(self):
        alter(min(self.member.wal_dir.glob("*.seg")), self.victim)
        said = self.tool("check", self.member.data_dir, code=1)
        self.assertRegex(said, r"FAILED: .*\.seg: .*byte \d+")
        self.assertIn(f"snapshot restore {self.store} --skip-hash-check", said)
        self.restore(shutil.copy(self.store, self.cluster.root), "--skip-hash-check")
        self.restart()
        self.cluster.check()

    def test_the_advice_for_a_damaged_store_rebuilds_it(self):
        alter(self.store, self.victim)
        said = self.tool("check", self.member.data_dir, code=1)
        self.assertRegex(said, r"(?s)FAILED: .*page \d+.* 9 records.*rebuilds the store")
        self.restart()
        self.cluster.check()


class Recover(Case):
    def test_a_log_that_still_lacks_acknowledged_entries_is_under_repair(self):
        self.start(size=2)
        self.cluster.write(1)
        self.member.stop()
        store = self.member.data_dir / "member/snap/store.mdb"
        before_the_writes = store.read_bytes()
        self.restart()
        self.cluster.write(10)
        for member in self.cluster.members:
            member.kill()
        store.write_bytes(before_the_writes)
        alter(min(self.member.wal_dir.glob("*.seg")), self.cluster.acknowledged[3].encode())
        self.member.start()
        self.cluster.wait_until(lambda: "set-aside" in self.member.said(), "the repair")
        self.member.kill()
        self.assertIn("under repair", self.tool("recover", "--from", self.member.data_dir, code=1))
        self.tool("export", "--data-dir", self.member.data_dir, code=1)

    def test_only_the_freshest_goes_on_and_old_members_stay_out(self):
        self.start(size=3)
        fresh, stale, lost = self.cluster.members
        self.cluster.move_leader(fresh)
        self.cluster.write(5)
        stale.stop()
        self.cluster.write(5)
        self.tool("recover", stale.data_dir, fresh.data_dir, code=2)
        old_id = self.ask("maintenance/status")["header"]["cluster_id"]
        digest = self.ask("maintenance/hashkv")["hash"]
        fresh.kill()
        lost.kill()

        said = self.tool("recover", stale.data_dir, fresh.data_dir)
        end = re.search(rf"m0: .*term/index (\S+), revision \d+, digest {digest}\n", said)[1]
        self.assertIn(f"freshest log ends at {end}", said)
        for other in fresh.data_dir, f"--others=1/999,{end}", self.cluster.root:
            self.assertIn("fresher", self.tool("recover", "--from", stale.data_dir, other, code=1))
        self.tool("recover", "--from", stale.data_dir, "--others=7", code=128)
        copy = shutil.copytree(stale.data_dir, self.cluster.root / "copy", symlinks=True)
        self.tool("recover", "--from", copy, fresh.data_dir, "--accept-loss")
        self.assertIn("another cluster", self.tool("recover", copy, fresh.data_dir, code=1))

        self.tool("recover", "--from", fresh.data_dir, stale.data_dir)
        self.restart()
        self.assertNotEqual(self.ask("maintenance/status")["header"]["cluster_id"], old_id)
        stale.start()
        self.cluster.wait_until(lambda: "cluster ID mismatch" in fresh.said(), "a refusal")
        stale.kill()
        self.cluster.members[1:] = []
        shutil.rmtree(stale.data_dir)
        self.cluster.add()
        self.cluster.wait_whole()
        self.cluster.write(1)
        self.cluster.check()


if __name__ == "__main__":
    unittest.main()
