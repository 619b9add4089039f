"""A bucket gets plain backups only if the operator has chosen them, or if it has them already."""
import re
import shutil
import unittest

from case import Case, forget_settings
from fixtures import wait_for
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen

PLAIN = "--snapshot-unencrypted"
CHOOSE = f"--snapshot-recipients.*{PLAIN}"


def forget_choice(path):
    """Makes the settings or the invitation of release 0.7, whose `up` lacked the flag."""
    text, count = re.subn(r"(?im)^.*snapshot.unencrypted.*\n", "", path.read_text())
    assert count >= 1
    path.write_text(text)
    return path


class Buckets(Case):
    @classmethod
    def setUpClass(cls):
        cls.s3 = cls.enterClassContext(S3Server())

    def setUp(self):
        super().setUp()
        self.a, self.b = (self.hosts.add(name) for name in "ab")
        self.a.environment = self.b.environment = {"AWS_ACCESS_KEY_ID": KEY_ID,
                                                   "AWS_SECRET_ACCESS_KEY": SECRET}
        self.prefix = self._testMethodName
        self.bucket = f"--snapshot-url={self.s3.url(self.prefix)}"
        self.other_bucket = f"--snapshot-url={self.s3.url('other')}"

    def backups(self):
        return {name for name in self.s3.names(f"{self.prefix}/") if "/members/" not in name}

    def wait_upload(self, host):
        before = self.backups()
        self.put(host, "key")
        wait_for(lambda: self.backups() - before and "/snapshots/" in str(self.backups()),
                 "an upload", pause_max_s=0.5)

    def wait_status(self, host, text):
        wait_for(lambda: text in host.ctl("status", status=None), text, pause_max_s=0.5)

    def test_no_command_begins_plain_backups_unasked(self):
        a, b = self.a, self.b
        recipients = f"--snapshot-recipients={age_keygen(self.hosts.root)[1]}"
        self.refuses(a, CHOOSE, "up", self.bucket)
        b.up("--join", a.up().invite(), self.bucket).stop()
        self.assertIn("A join takes --snapshot-url from the cluster", b.said())
        self.assertNotIn("s3://", (b.state_dir / "member.env").read_text())
        a.stop()
        for verb in "up", "restore", "recover":
            self.refuses(a, CHOOSE, verb, self.bucket)
        for end_of_choice, then in ((recipients, "--snapshot-recipients="),
                                    ("--snapshot-url=", self.bucket)):
            a.up(self.bucket, "--snapshot-recipients=", PLAIN).stop()
            self.refuses(a, CHOOSE, "up", f"{PLAIN}=false")
            self.refuses(a, CHOOSE, "up", self.other_bucket)
            a.up(end_of_choice).stop()
            self.refuses(a, CHOOSE, "up", then)

    def test_the_choice_is_kept_and_passed_on(self):
        self.a.up(self.bucket, PLAIN).stop()
        self.wait_upload(self.a.up())
        self.assertNotIn("in the clear", self.a.ctl("status", status=None))
        self.assertIn(f"{PLAIN}=true\n", self.b.up("--join", self.a.invite()).said())

    def test_plain_backups_from_before_the_choice_go_on_as_a_fault(self):
        a, b = self.a, self.b
        self.wait_upload(a.up(self.bucket, PLAIN))
        invitation = forget_choice(a.invite())
        forget_settings(a)
        forget_choice(a.state_dir / "member.env")
        self.refuses(a, CHOOSE, "up", self.other_bucket)
        self.wait_upload(a.up(self.bucket, "--snapshot-retention=4"))
        self.wait_status(a, "a uploads backups in the clear")
        b.up("--join", invitation)
        self.wait_status(a, "b uploads backups in the clear")
        for host in a, b:
            host.kill()
        shutil.rmtree(b.home)
        b.home.mkdir()
        b.launch("restore", "--invitation", invitation, "--gone=a,b", "--apply").wait_ready()
        b.process.wait_said("uploaded a backup")
        self.wait_status(b, "b uploads backups in the clear")

    def test_a_member_uploads_nothing_plain_into_an_empty_prefix(self):
        a = self.a
        a.up().stop()
        with open(a.state_dir / "member.env", "a", encoding="utf-8") as settings:
            settings.write(f"ETCD_SNAPSHOT_URL='{self.s3.url(self.prefix)}'\n")
        self.put(a.up("--share-settings", "--snapshot-schedule=1s"), "key")
        self.wait_status(a, "no key to encrypt with")
        wait_for(lambda: a.said().count("saved scheduled") > 4, "local backups")
        self.assertIn("uploads nothing", a.said())
        self.assertEqual(self.backups(), set())
        a.stop()
        self.wait_upload(a.up(PLAIN))


if __name__ == "__main__":
    unittest.main()
