"""Members that have lost their log or their directory. tools/soak runs the long forms."""
import json
import os
import pathlib
import shutil
import sys
import time
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))
import log_damage as damage  # noqa: E402
from fault_cluster import FAST, PINTLE, Cluster, Member, WrongAnswer, b64  # noqa: E402
from fixtures import wait_for  # noqa: E402

FIRST_RECORDS = 8  # the sector behind the segment's head


def knows_version(member):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{member.peer_url}/version") as answer:
        return json.load(answer)["etcdcluster"] not in ("not_decided", "3.0.0")


class Case(unittest.TestCase):
    def cluster(self, size, *flags, start=True):
        cluster = self.enterContext(Cluster(size, (*FAST, "--strict-reconfig-check=false", *flags)))
        if start:
            cluster.start()
            cluster.write(20)
            cluster.wait_whole()
        return cluster

    def heals(self, cluster):
        cluster.wait_whole()
        cluster.check()

    def says(self, member, text):
        member.cluster.wait_until(lambda: text in member.said(), text)

    def refuses(self, member, text, *flags):
        member.start(*flags)
        self.assertEqual(member.wait_exit(), 1)
        self.assertIn(text, member.said())

    def loses_its_leader(self, member):
        member.cluster.wait_until(lambda: "leader" not in (member.status() or {"leader": 1}),
                                  "no leader")

    def serves_nothing(self, member):
        time.sleep(damage.ALONE_S)
        self.assertIsNone(member.cluster.read(member, timeout=0.3))


class Holders(Case):
    """One member, the holder, has acknowledged writes that the two others lack."""

    def roll_back(self, members):
        """Get writes acknowledged, and return `members` to their copies. They stay down."""
        members[0].cluster.write(20)
        members[0].cluster.wait_whole()
        for member in members:
            member.kill()
        for member in members:
            damage.restore_copy(member)

    def go_on_without(self, holder):
        """The two others serve without the writes. The holder then stops, and still has them."""
        cluster = holder.cluster
        others = [m for m in cluster.members if m is not holder]
        for member in others:
            member.start()
        with self.assertRaises(WrongAnswer):
            cluster.wait_until(lambda: cluster.read(others[0]), "a read")
        self.refuses(holder, "committed writes that its cluster lacks")
        holder.start("--force-new-cluster")
        cluster.wait_until(lambda: cluster.read(holder), "every write")

    def test_old_images_do_not_outvote_a_running_holder(self):
        cluster = self.cluster(3, "--heartbeat-interval=100", "--election-timeout=1000")
        holder, *others = cluster.members
        for member in others:
            damage.take_copy(member)
        holder.kill()
        cluster.leader()  # a holder that leads would show the others their loss
        holder.start("--election-timeout=3000")  # so that the others' timers run out first
        cluster.wait_whole()
        self.roll_back(others)
        time.sleep(10)  # for three of its timeouts, the holder would answer a rival with a campaign
        for member in others:
            member.start()
        self.heals(cluster)

    def test_an_emptied_member_beside_a_lagging_one_waits_for_the_holder(self):
        cluster = self.cluster(2)
        holder, lagging = cluster.members
        emptied = cluster.announce()
        cluster.write(1)
        cluster.wait_whole()
        damage.take_copy(lagging)
        emptied.start(state="existing")
        cluster.wait_whole()
        lagging.kill()
        damage.restore_copy(lagging)  # so that it does not know that the new member has run
        cluster.write(20)
        for member in holder, emptied:
            member.kill()
        damage.wipe(emptied)
        lagging.start()
        self.says(lagging, "starting etcd server")
        emptied.start(state="existing")
        self.says(emptied, "wait-for-quorum")
        self.serves_nothing(lagging)
        holder.start()
        self.heals(cluster)

    def test_old_images_lose_writes_if_no_holder_is_reachable(self):
        cluster = self.cluster(3)
        holder = cluster.leader()
        others = [m for m in cluster.members if m is not holder]
        for member in others:
            damage.take_copy(member)
        self.roll_back(others)
        holder.stop()
        self.go_on_without(holder)

    def test_a_log_whose_end_is_damaged_in_a_power_cut_loses_writes_without_a_holder(self):
        cluster = self.cluster(3)
        holder = cluster.leader()
        victim, lagging = (m for m in cluster.members if m is not holder)
        damage.take_copy(victim)
        lagging.stop()
        cluster.write(1)
        victim.kill()
        holder.stop()
        damage.poke(victim, damage.written(victim).index(cluster.acknowledged[-1].encode()),
                    bytes(damage.CHUNK))
        # Only the log was synced for the write, so the power cut takes the other files back.
        log = damage.segment(victim)
        log.replace(f"{victim.data_dir}.copy/{log.relative_to(victim.data_dir)}")
        damage.restore_copy(victim)
        self.go_on_without(holder)


class LostData(Case):
    def test_the_victim_does_not_elect_a_stale_member(self):
        cluster = self.cluster(3)
        for name in "log truncated", "directory deleted, state `new`":
            scenario, *arguments = damage.TABLE[name]
            scenario(cluster, *arguments)
            cluster.check()

    def test_the_leader_drops_its_progress_record(self):
        cluster = self.cluster(3, "--snapshot-catchup-entries", "1")
        cluster.write(120)  # an empty member then needs a snapshot
        damage.under_leader(cluster, damage.wipe, "existing")
        damage.under_leader(cluster, damage.restore_copy)
        cluster.check()

    def test_other_programs_as_the_leader(self):
        programs = [p for p in os.environ.get("PINTLE_OTHER_LEADERS", "").split(":") if p]
        if not programs:
            self.skipTest("PINTLE_OTHER_LEADERS names no etcd and no earlier Pintle")
        for program in programs:
            with self.subTest(program), Cluster(3, program=program) as cluster:
                victim, *others = cluster.members
                cluster.start()
                cluster.wait_until(lambda: knows_version(victim), "a cluster version")
                victim.kill()
                damage.wipe(victim)
                victim.program = PINTLE
                victim.start()
                cluster.wait_whole()
                damage.take_copy(victim)
                # Just after the wipe, a killed member's store may hold only the first founder.
                # Without a log it then refuses to start, so the last round stops it in order.
                for end, harm in ((victim.kill, damage.restore_copy), (victim.kill, damage.wipe),
                                  (victim.stop, lambda m: damage.zero(m, 0))):
                    cluster.move_leader(others[0])
                    cluster.write(20)
                    cluster.wait_whole()
                    end()
                    harm(victim)
                    victim.start()
                    cluster.wait_until(lambda: cluster.read(victim), "every write")
                    self.says(victim, '"step":"done"')
                self.old_images_outvote(victim, others)

    def old_images_outvote(self, holder, others):
        """Other programs ask nobody for positions, so a reachable holder does not stop them."""
        for member in others:
            damage.take_copy(member)
        holder.cluster.wait_whole()
        Holders.roll_back(self, others)
        holder.stop()
        holder.start("--election-timeout=50000")  # so that it does not win the election itself
        for member in others:
            member.start()
        with self.assertRaises(WrongAnswer):
            wait_for(lambda: holder.cluster.read(others[0]), "a read")

    def test_a_readable_end_lets_the_victim_vote_and_the_evidence_stays(self):
        cluster = self.cluster(3)
        cluster.members[0].kill()
        cluster.write(1)
        leader = cluster.leader()
        victim = next(m for m in cluster.running() if m is not leader)
        victim.kill()
        damage.zero(victim, FIRST_RECORDS)
        path, content = damage.segment(victim), damage.written(victim)
        self.refuses(victim, "start with --self-heal", "--self-heal=false")
        victim.start()
        self.heals(cluster)
        with open(f"{path}.damaged", "rb") as evidence:
            self.assertEqual(evidence.read(len(content)), content)

    def test_two_of_five_start_first_and_stay_in_doubt_over_a_restart(self):
        cluster = self.cluster(5, "--pre-vote=false")
        first, second, holder, *stale = cluster.members
        for member in stale:
            member.kill()
        cluster.write(20)
        for member in first, second, holder:
            member.kill()
        for member in first, second:
            damage.wipe(member)
            member.start()
            self.says(member, "starting etcd server")
        for member in stale:
            member.start()
        for member in first, second:
            self.says(member, "wait-for-quorum")
            member.stop()
            member.start()
            self.says(member, "wait-for-quorum")
        self.serves_nothing(stale[0])
        holder.start()
        self.heals(cluster)

    def test_a_learner_and_one_of_two(self):
        cluster = self.cluster(1)
        second = cluster.add()
        cluster.wait_whole()
        learner = cluster.add(learner=True)
        cluster.wait_whole()
        for victim in learner, second:
            cluster.write(5)
            victim.kill()
            damage.wipe(victim)
            victim.start(state="existing")
            self.says(victim, '"step":"done"')
            self.heals(cluster)
        request = {"key": b64(cluster.acknowledged[-1]), "serializable": True}
        cluster.wait_until(lambda: "kvs" in (learner.ask("kv/range", request) or {}),
                           "the last write")

    def test_an_unfinished_repair_keeps_its_evidence(self):
        cluster = self.cluster(2)
        victim = cluster.members[0]
        for member in cluster.members:
            member.stop()
        real_log = damage.segment(victim)
        damage.zero(victim, FIRST_RECORDS)
        store = victim.data_dir / "member" / "snap" / "store.mdb"
        moved = store.rename(cluster.root / "moved")
        for change in lambda: None, lambda: moved.rename(store):
            change()
            victim.start()
            self.says(victim, "*.seg.damaged")
            victim.kill()
        self.assertTrue(os.path.exists(f"{real_log}.damaged"))

    def test_a_lagging_peer_does_not_give_a_replacement_the_removed_id(self):
        cluster = self.cluster(4)
        replaced, lagging, asked, absent = cluster.members
        old_id = cluster.wait_until(replaced.status, "a status")["header"]["member_id"]
        lagging.stop()

        def ids_after(call, request):
            asked.ask(f"cluster/member/{call}", request)
            listed = cluster.wait_until(lambda: asked.ask("cluster/member/list", {}), "a list")
            return [m["ID"] for m in listed["members"]]
        cluster.move_leader(asked)
        cluster.members.remove(replaced)  # it is expected to end
        self.addCleanup(replaced.kill)
        cluster.wait_until(lambda: old_id not in ids_after("remove", {"ID": old_id}), "the removal")
        replaced.kill()
        damage.wipe(replaced)
        cluster.wait_until(lambda: len(ids_after("add", {"peerURLs": [replaced.peer_url]})) == 4,
                           "the addition")
        cluster.members.append(replaced)
        absent.kill()  # without a quorum the lagging peer stays behind
        self.loses_its_leader(asked)
        lagging.start()
        self.says(lagging, "peer became active")
        replaced.start(state="existing")
        self.says(replaced, "starting etcd server")
        absent.start()
        self.heals(cluster)

    def completes_no_quorum(self, newcomer, state):
        cluster = newcomer.cluster
        absent, sound = cluster.members[:2]
        cluster.write(5)
        cluster.wait_whole()
        absent.kill()
        self.loses_its_leader(sound)
        newcomer.start(state=state)
        self.says(newcomer, "wait-for-quorum")
        self.serves_nothing(sound)
        absent.start()
        self.heals(cluster)

    def test_a_late_founder_completes_no_quorum(self):
        cluster = self.cluster(3, start=False)
        for member in cluster.members[:2]:
            member.start()
        self.completes_no_quorum(cluster.members[2], "new")

    def test_a_new_voter_that_has_never_caught_up_completes_no_quorum(self):
        self.completes_no_quorum(self.cluster(2).announce(), "existing")

    def test_a_cluster_starts_from_copies(self):
        cluster = self.cluster(3)
        for member in cluster.members:
            member.kill()
        for member in cluster.members:
            shutil.copytree(member.data_dir, f"{member.data_dir}.copy", symlinks=True)
            damage.wipe(member)
            damage.restore_copy(member)
            member.start()
        self.heals(cluster)

    def test_a_second_process_does_not_take_a_running_members_place(self):
        cluster = self.cluster(2)
        twin = Member(cluster, "twin", cluster.members[0].program)
        self.addCleanup(twin.kill)
        self.refuses(twin, "has already been bootstrapped", "--name", "m0",
                     "--initial-advertise-peer-urls", cluster.members[0].peer_url)

    def test_a_sole_member_refuses_until_the_operator_decides(self):
        cluster = self.cluster(1)
        sole = cluster.members[0]
        for harm in lambda: shutil.rmtree(sole.wal_dir), lambda: damage.zero(sole, FIRST_RECORDS):
            sole.stop()
            harm()
            self.refuses(sole, "pintleutl snapshot restore, or start once with --force-new-cluster")
            self.assertEqual(list(sole.wal_dir.glob("*.damaged")), [])
            sole.start("--force-new-cluster")
            self.heals(cluster)

    def test_a_first_member_that_founded_its_cluster_again_stops(self):
        cluster = self.cluster(1)
        first = cluster.members[0]
        for _ in range(2):
            cluster.add()
            cluster.wait_whole()
        cluster.write(5)
        cluster.wait_whole()
        for member in cluster.members:
            member.kill()
        damage.wipe(first)
        first.start("--initial-cluster", f"m0={first.peer_url}")
        self.says(first, "ready to serve client requests")
        for member in cluster.members[1:]:
            member.start()
        self.assertEqual(first.wait_exit(), 1)
        self.assertIn("move the data directory away", first.said())
        damage.wipe(first)
        first.start(state="existing")
        self.heals(cluster)


if __name__ == "__main__":
    unittest.main()
