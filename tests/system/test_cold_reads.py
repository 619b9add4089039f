"""A store whose pages are not in memory gives the same answers, and no loop waits for the disk.

The kernel counts the major page faults of each thread. Evicting another process's pages needs root.
"""
import contextlib
import ctypes
import json
import mmap
import os
import pathlib
import random
import struct
import time
import unittest

from harness import Server
from raw_http2 import Connection, message
from wire import field, fields, messages

from fixtures import b64, wait_for

KEYS, VALUE_BYTES = 3000, 4000
PROCESS_MADVISE, MADV_PAGEOUT, MAP_LOCKED = 440, 21, 0x2000
EPOLL_WAITS = {"22", "232", "281", "441"}
CLOCK_TICK_S = 0.02  # a member looks for evicted pages once in each


def key(i):
    return f"k{i:05}"


def value(i):
    return f"{i * 7919 % KEYS:05}".ljust(VALUE_BYTES, "v")


def span(first, end):
    return field(1, key(first)) + field(2, key(end))


class ColdStore(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = Server(["--io-loops=1"], environment={"ETCD_SCRUB_INTERVAL": "0"}).start()
        cls.addClassCleanup(cls.server.close)
        for first in range(0, KEYS, 100):
            cls.server.call("kv/txn", success=[
                {"request_put": {"key": b64(key(i)), "value": b64(value(i))}}
                for i in range(first, first + 100)])
        cls.process = pathlib.Path(f"/proc/{cls.server.process.pid}")
        cls.loops = wait_for(cls.find_loops, "both event loops sleep")
        cls.lock_code()

    @classmethod
    def lock_code(cls):
        """If the kernel evicted the program or a library, a loop's fault on it would count too."""
        maps = [line.split() for line in (cls.process / "maps").read_text().splitlines()]
        for path in {row[5] for row in maps if "x" in row[1] and row[-1].startswith("/")}:
            with open(path, "rb") as file, contextlib.suppress(BlockingIOError):  # RLIMIT_MEMLOCK
                cls.enterClassContext(
                    mmap.mmap(file.fileno(), 0, mmap.MAP_SHARED | MAP_LOCKED, mmap.PROT_READ))

    @classmethod
    def find_loops(cls):
        threads = list((cls.process / "task").iterdir())
        loops = [t for t in threads if (t / "syscall").read_text().split()[0] in EPOLL_WAITS]
        borrowers = [t for t in threads if (t / "comm").read_text() in ("member\n", "log\n")]
        return len(loops) >= 2 and loops + borrowers

    def bytes_read(self):
        return int((self.process / "io").read_text().split("read_bytes:")[1].split()[0])

    def faults_of_loops(self):
        return sum(int((t / "stat").read_text().rpartition(")")[2].split()[9]) for t in self.loops)

    def evict(self):
        self.server.call("maintenance/hash")  # commits what is pending
        libc = ctypes.CDLL(None, use_errno=True)
        pidfd = os.pidfd_open(self.server.process.pid)
        for line in (self.process / "maps").read_text().splitlines():
            if line.endswith("store.mdb"):
                first, end = (int(address, 16) for address in line.split()[0].split("-"))
                pages = struct.pack("QQ", first, min(end - first, 1 << 30))
                libc.syscall(PROCESS_MADVISE, pidfd, pages, ctypes.c_long(1), MADV_PAGEOUT, 0)
        os.close(pidfd)
        with open(f"{self.server.data_dir}/member/snap/store.mdb", "rb") as store:
            os.posix_fadvise(store.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        time.sleep(CLOCK_TICK_S)

    @contextlib.contextmanager
    def cold(self):
        self.evict()
        read, faults = self.bytes_read(), self.faults_of_loops()
        yield
        self.read = self.bytes_read() - read
        if self.read == 0:
            self.skipTest("the store's pages cannot be evicted here")
        self.assertEqual(self.faults_of_loops(), faults)

    def grpc(self, method, request):
        with Connection(self.server.port) as connection:
            response = connection.call(f"/etcdserverpb.KV/{method}", message(request))
        self.assertEqual(response.get("grpc-status"), "0")
        return [fields(each) for each in messages(response.data)]

    def assert_kvs(self, kvs, numbers):
        got = [(fields(kv)[1][0].decode(), fields(kv)[5][0].decode()) for kv in kvs]
        self.assertTrue(got == [(key(i), value(i)) for i in numbers])

    def test_a_get_reads_little_more_than_its_value(self):
        with self.cold():
            for i in random.sample(range(1000), 40):
                self.assert_kvs(self.grpc("Range", field(1, key(i)))[0][2], [i])
        self.assertLess(self.read / 40, 48_000)

    def test_a_snapshot_learns_its_size_without_the_values(self):
        with self.cold(), Connection(self.server.port, struct.pack(">HI", 4, 100)) as connection:
            stream = connection.open("/etcdserverpb.Maintenance/Snapshot")
            connection.data(stream, message(b""))
            connection.until(lambda: connection.response(stream).data)
        self.assertLess(self.read, KEYS * VALUE_BYTES / 2)

    def test_lists(self):
        with self.cold():
            self.assert_kvs(self.grpc("Range", span(0, 1000))[0][2], range(1000))
        with self.cold():
            chunks = self.grpc("RangeStream", span(0, 1000))
            self.assert_kvs([kv for c in chunks for kv in fields(c[1][0]).get(2, [])], range(1000))
        with self.cold():
            kvs = self.server.call("kv/range", key=b64(key(0)), range_end=b64(key(1000)))["kvs"]
            self.assertTrue([kv["value"] for kv in kvs] == [b64(value(i)) for i in range(1000)])

    def test_a_sorted_list(self):
        with self.cold():
            by_value = self.grpc("Range", span(0, 1000) + field(5, 1) + field(6, 4))[0][2]
            self.assert_kvs(by_value, sorted(range(1000), key=value))

    def test_a_reading_transaction(self):
        with self.cold():
            reply = self.grpc("Txn", field(2, field(1, span(0, 500))))[0]
            self.assert_kvs(fields(fields(reply[3][0])[1][0])[2], range(500))

    def test_clients_that_leave(self):
        with self.cold():
            for method in ("Range", "RangeStream") * 10:
                with Connection(self.server.port) as connection:
                    stream = connection.open(f"/etcdserverpb.KV/{method}")
                    connection.data(stream, message(span(random.randrange(900), 1000)))
            self.assert_kvs(self.grpc("Range", span(0, 1000))[0][2], range(1000))

    def test_writes_that_need_old_values(self):
        with self.cold():
            put = self.server.call("kv/put", key=b64(key(1100)), prev_kv=True)
            self.assertEqual(put["prev_kv"]["value"], b64(value(1100)))
            self.server.call("kv/put", key=b64(key(1300)), ignore_value=True)
            compare = {"key": b64(key(1500)), "target": "VALUE", "value": b64(value(1500))}
            self.assertTrue(self.server.call(
                "kv/txn", compare=[compare],
                success=[{"request_put": {"key": b64(key(1700)), "prev_kv": True}}])["succeeded"])
            deleted = self.grpc("DeleteRange", span(2000, 2500) + field(3, 1))[0][3]
            self.assert_kvs(deleted, range(2000, 2500))

    @contextlib.contextmanager
    def watch(self, first, end, **request):
        request |= {"key": b64(key(first)), "range_end": b64(key(end))}
        with contextlib.closing(self.server.connect()) as connection:
            connection.request("POST", "/v3/watch", json.dumps({"create_request": request}))
            lines = connection.getresponse()
            self.assertTrue(json.loads(lines.readline())["result"]["created"])
            yield (event for line in lines for event in json.loads(line)["result"]["events"])

    def test_watches(self):
        with self.cold(), self.watch(0, 1000, start_revision=1) as events:
            for i in range(1000):
                self.assertEqual(next(events)["kv"]["value"], b64(value(i)))
        with self.cold(), self.watch(2600, KEYS, prev_kv=True) as events:
            for i in range(2600, KEYS, 20):
                self.server.call("kv/put", key=b64(key(i)))
            for i in range(2600, KEYS, 20):
                self.assertEqual(next(events)["prev_kv"]["value"], b64(value(i)))


class BusyWorkers(unittest.TestCase):
    def test_a_watch_catches_up_while_all_workers_hash_passwords(self):
        server = Server(["--bcrypt-cost=24"], environment={"UV_THREADPOOL_SIZE": "1"}).start()
        self.addCleanup(server.close)
        self.addCleanup(server.kill)  # the hash takes a quarter of an hour
        for i in range(3):
            server.call("kv/put", key=b64("k"), value=b64(str(i)))
        server.call("maintenance/hash")  # commits what is pending
        adding, watching = (self.enterContext(contextlib.closing(server.connect())) for _ in "12")
        adding.request("POST", "/v3/auth/user/add", json.dumps({"name": "u", "password": "p"}))
        server.call("kv/range", key=b64("k"))  # by now the worker has the password
        watching.request("POST", "/v3/watch",
                         json.dumps({"create_request": {"key": b64("k"), "start_revision": 1}}))
        lines = watching.getresponse()
        lines.readline()
        self.assertEqual(len(json.loads(lines.readline())["result"]["events"]), 3)


if __name__ == "__main__":
    unittest.main()
