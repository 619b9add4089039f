"""Disks that hang or keep failing, and leaders that stand still."""
import contextlib
import ctypes
import json
import os
import signal
import threading
import time
import unittest

from rig import FULL_SIZE, PATIENCE_SECONDS, Cluster, Refused, encode, require_injector, wait_for

PAUSES = [0.1, 0.3, 0.5, 0.7, 1, 1.5, 2] * 5 + [5, 10, 30, 60] if FULL_SIZE else [0.1, 2]
READS_PER_PAUSE = 40
PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 0x4206, 0x4207, 0x40000000


class Disk(unittest.TestCase):
    def setUp(self):
        require_injector()

    def hang_leader(self, below):
        with Cluster(3, election_ms=250) as cluster:
            cluster.start(fault="hang", lasting=True, below=below)
            for i in range(5 if FULL_SIZE else 1):
                victim = cluster.leader()
                others = cluster.others(victim)
                victim.begin_fault()
                began = time.monotonic()
                cluster.put(others[0], "during", str(i))
                cluster.put(cluster.leader(others), "after", str(i))
                print(f"{below}: new leader after {time.monotonic() - began:.1f} s")
                wait_for(lambda: "repair of disk" in victim.errors(), "the report",
                         PATIENCE_SECONDS, Refused)
                victim.end_fault()
                wait_for(lambda: not victim.errors(), "the end of the report", PATIENCE_SECONDS,
                         Refused)
                cluster.verify()

    def test_a_leader_whose_log_hangs_is_replaced(self):
        self.hang_leader("/member/wal")

    def test_a_leader_whose_store_hangs_is_replaced(self):
        self.hang_leader("/member/snap")

    def break_disk(self, cluster):
        member = cluster.members[0]
        cluster.start(fault="eio", lasting=True)
        cluster.put(member, "kept")
        member.begin_fault()
        with self.assertRaises(Refused):
            member.call("kv/put", key=encode("lost"))
        return member

    def test_restarts_back_off_until_the_disk_works_again(self):
        with Cluster(1) as cluster:
            member = self.break_disk(cluster)
            wait_for(lambda: "restart 3 from disk in 400 ms" in member.log(), "the third restart",
                     PATIENCE_SECONDS)
            member.end_fault()
            cluster.verify()
            self.assertEqual(member.exits, 0)
            self.assertEqual(member.steps("restart")[-1], "done")
            with open(f"/proc/{member.pid}/comm") as name:
                self.assertEqual(name.read(), "pintle\n")

    def test_sigterm_ends_the_restarts(self):
        with Cluster(1) as cluster:
            member = self.break_disk(cluster)
            wait_for(lambda: len(member.steps("restart")) >= 3, "the third restart",
                     PATIENCE_SECONDS)
            member.stop()
            self.assertIn(member.process.returncode, (1, 128 + signal.SIGTERM))

    def test_a_failure_does_not_forget_a_sigterm_that_the_first_loop_has_not_seen(self):
        def is_delivered():
            with open(f"/proc/{victim.pid}/status") as status:
                return "ShdPnd:\t0000000000000000" in status.read()

        with Cluster(3) as cluster:
            cluster.start(fault="eio", lasting=True)
            leader = cluster.leader()
            victim = cluster.others(leader)[0]
            for request in PTRACE_SEIZE, PTRACE_INTERRUPT:  # stops only the main thread
                if ctypes.CDLL(None).ptrace(request, victim.pid, 0, 0) != 0:
                    self.skipTest("ptrace is not allowed")
            os.waitpid(victim.pid, WAIT_ALL)
            os.kill(victim.pid, signal.SIGTERM)
            wait_for(is_delivered, "the signal's delivery")
            victim.begin_fault()
            cluster.put(leader, "key")
            wait_for(lambda: "storage failed; exiting" in victim.log() or victim.steps("restart"),
                     "the failure", PATIENCE_SECONDS)
            self.assertEqual(victim.steps("restart"), [])
            os.waitpid(victim.pid, WAIT_ALL)  # its parent sees the exit only after its tracer

    def test_without_healing_the_member_exits(self):
        with Cluster(1, ["--self-heal=false"]) as cluster:
            member = self.break_disk(cluster)
            wait_for(lambda: not member.alive(), "the exit", PATIENCE_SECONDS)
            self.assertEqual(member.process.returncode, 1)
            self.assertIn("storage failed; exiting", member.log())


class Counter(threading.Thread):
    """Writes a new key after each acknowledgement, so the count of keys only grows."""

    def __init__(self, cluster, member):
        super().__init__(daemon=True)
        self.cluster, self.member, self.ending = cluster, member, threading.Event()

    def run(self):
        self.member.connection.close()
        self.member.connection.timeout = 0.2  # the stopped leader swallows forwarded writes
        while not self.ending.wait(0.03):
            self.cluster.put(self.member, f"count/{len(self.cluster.expected)}")
        self.member.connection.close()
        self.member.connection = self.member.connect()


class Pause(unittest.TestCase):
    def read_across_pause(self, cluster, seconds):
        """Returns how many reads were answered, and how many were sent behind a missed write."""
        leader = cluster.leader()
        question = json.dumps({"key": encode("count/"), "range_end": encode("count0"),
                               "count_only": True}).encode()
        readers = [leader.connect() for _ in range(READS_PER_PAUSE)]
        for reader in readers:
            reader.request("POST", "/v3/kv/range", question)
            reader.getresponse().read()
        counter = Counter(cluster, cluster.others(leader)[0])
        counter.start()
        floors = []
        for reader in readers:
            floors.append(len(cluster.expected))
            reader.request("POST", "/v3/kv/range", question)
            os.kill(leader.pid, signal.SIGSTOP)  # the first read is under way
            time.sleep(seconds / READS_PER_PAUSE)
        os.kill(leader.pid, signal.SIGCONT)
        answered = behind = 0
        for reader, floor in zip(readers, floors):
            with contextlib.closing(reader):
                answer = json.load(reader.getresponse())
            behind += floor > floors[0] + 1
            if "header" in answer:
                self.assertGreaterEqual(int(answer.get("count", 0)), floor, "a stale read")
                answered += 1
        counter.ending.set()
        counter.join()
        return answered, behind

    def test_a_stopped_leader_serves_no_stale_read(self):
        with Cluster(3) as cluster:
            cluster.start()
            answered, behind = zip(*[self.read_across_pause(cluster, s) for s in PAUSES])
            cluster.verify()
            print(f"{len(PAUSES)} pauses, {len(PAUSES) * READS_PER_PAUSE} reads, {sum(behind)} "
                  f"sent behind a missed write, {sum(answered)} answered, none stale")


if __name__ == "__main__":
    unittest.main()
