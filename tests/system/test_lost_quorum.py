"""The last survivor: its status, its snapshot, its backups, and --force-new-cluster.

PINTLE_OTHER_LEADERS may name etcds and the last release, separated by colons, as the old members.
"""
import concurrent.futures
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))
from fault_cluster import FAST, PINTLE, Cluster, Refused, b64  # noqa: E402
from fixtures import wait_for  # noqa: E402
from fixtures.backups import overdue_schedule  # noqa: E402

FORCE = "--force-new-cluster"
IGNORED = "ignoring --force-new-cluster"
STRANDED = "serving only Status and Snapshot"
FOREIGN = "ignored a removal that another history has made"


def name_of(member):
    return re.findall(r'"history named".*"history":"(\w{16})"', member.said())


def metric(member, name):
    return float(re.search(rf"^pintle_backup_{name} (\S+)", member.fetch("/metrics"), re.M)[1])


class Case(unittest.TestCase):
    def found(self, size=3, program=PINTLE):
        self.cluster = self.enterContext(
            Cluster(size, (*FAST, "--strict-reconfig-check=false"), program))
        self.cluster.start()
        self.cluster.write(5)
        self.cluster.wait_whole()
        return self.cluster.members

    def settle(self):
        self.cluster.wait_whole()
        self.cluster.check()

    def kill(self, *members):
        for member in members or self.cluster.members:
            member.kill()

    def says(self, member, text):
        self.cluster.wait_until(lambda: text in member.said(), text)

    def n_listed(self, member):
        self.cluster.wait_until(lambda: self.cluster.read(member), "a read")
        return len(member.call("cluster/member/list")["members"])

    def force(self, survivor):
        """Lose all other members, and go on from this one."""
        self.kill()
        for lost in set(self.cluster.members) - {survivor}:
            shutil.rmtree(lost.data_dir)
        self.cluster.members[:] = [survivor]
        survivor.learner = False
        survivor.start(FORCE)
        self.assertEqual(self.n_listed(survivor), 1)

    def grow(self):
        for _ in range(2):
            self.cluster.add()
            self.settle()

    def tool(self, program, *words, code=0):
        done = subprocess.run([PINTLE + program, *map(str, words)], text=True, timeout=120,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout


class Forced(Case):
    def test_a_forgotten_flag_is_ignored_until_the_operator_insists(self):
        survivor = self.found()[0]
        old_name = name_of(survivor)
        self.force(survivor)
        self.grow()
        self.assertNotEqual(name_of(survivor), old_name)
        self.assertEqual([name_of(m) for m in self.cluster.members], [name_of(survivor)] * 3)
        for harm in lambda: None, lambda: shutil.rmtree(survivor.wal_dir):
            survivor.kill()
            harm()
            self.cluster.write(1)
            survivor.start(FORCE, state="existing")
            self.settle()
            self.assertEqual(self.n_listed(survivor), 3)
            self.assertIn(IGNORED, survivor.said())
        self.kill()  # a second disaster
        survivor.start(FORCE)
        self.says(survivor, IGNORED)
        command = json.loads(re.search(rf".*{IGNORED}.*", survivor.said())[0])["to-force-again"]
        subprocess.run(command, shell=True, check=True)
        self.force(survivor)
        self.settle()

    def test_a_start_without_the_flag_arms_it_again(self):
        survivor = self.found()[0]
        self.force(survivor)
        self.force(survivor)
        survivor.kill()
        survivor.start()
        self.grow()
        self.force(survivor)
        self.settle()

    def test_a_member_that_joined_with_the_flag_ignores_it_at_its_restart(self):
        member = self.found()[0]
        for harm in lambda: shutil.rmtree(member.data_dir), lambda: None:
            member.kill()
            harm()
            member.start(FORCE, state="existing")
            self.settle()
            self.assertEqual(self.n_listed(member), 3)

    def test_a_sole_voter_is_repaired_although_its_last_start_had_the_flag(self):
        survivor = self.found()[0]
        self.force(survivor)
        survivor.stop()
        shutil.rmtree(survivor.wal_dir)
        self.force(survivor)
        self.settle()

    def test_a_learner_becomes_the_only_voter(self):
        self.found(2)
        learner = self.cluster.add(learner=True)
        learner.wait_ready()
        self.force(learner)
        self.cluster.write(1)
        self.settle()

    def test_a_removal_that_found_no_quorum_is_committed(self):
        self.found(2)
        survivor = self.cluster.leader()
        lost, = (m for m in self.cluster.members if m is not survivor)
        lost_id = lost.status()["header"]["member_id"]
        lost.kill()
        self.assertIsNone(survivor.ask("cluster/member/remove", {"ID": lost_id}, timeout=0.3))
        self.force(survivor)

    def test_a_mistaken_flag_leaves_the_majority_running(self):
        programs = [p for p in os.environ.get("PINTLE_OTHER_LEADERS", "").split(":") if p]
        for program in PINTLE, *programs:
            with self.subTest(program):
                stray, *majority = self.found(program=program)
                stray.kill()
                if program != PINTLE:  # they are upgraded too late to name their history
                    for member in self.cluster.members:
                        member.kill()
                        member.program = PINTLE
                    for member in majority:
                        member.start()
                stray.start(FORCE)
                for member in majority:
                    self.says(member, FOREIGN)
                self.assertEqual(self.n_listed(stray), 1)
                stray.kill()
                self.cluster.write(1)
                self.settle()
                shutil.rmtree(stray.data_dir)
                stray.start(state="existing")
                self.settle()

    def test_a_member_that_rebuilt_its_store_gives_newcomers_the_new_name(self):
        survivor = self.found()[0]
        self.force(survivor)
        survivor.stop()
        (survivor.data_dir / "member/snap/store.mdb").unlink()
        survivor.start()
        self.assertEqual(self.n_listed(survivor), 1)
        newcomer = self.cluster.add()
        self.settle()
        self.assertEqual(name_of(newcomer), name_of(survivor))

    def test_the_archive_leads_across_forced_starts_and_earlier_backups_stay(self):
        survivor = self.found()[0]
        folder = self.cluster.root / "backups"
        self.cluster.flags = (*self.cluster.flags, "--snapshot-archive-log",
                              "--snapshot-retention=1")

        def session(*flags):
            survivor.start(f"--snapshot-dir={folder}", overdue_schedule(folder), *flags)
            self.says(survivor, "saved scheduled backup")
            self.cluster.wait_until(lambda: self.cluster.put(survivor, 60), "a write")
            survivor.stop()
        survivor.stop()
        session()
        first, = folder.glob("*.db.zst")
        self.kill()
        session(FORCE)
        session()
        self.assertEqual(len(list(folder.glob("*.db.zst"))), 2)
        said = self.tool("utl", "snapshot", "restore", first, "--to-revision=latest",
                         "--data-dir", self.cluster.root / "restored")
        reached = int(re.search(r'applied the archived log.*"revision": ?(\d+)', said)[1])
        self.assertGreaterEqual(reached, 1 + len(self.cluster.acknowledged))


class Removed(Case):
    def remove(self, role, is_told=True):
        """A member that has ended because of its removal. Unless it `is_told`, it was down at
        that time, so its log lacks the entry."""
        self.found()
        removed = self.cluster.leader()
        if role == "follower":
            removed = next(m for m in self.cluster.members if m is not removed)
        elif role == "learner":
            removed = self.cluster.add(learner=True)
            removed.wait_ready()
        self.own = removed.status()["header"]["member_id"]
        if not is_told:
            removed.stop()
        others = [m for m in self.cluster.members if m is not removed]

        def is_gone():
            others[0].ask("cluster/member/remove", {"ID": self.own})
            listed = others[0].ask("cluster/member/list", {"linearizable": True})
            return listed and all(m["ID"] != self.own for m in listed["members"])
        wait_for(is_gone)
        if not is_told:
            removed.start(state="existing")
        self.assertEqual(removed.wait_exit(), 0)
        return removed

    def test_the_only_copy_serves_also_after_a_restart(self):
        for role, is_told in itertools.product(("leader", "follower", "learner"), (True, False)):
            with self.subTest(role, is_told=is_told):
                removed = self.remove(role, is_told)
                self.force(removed)
                self.cluster.write(1)
                removed.kill()
                removed.start()
                self.settle()
                self.kill()

    def test_it_gets_new_ids_and_leaves_a_healthy_cluster_alone(self):
        removed = self.remove("leader")
        removed.start(FORCE)
        self.assertEqual(self.n_listed(removed), 1)
        self.assertNotEqual(removed.status()["header"]["member_id"], self.own)
        self.assertTrue((removed.data_dir / "member.pintle/snap/store.mdb").exists())
        self.cluster.members.remove(removed)
        self.addCleanup(removed.kill)
        self.cluster.write(1)
        self.settle()
        self.assertEqual(self.n_listed(self.cluster.members[0]), 2)

    def test_a_forgotten_flag_does_not_bring_it_back(self):
        self.found()
        self.cluster.flags = (*self.cluster.flags, FORCE)
        removed = self.cluster.add()
        self.settle()
        self.cluster.move_leader(removed)
        removed.ask("cluster/member/remove", {"ID": removed.status()["header"]["member_id"]}, 60)
        removed.wait_exit()
        removed.start(state="existing")
        self.assertEqual(removed.wait_exit(), 0)
        self.assertIn(IGNORED, removed.said())

    def test_its_own_removal_that_found_no_quorum_is_committed(self):
        self.found(2)
        survivor = self.cluster.leader()
        own = survivor.status()["header"]["member_id"]
        self.kill(*(m for m in self.cluster.members if m is not survivor))
        self.assertIsNone(survivor.ask("cluster/member/remove", {"ID": own}, timeout=0.3))
        self.force(survivor)
        self.settle()

    def test_without_its_log_it_names_the_next_step(self):
        removed = self.remove("leader")
        for segment in removed.wal_dir.glob("*.seg"):
            segment.unlink()
        removed.start(FORCE)
        self.assertEqual(removed.wait_exit(), 1)
        self.assertIn("pintleutl check", removed.said())


class Stranded(Case):
    def strand(self, *flags):
        survivor = self.found()[0]
        survivor.stop()
        self.kill()
        survivor.start(*flags)
        return survivor

    def test_it_gives_status_and_snapshot_and_is_not_ready(self):
        survivor = self.strand()
        self.says(survivor, STRANDED)
        self.assertEqual(survivor.call("maintenance/status")["errors"], ["etcdserver: no leader"])
        saved = self.cluster.root / "saved"
        self.tool("ctl", "--endpoints", survivor.url, "snapshot", "save", saved)
        shown = json.loads(self.tool("utl", "snapshot", "status", "-w=json", saved))
        self.assertGreater(shown["revision"], len(self.cluster.acknowledged))
        for path in "/readyz", "/readyz?exclude=linearizable_read", "/health?serializable=true":
            self.assertRaises(Refused, survivor.fetch, path)
        self.assertEqual(survivor.fetch("/livez"), "ok\n")
        # kubeadm would take an answer for the sign that the member has rejoined.
        gate = subprocess.run(["etcdctl", "--endpoints", survivor.url, "--command-timeout=1s",
                               "endpoint", "status"], capture_output=True, text=True)
        self.assertIn("deadline exceeded", gate.stderr)
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        survivor.headers = {"Grpc-Metadata-Hasleader": "true"}
        login = pool.submit(self.tool, "ctl", "--endpoints", survivor.url, "--dial-timeout=60s",
                            "--user=nobody:unused", "member", "list")
        waiting = pool.submit(survivor.call, "kv/range", key=b64("k"), serializable=True)
        self.assertNotIn("ready to serve", survivor.said())
        healthy = self.enterContext(Cluster(1))
        healthy.start()
        self.tool("ctl", f"--endpoints={survivor.url},{healthy.members[0].url}", "put", "k", "v")
        self.assertFalse(waiting.done() or login.done())
        self.cluster.members[1].start()
        self.assertIn("header", waiting.result())
        self.assertIn(survivor.url, login.result())
        survivor.headers = {}
        self.settle()
        self.assertEqual(survivor.fetch("/readyz"), "ok\n")

    def test_a_member_under_repair_gives_only_its_status(self):
        damaged, _, witness = self.found()
        damaged.stop()
        self.kill()
        for segment in damaged.wal_dir.glob("*.seg"):
            segment.unlink()
        damaged.start()
        self.says(damaged, "wait-for-quorum")
        witness.start()
        self.says(witness, STRANDED)
        status = self.cluster.wait_until(damaged.status, "a status")
        self.assertIn("wait-for-quorum", status["errors"][-1])
        for path in "maintenance/snapshot", "cluster/member/list":
            self.assertRaises(Refused, damaged.fetch, f"/v3/{path}", "{}", timeout=0.5)
        self.assertIsNone(damaged.ask("kv/range", {"key": b64("k"), "serializable": True}, 0.5))
        witness.stop()

    def test_its_backups_are_unconfirmed_and_push_out_no_others(self):
        survivor, *others = self.found()
        folder = self.cluster.root / "backups"
        flags = "--snapshot-schedule=1s", "--snapshot-retention=1", f"--snapshot-dir={folder}"
        survivor.stop()
        survivor.start(*flags)
        self.says(survivor, "saved scheduled backup")
        self.kill(*others)
        self.says(survivor, "saved an unconfirmed backup")
        confirmed, = folder.glob("*Z.db.zst")
        first, = folder.glob("*-unconfirmed.db.zst")
        last_success = metric(survivor, "last_success_timestamp_seconds")
        survivor.stop()
        survivor.start(*flags)
        self.says(survivor, "saved an unconfirmed backup")
        second, = set(folder.glob("*.db.zst")) - {confirmed}
        self.assertTrue(confirmed.exists() and second != first)
        self.assertEqual(metric(survivor, "last_success_timestamp_seconds"), int(last_success))
        self.assertGreater(metric(survivor, "failures_total"), 0)
        said = self.tool("utl", "snapshot", "restore", second, "--data-dir", folder / "restored")
        self.assertIn("no quorum has confirmed", said)
        others[0].start()
        self.says(survivor, "saved scheduled backup")
        self.assertFalse(second.exists())


if __name__ == "__main__":
    unittest.main()
