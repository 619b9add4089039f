"""Backups, restores, takeovers and the offline tools with --compress-values.

As root, the file runs in a mount namespace of its own. A tmpfs that is much smaller than the plain
store then shows that a command makes no plain copy, not even one without a name.
"""
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import harness  # noqa: F401  (it finds the fixtures)
from fixtures import PINTLE, Member, b64, wait_for
from fixtures.bucket import S3Server
from migration import ETCDS, needs_etcd

INSIDE = "PINTLE_TEST_OWN_MOUNTS"
needs_mounts = unittest.skipUnless(INSIDE in os.environ, "needs root and mount namespaces")
MIB = 1 << 20
COMPRESS, PLAIN = "--compress-values", "--compress-values=false"
FAST = ["--heartbeat-interval=10", "--election-timeout=100"]
ARCHIVING = ["--snapshot-schedule=0 3 29 2 *", "--snapshot-archive-log"]  # a backup at each start
PLAIN_BYTES = 48 * MIB  # of the values, of which the last third are only in the archived log
VALUE_BYTES = 32 << 10
SMALL_VOLUME_MIB = 20
SMALL_QUOTA = f"--quota-backend-bytes={PLAIN_BYTES // 2}"


def fill(member, total_bytes):
    """Writes values that differ in a few places, as objects of one kind do."""
    filler = '{"name":"web","image":"registry.example/web:1","ready":true},' * 65
    for _ in range(total_bytes // VALUE_BYTES // 16):
        values = ["".join(f"{random.getrandbits(64)}{filler}" for _ in range(9)) for _ in range(16)]
        member.call("kv/txn", success=[
            {"requestPut": {"key": b64(f"/pods/{random.getrandbits(64)}"),
                            "value": b64(value[:VALUE_BYTES])}} for value in values])


def hash_of(member):
    return member.call("maintenance/hashkv")["hash"]


def store_of(member):
    return member.data_dir / "member/snap/store.mdb"


def saved_backup(member):
    found = wait_for(lambda: re.search(r'saved scheduled backup","path":"([^"]+)', member.said()))
    return pathlib.Path(found[1])


def start(member, *flags, **options):
    member.launch(*FAST, *flags, **options).wait_ready()
    return member


def setUpModule():
    """One compressed member, its backup, and its hash at that backup and at its end."""
    global ORIGINAL, BACKUP, BACKUP_HASH, HASH
    root = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    ORIGINAL = Member(root / "data", flags=[COMPRESS])
    unittest.addModuleCleanup(ORIGINAL.kill)
    fill(start(ORIGINAL), PLAIN_BYTES * 2 // 3)
    BACKUP_HASH = hash_of(ORIGINAL)
    ORIGINAL.stop()
    BACKUP = saved_backup(start(ORIGINAL, *ARCHIVING, f"--snapshot-dir={root}/backups"))
    fill(ORIGINAL, PLAIN_BYTES // 3)
    HASH = hash_of(ORIGINAL)
    ORIGINAL.stop()


class Case(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {"TMPDIR": str(self.root / "absent")}

    def tool(self, *words, code=0, program="utl", **variables):
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
        done = subprocess.run([PINTLE + program, *map(str, words)], text=True, timeout=300,
                              capture_output=True, env=inherited | self.environment | variables)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertNotIn("Sanitizer", done.stderr)
        self.said = done.stderr
        return done.stdout

    def volume(self, megabytes=SMALL_VOLUME_MIB):
        """It is also $TMPDIR from now on."""
        path = self.root / "volume"
        path.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", path],
                       check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", path], check=True)
        self.environment["TMPDIR"] = str(path)
        return path

    def member(self, parent=None, **options):
        member = Member(pathlib.Path(tempfile.mkdtemp(dir=parent or self.root)) / "data", **options)
        self.addCleanup(member.kill)
        return member

    def copy(self, parent=None):
        """A copy of the stopped original."""
        member = self.member(parent)
        shutil.copytree(ORIGINAL.data_dir, member.data_dir, symlinks=True)
        return member

    def restore(self, source, *flags, parent=None, **options):
        member = self.member(parent)
        self.tool("snapshot", "restore", source, "--data-dir", member.data_dir, *member.identity(),
                  *flags, **options)
        return member

    def hash_in(self, path):
        return json.loads(self.tool("hashkv", path, "-w", "json"))["hash"]

    def expect(self, member, compressed, expected_hash=None):
        """The stopped member's store is sound, has this form, and holds the original's data."""
        said = self.said
        self.assertIn("format 4, with compressed values" if compressed else "with plain values",
                      self.tool("check", store_of(member)))
        size = store_of(member).stat().st_size
        self.assertTrue(size < PLAIN_BYTES / 8 if compressed else size > PLAIN_BYTES / 2, size)
        self.assertEqual(self.hash_in(member.data_dir), expected_hash or HASH)
        self.said = said

    def plain_snapshot(self):
        path = self.root / "snapshot.db"
        subprocess.run(["zstd", "-qd", BACKUP, "-o", path], check=True)
        return path


class Restores(Case):
    def test_the_flag_decides_and_both_forms_serve_the_same_data(self):
        for flags, compressed in ((COMPRESS,), True), ((PLAIN,), False):
            member = self.restore(BACKUP, *flags)
            self.assertNotIn("will be plain", self.said)
            self.expect(member, compressed, BACKUP_HASH)
            self.assertEqual(hash_of(start(member, *flags)), BACKUP_HASH)

    def test_without_the_flag_a_backup_of_a_compressed_store_gets_a_warning(self):
        self.expect(self.restore(BACKUP, "--to-revision=latest"), False)
        self.assertIn("the restored one will be plain", self.said)

    def test_the_variable_stands_for_the_flag_also_in_pintlectl(self):
        self.expect(self.restore(BACKUP, program="ctl", ETCD_COMPRESS_VALUES="true"), True,
                    BACKUP_HASH)
        self.expect(self.restore(BACKUP, PLAIN, ETCD_COMPRESS_VALUES="true"), False, BACKUP_HASH)
        self.expect(self.restore(BACKUP, ETCD_COMPRESS_VALUES="yes please"), False, BACKUP_HASH)
        self.assertIn("ignoring ETCD_COMPRESS_VALUES", self.said)

    def test_a_store_file_keeps_its_form_unless_the_plain_one_is_wanted_and_fits(self):
        source = store_of(ORIGINAL), "--skip-hash-check"
        self.expect(self.restore(*source), True)
        self.expect(self.restore(*source, PLAIN), False)
        self.assertFalse(store_of(self.restore(*source, PLAIN, SMALL_QUOTA, code=1)).exists())
        self.assertIn("would exceed the quota", self.said)

    def test_a_backup_of_a_compressed_store_is_not_restored_beyond_a_given_quota(self):
        self.assertFalse(store_of(self.restore(BACKUP, SMALL_QUOTA, code=1)).exists())
        self.assertRegex(self.said, "would exceed the quota.*or give --compress-values")

    def test_the_advised_quota_counts_an_eighth_of_the_plain_size(self):
        member = self.restore(BACKUP, COMPRESS, f"--quota-backend-bytes={3 * MIB}")
        self.assertLess(store_of(member).stat().st_size, 2 * MIB)
        self.assertGreater(int(re.search(r'needed-quota-bytes": ?(\d+)', self.said)[1]), 4 * MIB)

    @needs_mounts
    def test_a_restore_with_its_log_fits_a_disk_far_below_the_plain_size(self):
        self.expect(self.restore(BACKUP, COMPRESS, "--to-revision=latest", parent=self.volume()),
                    True)

    @needs_mounts
    def test_a_file_of_one_long_frame_fits_there_too(self):
        long_frame = self.root / "long.zst"
        subprocess.run(["zstd", "-q", self.plain_snapshot(), "-o", long_frame], check=True)
        self.expect(self.restore(long_frame, COMPRESS, parent=self.volume()), True, BACKUP_HASH)

    @needs_mounts
    def test_a_bucket_is_verified_and_restored_there_too(self):
        s3 = self.enterContext(S3Server())
        member = start(self.copy(), COMPRESS, *ARCHIVING, f"--snapshot-url={s3.url('p')}",
                       environment=s3.env())
        wait_for(lambda: any("/snapshots/" in name for name in s3.names("p/")))
        member.stop()
        self.environment = s3.env()
        volume = self.volume()
        verified = json.loads(self.tool("snapshot", "verify", s3.url("p"), "-w", "json"))
        self.assertEqual(verified["hash"], HASH)
        self.expect(self.restore(s3.url("p"), COMPRESS, parent=volume), True)
        self.expect(self.restore(s3.url("p")), False)
        self.assertIn("the restored one will be plain", self.said)


class Files(Case):
    def test_a_backup_is_read_without_any_copy(self):
        self.assertRegex(self.tool("check", BACKUP), r"(?s)sound.*the plain size is 3\d MB")
        self.assertEqual(self.hash_in(BACKUP), BACKUP_HASH)
        self.assertEqual(self.tool("snapshot", "status", BACKUP),
                         self.tool("snapshot", "status", self.plain_snapshot()))

    def test_files_of_the_program_zstd_are_read_and_their_damage_is_found(self):
        self.environment["TMPDIR"] = str(self.root)
        packed = self.root / "file.zst"
        for source, expected in (self.plain_snapshot(), BACKUP_HASH), (store_of(ORIGINAL), HASH):
            content = subprocess.check_output(["zstd", "-1"], input=source.read_bytes())
            packed.write_bytes(content)
            self.assertEqual(self.hash_in(packed), expected)
            for damaged, text in (content[:-9], "truncated"), (content[:-4] + b"1234", "checksum"):
                packed.write_bytes(damaged)
                self.assertRegex(self.tool("check", packed, code=1), f"cannot be used.*{text}")

    def test_a_long_frame_behind_short_ones_is_read(self):
        self.environment["TMPDIR"] = str(self.root)
        content = self.plain_snapshot().read_bytes()
        parts = content[:7], content[7:MIB], content[MIB:]
        packed = self.root / "parts.zst"
        packed.write_bytes(b"".join(subprocess.check_output(["zstd"], input=p) for p in parts))
        self.assertIn("sound", self.tool("check", packed))

    def test_a_cut_backup_is_refused(self):
        cut = self.root / BACKUP.name
        cut.write_bytes(BACKUP.read_bytes()[:BACKUP.stat().st_size // 2])
        self.restore(cut, COMPRESS, code=1)
        self.assertRegex(self.said, "cannot be used.*truncated")

    @needs_mounts
    def test_a_store_is_examined_on_a_small_disk(self):
        self.volume()
        usage = json.loads(self.tool("usage", ORIGINAL.data_dir, "-w", "json"))
        self.assertTrue(usage["compresses"])
        self.assertEqual(usage["file_bytes"], store_of(ORIGINAL).stat().st_size)
        self.assertGreater(usage["plain_bytes"], PLAIN_BYTES)
        status = json.loads(self.tool("snapshot", "status", store_of(ORIGINAL), "-w", "json"))
        self.assertEqual(status["totalKey"], PLAIN_BYTES // VALUE_BYTES)


class Rewrites(Case):
    def check_forms(self, member, *command):
        for flags, compressed, text in (((), True, ""),
                                        ((PLAIN, SMALL_QUOTA), True, "would exceed the quota"),
                                        ((PLAIN,), False, "decompressing"),
                                        ((), False, ""),
                                        ((COMPRESS,), True, "")):
            with self.subTest(flags=flags):
                self.tool(*command, member.data_dir, *flags, code=int(SMALL_QUOTA in flags))
                self.assertIn(text, self.said)
                self.expect(member, compressed)

    def test_defrag_keeps_the_form_without_the_flag(self):
        member = self.copy()
        self.check_forms(member, "defrag", "--data-dir")
        self.tool("defrag", "--data-dir", member.data_dir, program="ctl")
        self.expect(member, True)

    def test_recover_keeps_the_form_without_the_flag(self):
        self.check_forms(self.copy(), "recover", "--from")

    @needs_mounts
    def test_on_a_short_disk_the_store_stays_compressed_and_an_export_is_refused(self):
        member = self.member(self.volume())
        self.tool("snapshot", "restore", store_of(ORIGINAL), "--skip-hash-check", "--data-dir",
                  member.data_dir)
        for command in ("defrag", "--data-dir"), ("recover", "--from"):
            self.tool(*command, member.data_dir, PLAIN, code=1)
            self.assertIn("would not fit the disk", self.said)
            self.expect(member, True)
        for flags in (), ("--snapshot", member.data_dir.parent / "out.db"):
            self.tool("export", "--data-dir", member.data_dir, *flags, code=1)
            self.assertRegex(self.said, r"takes 5\d MB in etcd's format, but the disk has only")
            self.expect(member, True)


class Takeovers(Case):
    def exported(self):
        member = self.copy()
        self.tool("export", "--data-dir", member.data_dir, SMALL_QUOTA)
        self.assertIn("etcd does not compress", self.said)
        return member

    def test_the_server_converts_a_directory_as_its_flag_says(self):
        for flags, compressed in ((COMPRESS, SMALL_QUOTA), True), ((), False):
            member = start(self.exported(), *flags)
            member.stop()
            self.expect(member, compressed)

    def test_import_fits_a_small_quota_only_with_the_flag(self):
        self.tool("import", "--data-dir", self.exported().data_dir, SMALL_QUOTA)
        self.assertIn("may need a larger --quota-backend-bytes", self.said)
        member = self.exported()
        self.tool("import", "--data-dir", member.data_dir, SMALL_QUOTA, COMPRESS)
        self.assertNotIn("quota", self.said)
        self.expect(member, True)

    def test_a_file_in_the_place_of_db_is_restored_as_the_flag_says(self):
        snapshot = self.plain_snapshot()
        lone = store_of(self.restore(snapshot, COMPRESS))
        for source, flags, compressed in ((snapshot, [COMPRESS], True), (lone, [], False),
                                          (lone, [SMALL_QUOTA], True)):
            member = self.member()
            store_of(member).parent.mkdir(parents=True)
            shutil.copy(source, store_of(member).with_name("db"))
            start(member, *flags).stop()
            self.expect(member, compressed, BACKUP_HASH)

    def test_the_preflight_converts_as_the_server_would(self):
        self.environment["TMPDIR"] = str(self.root)
        member = start(self.member())
        member.stop()
        self.tool("export", "--data-dir", member.data_dir)  # the preflight must find an etcd
        words = ["preflight", *member.command()[1:], f"--from-snapshot={BACKUP}", SMALL_QUOTA,
                 "--write-out=json"]
        plain = json.loads(self.tool(*words, program="", code=1))
        compressed = json.loads(self.tool(*words, COMPRESS, program=""))
        self.assertEqual(compressed["hash"], BACKUP_HASH)
        self.assertEqual(plain["plainBytes"], plain["convertedBytes"])
        self.assertAlmostEqual(compressed["plainBytes"] / plain["plainBytes"], 1, delta=0.05)
        self.assertEqual(compressed["convertedBytes"], compressed["plainBytes"] // 8)

    @needs_etcd
    def test_a_file_that_etcd_has_written_is_read_from_one_long_frame(self):
        self.environment["TMPDIR"] = str(self.root)
        member = start(self.member(program=list(ETCDS.values())[-1]))
        fill(member, 4 * MIB)
        member.stop()
        db = store_of(member).with_name("db")
        subprocess.run(["zstd", "-q", db, "-o", self.root / "db.zst"], check=True)
        restored = self.restore(self.root / "db.zst", "--skip-hash-check", COMPRESS)
        self.assertEqual(self.tool("hashkv", restored.data_dir), self.tool("hashkv", db))


class Members(Case):
    def usage(self, member, *flags):
        return self.tool("usage", "--endpoints", member.url, *flags, program="ctl")

    def test_usage_shows_the_plain_size_and_whether_the_member_compresses(self):
        member = start(self.copy(), COMPRESS)
        usage = json.loads(self.usage(member, "-w", "json"))
        self.assertTrue(usage["compresses"])
        self.assertLess(8 * usage["file_bytes"], PLAIN_BYTES)
        self.assertAlmostEqual(usage["plain_bytes"] / PLAIN_BYTES, 1.15, delta=0.1)
        self.assertRegex(self.usage(member), r"Values are compressed.* would take [56]\d MB")
        member.stop()
        self.assertIn("Only older values are compressed", self.usage(start(member)))
        member.call("maintenance/defragment")
        self.assertNotIn("compressed", self.usage(member))

    @needs_mounts
    def test_undo_reads_a_backup_on_a_small_disk(self):
        self.volume()
        member = start(self.copy(), COMPRESS)
        revision = member.call("kv/range", key=b64("any"))["header"]["revision"]
        member.call("kv/compaction", revision=revision, physical=True)
        changes = self.tool("changes", "/pods/", "--since=1", "--from", BACKUP.parent,
                            "--endpoints", member.url, program="ctl")
        self.assertEqual(changes.count("created"), PLAIN_BYTES // VALUE_BYTES)

    @needs_mounts
    def test_a_backup_needs_no_room_for_the_plain_size(self):
        folder = self.volume(64 + SMALL_VOLUME_MIB)  # a backup leaves 64 MiB free
        member = start(self.copy(), COMPRESS, *ARCHIVING, f"--snapshot-dir={folder}")
        self.assertEqual(self.hash_in(saved_backup(member)), HASH)


if __name__ == "__main__":
    if INSIDE not in os.environ and os.geteuid() == 0 and subprocess.run(
            ["unshare", "-m", "true"], capture_output=True).returncode == 0:
        os.execvpe("unshare", ["unshare", "-m", sys.executable, *sys.argv],
                   {**os.environ, INSIDE: "1"})
    unittest.main()
