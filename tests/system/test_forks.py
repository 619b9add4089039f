"""The last holder of writes that its cluster has given up keeps them. Nobody else stops."""
import os
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))
import log_damage as damage  # noqa: E402
from fault_cluster import FAST, PINTLE, Cluster  # noqa: E402

FEW_IN_MEMORY = ("--snapshot-catchup-entries", "1")
BEYOND_MEMORY = 120  # after so many writes, an absent member needs a snapshot


def pass_leadership(cluster):
    leader = cluster.leader()
    cluster.move_leader(next(m for m in cluster.running() if m is not leader))


class Forks(unittest.TestCase):
    def test_the_holder_outlives_a_snapshot_and_can_start_a_cluster_with_its_writes(self):
        cluster = self.enterContext(Cluster(3, (*FAST, *FEW_IN_MEMORY)))
        cluster.start()
        holder, imaged, lagging = cluster.members
        cluster.write(5)
        damage.take_copy(imaged)
        lagging.stop()
        common = list(cluster.acknowledged)
        cluster.write(20)
        held, cluster.acknowledged = cluster.acknowledged, common
        cluster.wait_whole()
        holder.stop()
        imaged.kill()
        damage.restore_copy(imaged)
        imaged.start()
        lagging.start()
        for _ in range(2):  # the leader's own term must not show the fork
            cluster.write(BEYOND_MEMORY)
            pass_leadership(cluster)

        holder.start()
        self.assertEqual(holder.wait_exit(), 1)
        self.assertIn("the leader's history lacks an entry that is committed here", holder.said())
        cluster.write(5)
        cluster.check()
        status = subprocess.run([f"{PINTLE}ctl", f"--endpoints={imaged.url}", "status"],
                                capture_output=True, text=True, timeout=60)
        self.assertIn(f"Fault: {holder.name} is unreachable.", status.stdout)

        imaged.stop()
        lagging.stop()
        cluster.members, cluster.acknowledged = [holder], held
        holder.start("--force-new-cluster")
        cluster.wait_whole()
        damage.wipe(imaged)  # the next member gets its name
        newcomer = cluster.add()
        cluster.wait_whole()
        cluster.move_leader(newcomer)
        cluster.write(5)
        cluster.check()

    def test_other_programs_lead_and_follow_between_snapshots(self):
        programs = [p for p in os.environ.get("PINTLE_OTHER_LEADERS", "").split(":") if p]
        if not programs:
            self.skipTest("PINTLE_OTHER_LEADERS names no etcd and no earlier Pintle")
        for program in programs:
            with self.subTest(program), Cluster(3) as cluster:
                other = cluster.members[0]
                other.program = program
                flags = {m: () if m is other else FEW_IN_MEMORY for m in cluster.members}
                for member in cluster.members:
                    member.start(*flags[member])
                cluster.wait_whole()
                for absent in cluster.members:
                    for last in (m for m in cluster.members if m is not absent):
                        absent.stop()
                        pass_leadership(cluster)
                        cluster.write(BEYOND_MEMORY)
                        cluster.move_leader(last)
                        absent.start(*flags[absent])
                        cluster.wait_whole()
                for member in cluster.members:  # etcd 3.4 has no HashKV in its gateway
                    cluster.wait_until(lambda m=member: cluster.read(m), "every write")

    def test_a_member_goes_back_to_an_earlier_release_and_returns(self):
        programs = os.environ.get("PINTLE_OTHER_LEADERS", "").split(":")
        earlier = next((p for p in programs if pathlib.Path(p).name.startswith("pintle")), None)
        if earlier is None:
            self.skipTest("PINTLE_OTHER_LEADERS names no earlier Pintle")
        cluster = self.enterContext(Cluster(3, (*FAST, *FEW_IN_MEMORY)))
        cluster.start()
        member = cluster.members[0]
        for member.program in earlier, PINTLE:
            pass_leadership(cluster)
            cluster.wait_whole()
            member.stop()
            member.start()
            cluster.wait_whole()
        lagging = cluster.members[1]
        lagging.stop()
        cluster.move_leader(member)  # its table has a gap
        cluster.write(BEYOND_MEMORY)
        lagging.start()
        cluster.wait_whole()
        cluster.check()


if __name__ == "__main__":
    unittest.main()
