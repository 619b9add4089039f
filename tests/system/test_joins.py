"""Members join healthy clusters. Clusters of etcd, the last release and this one elect and heal."""
import contextlib
import itertools
import json
import pathlib
import re
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))
import log_damage as damage  # noqa: E402
from fault_cluster import PATIENCE_S, PINTLE, Cluster, Refused, b64  # noqa: E402

import releases  # noqa: E402
from test_lost_data import knows_version  # noqa: E402
from test_mixed import etcd  # noqa: E402

FLAGS = ("--strict-reconfig-check=false",)  # otherwise each change first waits for five seconds
LATE_S = 5
# A sole voter commits nothing until the second one runs. A write may wait for five seconds and two
# election timeouts, so this leaves a busy machine the time to start a late member.
PATIENT = "--election-timeout=10000"
PROGRAMS = {"this": lambda: PINTLE, "last": lambda: releases.program("pintle"),
            "etcd_3_4": lambda: etcd("3.4"), "etcd_3_7": lambda: etcd("3.7")}


def status_of(member):
    return member.cluster.wait_until(member.status, f"the status of {member.name}")


def check_writes(cluster):
    """Cluster.check also compares hashes, which the gateway of etcd 3.4 does not give."""
    for member in cluster.members:
        cluster.wait_until(lambda m=member: cluster.read(m), f"every write on {member.name}")


class Case(unittest.TestCase):
    def start(self, kinds, *flags):
        cluster = self.enterContext(Cluster(len(kinds), (*FLAGS, *flags)))
        for member, kind in zip(cluster.members, kinds):
            member.program = PROGRAMS[kind]()
        cluster.start()
        for member in cluster.members:
            cluster.wait_until(lambda m=member: knows_version(m), "a cluster version")
        return cluster


class Joins(Case):
    @contextlib.contextmanager
    def no_write_fails(self, member):
        done, errors = threading.Event(), []

        def write():
            while not done.wait(0.02):
                try:
                    member.fetch("/v3/kv/put", json.dumps({"key": b64("busy")}), timeout=PATIENCE_S)
                except Refused as error:
                    errors.append(str(error))
        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            done.set()
            writer.join()
        self.assertEqual(errors, [])

    def join(self, cluster, kind, learner, late_s):
        leader = cluster.leader()
        cluster.write(1)
        term = status_of(leader)["raftTerm"]
        with self.no_write_fails(leader):
            newcomer = cluster.announce(learner, PROGRAMS[kind]())
            time.sleep(late_s)
            newcomer.start(state="existing")
            request = {"key": b64(cluster.acknowledged[-1]), "serializable": True}
            cluster.wait_until(lambda: "kvs" in (newcomer.ask("kv/range", request) or {}), "a key")
            if learner:
                own = {"ID": status_of(newcomer)["header"]["member_id"]}
                cluster.wait_until(lambda: leader.ask("cluster/member/promote", own, PATIENCE_S),
                                   "the promotion")
                newcomer.learner = False
            cluster.wait_whole()
            time.sleep(damage.ALONE_S)  # an election that the newcomer asks for may come late
        self.assertEqual(status_of(leader)["raftTerm"], term, "the join caused an election")
        self.assertEqual(re.findall('"subject":"directory".*', newcomer.said()), [])
        cluster.move_leader(newcomer)  # only a full member can lead
        check_writes(cluster)
        return newcomer

    def takes(self, newcomer, size, kind):
        """A voter and a learner join, each at once and late."""
        cluster = self.start([kind] * size, *[PATIENT] * (size == 1))
        for late_s, learner in itertools.product((0, LATE_S), (False, True)):
            try:
                cluster.remove(self.join(cluster, newcomer, learner, late_s))
            except AssertionError as failure:
                failure.add_note(f"learner: {learner}, late by {late_s} s")
                raise

    def restores_the_quorum(self, newcomer, kind):
        """The second voter starts after the first has stepped down."""
        cluster = self.start([kind])
        cluster.write(5)
        first, second = cluster.members[0], cluster.announce(program=PROGRAMS[newcomer]())
        cluster.wait_until(lambda: "leader" not in status_of(first), "no leader")
        second.start(state="existing")
        check_writes(cluster)
        cluster.move_leader(second)


def add_test(name, method, *arguments):
    setattr(Joins, f"test_{name}", lambda self: method(self, *arguments))


# etcd 3.4 joins no cluster of a later version.
for new, old in [*(("this", old) for old in PROGRAMS), ("last", "this"), ("etcd_3_7", "this")]:
    add_test(f"{new}_restores_the_quorum_of_{old}", Joins.restores_the_quorum, new, old)
    # Other programs join a sole voter only after a question to it has timed out.
    for n in range(1 if new == "this" else 2, 5):
        add_test(f"{new}_joins_{n}_of_{old}", Joins.takes, new, n, old)


class Mixed(Case):
    def elects_and_heals(self, *kinds):
        cluster = self.start(kinds)
        for leader in cluster.members:
            cluster.move_leader(leader)
            cluster.write(5)
            leader.kill()
            cluster.write(5)
            for member in cluster.running():  # the first one's log is now behind
                member.kill()
            cluster.start()
            check_writes(cluster)
        for leader, victim in itertools.permutations(cluster.members, 2):
            if not kinds[cluster.members.index(victim)].startswith("etcd"):  # it cannot heal
                cluster.move_leader(leader)
                cluster.write(5)
                victim.kill()
                damage.wipe(victim)
                victim.start(state="existing")
                cluster.wait_until(lambda m=victim: '"step":"done"' in m.said(), "the repair")
                cluster.wait_whole()
                check_writes(cluster)

    def test_elections_and_repairs_with_etcd_3_4(self):
        self.elects_and_heals("etcd_3_4", "last", "this")

    def test_elections_and_repairs_with_etcd_3_7(self):
        self.elects_and_heals("etcd_3_7", "last", "this")


if __name__ == "__main__":
    unittest.main()
