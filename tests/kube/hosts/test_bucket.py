"""A cluster's backups in a bucket: `up --backup-url` and `restore URL`, with a real server."""
import base64
import os
import pathlib
import re
import shutil
import subprocess
import time
import unittest
import unittest.mock

from rigs import lan
from rigs.harness import PINTLE, isolate, wait_for
from fixtures.bucket import (SECRET, FaultyProxy, S3Server, age_keygen, clean_environment,
                             error_reply)
from rigs.loopback_hosts import MAPS, SECRETS, Case

ENCRYPTION = """apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources: [{resources: [secrets], providers: [{secretbox: {keys: [{name: %s, secret: %s}]}}]}]
"""


class Bucket(Case):

    @classmethod
    def setUpClass(cls):
        cls.s3 = cls.enterClassContext(S3Server())
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, cls.s3.env(), clear=True))

    def setUp(self):
        super().setUp()
        self.prefix = self._testMethodName
        self.url = self.s3.url(self.prefix)
        self.identity, self.recipient = age_keygen(self.plane.dir)

    def await_upload(self, made):
        """The name of a snapshot or a piece holds its last revision."""
        revision = int(made["metadata"]["resourceVersion"])
        wait_for(lambda: self.snapshots() and revision <= max(
            map(int, re.findall(r"-r(\d+)-", " ".join(self.s3.names(self.prefix))))))

    def snapshots(self):
        return [name for name in self.s3.names(self.prefix) if ".db." in name]

    def verify(self, *flags):
        subprocess.run([f"{PINTLE}utl", "snapshot", "verify", self.url, *flags], check=True)

    def await_report(self, host, made):
        """What `status` says of the bucket, once that has the object."""
        def find():
            bucket = host.status()["bucket"]
            return bucket["to"]["revision"] >= int(made["metadata"]["resourceVersion"]) and bucket

        return wait_for(find, despite=KeyError)

    def await_uploader(self, host, prefix):
        """Until that server has named itself among the members of a history below the prefix."""
        def find():
            member = host.ok("GET", "/pintle/v1/status")["member"]
            return any("/members/" in name and member in name
                       for name in self.s3.names(f"{self.prefix}/{prefix}/"))

        wait_for(find, despite=(OSError, AssertionError))

    def test_the_bucket_belongs_to_the_cluster_and_its_credentials_to_each_host(self):
        def kinds():
            return [(fault["host"], fault["kind"]) for fault in a.status()["faults"]]

        keys = pathlib.Path(self.plane.dir, "keys")
        keys.write_text(f"[default]\naws_access_key_id = {os.environ['AWS_ACCESS_KEY_ID']}\n"
                        f"aws_secret_access_key = {SECRET}\n")
        recipients = pathlib.Path(self.plane.dir, "recipients")
        recipients.write_text(f"\ufeff# ours\r\n{self.recipient}\r\n", "utf-8")
        self.enterContext(unittest.mock.patch.dict(os.environ, clean_environment(), clear=True))
        flags = (f"--backup-url={self.s3.url(f'{self.prefix}/one', credentials_file=keys)}",
                 f"--backup-recipients={recipients}")
        a = self.a.up(*flags)
        self.assertNotIn(self.plane.dir, pathlib.Path(a.dir, "cluster.json").read_text())
        self.assertNotIn("cluster's", a.run("up", "--dry-run", *flags))
        b = self.host("b", 2).up("--join", a.invite("--server"))
        wait_for(lambda: ("b", "bucket-fails") in kinds())
        shutil.copy(keys, f"{b.dir}/s3-credentials")
        self.await_uploader(b, "one")
        b.process.stop()
        b.up(f"--backup-url={self.s3.url(f'{self.prefix}/two')}")
        self.await_uploader(a, "two")
        self.assertEqual(wait_for(lambda: a.status().get("bucket", {}).get("encryption")), "full")
        a.run("backup", f"{self.plane.dir}/backup")
        b.process.stop()
        b.up("--unset=backup-url")
        wait_for(lambda: "bucketLagSeconds" not in a.ok("GET", "/pintle/v1/status"),
                 despite=(OSError, AssertionError))

        copy = self.host("copy", 3)
        os.mkdir(copy.dir, 0o700)
        shutil.copy(keys, f"{copy.dir}/s3-credentials")
        a.process.stop()
        b.process.stop()
        copy.start("restore", "--copy", f"{self.plane.dir}/backup", "--name=copy").ready()
        self.assertNotIn("bucketLagSeconds", copy.status()["hosts"][0])
        self.assertEqual(copy.status()["faults"], [])
        copy.process.stop()
        a.start("restore", "--force", f"{self.plane.dir}/backup").ready()
        self.assertNotIn("bucketLagSeconds", a.status()["hosts"][0], "the uploads stay ended")

    def test_a_revision_from_before_a_rotation_stays_restorable(self):
        """The count alone decides here, as in a cluster without a retention."""
        a = self.a.up(f"--backup-url={self.url}", "--backup-unencrypted", "--backup-retention=0",
                      "--store-flag=--snapshot-retention=2")
        wait_for(pathlib.Path(a.dir, "backup-keys.sum").exists)
        before = a.ok("POST", MAPS, {"metadata": {"name": "before"}})
        start = self.await_report(a, before)["from"]
        earlier = set(self.snapshots())
        for _ in range(2):
            a.run("rotate", "--only=encryption-key")
        self.assertGreaterEqual(len(set(self.snapshots()) - earlier), 2)
        a.process.stop()
        a.up()  # a start surveys the bucket, and removes what has expired
        bucket = self.await_report(a, a.ok("POST", MAPS, {"metadata": {"name": "after"}}))
        self.assertEqual((bucket["from"]["revision"], bucket["holes"], bucket["encryption"]),
                         (start["revision"], 0, "none"))
        said = a.run("status")
        self.assertIn(f"Restores any revision from {start['revision']} ", said)
        for moment in re.search(r"Restores any moment from (\S+) to (\S+)", said).groups():
            self.verify("--to-time", moment)
        self.verify("--to-revision", before["metadata"]["resourceVersion"])
        self.verify("--history", bucket["history"], "--to-time", start["time"])

    def test_the_retention_belongs_to_the_cluster(self):
        def await_days(prefix, days):
            """A member states its retention in the name of an object."""
            wait_for(lambda: any(f"-span{days * lan.DAY_S}-" in name
                                 for name in self.s3.names(f"{self.prefix}/{prefix}/")))

        def bucket(prefix):
            return f"--backup-url={self.s3.url(f'{self.prefix}/{prefix}')}", "--backup-unencrypted"

        a = self.a.up()
        b = self.host("b", 2).up("--join", a.invite("--server"), *bucket("b"))
        await_days("b", 7)
        a.process.stop()
        self.assertIn("days or hours", a.run("up", "--backup-retention=6m", status=1))
        a.up("--backup-retention=30d")
        await_days("b", 30)
        b.process.stop()
        a.process.stop()
        a.up("--backup-retention=9d", *bucket("a"))
        await_days("a", 9)
        b.up()  # its copy of the record is outdated
        self.await_uploader(b, "a")
        # The record has the retention, so no server saves the flag.
        self.assertNotIn("backup-retention", pathlib.Path(a.dir, "flags.yaml").read_text())
        a.run("backup", f"{self.plane.dir}/backup")
        b.process.stop()
        a.process.stop()
        new = self.host("new", 1).start("restore", f"{self.plane.dir}/backup", "--name=new").ready()
        new.process.stop()
        new.start("up", *bucket("new")).ready()
        await_days("new", 9)
        self.assertEqual(wait_for(lambda: new.status().get("bucket"))["retention"], "9d")

    def test_recipients_end_the_permission_for_plain_uploads(self):
        a = self.a.up(f"--backup-url={self.url}", "--backup-unencrypted")
        wait_for(self.snapshots)
        a.process.stop()
        a.up(f"--backup-recipients={self.recipient}")
        wait_for(lambda: a.status()["bucket"]["encryption"] == "partial", despite=KeyError)
        a.process.stop()
        self.assertIn("--backup-unencrypted", a.run("up", "--unset=backup-recipients", status=1))
        a.up("--unset=backup-recipients", "--backup-unencrypted")
        self.await_report(a, a.ok("POST", MAPS, {"metadata": {"name": "plain"}}))

    def test_an_earlier_backup_on_a_new_host_does_not_bring_plain_uploads_back(self):
        a, folder = self.a, f"{self.plane.dir}/saved"
        os.mkdir(folder)
        a.up(f"--backup-url={self.url}", "--backup-unencrypted").run("backup", f"{folder}/earlier")
        a.process.stop()
        a.up(f"--backup-recipients={self.recipient}").run("backup", f"{folder}/later")
        a.process.stop()
        shutil.rmtree(a.dir)
        a.start("restore", f"{folder}/earlier").ready()
        report = a.ok("GET", "/pintle/v1/status")
        self.assertEqual(report["record"]["bucket"].get("recipients"), self.recipient)
        self.assertTrue(report["bucket"]["hasRecipients"])

    def test_a_new_host_gets_the_cluster_from_the_bucket_alone(self):
        proxy = self.enterContext(FaultyProxy(self.s3))
        a = self.a.up(f"--backup-url={proxy.url(self.prefix)}",
                      f"--backup-recipients={self.recipient}")
        wait_for(self.snapshots)
        secret = a.ok("POST", SECRETS, {"metadata": {"name": "s"}, "stringData": {"key": "value"}})
        first = a.ok("POST", MAPS, {"metadata": {"name": "first"}})
        self.await_upload(first)
        moment = int(time.time()) + 1
        wait_for(lambda: time.time() > moment)
        self.await_upload(a.ok("POST", MAPS, {"metadata": {"name": "second"}}))
        new = self.host("new", 1)
        self.assertIn("still works", new.run("restore", self.url, f"--identity={self.identity}",
                                             status=1))
        self.assertEqual(os.listdir(new.dir), [])
        proxy.fault = lambda request: error_reply(403, "AccessDenied")
        a.ok("POST", MAPS, {"metadata": {"name": "lost"}})
        a.process.wait_said("AccessDenied")
        wait_for(lambda: a.status()["hosts"][0]["bucketLagSeconds"] > 0)
        a.crash()
        self.assertNotIn(SECRET, a.process.log())
        shutil.rmtree(a.dir)
        proxy.fault, names = None, self.s3.names(self.prefix)
        for name in names:
            self.assertRegex(self.s3.get(name), rb"^age-encryption\.org/|^$", name)

        stranger, _ = age_keygen(self.plane.dir, "stranger")
        self.assertIn("--identity", new.run("restore", self.url, status=1))
        self.assertIn("another key", new.run("restore", self.url, "--identity", stranger, status=1))
        self.assertEqual(os.listdir(new.dir), [])
        when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))
        history = f"--history={names[0].split('/')[-3]}"  # each restore begins another
        for flags, maps in (([], {"first", "second"}), ([history, "--to-time", when], {"first"}),
                            ([history, "--to-revision", secret["metadata"]["resourceVersion"]],
                             set())):
            new.start("restore", self.url, "--identity", self.identity, "--name=new", *flags)
            new.ready()
            self.assertEqual(new.maps(), maps)
            self.assertEqual(new.ok("GET", f"{SECRETS}/s")["data"], secret["data"])
            self.await_report(new, new.ok("POST", MAPS, {"metadata": {"name": "restored"}}))
            self.assertNotIn("download", os.listdir(new.dir))
            new.process.stop()
        self.assertNotIn("backup", pathlib.Path(new.dir, "flags.yaml").read_text())
        self.assertLess(set(names), set(self.s3.names(self.prefix)))

    @lan.soak
    def test_a_new_encryption_key_writes_only_once_the_bucket_has_it(self):
        def files():
            return a.ok("GET", "/pintle/v1/status")["files"]

        def is_settled():
            return key.read_bytes() != old_key and not files().get("encryption")

        proxy = self.enterContext(FaultyProxy(self.s3))
        a = self.a.up(f"--backup-url={proxy.url(self.prefix)}", "--backup-unencrypted")
        key = pathlib.Path(a.dir, "authority/encryption.yaml")
        old_key = key.read_bytes()
        wait_for(pathlib.Path(a.dir, "backup-keys.sum").exists)
        secret = a.ok("POST", SECRETS, {"metadata": {"name": "s"}, "stringData": {"key": "value"}})
        self.await_upload(secret)
        proxy.fault = lambda request: (
            error_reply(403, "AccessDenied") if ".db." in request.path else None)
        a.run("rotate", "--only=encryption-key", "--wait=false")
        wait_for(lambda: is_settled() or "bucket" in files().get("error", ""))
        self.await_upload(a.ok("POST", MAPS, {"metadata": {"name": "last"}}))
        a.crash()
        new = self.host("new", 1).start("restore", self.url, "--name=new").ready()
        self.assertEqual(new.ok("GET", f"{SECRETS}/s")["data"], secret["data"])
        new.process.stop()
        proxy.fault = None
        a.up()
        wait_for(is_settled)

    @lan.soak
    def test_three_servers_change_their_key_while_one_uploads(self):
        flags = f"--backup-url={self.url}", "--backup-unencrypted"
        token = self.a.up(*flags).invite("--server")
        for number, name in enumerate("bc", 2):
            self.host(name, number).up("--join", token, *flags)
        self.assertIn("Replaced: ", self.a.run("rotate", "--grace=0s"))

    def test_nothing_goes_out_in_the_clear_unasked(self):
        url = f"--backup-url={self.url}"
        for command in "up", "server":
            for flags, message in (([url], "--backup-unencrypted"),
                                   ([url, "--backup-recipients="], "--backup-unencrypted"),
                                   ([url, f"--backup-recipients={self.identity}"], "secret key"),
                                   ([f"--store-flag=--snapshot-url={self.url}"], "--backup-url"),
                                   (["--backup-url=/mnt", "--backup-unencrypted"], "s3://")):
                self.assertIn(message, self.a.run(command, *self.a.flags, *flags, status=1))
        config = pathlib.Path(self.plane.dir, "store.yaml")
        config.write_text(f"snapshot-url: {self.url}\nsnapshot-schedule: 1s\n"
                          f"data-dir: {self.plane.dir}/other\n")
        self.assertIn("--backup-url", self.a.run(
            "server", *self.a.flags, f"--store-flag=--config-file={config}", status=1))
        self.assertEqual(self.s3.names(self.prefix), [])
        self.assertIn("needs the URL", self.a.run("restore", "file", "--to-revision=5", status=1))

    def test_a_plain_server_uploads_its_keys_again_when_they_change(self):
        def save_key(name):
            config.write_text(ENCRYPTION % (name, base64.b64encode(os.urandom(32)).decode()))

        config = pathlib.Path(self.plane.dir, "encryption.yaml")
        proxy = self.enterContext(FaultyProxy(self.s3))
        flags = [*self.a.flags, f"--backup-url={proxy.url(self.prefix)}", "--backup-unencrypted",
                 f"--encryption-provider-config={config}"]
        save_key("old")
        a = self.a.start("server", *flags)
        note = pathlib.Path(a.dir, "backup-keys.sum")
        wait_for(lambda: self.snapshots() and note.exists())
        a.process.stop()
        noted = note.read_text()
        save_key("new")
        before = self.snapshots()
        proxy.fault = lambda request: error_reply(403, "AccessDenied")
        a.start("server", *flags).process.wait_said("API server is ready")
        time.sleep(4)  # the keys are compared every 3 s
        a.process.stop()
        self.assertEqual(note.read_text(), noted, "the new keys have not reached the bucket")
        proxy.fault = None
        a.start("server", *flags)
        wait_for(lambda: set(self.snapshots()) - set(before))
        secret = a.ok("POST", SECRETS, {"metadata": {"name": "s"}, "stringData": {"key": "value"}})
        self.await_upload(secret)
        a.process.kill()
        config.unlink()
        new = self.host("new", 1)
        new.run("restore", self.url)
        new.start("server", *self.a.flags)
        found = wait_for(lambda: new.ok("GET", f"{SECRETS}/s"), despite=(OSError, AssertionError))
        self.assertEqual(found["data"], secret["data"])


if __name__ == "__main__":
    isolate()
    subprocess.run(["ip", "address", "add", "192.0.2.1/24", "dev", "lo"], check=True)
    unittest.main()
