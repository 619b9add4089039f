"""A restore takes data back, and no revocation. The servers have no pods."""
import glob
import json
import os
import pathlib
import re
import shutil
import unittest.mock

from rigs import lan
from rigs.harness import wait_for
from rigs.loopback_hosts import MAPS, call, main, secret_of
from hosts.test_credentials import AccessCase

from fixtures.bucket import S3Server  # isort: skip (importing rigs finds this package)


class Case(AccessCase):

    def admin(self, user):
        return self.invite(f"--user={user}", "--role=cluster-admin")[:2]

    def back_up(self, name="backup"):
        """Each file is alone in its folder, so that a restore finds no other beside it."""
        os.mkdir(f"{self.plane.dir}/{name}")
        self.a.run("backup", f"{self.plane.dir}/{name}/file")
        return f"{self.plane.dir}/{name}/file"

    def restore(self, host, *words):
        host.process.stop()
        return host.start("restore", *words).ready().process.said()

    def token_code(self, token):
        return call(self.a.address, "GET", MAPS, token=secret_of(token))[0]


class OneServer(Case):

    def test_only_the_flag_gives_back_what_was_revoked(self):
        a = self.a.up()
        (lost, lost_id), (kept, _) = self.admin("kim"), self.admin("lee")
        barred = self.as_released("ann", "cluster-admin")
        leaked = self.keep(pathlib.Path(a.dir, "admin.kubeconfig").read_text())
        tokens = a.invite(), a.invite()
        morning = self.back_up()
        late, late_id = self.admin("joe")
        for words in [lost_id], ["--user=ann"], [secret_of(tokens[0])[:6]], ["admin"]:
            a.run("revoke", *words)
        evening = self.back_up("evening")

        def codes():
            return [self.code(stem) for stem in (lost, barred, leaked, kept, late)] + [
                self.token_code(token) for token in tokens]

        said = self.restore(a, morning)
        self.assertEqual(codes(), [401, 401, 401, 200, 401, 401, 403])
        self.assertRegex(said, f"(?s)still refused.*kubeconfig {lost_id} of \"kim\".*"
                         f"Newer than the backup.*{late_id}.*are data")
        wait_for(lambda: lost_id not in self.listed())
        self.restore(a, evening)
        self.assertEqual(codes(), [401, 401, 401, 200, 200, 401, 403])
        self.assertIn("given back by --backup-access", self.restore(a, morning, "--backup-access"))
        self.assertEqual(codes(), [200, 200, 200, 200, 401, 403, 403])

    @lan.soak
    def test_a_host_that_has_lost_its_store_and_backups_still_knows(self):
        a = self.a.up()
        lost, lost_id = self.admin("kim")
        morning = self.back_up()
        a.run("revoke", lost_id)
        wait_for(lambda: f'"listed":{{"kubeconfig {lost_id}"' in pathlib.Path(
            a.dir, "pki/revocations.json").read_text())
        a.crash()
        for folder in "store", "backups":
            shutil.rmtree(f"{a.dir}/{folder}")
        a.start("restore", morning).ready()
        self.assertEqual(self.code(lost), 401)

    @lan.soak
    def test_a_new_host_reads_the_end_of_the_archived_log(self):
        a = self.a.up()
        lost, lost_id = self.admin("kim")
        wait_for(lambda: glob.glob(f"{a.dir}/backups/*.log.zst"))
        morning = self.back_up()
        a.run("revoke", lost_id)
        a.process.stop()
        shutil.copytree(f"{a.dir}/backups", os.path.dirname(morning), dirs_exist_ok=True)
        shutil.rmtree(a.dir)
        a.start("restore", morning).ready()
        self.assertEqual(self.code(lost), 401)

    @lan.soak
    def test_a_new_host_reads_the_end_of_the_bucket(self):
        s3 = self.enterContext(S3Server())
        self.enterContext(unittest.mock.patch.dict(os.environ, s3.env(), clear=True))
        a = self.a.up(f"--backup-url={s3.url('p')}", "--backup-unencrypted")
        wait_for(pathlib.Path(a.dir, "backup-keys.sum").exists)
        lost, lost_id = self.admin("kim")
        before = a.ok("POST", MAPS, {"metadata": {"name": "before"}})["metadata"]
        a.run("revoke", lost_id)
        after = a.ok("POST", MAPS, {"metadata": {"name": "after"}})["metadata"]
        wait_for(lambda: int(after["resourceVersion"]) <= max(
            map(int, re.findall(r"-r(\d+)-", " ".join(s3.names("p"))))))
        a.crash()
        shutil.rmtree(a.dir)
        a.start("restore", s3.url("p"), "--to-revision", before["resourceVersion"]).ready()
        self.assertEqual((a.maps(), self.code(lost)), ({"before"}, 401))

    @lan.soak
    def test_a_new_host_takes_the_keys_of_a_later_backup_unless_another_user_owns_it(self):
        a = self.a.up()
        morning = self.back_up()
        key = pathlib.Path(a.dir, "authority/ca.key")
        old = key.read_text()
        a.run("rotate", "--grace=0s")
        new = key.read_text()
        a.run("backup", f"{morning}.later")
        for owner, expected in [(os.getuid(), new)] + [(1, old)] * (os.getuid() == 0):
            os.chown(f"{morning}.later", owner, -1)
            a.process.stop()
            shutil.rmtree(a.dir)
            a.start("restore", morning).ready()
            self.assertEqual(key.read_text(), expected)

    @lan.soak
    def test_a_store_that_takes_no_write_refuses_all_the_same(self):
        a = self.a.up()
        lost, lost_id = self.admin("kim")
        for i in range(60):
            a.ok("POST", MAPS, {"metadata": {"name": f"m{i}"}, "data": {"blob": "x" * 800_000}})
        morning = self.back_up()
        a.run("revoke", lost_id)
        a.ok("DELETE", MAPS)
        a.crash()
        a.up("--store-flag=--quota-backend-bytes=5000000").crash()
        a.start("restore", morning).ready().process.wait_said("cannot store the cluster's record")
        self.assertIn(lost_id, str(a.ok("GET", "/pintle/v1/credentials")))
        self.assertEqual(self.code(lost), 401)
        self.assertEqual(a.call("GET", f"{MAPS}/m0")[0], 200)

        def record():
            return json.loads(pathlib.Path(a.dir, "cluster.json").read_text())

        self.assertIn(lost_id, self.listed())
        epoch = record()["epoch"]
        a.crash()
        self.assertIn(lost_id, a.up().run("credentials"))
        a.crash()
        a.up("--store-flag=--quota-backend-bytes=500000000")
        wait_for(lambda: lost_id not in self.listed() and not record().get("restored"))
        self.assertEqual(record()["epoch"], epoch)


class ThreeServers(Case):

    @lan.soak
    def test_a_server_that_follows_brings_its_revocations(self):
        a, b, c = self.three()
        (lost, lost_id), (barred, _) = self.admin("kim"), self.admin("ann")
        morning = self.back_up()
        c.process.stop()
        a.run("revoke", lost_id)
        a.run("revoke", "--user=ann")
        a.crash()
        b.crash()
        c.start("restore", morning, "--gone=a,b").ready()
        self.assertEqual(self.code(lost, host=c), 200)
        newer = self.keep(c.run("invite", "--user=ann", "--role=cluster-admin"))
        self.assertEqual(self.code(lost, host=a.start("up").ready()), 401)
        wait_for(lambda: self.code(lost, host=c) == self.code(barred, host=c) == 401)
        wait_for(lambda: c.ok("GET", "/pintle/v1/credentials").get("barredUsers") == ["ann"])
        self.assertEqual(self.code(newer, host=c), 200)


if __name__ == "__main__":
    main()
