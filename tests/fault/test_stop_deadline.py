"""A member whose disk hangs ends when it is stopped or removed."""
import contextlib
import os
import signal
import unittest

from rig import PATIENCE_SECONDS, Cluster, Refused, encode, require_injector, wait_for


class HungDisk(unittest.TestCase):
    def hang(self, size, below):
        """The cluster, and a member that is stuck in a write. It leads only if it is alone."""
        cluster = self.enterContext(Cluster(size, election_ms=250))
        cluster.start(fault="hang", lasting=True, below=below)
        leader = cluster.leader()
        cluster.put(leader, "kept")
        victim = (cluster.others(leader) or [leader])[0]
        victim.begin_fault()
        self.enterContext(contextlib.closing(connection := leader.connect()))
        connection.request("POST", "/v3/kv/put", f'{{"key": "{encode("kept")}", "value": '
                                                 f'"{encode("value")}"}}')
        wait_for(lambda: "repair of disk" in victim.errors(), "the hung write", PATIENCE_SECONDS,
                 Refused)
        return cluster, victim

    def test_it_ends_with_a_failure_and_loses_nothing(self):
        """The three wait for their deadlines together."""
        require_injector()
        stopped = [self.hang(1, below) for below in ("/member/wal", "/member/snap")]
        for _, victim in stopped:
            os.kill(victim.pid, signal.SIGTERM)
        cluster, removed = self.hang(3, "/member/wal")
        request = {"ID": removed.status()["header"]["member_id"]}
        cluster.others(removed)[0].insist("cluster/member/remove", "member not found", **request)

        for victim in removed, *(victim for _, victim in stopped):
            self.assertEqual(victim.wait_exit(), 1)
            self.assertIn("failed to stop in time", victim.log())
        for cluster, _ in stopped:
            cluster.start()


if __name__ == "__main__":
    unittest.main()
