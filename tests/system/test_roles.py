"""`member add --promote` and --leader-priority, with real processes."""
import json
import re
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))
import harness  # noqa: E402
from fixtures import Refused, b64, free_ports  # noqa: E402
from harness import AGREE_S, Cluster, wait_for  # noqa: E402
from test_mixed import etcd  # noqa: E402

FLAGS = ["--heartbeat-interval=50", "--election-timeout=500", "--strict-reconfig-check=false"]
PENDING = "true (promotion pending)"


def ctl(member, *words):
    return subprocess.run([f"{harness.BINARY_DIR}/bin/pintlectl", "--command-timeout=60s",
                           "--endpoints", member.url, *words], capture_output=True, text=True)


def roles(member):
    """The last column of `member list`, by peer URL."""
    rows = [line.split(", ") for line in ctl(member, "member", "list").stdout.splitlines()]
    return {row[3]: row[5] for row in rows}


def leads(member):
    try:
        status = member.call("maintenance/status")
    except Refused:
        return False
    return status.get("leader") == status["header"]["member_id"]


def put(member):
    def attempt():
        try:
            return member.call("kv/put", key=b64("key"), value=b64("v"))
        except Refused:
            return None
    wait_for(attempt, "a write", AGREE_S)


def await_heartbeats(member, n):
    """For an idle member with one peer."""
    series = r'etcd_network_peer_sent_bytes_total\{[^}]*\}'
    sent = member.metric(series)
    wait_for(lambda: member.metric(series) > sent + n * 80, "heartbeats", AGREE_S)


class Case(unittest.TestCase):
    def cluster(self, *arguments, flags=(), **options):
        cluster = Cluster(*arguments, flags=[*FLAGS, *flags], **options)
        self.addCleanup(cluster.close)
        return cluster


class Promotion(Case):
    def add(self, at, new, flag="--promote"):
        done = ctl(at, "member", "add", new.name, "--peer-urls", new.peer_url, flag)
        self.assertEqual(done.returncode, 0, done.stderr)
        new.founders = re.search(r'ETCD_INITIAL_CLUSTER="(.*)"', done.stdout)[1]
        new.state = "existing"
        return done.stderr

    def test_the_request_outlives_leaders_and_restarts(self):
        cluster = self.cluster(2, 4, flags=["--max-learners=2"]).start()
        first, second, plain, new = cluster.all
        await_heartbeats(first, 10)  # they tell the members what each other can do
        self.add(first, plain, "--learner")
        plain.start().wait_ready()
        self.assertEqual(self.add(first, new),
                         "The leader promotes the member once it runs and has caught up.\n")
        self.assertEqual(roles(second)[new.peer_url], PENDING)
        listed = json.loads(ctl(second, "member", "list", "-w", "json").stdout)["members"]
        self.assertEqual([m["peerURLs"] for m in listed if m.get("autoPromote")], [[new.peer_url]])

        for member in first, second:
            member.stop()
        cluster.start()
        cluster.move_leader(cluster.followers()[0])
        new.start()
        wait_for(lambda: roles(first).get(new.peer_url) == "false", "the promotion", AGREE_S)
        self.assertEqual(roles(first)[plain.peer_url], "true")
        self.assertNotIn("autoPromote", ctl(first, "member", "list", "-w", "json").stdout)
        first.kill()
        put(second)  # needs the new vote

    def test_a_member_with_a_wrong_url_gets_no_vote(self):
        cluster = self.cluster(1, 2).start()
        first, new = cluster.all
        listened = new.peer_url
        new.peer_url = "http://127.0.0.1:%d" % free_ports(1)[0]
        self.add(first, new)
        wait_for(lambda: "it does not answer" in first.log(), "the cause", AGREE_S)
        put(first)

        new.flags = ["--listen-peer-urls", listened]
        new.start().wait_ready()  # it catches up over the connections that it opens
        wait_for(lambda: "its links to the voters" in first.log(), "the cause", AGREE_S)
        await_heartbeats(first, 60)  # six election timeouts
        self.assertEqual(roles(first)[new.peer_url], PENDING)

        new_id = ctl(first, "member", "list").stdout.split(f", started, {new.name},")[0].split()[-1]
        ctl(first, "member", "update", new_id, "--peer-urls", listened).check_returncode()
        wait_for(lambda: roles(first).get(listened) == "false", "the promotion", AGREE_S)

    def test_the_command_says_what_happens_beside_etcd(self):
        programs = [etcd("3.7"), harness.SERVER, etcd("3.7")]
        cluster = self.cluster(2, 3, programs=programs).start()
        original, ours, new = cluster.all
        refused = ctl(original, "member", "add", new.name, "--peer-urls", new.peer_url, "--promote")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("no member was added", refused.stderr)
        self.assertEqual(len(roles(ours)), 2)

        if not leads(original):
            cluster.move_leader(original)
        self.assertRegex(self.add(ours, new), "^Warning: the leader is etcd, .* stays a learner")
        self.assertEqual(roles(original)[new.peer_url], "true")
        cluster.move_leader(ours)
        wait_for(lambda: "a voter is etcd" in ctl(ours, "member", "list").stderr, "a warning",
                 AGREE_S)
        new.start()
        wait_for(lambda: roles(original).get(new.peer_url) == "false", "the promotion", AGREE_S)


class Priority(Case):
    def ranked(self, *priorities):
        cluster = self.cluster(len(priorities))
        for member, priority in zip(cluster.members, priorities):
            member.flags = [f"--leader-priority={priority}"]
        return cluster.start()

    def test_two_sites_and_a_witness(self):
        cluster = self.ranked(2, 1, 0)
        primary, standby, witness = cluster.members
        wait_for(lambda: leads(primary), "the primary to lead", AGREE_S)
        put(witness)
        self.assertEqual([m.metric("pintle_leader_priority") for m in cluster.members], [2, 1, 0])
        refused = ctl(primary, "move-leader", "%x" % witness.id())
        self.assertIn("bad leader transferee", refused.stderr)
        handovers = standby.log().count("has a higher priority")
        self.assertEqual(ctl(primary, "move-leader", "%x" % standby.id()).returncode, 0)
        wait_for(
            lambda: standby.log().count("has a higher priority") > handovers and leads(primary),
            "its return", AGREE_S)

        standby.kill()
        put(primary)  # so the witness alone can win the next election
        primary.kill()
        led = witness.log().count("became leader")
        standby.start()
        wait_for(lambda: leads(standby), "the standby to lead", AGREE_S)
        self.assertGreater(witness.log().count("became leader"), led)
        put(witness)

    def test_a_priority_out_of_range_is_refused(self):
        member, = self.cluster(1).members
        member.launch("--leader-priority=101")
        self.assertNotEqual(member.wait_exit(), 0)
        self.assertIn("--leader-priority must be between 0 and 100", member.log())


if __name__ == "__main__":
    unittest.main()
