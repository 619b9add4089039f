"""Data goes back in a restore, and access does not."""
import shutil
import unittest

from case import Case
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
    def grant(self, host):
        for words in (("role", "add", "a role"), ("user", "add", "ann:old"),
                      ("user", "add", "bob:old"), ("user", "add", "eve", "--no-password"),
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

    def test_a_store_without_authentication_serves_only_root(self):
        a, = self.cluster("a")
        shop = self.application(a, "shop", "--prefix=/shop/")
        a.stop()
        snapshot, plain = self.hosts.root / "snapshot.db", Member(self.hosts.root / "old", "old")
        self.addCleanup(plain.kill)
        run([f"{PINTLE}ctl", "--endpoints", plain.launch().wait_ready().url, "snapshot", "save",
             snapshot])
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
