"""Import, export, restore and dump without a real etcd: crashes, wrong input, moved files."""
import bz2
import glob
import gzip
import itertools
import json
import lzma
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from migration import KILL_STRIDE, UTL, Case, contents, copy
import releases
from fixtures.bucket import FolderBucket

RELEASED = pathlib.Path(__file__).parent / "released"


def replace(pattern, old, new):
    path = pathlib.Path(max(glob.glob(pattern)))
    content = path.read_bytes()
    assert old in content
    path.write_bytes(content.replace(old, new))


class Released(Case):
    def unpack(self, name):
        """A member with these files in its home, and the state that they hold."""
        member = self.member()
        subprocess.run(["tar", "-xf", RELEASED / f"{name}.tar.gz", "-C", member.home], check=True)
        return member, json.loads((RELEASED / f"{name}.json").read_text())

    def assert_serves(self, member, wanted):
        state = json.loads(json.dumps(member.start().state()))
        self.assertEqual({name: state[name] for name in wanted}, wanted)
        member.stop()

    def test_directories_of_earlier_releases_open_whole(self):
        for name in "1a8487a", *releases.since("0.1"):
            with self.subTest(name):
                member, wanted = self.unpack(name)
                for _ in range(2):
                    self.assert_serves(member, wanted)
                    self.assertEqual(os.readlink(member.data + "/member/snap/db"), "store.mdb")
                    self.utl("export", *member.place)

    def test_compressed_directories_open_whole_with_and_without_the_flag(self):
        for number, compresses in itertools.product(releases.since("0.7"), (True, False)):
            with self.subTest(number, compresses=compresses):
                member, wanted = self.unpack(f"{number}-compressed")
                member.compresses = compresses
                self.assertTrue(member.start().has_compressed_values())
                member.stop()
                self.assert_serves(member, wanted)
                member.start().defragment()
                self.assertEqual(member.has_compressed_values(), compresses)
                member.stop()
                self.assert_serves(member, wanted)

    def test_backups_of_earlier_releases_restore_whole(self):
        snapshots = [(f"{number}-snapshot", "snapshot.db") for number in releases.since("0.1")]
        scheduled = [(f"{number}-scheduled", "backups/*.db.zst", "--to-revision", "latest")
                     for number in releases.since("0.2")]
        for name, pattern, *flags in snapshots + scheduled:
            with self.subTest(name):
                member, wanted = self.unpack(name)
                backup, = pathlib.Path(member.home).glob(pattern)
                self.utl("check", backup)
                self.utl("snapshot", "restore", backup, *flags, *member.place, *member.identity())
                for _ in range(2):
                    self.assert_serves(member, wanted)

    def test_buckets_of_earlier_releases_restore_to_each_point(self):
        for number, kind in itertools.product(releases.since("0.4"), ("bucket", "encrypted")):
            old, restores = self.unpack(f"{number}-{kind}")
            bucket = self.enterContext(FolderBucket(f"{old.home}/bucket"))
            key = [f"--identity={old.home}/identity"] if kind == "encrypted" else []
            self.assertEqual({name.endswith(".age") for name in bucket.objects}, {bool(key)})
            self.assertEqual(len({state["pairs"] for state in restores.values()}), 3)
            for point, wanted in restores.items():
                with self.subTest(f"{number}-{kind} {point}"):
                    member = self.member()
                    done = subprocess.run(
                        [UTL, "snapshot", "restore", bucket.url("sample"), *key, *point.split(),
                         *member.place, *member.identity()],
                        env=bucket.env(), capture_output=True, text=True)
                    self.assertEqual(done.returncode, 0, done.stderr)
                    # It has skipped no object, and says that those releases proved no times.
                    warnings = [line for line in done.stderr.splitlines() if "\twarn\t" in line]
                    self.assertEqual(["release 0.7 or earlier" in line for line in warnings],
                                     [True] * point.startswith("--to-time"), warnings)
                    self.assert_serves(member, wanted)


class Conversion(Case):
    def test_the_original_is_kept(self):
        member, pairs = self.filled()
        self.utl("export", *member.place)
        original = contents(member.data + "/member")
        self.assertEqual(member.start().pairs(), pairs)
        self.assertEqual(contents(member.data + "/member.etcd"), original)

    def test_a_log_on_another_file_system(self):
        with tempfile.TemporaryDirectory(dir="/dev/shm") as wal_dir:
            member, pairs = self.filled(wal_dir=wal_dir)
            for command in ("export", "import"):
                self.utl(command, "--data-dir", member.data, code=1, says="--wal-dir")
                self.utl(command, *member.place)
            self.assertEqual(member.start().pairs(), pairs)
            member.stop()

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_files_that_root_makes_belong_to_the_servers_user(self):
        member, _ = self.filled()
        subprocess.run(["chown", "-R", "1234", member.data], check=True)
        self.utl("export", *member.place)
        paths = glob.glob(member.data + "/**", recursive=True)
        self.assertEqual({os.lstat(path).st_uid for path in paths}, {1234})

    def test_copies_of_a_killed_member_hold_its_last_write(self):
        member, _ = self.filled()
        member.start().put("last")
        pairs = member.pairs()
        self.utl("export", *member.place, code=2, says="stop the server")
        member.stop(kill=True)
        before = contents(member.data)
        snapshot, directory = member.home + "/snapshot", member.home + "/copy"
        for target in (["--snapshot", snapshot], ["--output-dir", directory]):
            self.utl("export", *member.place, *target)
            self.utl("export", *member.place, *target, code=1, says=target[1])
        self.assertEqual(contents(member.data), before)
        member.place = ["--data-dir", directory]
        self.assertEqual(member.start().pairs(), pairs)
        other = self.member()
        self.utl("snapshot", "restore", snapshot, *other.place, *other.identity())
        self.assertEqual(other.start().pairs(), pairs)

    def test_a_kill_or_an_error_at_any_step_loses_nothing(self):
        self.require_strace()
        member, pairs = self.filled(wal_dir="wal")
        faults = ["signal=KILL", "error=EIO"] if KILL_STRIDE == 1 else ["signal=KILL"]
        for fault, command in itertools.product(faults, ("export", "import")):
            for step in self.each_kill(member, command, KILL_STRIDE, fault):
                self.assertEqual(member.start().pairs(), pairs, (command, step))
                member.stop(kill=True)
            self.assertGreater(step + KILL_STRIDE, 20)
            print(f"{command}: {fault} up to step {step}")

    def test_a_restore_reports_each_failed_sync_of_its_store(self):
        self.require_strace()
        member, _ = self.filled()
        snapshot = member.home + "/snapshot"
        self.utl("export", *member.place, "--snapshot", snapshot)
        codes = []
        for call in ("fsync", "fdatasync"):
            for step in itertools.count(1):
                done = subprocess.run(
                    ["strace", "-y", "-e", call, "-e", f"inject={call}:error=EIO:when={step}", UTL,
                     "snapshot", "restore", snapshot, f"--data-dir={member.home}/{call}{step}",
                     "--bump-revision=9", "--mark-compacted"], capture_output=True, text=True,
                    env={**os.environ, "ASAN_OPTIONS": "detect_leaks=0"})
                failed = [line for line in done.stderr.splitlines() if "INJECTED" in line]
                if not failed:
                    break
                codes += [done.returncode for line in failed if "store.mdb" in line]
        self.assertEqual(set(codes), {1})


class WrongInput(Case):
    def test_a_damaged_directory_of_etcd_is_refused_unchanged(self):
        member, _ = self.filled()
        self.utl("export", *member.place, "--etcd-version=3.5")
        copy(member.data, member.home + "/sound")
        snap = member.data + "/member/snap/"
        (wal,) = glob.glob(member.data + "/member/wal/*.wal")
        for says, damage in [
            ("invalid database", lambda: pathlib.Path(snap + "db").write_text("text" * 5000)),
            ("in a file of 9000 bytes", lambda: os.truncate(snap + "db", 9000)),
            ("does not decode", lambda: replace(snap + "db", b"\x0a\x04key7", b"\x0f\x04key7")),
            ('"3.8.0" is not supported', lambda: replace(snap + "db", b"3.5.0", b"3.8.0")),
            ("crc mismatch", lambda: replace(snap + "*.snap", b"members", b"mambers")),
            ("crc mismatch", lambda: replace(wal, b"\x08\x00\x10\x00", b"\x08\x01\x10\x00")),
            ("the log ends at entry 0", lambda: os.truncate(wal, 100)),
            ("no log", lambda: os.unlink(wal)),
            ("no db", lambda: os.unlink(snap + "db")),
            ("both etcd and Pintle", lambda: os.rename(wal, snap + "store.mdb")),
        ]:
            with self.subTest(says):
                copy(member.home + "/sound", member.data)
                damage()
                before = contents(member.data)
                self.utl("import", *member.place, code=1, says=says)
                self.assertIn("cannot take over", member.refusal())
                self.assertEqual(contents(member.data), before)

    def test_a_damaged_store_of_ours_is_neither_exported_nor_restored(self):
        member, _ = self.filled()
        store = member.data + "/member/snap/store.mdb"
        replace(store, b"value7.", b"value8.")
        before = contents(member.home)
        self.utl("export", *member.place, code=1, says="checksum mismatch")
        self.utl("snapshot", "restore", store, "--skip-hash-check", "--data-dir",
                 member.home + "/new", code=1, says="checksum mismatch")
        self.assertEqual(contents(member.home), before)

    def test_wrong_arguments(self):
        member = self.member()
        for command in ("import", "export"):
            self.utl(command, "--data-dir", member.home, code=1, says="is not a data directory")
            self.utl(command, *member.place, "file", code=128)
        for flag in ("--etcd-version=3.3", "--etcd-version=new", "--snapshot=", "--output-dir="):
            self.utl("export", *member.place, flag, code=128)
        self.assertEqual(os.listdir(member.home), [])

    def test_a_compressed_backup_names_the_next_step(self):
        member = self.member()
        path = pathlib.Path(member.home, "backup")
        for tool, module in {"gzip": gzip, "xz": lzma, "bzip2": bz2}.items():
            path.write_bytes(module.compress(bytes(9000)))
            for words in (["snapshot", "restore", *member.place], ["snapshot", "status"]):
                self.utl(*words, path, code=1, says=f"{tool} -dc")


class MovedFiles(Case):
    def test_restored_files_start_after_a_script_moved_them(self):
        source, pairs = self.filled()
        store = source.data + "/member/snap/db"
        self.assertIn(", 21, 20, ", self.utl("snapshot", "status", store))
        self.utl("export", *source.place, "--snapshot", source.home + "/saved")
        for script in ["mv restored data",
                       "mkdir data; mv restored/member data; rmdir restored",
                       "cp -rL restored data",
                       "mkdir -p data/member/snap; mv restored/member/snap/db data/member/snap",
                       "mv restored data; rm data/member/snap/store.mdb",
                       f"mkdir -p data/member/snap; cp {source.home}/saved data/member/snap/db"]:
            with self.subTest(script):
                member = self.member()
                self.utl("snapshot", "restore", store, "--skip-hash-check", *member.identity(),
                         "--data-dir", member.home + "/restored")
                subprocess.run(["sh", "-ec", script], cwd=member.home, check=True)
                shutil.rmtree(member.home + "/restored", ignore_errors=True)
                self.assertEqual(member.start().pairs(), pairs)
                member.stop()

    def test_a_restored_db_that_lands_on_another_store_is_not_ignored(self):
        member, pairs = self.filled()
        db = "/member/snap/db"
        self.utl("snapshot", "restore", member.data + db, "--skip-hash-check", "--data-dir",
                 member.home + "/restored")
        os.rename(member.home + "/restored" + db, member.data + db)
        self.assertIn("is a restored store", member.refusal())
        os.unlink(member.data + db)
        self.assertEqual(member.start().pairs(), pairs)


class Dump(Case):
    def test_lines_show_the_data_and_no_secret(self):
        member = self.member("--bcrypt-cost=4").start()
        member.call("lease/grant", ID=255, TTL=900)
        member.put("two\nlines", "hidden", lease=255)
        member.enable_auth()
        member.stop()
        before = contents(member.data)
        store = self.utl("dump", "store", member.data)
        for line in ['key revision=2_0 put "two\\nlines" created=2 version=1 lease=ff size=6',
                     "lease id=ff ttl=900 remaining=0", 'authUsers "root" role="root"']:
            self.assertIn(line, store.splitlines())
        self.assertIn('value="hidden"', self.utl("dump", "store", member.data, "--values"))
        log = self.utl("dump", "log", member.data)
        self.assertRegex(log, r'(?s)^change index=1 term=1 .*put:<key:"two\\nlines".*\nstate ')
        self.assertNotRegex(store + log, r"hidden|secret|\$2a")
        target = member.home + "/wal"
        self.utl("dump", "log", member.data, "--etcd-wal", target)
        naming = r'size=\d+ header:{} range:{key:"pintle/history/\w{16}/\w{16}"}'
        unnamed, count = re.subn(naming, "size=0 header:{} ", log)
        self.assertEqual((self.utl("dump", "log", target), count), (unnamed, 1))
        self.utl("dump", "log", member.data, "--etcd-wal", target, code=1, says="not empty")
        self.assertEqual(contents(member.data), before)


if __name__ == "__main__":
    unittest.main()
