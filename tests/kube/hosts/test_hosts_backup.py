"""`backup`, scheduled backups, and which servers follow a `restore`."""
import glob
import os
import pathlib
import re

from rigs.harness import wait_for
from rigs.loopback_hosts import MAPS, SECRETS, Case, main


class Backups(Case):

    def test_a_backup_without_a_quorum_fails_and_keeps_the_earlier_file(self):
        b = self.host("b", 2).up("--join", self.a.up().invite("--server"))
        self.a.await_roles(a="voter", b="learner")
        path = pathlib.Path(self.plane.dir, "backup")
        b.run("backup", path)
        confirmed = path.read_bytes()
        self.a.crash()
        b.crash()
        b.start("up").process.wait_said("serving only Status and Snapshot")
        self.assertIn(f"{path}.unconfirmed holds", b.run("backup", path, status=1))
        self.assertEqual(path.read_bytes(), confirmed)
        b.crash()
        b.start("restore", f"{path}.unconfirmed", "--force").ready()

    def test_a_restore_above_the_quota_completes_and_names_one_that_works(self):
        a, path = self.a.up(), f"{self.plane.dir}/backup"
        for i in range(60):  # compressed, they count with an eighth of their size
            a.ok("POST", MAPS, {"metadata": {"name": f"m{i}"}, "data": {"blob": "x" * 800_000}})
        a.run("backup", path)
        a.ok("DELETE", MAPS)
        a.crash()
        a.up("--store-flag=--quota-backend-bytes=5000000").crash()
        a.start("restore", path, "--force").ready()
        a.ok("GET", f"{MAPS}/m29")
        flag = re.search(r"Give each server (\S+)", a.process.said())[1]
        a.crash()
        a.up(flag).ok("POST", MAPS, {"metadata": {"name": "new"}})

    def test_a_scheduled_backup_alone_brings_the_cluster_to_a_new_host(self):
        a = self.a.up("--store-flag=--snapshot-schedule=1s", "--store-flag=--snapshot-retention=0")
        made = a.ok("POST", SECRETS, {"metadata": {"name": "s"}, "stringData": {"key": "value"}})
        earlier = len(glob.glob(f"{a.dir}/backups/*.db.zst"))
        wait_for(lambda: len(glob.glob(f"{a.dir}/backups/*.db.zst")) > earlier + 1)
        self.assertIn("lastBackup", a.status()["hosts"][0])
        a.crash()
        path = max(glob.glob(f"{a.dir}/backups/*.db.zst"))
        whole, new = pathlib.Path(path).read_bytes(), self.host("new", 1)
        bad = pathlib.Path(self.plane.dir, "bad")
        for content, message in [(whole[:-200], "holds no keys"),
                                 (whole[:99] + b"?!" + whole[101:], "nothing was restored")]:
            bad.write_bytes(content)
            self.assertIn(message, new.run("restore", str(bad), status=1))
        os.makedirs(f"{new.dir}/authority/store-ca.key")  # the restore fails after the store
        new.run("restore", path, "--name=new", status=1)
        self.assertIn("was cut short", new.run("up", "--node=false", status=1))
        os.rmdir(f"{new.dir}/authority/store-ca.key")
        new.start("restore", path, "--name=new").ready()
        self.assertEqual(new.ok("GET", f"{SECRETS}/s")["data"], made["data"])
        new.await_roles(new="voter")
        new.process.stop()
        other = self.host("other", 2).up()
        self.assertIn("another cluster", other.run("restore", path, status=1))

    def test_a_scheduled_backup_keeps_the_store_when_the_keys_cannot_be_added(self):
        a = self.a.up("--store-flag=--snapshot-schedule=1s", "--store-flag=--snapshot-retention=1")
        # Backups during the start lack the keys, and the first whole one may be the undo log's.
        first = wait_for(lambda: a.status()["hosts"][0].get("lastBackup"))
        wait_for(lambda: a.status()["hosts"][0].get("lastBackup", first) != first)
        pathlib.Path(a.dir, "authority", "large").write_bytes(bytes(1 << 20))
        a.process.wait_said("the keys and settings have more than")
        a.ok("POST", SECRETS, {"metadata": {"name": "s"}})
        wait_for(lambda: a.process.log().count("holds only the store") > 4)
        last = a.status()["hosts"][0]["lastBackup"]
        wait_for(lambda: a.process.log().count("holds only the store") > 6)
        self.assertEqual(a.status()["hosts"][0]["lastBackup"], last)
        a.crash()
        self.assertLess(len(glob.glob(f"{a.dir}/backups/*.db.zst")), 4)
        os.remove(f"{a.dir}/authority/large")
        path = max(glob.glob(f"{a.dir}/backups/*.db.zst"))
        self.assertIn("holds no keys", self.host("new", 1).run("restore", path, status=1))
        whole = min(glob.glob(f"{a.dir}/backups/*.db.zst"))
        self.assertIn("another cluster", self.host("other", 2).up().run("restore", whole, status=1))
        a.start("restore", path, "--force").ready()
        a.ok("GET", f"{SECRETS}/s")


class Restores(Case):

    def restore_unseen(self, host, others):
        """Restores `host` while the others serve. It finds them at a closed port, as if cut off."""
        host.process.stop()
        others[0].ok("POST", MAPS, {"metadata": {"name": "majority"}})
        record = pathlib.Path(host.dir, "cluster.json")
        text = record.read_text()
        for other in others:
            text = text.replace(f"{other.address}:6443", f"{other.address}:9")
        record.write_text(text)
        host.start("restore").ready()

    def test_a_majority_that_has_served_yields_only_to_a_forced_restore(self):
        a, b, c = self.three()
        self.restore_unseen(c, (a, b))
        for host in a, b:
            host.process.wait_said("the cluster is split")
        self.assertIn("c: the server was restored", a.run("status", status=1))
        self.assertIn("a: the server still has", c.run("status", status=1))
        a.crash()
        b.crash()
        for host in a.start("up"), b.start("up"):
            self.assertEqual(host.ready().maps(), {"majority"})
        old = c.process
        c.start("restore", "--force").ready()
        old.wait_exit(good=(0, ))
        c.await_roles(a="voter", b="voter", c="voter")
        self.assertEqual(a.maps(), set())

    def test_of_the_servers_that_were_down_only_the_named_one_follows(self):
        a, b, c = self.three()
        for host in a, b, c:
            host.crash()
        c.start("restore", "--gone=a").ready().ok("POST", MAPS, {"metadata": {"name": "restored"}})
        b.start("up").process.wait_said("the cluster is split")
        self.assertEqual(a.start("up").ready().maps(), {"restored"})
        self.assertIn("choose a side", b.run("status", status=1))
        self.assertEqual(glob.glob(f"{b.dir}/store/member.*"), [])

    def test_a_named_server_with_a_later_write_does_not_follow_a_recovery(self):
        a, b, c = self.three()
        c.crash()
        a.ok("POST", MAPS, {"metadata": {"name": "later"}})
        a.crash()
        b.crash()
        c.start("restore", "--gone=a,b").ready()
        a.start("up").process.wait_said("the cluster is split")
        self.assertIn("This side has later writes than the restore", a.run("status", status=1))
        self.assertEqual(glob.glob(f"{a.dir}/store/member.*"), [])
        a.process.stop()
        a.start("restore", "--force").ready()
        wait_for(lambda: c.maps() == {"later"}, despite=(AssertionError, OSError))


if __name__ == "__main__":
    main()
