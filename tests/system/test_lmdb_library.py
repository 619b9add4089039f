"""Other builds of LMDB, and other programs that read the store with it."""
import pathlib
import re
import resource
import subprocess
import sys
import tempfile
import unittest

from harness import BINARY_DIR, ServerCase, wait_for
from fixtures import lmdb_file

MDB_CORRUPTED, MDB_VERSION_MISMATCH, MDB_INVALID, MDB_INCOMPATIBLE = -30796, -30794, -30793, -30784
# Begins a read, prints the table of readers at each line of input, and never ends the read.
READER = """
import ctypes, sys
lmdb, env, txn = ctypes.CDLL("liblmdb.so.0"), ctypes.c_void_p(), ctypes.c_void_p()
NOSUBDIR, RDONLY = 0x4000, 0x20000
assert lmdb.mdb_env_create(ctypes.byref(env)) == 0
assert lmdb.mdb_env_open(env, sys.argv[1].encode(), NOSUBDIR | RDONLY, 0) == 0
assert lmdb.mdb_txn_begin(env, None, RDONLY, ctypes.byref(txn)) == 0
show = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_char_p, ctypes.c_void_p)(
    lambda row, _: print(row.split()[0].decode(), end=" ") or 0)
for _ in sys.stdin:
    lmdb.mdb_reader_list(env, show, None)
    print(flush=True)
"""


class Library(ServerCase):
    @classmethod
    def setUpClass(cls):
        library = cls.enterClassContext(tempfile.TemporaryDirectory()) + "/other_lmdb.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", library,
                        pathlib.Path(__file__).with_name("other_lmdb.c")], check=True)
        cls.preload = {"LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def stores(self):
        paths = pathlib.Path(self.server.data_dir).rglob("*.mdb*")
        return {path: path.read_bytes() for path in paths if not path.name.endswith("-lock")}

    def assert_refused(self, text, **traits):
        """The start fails and leaves the store, which the usual library then serves."""
        self.ctl("put", "k", "v")
        self.server.stop()
        before = self.stores()
        self.server.environment = self.preload | {
            f"PINTLE_TEST_LMDB_{name.upper()}": str(value) for name, value in traits.items()}
        self.assertEqual(self.server.launch().wait_exit(), 1)
        self.assertIn(text, self.server.said())
        self.assertEqual(self.stores(), before)
        self.server.environment = {}
        self.server.start()
        self.assertEqual(self.ctl("get", "k"), "k\nv\n")

    def test_another_version_is_refused(self):
        self.assert_refused("LMDB 1.0.1 is not supported", major=1)
        self.server.stop()
        done = subprocess.run(
            [f"{BINARY_DIR}/bin/pintleutl", "defrag", "--data-dir", self.server.data_dir],
            env=self.preload | {"PINTLE_TEST_LMDB_MAJOR": "1"}, capture_output=True, text=True)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("LMDB 1.0.1 is not supported", done.stderr)

    def test_a_sound_store_that_lmdb_rejects_is_left_alone(self):
        self.assert_refused("MDB_VERSION_MISMATCH", open=MDB_VERSION_MISMATCH)
        self.assert_refused("MDB_INVALID", open=MDB_INVALID)
        for code in MDB_CORRUPTED, MDB_INCOMPATIBLE:
            self.assert_refused("LMDB rejects a store that has passed the check", bucket=code)

    def test_only_an_old_version_with_large_pages_is_warned_of(self):
        store = pathlib.Path(self.server.data_dir, "member/snap/store.mdb")
        for patch, page_bytes, warns in (29, 4096, False), (30, 16384, False), (29, 16384, True):
            self.server.stop()
            lmdb_file.write(store, lmdb_file.read(store), page_bytes)
            self.server.environment = self.preload | {"PINTLE_TEST_LMDB_PATCH": str(patch)}
            self.server.start()
            self.server.stop()
            self.assertEqual("can fail with MDB_PAGE_FULL" in self.server.said(), warns)

    def test_a_page_of_tiny_and_larger_roles_is_split(self):
        """Left to themselves, LMDB 0.9.24 and 0.9.31 fail at the last one with pages of 4 KiB."""
        names = [*"ABCDEFGHIJKLMNOP", *(f"a{i:02}{'x' * 111}" for i in range(16)),
                 "a05" + "y" * 118]
        for name in names:
            self.server.call("auth/role/add", name=name)
        self.server.stop()
        rows = lmdb_file.read(pathlib.Path(self.server.data_dir, "member/snap/store.mdb"))
        self.assertEqual([name.decode() for name, _ in rows[b"authRoles"]], sorted(names))

    def test_a_map_that_shrinks_below_the_quota_is_warned_of(self):
        self.ctl("defrag")
        pid = self.server.process.pid
        status = pathlib.Path(f"/proc/{pid}/status").read_text()
        limit = (int(re.search(r"VmSize:\s*(\d+)", status)[1]) << 10) + (1536 << 20)
        resource.prlimit(pid, resource.RLIMIT_AS, (limit, limit))
        self.ctl("defrag")
        self.server.stop()
        self.assertEqual(re.findall(r'"map-size-bytes":(\d+)', self.server.said()), [str(1 << 30)])

    def reader(self):
        reader = self.enterContext(subprocess.Popen(
            [sys.executable, "-c", READER, f"{self.server.data_dir}/member/snap/store.mdb"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.assertIn(reader.pid, self.readers(reader))
        return reader

    def readers(self, witness):
        print(file=witness.stdin, flush=True)
        return {int(word) for word in witness.stdout.readline().split() if word.isdigit()}

    def test_only_a_dead_reader_loses_its_pages(self):
        alive, dead = self.reader(), self.reader()
        dead.kill()
        dead.wait()
        self.ctl("put", "k", "v")
        wait_for(lambda: dead.pid not in self.readers(alive), "the reader's slot to be freed")
        self.assertIn(alive.pid, self.readers(alive))


if __name__ == "__main__":
    unittest.main(verbosity=2)
