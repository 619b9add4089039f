"""Three members back up to each real S3 server over TLS: parts, retention and a restore."""
import base64
import hashlib
import json
import os
import subprocess
import unittest
from xml.etree import ElementTree

from fault_cluster import FAST, PATIENCE_S, PINTLE, Cluster, b64, fixtures
from fixtures.bucket import MinioServer, RcloneServer, S3Server, age_keygen

LOCK = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
        "<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>"
        "</Rule></ObjectLockConfiguration>")
# The rule in docs/reference/buckets.md.
LIFECYCLE = ("<LifecycleConfiguration><Rule><ID>pintle</ID><Status>Enabled</Status>"
             "<Filter><Prefix>prod/</Prefix></Filter><NoncurrentVersionExpiration>"
             "<NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration><Expiration>"
             "<ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
             "</Rule></LifecycleConfiguration>")


class Providers(unittest.TestCase):
    def put(self, value):
        request = {"key": b64("key"), "value": base64.b64encode(value).decode()}
        answer = self.cluster.wait_until(
            lambda: self.cluster.leader().ask("kv/put", request, PATIENCE_S), "a write")
        return int(answer["header"]["revision"])

    def names(self, part):
        return [name for name in self.s3.names("prod/") if part in name]

    def wait_for_piece(self):
        self.cluster.wait_until(lambda: self.names("/snapshots/"), "the snapshot that begins a log")
        revision = self.put(b"small")
        self.cluster.wait_until(
            lambda: any(f"-r{revision}-" in name for name in self.names("/log/")), "a piece")
        return revision

    def tool(self, *words):
        done = subprocess.run([f"{PINTLE}utl", "snapshot", *words], env=self.s3.env(), text=True,
                              capture_output=True, timeout=2 * PATIENCE_S)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def back_up_and_restore(self, s3, **options):
        self.s3, url = s3, s3.url("prod", **options)
        self.cluster = cluster = self.enterContext(Cluster(3))
        identity, recipient = age_keygen(cluster.root)
        for member in cluster.members:
            member.start("--snapshot-schedule=8s", "--snapshot-retention=2",
                         f"--snapshot-url={url}", f"--snapshot-recipients={recipient}",
                         environment=s3.env(HOME=""))
        cluster.wait_until(lambda: self.names("/snapshots/"), "a snapshot")
        self.wait_for_piece()
        early = set(self.names(".zst"))
        for _ in range(10):
            self.put(os.urandom(1_000_000))
        for _ in range(60):
            self.wait_for_piece()
            if not early & set(self.names(".zst")):
                break
        else:
            self.fail(f"the retention has left {early & set(self.names('.zst'))}")
        revision = self.wait_for_piece()
        wanted = cluster.leader().call("maintenance/hashkv", revision=revision)["hash"]
        for member in cluster.members:
            member.kill()
            self.assertNotRegex(member.said(), r'"failed to [^"]*bucket')

        self.assertGreater(len(s3.get(self.names("/snapshots/")[-1])), 8 << 20)
        found = json.loads(self.tool("verify", url, "--identity", identity, "-wjson"))
        self.assertEqual((found["revision"], found["hash"]), (revision, wanted))
        restored = fixtures.Member(cluster.root / "restored", flags=FAST)
        self.addCleanup(restored.kill)
        self.tool("restore", url, "--identity", identity, f"--to-time={found['time']}",
                  "--data-dir", restored.data_dir, *restored.identity())
        restored.launch().wait_ready()
        self.assertEqual(restored.call("maintenance/hashkv", revision=revision)["hash"], wanted)
        return early

    def test_seaweedfs(self):
        self.back_up_and_restore(self.enterContext(S3Server(tls=True)))

    def test_rclone(self):
        self.back_up_and_restore(self.enterContext(RcloneServer(tls=True)))

    def test_minio_with_locks_and_server_side_encryption(self):
        s3 = self.enterContext(MinioServer(tls=True))
        for setting, text in ("object-lock", LOCK), ("lifecycle", LIFECYCLE):
            md5 = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
            s3.ok("PUT", body=text.encode(), query={setting: ""}, headers={"content-md5": md5})
        removed = self.back_up_and_restore(s3, sse="aws:kms", sse_kms_key_id=s3.kms_key)
        for name in s3.names("prod/"):
            headers = s3.request("HEAD", name).headers
            self.assertEqual(headers["x-amz-server-side-encryption"], "aws:kms")
            self.assertEqual(headers["x-amz-object-lock-mode"], "COMPLIANCE")
        versions = ElementTree.fromstring(s3.ok("GET", query={"versions": "", "prefix": "prod/"}))
        self.assertLess(removed, {key.text for key in versions.findall("{*}Version/{*}Key")})


if __name__ == "__main__":
    unittest.main()
