"""Machines unlike this one: other page sizes, a remote file system and a broken heap.

other_machine.c imitates them. It cannot be preloaded into a program with a sanitizer.
"""
import json
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import tempfile
import unittest
from unittest import mock

from harness import BINARY_DIR, PINTLE, wait_for
from migration import Case, b64

CTL = os.path.join(BINARY_DIR, "bin", "pintlectl")
LMDB_PAGE_BYTES_MAX = 32768


def page_bytes_of(member):
    with open(member.data + "/member/snap/store.mdb", "rb") as store:
        return struct.unpack_from("<I", store.read(44), 40)[0]


def log_lines(member, text):
    return [json.loads(line) for line in member.said().split("\n")[:-1] if text in line]


class Machines(Case):
    @classmethod
    def setUpClass(cls):
        if "san.so" in subprocess.check_output(["ldd", PINTLE], text=True):
            raise unittest.SkipTest("the server has a sanitizer of its own")
        cls.library = cls.enterClassContext(tempfile.TemporaryDirectory()) + "/other_machine.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", cls.library,
                        pathlib.Path(__file__).with_name("other_machine.c")], check=True)

    def machine(self, **traits):
        settings = {"PINTLE_TEST_" + name.upper(): str(value) for name, value in traits.items()}
        return mock.patch.dict(os.environ, settings, LD_PRELOAD=self.library)

    def put_many(self, member, prefix, lengths):
        for at in range(0, len(lengths), 100):
            puts = [{"request_put": {"key": b64(f"{prefix}{n * 7919 % 10007}"),
                                     "value": b64((f"{n}." * length)[:length])}}
                    for n, length in enumerate(lengths[at:at + 100], at)]
            member.call("kv/txn", success=puts)

    def assert_sound(self, member, pairs, page_bytes):
        """The stopped member passes every check, and serves `pairs`."""
        self.assertEqual(page_bytes_of(member), min(page_bytes, LMDB_PAGE_BYTES_MAX))
        self.utl("check", member.data)
        # Measured at rest: a running member's next commit may grow the file at any moment.
        file_bytes = os.path.getsize(member.data + "/member/snap/store.mdb")
        self.assertTrue(member.start().pairs() == pairs)
        self.assertGreaterEqual(int(member.call("maintenance/status")["dbSize"]), file_bytes)
        self.assertEqual(log_lines(member, "set-aside"), [])

    def test_a_store_moves_between_page_sizes(self):
        member = self.member()
        with self.machine(page_bytes=16384):
            self.put_many(member.start(), "first", [5, 40, 2100, 8200, 17000, 40000] * 10)
            self.put_many(member, "small", [30] * 1500)
        for made, used in (16384, 16384), (16384, 65536), (65536, 4096), (4096, 16384):
            with self.machine(page_bytes=used):
                pairs = member.pairs()
                member.stop()
                self.assert_sound(member, pairs, made)
                self.put_many(member, "small", [used // 100] * 100)
                revision = member.put("last")
                member.call("kv/compaction", revision=revision, physical=True)
                member.call("maintenance/defragment")
        pairs = member.pairs()
        member.stop()
        self.assert_sound(member, pairs, 16384)

    def test_offline_tools_build_stores_of_any_page_size(self):
        member = self.member().start()
        self.put_many(member, "mixed", [5, 2100, 8150, 8200, 16340, 17000, 40000] * 3)
        self.put_many(member, "halves", [6000] * 1200)  # more leaves than a branch of 16 KiB holds
        pairs, snapshot = member.pairs(), member.home + "/snapshot.db"
        subprocess.run([CTL, "--endpoints", member.url, "snapshot", "save", snapshot], check=True,
                       capture_output=True)
        for page_bytes in 16384, 65536:
            member.stop()
            shutil.rmtree(member.data)
            with self.machine(page_bytes=page_bytes):
                self.utl("snapshot", "restore", snapshot, *member.place, *member.identity())
                self.assert_sound(member, pairs, page_bytes)
        member.stop()
        with self.machine(page_bytes=16384):
            self.utl("defrag", *member.place)
            self.assert_sound(member, pairs, 16384)

    def test_damage_is_found_at_the_end_of_a_large_page(self):
        with self.machine(page_bytes=65536):
            member, _ = self.filled()
            self.utl("defrag", *member.place)
        store = pathlib.Path(member.data + "/member/snap/store.mdb")
        self.assertGreater(store.read_bytes().index(b"value0.") % LMDB_PAGE_BYTES_MAX, 16384)
        store.write_bytes(store.read_bytes().replace(b"value0.", b"value?."))
        self.assertIn("checksum mismatch", self.utl("check", member.data, code=1))

    def test_a_remote_file_system_gets_one_warning(self):
        for remote, wanted in ("/nowhere", []), ("/home", ["snap"]), ("/own-wal", ["own-wal"]):
            with self.subTest(remote), self.machine(nfs=remote):
                member, _ = self.filled(wal_dir="own-wal")
                found = [(line["level"], line["file-system"], os.path.basename(line["path"]))
                         for line in log_lines(member, "remote file system")]
                self.assertEqual(found, [("warn", "NFS", name) for name in wanted])

    def test_a_crash_inside_the_allocator_restarts_the_member(self):
        with self.machine():
            member = self.member("--initial-cluster-token", "long" * 1000, "--cors", "").start()
        member.put("key")
        pairs = member.pairs()
        arguments = pathlib.Path(f"/proc/{member.process.pid}/cmdline")
        before = arguments.read_bytes()
        member.process.send_signal(signal.SIGUSR2)
        wait_for(lambda: member.serves() and "crash by SIGBUS" in member.said(), despite=OSError)
        self.assertEqual(wait_for(member.pairs, despite=OSError), pairs)
        self.assertEqual(arguments.read_bytes(), before)


if __name__ == "__main__":
    unittest.main()
