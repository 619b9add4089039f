"""Members hash their whole store only where something uses the hash."""
import json
import unittest

from fault_cluster import FAST, PATIENCE_S, PINTLE, Cluster, Refused, b64, value_of
from store_damage import PROGRAMS, alter, metric, wait_said

ETCD = PROGRAMS.parent / "oracle/etcd-go"
INITIAL_CHECK = (*FAST, "--feature-gates=InitialCorruptCheck=true", "--digest-interval=200ms")
PASSED = "initial corruption checking passed; no corruption"
READY = "ready to serve client requests"
STORED = "storing new hash"
COMPACTIONS = (4, 8)  # revisions, of 12


def etcd():
    if not ETCD.exists():
        raise unittest.SkipTest("etcd is not built; run tools/setup-upstream")
    return str(ETCD)


def hashes(member):
    """How often it has hashed its store. A missing metric is an error."""
    name = "etcd_mvcc_hash_rev_duration_seconds_count"
    assert f"\n{name} " in member.fetch("/metrics")
    return metric(member, name)


class InitialCheck(unittest.TestCase):
    def start(self, third=PINTLE):
        self.cluster = self.enterContext(Cluster(3))
        self.cluster.members[2].program = third
        self.cluster.start()
        self.cluster.write(20)
        self.cluster.wait_whole()
        self.key = self.cluster.acknowledged[0]
        return self.cluster.members

    def test_digests_answer_it_and_nobody_hashes(self):
        members = self.start()
        for member in members:
            member.stop()
            member.start(*INITIAL_CHECK)
            self.cluster.wait_whole()
            self.assertIn(PASSED, member.said())
            self.assertEqual([hashes(m) for m in members], [0, 0, 0])
        self.cluster.check()
        self.assertEqual([hashes(m) for m in members], [1, 1, 1])

    def test_an_altered_member_serves_nothing_until_it_is_repaired(self):
        victim, *others = self.start()
        for member in others:
            member.stop()
            member.start(*INITIAL_CHECK)
            self.cluster.wait_whole()
        victim.stop()
        alter(victim, self.key)
        victim.start(*INITIAL_CHECK)
        request = {"key": b64(self.key), "serializable": True}
        first = self.cluster.wait_until(lambda: victim.ask("kv/range", request), "a read")
        self.assertEqual(first["kvs"][0]["value"], value_of(self.key))
        before_serving = victim.said().partition(READY)[0]
        self.assertIn("found different hash values from remote peer", before_serving)
        self.assertIn("a majority has confirmed the state", before_serving)
        self.assertEqual([hashes(m) for m in self.cluster.members], [0, 0, 0])

    def test_beside_etcd_the_hashes_answer_it(self):
        member, _, foreign = self.start(etcd())
        member.stop()
        member.start(*INITIAL_CHECK)
        self.cluster.wait_whole()
        self.assertIn(PASSED, member.said())
        self.assertGreater(hashes(member), 0)
        self.assertGreater(hashes(foreign), 0)
        member.stop()
        alter(member, self.key)
        member.start(*INITIAL_CHECK)
        wait_said(member, "found different hash values from remote peer")
        self.assertNotIn(READY, member.said())


def answers(member):
    """What HashKV says of each revision: its error, or the hash and the compaction before it."""
    def answer(revision):
        try:
            found = member.call("maintenance/hashkv", revision=revision)
        except Refused as refusal:
            return json.loads(refusal.answer)["message"]
        return found["hash"], found["compact_revision"]
    return {revision: answer(revision) for revision in range(1, 13)}


class CompactionHash(unittest.TestCase):
    def compacted(self, *programs, flags=()):
        """The members of a new cluster, after the same puts and compactions as in all others."""
        cluster = self.enterContext(Cluster(len(programs), ("--election-timeout=500", *flags)))
        for member, program in zip(cluster.members, programs):
            member.program = program
        cluster.start()
        for number in range(11):
            cluster.members[0].call("kv/put", key=b64(f"a{number % 3}"), value=b64(str(number)))
        for times, revision in enumerate(COMPACTIONS, 1):
            self.assertTrue(cluster.members[0].ask(
                "kv/compaction", {"revision": revision, "physical": True}, PATIENCE_S))
            for member in cluster.members:
                wait_said(member, "finished scheduled compaction", times)
        return cluster.members

    def test_by_default_hashkv_answers_as_etcd_after_a_restart(self):
        oracle, = self.compacted(etcd())
        before = answers(oracle)
        oracle.stop()
        oracle.start()
        oracle.cluster.wait_whole()
        expected = answers(oracle)
        self.assertNotEqual(expected, before)
        for member in self.compacted(PINTLE, PINTLE, PINTLE):
            self.assertNotIn(STORED, member.said())
            self.assertEqual(answers(member), expected)

    def test_with_compact_hash_check_it_answers_as_etcd(self):
        oracle, = self.compacted(etcd())
        member, = self.compacted(PINTLE, flags=["--feature-gates=CompactHashCheck=true"])
        self.assertEqual(answers(member), answers(oracle))

    def test_beside_etcd_all_members_have_the_hashes(self):
        *members, other = self.compacted(PINTLE, PINTLE, etcd())
        for member in *members, other:
            wait_said(member, STORED, len(COMPACTIONS))
        for member in members:
            self.assertEqual(answers(member), answers(other))


if __name__ == "__main__":
    unittest.main()
