"""An absent member gets up to date from the log's files, or by a snapshot that resumes."""
import base64
import contextlib
import glob
import json
import random
import socket
import threading
import unittest

from test_mixed import AGREE_S, Cluster, wait_for

from fixtures import b64

FROM_FILES = "sending old entries from the log's files"
SNAPSHOT = "sending database snapshot"
RESUMING = "resuming database snapshot"
MB = 1_000_000


def fill(member, megabytes):
    """One entry for each megabyte, which compresses to a half."""
    value = base64.b64encode(random.randbytes(MB // 2) + bytes(MB // 2)).decode()
    for _ in range(megabytes):
        member.call("kv/put", key=b64(f"large/{random.getrandbits(64)}"), value=value)


def push_out_of_memory(member):
    """Old entries leave memory a hundred at a time."""
    for i in range(150):
        member.call("kv/put", key=b64(f"small/{i}"))


def lines(member, text):
    return [json.loads(line) for line in member.log().splitlines() if text in line]


def staged_files(member):
    return glob.glob(f"{member.data_dir}/member/snap/*.incoming*")


class Relay:
    """Passes connections on to a port, and breaks each of the first snapshots after 2 MB."""

    def __init__(self, port, breaks):
        self.port, self.breaks, self.snapshot_bytes = port, breaks, 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                threading.Thread(target=self.serve, args=(near,), daemon=True).start()

    def serve(self, near):
        address = ("127.0.0.1", self.port)
        with contextlib.suppress(OSError), near, socket.create_connection(address) as far:
            threading.Thread(target=self.copy, args=(far, near), daemon=True).start()
            self.copy(near, far)

    def copy(self, source, sink):
        passed, is_snapshot = 0, False
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                is_snapshot = is_snapshot or data.startswith(b"POST /raft/snapshot")
                sink.sendall(data)
                passed += len(data)
                self.snapshot_bytes += is_snapshot * len(data)
                if is_snapshot and self.breaks > 0 and passed > 2 * MB:
                    self.breaks -= 1
                    break
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class Absence(unittest.TestCase):
    def cluster(self, size=3, most=None):
        cluster = Cluster(size, most, flags=["--snapshot-catchup-entries=10", "--unsafe-no-fsync"])
        self.addCleanup(cluster.close)
        return cluster

    def bring_back(self, cluster, member):
        member.start()
        cluster.wait_caught_up(member)
        cluster.check_hashes()

    def leave(self, megabytes):
        """A cluster with a store of this size, its leader, and a member that has stopped."""
        cluster = self.cluster().start()
        leader, absent = cluster.leader(), cluster.followers()[0]
        fill(leader, megabytes)
        cluster.check_hashes()
        absent.stop()
        return cluster, leader, absent

    def test_entries_come_from_files_that_were_kept(self):
        cluster, leader, absent = self.leave(50)
        leader.call("maintenance/hash")  # commits
        fill(leader, 20)
        push_out_of_memory(leader)
        for i in range(3):  # without the absent member, these would release the first file
            leader.call("kv/put", key=b64(f"commit/{i}"))
            leader.call("maintenance/hash")
        self.bring_back(cluster, absent)
        self.assertTrue(lines(leader, FROM_FILES))
        self.assertFalse(lines(leader, SNAPSHOT))

    def test_a_damaged_file_leads_to_a_snapshot(self):
        cluster, leader, absent = self.leave(35)
        leader.call("maintenance/hash")
        leader.call("kv/put", key=b64("key"), value=b64("to be damaged"))
        push_out_of_memory(leader)
        with open(max(glob.glob(f"{leader.data_dir}/member/wal/*.seg")), "r+b") as segment:
            segment.seek(segment.read().index(b"to be damaged"))
            segment.write(b"T")
        self.bring_back(cluster, absent)
        self.assertIn(".seg", lines(leader, "files cannot bring a follower")[0]["reason"])
        self.assertTrue(lines(leader, SNAPSHOT))
        kvs = absent.call("kv/range", key=b64("key"))["kvs"]
        self.assertEqual(kvs[0]["value"], b64("to be damaged"))

    def test_a_newcomer_gets_no_entry_of_the_history_before_a_forced_start(self):
        cluster = self.cluster(2).start()
        survivor, other = cluster.members
        fill(survivor, 35)
        cluster.check_hashes()
        other.kill()
        survivor.stop()
        cluster.members = [survivor]
        survivor.launch("--force-new-cluster", *cluster.flags).wait_ready()
        cluster.add(other)
        cluster.wait_caught_up(other)
        cluster.check_hashes()
        self.assertNotIn(FROM_FILES, survivor.said())
        self.assertIn(SNAPSHOT, survivor.said())

    def leave_behind_relay(self, breaks):
        """A cluster, its leader, a stopped member that needs a snapshot, and the relay to it."""
        cluster = self.cluster()
        late = cluster.members[2]
        relay = Relay(late.peer_port, breaks)
        self.addCleanup(relay.listener.close)
        late.flags = [f"--listen-peer-urls={late.peer_url}"]
        late.peer_url = relay.url
        cluster.introduce()
        cluster.start()  # so the others learn that it takes compressed snapshots
        late.stop()
        leader = cluster.leader()
        fill(leader, 20)
        push_out_of_memory(leader)
        return cluster, leader, late, relay

    def interrupt(self):
        """A cluster, its leader, and a member that has a part of the leader's snapshot."""
        cluster, leader, late, relay = self.leave_behind_relay(breaks=1000)
        late.start()
        wait_for(lambda: lines(leader, RESUMING), "a part of the snapshot", AGREE_S)
        late.pause()
        relay.breaks = 0
        self.assertTrue(staged_files(late))
        return cluster, leader, late

    def test_the_receiver_of_a_snapshot_is_killed(self):
        cluster, _, late = self.interrupt()
        late.kill()
        self.bring_back(cluster, late)
        self.assertFalse(staged_files(late))

    def test_the_sender_of_a_snapshot_is_killed(self):
        cluster, leader, late = self.interrupt()
        leader.kill()
        late.resume()
        cluster.wait_caught_up(late)
        self.bring_back(cluster, leader)
        wait_for(lambda: not staged_files(late), "no staged store", AGREE_S)

    def test_a_snapshot_is_compressed_and_resumes(self):
        cluster, leader, late, relay = self.leave_behind_relay(breaks=3)
        self.bring_back(cluster, late)
        sent = wait_for(lambda: lines(leader, "sent database snapshot"), "the snapshot's end",
                        AGREE_S)[0]
        offsets = [line["offset"] for line in lines(leader, RESUMING)]
        self.assertEqual(len(lines(leader, SNAPSHOT)), 1)
        self.assertEqual(len(offsets), 3)
        self.assertTrue(0 < offsets[0] < offsets[1] < offsets[2] < sent["bytes"], offsets)
        self.assertLess(relay.snapshot_bytes, 0.6 * sent["bytes"])
        self.assertFalse(staged_files(late))


if __name__ == "__main__":
    unittest.main()
