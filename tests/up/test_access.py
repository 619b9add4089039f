"""Data goes back in a restore, and access does not."""
import shutil
import unittest

from case import Case, forget_settings
from fixtures import PINTLE, Member, wait_for
from fixtures.bucket import KEY_ID, SECRET, S3Server
from fixtures.process import Process
from fixtures.up import clean_environment, run
from seeded.machines import settings_of

BRIEF = "--command-timeout=1s"


def rights(host):
    """Each user's roles, and each role's permissions, without the notes."""
    roles = [role for role in host.json("role", "list")["roles"] if not role.startswith("pintle/")]
    return ({user: host.json("user", "get", user).get("roles")
             for user in host.ctl("user", "list").split()},
            {role: host.json("role", "get", role).get("perm") for role in roles})


def remembers(host, text):
    wait_for(lambda: text in (host.state_dir / "access").read_text(), f"{text} at {host.name}")


def faults(host):
    page = run(["curl", "-fsS", "--noproxy", "*", "--cacert", host.state_dir / "client-ca.crt",
                "--cert", host.state_dir / "root.crt", "--key", host.state_dir / "root.key",
                f"{host.url}/metrics"]).stdout
    return "\n".join(row for row in page.splitlines()
                     if row.startswith("pintle_up_fault{") and not row.endswith(" 0"))


class Access(Case):
    def grant(self, host, bob="bob"):
        for words in (("role", "add", "a role"), ("user", "add", "ann:old"),
                      ("user", "add", f"{bob}:old"), ("user", "add", "eve", "--no-password"),
                      ("role", "grant-permission", "a role", "readwrite", "k ", "l%"),
                      ("role", "grant-permission", "a role", "read", "secret"),
                      ("user", "grant-role", "ann", "a role"),
                      ("user", "grant-role", "ann", "root"),
                      ("user", "grant-role", "eve", "a role")):
            host.ctl(*words)
        remembers(host, "\ngrant eve ")

    def withdraw(self, host):
        host.ctl("user", "passwd", "ann", "--interactive=false", input="new\n")
        for words in (("role", "grant-permission", "a role", "read", "k ", "l%"),
                      ("role", "revoke-permission", "a role", "secret"),
                      ("user", "revoke-role", "ann", "root"), ("user", "delete", "bob")):
            host.ctl(*words)

    def assert_password(self, host, good, bad):
        host.ctl(f"--user=ann:{good}", "get", "k1")
        self.assertIn("authentication failed", host.ctl(f"--user=ann:{bad}", "get", "k1", status=2))

    def test_a_restore_keeps_the_newest_unless_the_flag_is_given(self):
        a, b = self.cluster("ab")
        self.grant(a)
        old, snapshot = rights(a), self.hosts.root / "snapshot.db"
        a.ctl("snapshot", "save", snapshot)
        self.withdraw(a)
        for words in (("user", "delete", "eve"), ("user", "add", "eve:new"),
                      ("user", "grant-role", "eve", "a role"), ("user", "add", "mallory:new"),
                      ("user", "grant-role", "mallory", "root")):
            a.ctl(*words)
        new, revision = rights(a), a.json("auth", "status")["authRevision"]
        remembers(b, "\ngrant mallory root")
        b.stop()
        a.stop()
        a.launch("restore", snapshot, "--gone=b", "--apply").wait_ready()
        self.assertRegex(a.said(), r"(?s)Withdrawn since.* user bob\n.*role root of the user ann\n"
                                   r"  Gained since.*role root of the user mallory\n")
        self.assertNotIn("JDJ", a.said())  # how each hash begins, in base64
        self.assertEqual(rights(a), new)
        self.assert_password(a, "new", "old")
        a.ctl("--user=eve:new", "get", "k1")
        self.assertGreater(a.json("auth", "status")["authRevision"], revision)
        a.stop()
        a.launch("restore", snapshot, "--gone=b", "--backup-access", "--apply").wait_ready()
        b.up("--join", a.invite())
        remembers(b, "\nuser bob")
        self.assertEqual(rights(a), old)
        self.assert_password(a, "old", "new")

    def test_a_host_that_joins_withdraws_what_the_restore_did_not_know(self):
        a, b = self.cluster("ab")
        self.grant(a)
        snapshot, invitation = self.hosts.root / "snapshot.db", a.invite()
        a.ctl("snapshot", "save", snapshot)
        remembers(b, "\ngrant eve ")
        self.withdraw(a)
        expected = rights(a)
        remembers(b, " user bob")
        b.stop()
        a.stop()
        c = self.hosts.add("c")
        c.launch("restore", snapshot, "--invitation", invitation, "--gone=a,b", "--apply")
        c.wait_ready().stop()  # a second restore must not settle what the first did not know
        c.launch("restore", snapshot, "--gone=a,b", "--apply")
        c.wait_ready().ctl("user", "add", "later", "--no-password")
        b.up("--join", c.invite())
        self.assertEqual(rights(c), (expected[0] | {"later": rights(c)[0]["later"]}, expected[1]))
        self.assert_password(c, "new", "old")
        c.ctl("user", "add", "bob:again")
        a.up("--join", c.invite())
        c.ctl("--user=bob:again", "user", "get", "bob")

    def test_a_blank_host_takes_the_newest_from_the_end_of_a_bucket(self):
        bucket = self.enterContext(S3Server())
        a, b = (self.hosts.add(name) for name in "ab")
        a.environment = b.environment = {"AWS_ACCESS_KEY_ID": KEY_ID,
                                         "AWS_SECRET_ACCESS_KEY": SECRET}
        self.grant(a.up("--snapshot-url", bucket.url("store"), "--snapshot-unencrypted"))
        words = "--invitation", a.invite(), "--gone=a"
        good = self.put(a, "good")
        self.put(a, "mistake")
        self.withdraw(a)
        expected, last = rights(a), self.put(a, "last")
        wait_for(lambda: f"Restore revision {last} " in b.run("restore", *words, status=None),
                 "the upload", pause_max_s=0.5)
        a.stop()
        b.launch("restore", *words, f"--to-revision={good}", "--apply").wait_ready()
        self.assertEqual((self.keys(b), rights(b)), (["good"], expected))

    def test_an_old_copy_of_the_store_revives_nothing(self):
        a, = self.cluster("a")
        self.grant(a)
        a.stop()
        shutil.copytree(a.data_dir, a.home / "copy", symlinks=True)
        self.withdraw(a.up())
        expected = rights(a)
        a.stop()
        shutil.rmtree(a.data_dir)
        (a.home / "copy").rename(a.data_dir)
        self.assertEqual(rights(a.up()), expected)
        self.assert_password(a, "new", "old")
        a.ctl("user", "add", "bob", "--no-password")
        a.kill()
        self.assertIn("bob", a.up().ctl("user", "list"))

    def test_an_old_copy_revives_none_of_several_applications_even_without_the_file(self):
        a, = self.cluster("a")
        shops = [self.application(a, f"shop{i}", "--prefix=/shop/") for i in range(4)]
        a.stop()
        shutil.copytree(a.data_dir, a.home / "copy", symlinks=True)
        a.up()
        for shop in shops:
            a.ctl("user", "delete", shop.user)
        for has_file in True, False:
            a.stop()
            if not has_file:
                (a.state_dir / "access").unlink()
            shutil.rmtree(a.data_dir)
            shutil.copytree(a.home / "copy", a.data_dir, symlinks=True)
            self.assertEqual(a.up().ctl("user", "list").split(), ["root"])
        (a.state_dir / "access").unlink()
        wait_for((a.state_dir / "access").exists, "the file")
        remembers(a, f" user {shops[0].user}")

    def test_an_application_that_is_added_again_outlasts_an_upgrade_and_a_stale_join(self):
        a, = self.cluster("a")
        user = self.application(a, "shop", "--prefix=/shop/").user
        a.ctl("user", "delete", user)
        remembers(a, f" user {user}")
        stale = a.invite()
        a.ctl("user", "add", user, "--no-password")
        self.hosts.add("b").up("--join", stale).stop()
        forget_settings(a)
        (a.state_dir / "access").unlink()
        record = a.state_dir / "cluster"  # release 0.7 never forgets a revocation
        record.write_text(record.read_text().replace("\nphase ", f"\nrevoked {user}\nphase "))
        self.assertIn(user, a.up().ctl("user", "list"))

    def test_a_withdrawal_in_an_old_copy_outlasts_the_restore_of_a_later_backup(self):
        a, = self.cluster("a")
        a.ctl("user", "add", "bob", "--no-password")
        a.stop()
        shutil.copytree(a.data_dir, a.home / "copy", symlinks=True)
        self.grant(a.up(), bob="bill")
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "snapshot.db")
        a.stop()
        shutil.rmtree(a.data_dir)
        (a.home / "copy").rename(a.data_dir)
        a.up().ctl("user", "delete", "bob")
        a.stop()
        a.launch("restore", snapshot, "--apply").wait_ready()
        self.assertNotIn("bob", a.ctl("user", "list"))

    def test_a_host_that_knows_less_does_not_silence_one_that_knows_more(self):
        a, = self.cluster("a")
        for name in "bob", "eve":
            a.ctl("user", "add", name, "--no-password")
        snapshot = self.hosts.root / "snapshot.db"
        a.ctl("snapshot", "save", snapshot)
        remembers(a, "\nuser eve")
        a.ctl("user", "delete", "bob")
        invitation, b, c = a.invite(), self.hosts.add("b"), self.hosts.add("c")
        remembers(b.up("--join", invitation), "\nuser eve")
        a.ctl("user", "delete", "eve")
        remembers(b, " user eve")
        b.stop()
        a.stop()
        c.launch("restore", snapshot, "--invitation", invitation, "--gone=a,b", "--apply")
        c.wait_ready()
        for host, users in (b, ["bob", "root"]), (a, ["root"]):
            host.up("--join", c.invite())
            self.assertEqual(c.ctl("user", "list").split(), users)

    def test_the_way_back_from_a_foreign_snapshot_has_the_clusters_own_users(self):
        a, = self.cluster("a")
        self.grant(a)
        own, foreign = self.hosts.root / "own.db", self.foreign_snapshot()
        a.ctl("snapshot", "save", own)
        self.withdraw(a)
        expected = rights(a)
        for snapshot, users in (foreign, {"root"}), (own, {"root", "ann", "eve"}):
            a.stop()
            a.launch("restore", snapshot, "--gone=old", "--apply").wait_ready()
            self.assertEqual(set(rights(a)[0]), users)
            self.assertEqual(faults(a), "")  # the other cluster's member has never had the keys
        self.assertEqual(rights(a)[0]["ann"], expected[0]["ann"])

    def foreign_snapshot(self):
        snapshot, plain = self.hosts.root / "foreign.db", Member(self.hosts.root / "old", "old")
        self.addCleanup(plain.kill)
        run([f"{PINTLE}ctl", "--endpoints", plain.launch().wait_ready().url, "snapshot", "save",
             snapshot])
        plain.stop()
        return snapshot

    def test_a_store_without_authentication_serves_only_root(self):
        a, = self.cluster("a")
        shop = self.application(a, "shop", "--prefix=/shop/")
        a.stop()
        snapshot = self.foreign_snapshot()
        shutil.rmtree(a.data_dir)
        run([f"{PINTLE}utl", "snapshot", "restore", snapshot, "--data-dir", a.data_dir, "--name=a",
             f"--initial-cluster=a={a.peer_url}", f"--initial-advertise-peer-urls={a.peer_url}"])
        a.process = Process([PINTLE], a.log_path, env=clean_environment() | settings_of(a))
        self.assertIn("pintlectl auth enable", faults(a.wait_ready()))
        shop.etcdctl("get", "key", BRIEF, status=1)
        a.ctl("user", "add", "root", "--no-password")
        a.ctl("user", "grant-role", "root", "root")
        a.ctl("auth", "enable")
        wait_for(lambda: "auth-off" not in faults(a), "the end of the fault")
        self.assertIn("permission denied", shop.etcdctl("get", "key", status=1))
        wait_for(lambda: "pintle/ca/" in a.ctl("role", "list"), "the note of the CAs")

    def test_an_administrator_turns_authentication_off(self):
        a, b = self.cluster("ab")
        shop = self.application(a, "shop", "--prefix=/shop/")
        b.stop()
        a.ctl("auth", "disable")
        a.stop()
        for host in a.up(), b.up():
            shop.etcdctl("get", "key", "--consistency=s", at=host)
            self.assertIn("Authentication is off", faults(host))


if __name__ == "__main__":
    unittest.main()
