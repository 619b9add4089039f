"""An error or SIGKILL at each system call of a scripted run loses nothing that was acknowledged.

The full size tries call 1, 2, 3 and so on until the run no longer gets that far. Threads interleave
differently from run to run, so a number does not always name the same call. PINTLE_FAULT_SHARE=2/3
tries every third call from the second on, so that several processes can share the work.
"""
import collections
import contextlib
import itertools
import os
import unittest

from rig import (FULL_SIZE, LOADED, OURS, PATIENCE_SECONDS, SAVED_INDEX, Cluster, Refused,
                 require_injector, wait_for)

MISSES_TO_END = 3
ENTRIES_FOR_A_SNAPSHOT = 120
BEHIND = ["--snapshot-catchup-entries=1", "--snapshot-count=50"]


def take_leadership(cluster, victim):
    def attempt():
        target = victim.status()["header"]["member_id"]
        if not victim.leads() and not victim.fault():
            cluster.leader().call("maintenance/transfer-leadership", targetID=target)
        return True
    wait_for(attempt, "the hand-over", PATIENCE_SECONDS, Refused)


def script(cluster, victim, fault, at):
    """Start, write as follower and leader, compact, defragment, stop. Returns what happened."""
    exits = victim.exits
    victim.start(fault, at)
    cluster.put(victim, "small", str(at))
    take_leadership(cluster, victim)
    cluster.put(victim, "large", f"{at:5}" * 1000)
    cluster.put(victim, "deleted")
    cluster.delete(victim, "deleted")
    cluster.compact(victim)
    cluster.put(victim, "before defragmenting", str(at))
    with contextlib.suppress(Refused):
        victim.call("maintenance/defragment")
    cluster.put(victim, "last", str(at))
    if fault != "kill" or not victim.fault():
        victim.stop()
        victim.start()
    cluster.verify()
    return "restarted by the supervisor" if victim.exits > exits else "needed no supervisor"


def in_new_cluster(size, fault, at):
    """One member begins with an empty directory. One of three begins by taking a snapshot."""
    with Cluster(size, BEHIND, election_ms=250) as cluster:
        victim = cluster.members[0]
        if size > 1:
            cluster.start()
            victim.stop()
            for i in range(ENTRIES_FOR_A_SNAPSHOT):
                cluster.put(cluster.members[1], "missed", str(i))
        try:
            outcome = script(cluster, victim, fault, at)
        except AssertionError as failure:
            if OURS:
                raise
            outcome = str(failure)[:40]
        return victim.fault(), outcome


def saved_index_script(cluster, fault, at):
    """Load the saved index, append deletions to it, and write enough for a new one."""
    victim, = cluster.members
    victim.stop()
    exits, restarts = victim.exits, victim.steps("restart")
    victim.start(fault, at, below=SAVED_INDEX)
    cluster.put(victim, "small", f"{fault} {at}")
    cluster.compact(victim)
    cluster.put(victim, "large", f"{at:5}" * 40_000)
    cluster.put(victim, "deleted")
    cluster.compact(victim)
    cluster.delete(victim, "deleted")
    cluster.compact(victim)
    cluster.verify()
    victim.stop()
    call = victim.fault()
    for _ in range(2):  # the first of these starts saves the index if the fault has cost the file
        victim.stop()
        victim.start()
        cluster.verify()
    assert LOADED in victim.said(), victim.said()
    is_restarted = victim.exits > exits or victim.steps("restart") != restarts
    return call, "restarted" if is_restarted else "went on"


class EachCall(unittest.TestCase):
    def setUp(self):
        require_injector()

    def sweep(self, run, sample):
        first, stride = map(int, os.environ.get("PINTLE_FAULT_SHARE", "1/1").split("/"))
        calls, outcomes, misses = collections.Counter(), collections.Counter(), 0
        for at in itertools.count(first, stride) if FULL_SIZE else sample:
            call, outcome = run(at)
            misses = 0 if call else misses + 1
            if call:
                calls[call.split()[0] + (" (LMDB)" if ".mdb" in call else "")] += 1
                outcomes[outcome] += 1
            if misses == MISSES_TO_END:
                break
        print(f"\n{self.id()}: {calls.total()} faults {dict(calls)}: {dict(outcomes)}", flush=True)
        self.assertTrue(calls)
        return outcomes

    def test_eio_one_member(self):
        self.sweep(lambda at: in_new_cluster(1, "eio", at), [40, 90])

    def test_enospc_one_member(self):
        outcomes = self.sweep(lambda at: in_new_cluster(1, "enospc", at), [20, 80])
        self.assertEqual(list(outcomes), ["needed no supervisor"])

    def test_eio_three_members(self):
        self.sweep(lambda at: in_new_cluster(3, "eio", at), [70])

    def test_enospc_three_members(self):
        outcomes = self.sweep(lambda at: in_new_cluster(3, "enospc", at), [45])
        self.assertEqual(list(outcomes), ["needed no supervisor"])

    def test_kill_one_member(self):
        self.sweep(lambda at: in_new_cluster(1, "kill", at), [900, 1300])

    def test_kill_three_members(self):
        with Cluster(3, election_ms=250) as cluster:
            cluster.start()
            victim = cluster.members[0]

            def run(at):
                victim.stop()
                outcome = script(cluster, victim, "kill", at)
                return victim.fault(), outcome
            self.sweep(run, [900, 1500])

    @unittest.skipUnless(OURS, "only Pintle has a saved index")
    def test_calls_on_the_saved_index(self):
        with Cluster(1, ["--auto-defrag=false"], election_ms=250) as cluster:
            cluster.start()
            cluster.grow_for_saved_index(cluster.members[0])
            outcomes = self.sweep(lambda at: saved_index_script(cluster, "eio-any", at), [12])
            self.assertEqual(list(outcomes), ["went on"])
            outcomes = self.sweep(lambda at: saved_index_script(cluster, "enospc-any", at), [15])
            self.assertEqual(list(outcomes), ["went on"])
            self.sweep(lambda at: saved_index_script(cluster, "kill-any", at), [16])


if __name__ == "__main__":
    unittest.main()
