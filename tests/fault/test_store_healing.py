"""Real members repair a damaged or diverged store, and destroy nothing that they cannot repair."""
import http.client
import os
import resource
import shutil
import subprocess
import unittest

import log_damage
from fault_cluster import FAST, Cluster, b64
from store_damage import (EAGER, PAGE, PROGRAMS, alter, alter_row, commit, delete, diverge, fill,
                          flip_at, flip_in_value, halve, metric, store, wait_said, wait_scrubbed,
                          while_stopped)

COMPARING = (*FAST, "--digest-interval=200ms")
CONFIRMED = "a majority has confirmed the state at"
REBUILT = "the store is rebuilt"


def evidence(member):
    return store(member).with_suffix(".mdb.damaged")


def kept(member, number):
    return store(member).with_suffix(f".mdb.kept-{number}")


def cut_branches(member):
    """LMDB asserts that a branch page has two nodes."""
    with open(store(member), "r+b") as file:
        for at in range(0, store(member).stat().st_size, PAGE):
            if os.pread(file.fileno(), 2, at + 10) == b"\x01\0":
                os.pwrite(file.fileno(), b"\x12\0", at + 12)


class Case(unittest.TestCase):
    def start(self, size, flags=COMPARING):
        self.cluster = self.enterContext(Cluster(size, flags))
        self.cluster.start()
        self.cluster.write(40)
        self.key = self.cluster.acknowledged[0]
        for member in self.cluster.members:
            commit(member)
        return self.cluster.members

    def flip(self, member):
        flip_in_value(member, self.key)

    def finish(self):
        self.cluster.check()
        for member in self.cluster.running():
            member.stop()


class Damage(Case):
    def test_the_own_log_rebuilds_the_store_at_start(self):
        member, = self.start(1)
        for damage in self.flip, halve, delete, lambda m: flip_at(m, PAGE + 16):
            commit(member)
            while_stopped(member, damage)
            self.assertIn("rebuilding the store from this member's log", member.said())
            self.cluster.check()
        self.assertEqual(list(store(member).parent.glob("*damaged*")), [evidence(member)])
        self.finish()

    def test_a_large_store_is_verified_while_it_loads(self):
        member, = self.start(1)
        fill(member, 20, 8000)
        commit(member)
        while_stopped(member, self.flip)
        self.assertIn("checksum mismatch", member.said())
        self.assertNotIn("ready to serve", member.said().partition("rebuilding the store")[0])
        self.finish()

    def test_a_read_finds_damage_while_serving(self):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        member, = self.start(1)
        damages = self.flip, cut_branches, lambda m: os.truncate(store(m), 2 * PAGE)
        for times, damage in enumerate(damages, 1):
            commit(member)
            damage(member)
            self.cluster.check()
            wait_said(member, REBUILT, times)
        self.assertIn("crash by SIGABRT", member.said())
        self.assertIn("crash by SIGBUS", member.said())
        self.finish()

    def test_the_scrub_finds_damage_that_nothing_reads(self):
        flipped, deleted, log_hit = self.start(3, EAGER)
        with self.cluster.load():
            wait_scrubbed(flipped)
        self.assertNotIn("scrub:", flipped.said())
        for member, damage, text in ((flipped, self.flip, "scrub: bucket key"),
                                     (deleted, delete, "scrub: store.mdb was deleted"),
                                     (log_hit, lambda m: log_damage.zero(m, 8), ".seg: byte")):
            damage(member)
            wait_said(member, text)
            self.cluster.wait_whole()
        self.finish()

    def test_an_unfinished_rebuild_does_not_replace_the_evidence(self):
        member, other = self.start(2)
        other.kill()
        for _ in range(2):
            member.kill()
            flip_at(member, 16)
            member.start()
            wait_said(member, "opened backend db")
            with open(evidence(member), "ab") as file:
                file.write(b"seen")
        self.assertTrue(evidence(member).read_bytes().endswith(b"seenseen"))

    def test_a_sound_store_under_the_name_of_the_evidence_is_not_replaced(self):
        member, = self.start(1)
        member.stop()
        sound = store(member).read_bytes()
        evidence(member).write_bytes(sound)  # as earlier releases kept a diverged store
        while_stopped(member, self.flip)
        self.assertEqual(kept(member, 1).read_bytes(), sound)
        self.assertIn(str(kept(member, 1)), member.said())
        self.assertTrue(evidence(member).exists())
        self.finish()

    def test_a_sound_log_that_does_not_reach_the_store_outlasts_later_repairs(self):
        member, *_ = self.start(3)
        member.stop()
        older = self.cluster.root / "older"
        shutil.copytree(member.wal_dir, older)
        member.start()
        self.cluster.write(5)
        commit(member)
        member.stop()
        shutil.rmtree(member.wal_dir)
        older.rename(member.wal_dir)
        segment = log_damage.segment(member)
        member.start()
        self.cluster.wait_whole()
        self.assertIn(f"{member.wal_dir}/*.seg.kept", member.said())
        self.cluster.write(5)
        commit(member)
        while_stopped(member, lambda m: log_damage.zero(m, 8))
        self.assertIn("*.seg.damaged", member.said())
        self.assertTrue(segment.with_suffix(".seg.kept").exists())
        self.finish()

    def test_without_healing_the_store_is_left_alone(self):
        member, = self.start(1)
        member.stop()
        self.flip(member)
        member.start("--self-heal=false")
        self.assertEqual(member.wait_exit(), 1)
        self.assertIn("checksum mismatch", member.said())
        self.assertFalse(evidence(member).exists())

    def test_behind_a_shortened_log_only_a_peer_helps(self):
        member, = self.start(1)
        first = log_damage.segment(member)
        fill(member, 70, 500000)
        self.cluster.wait_until(lambda: self.cluster.put(member) and not first.exists(),
                                "a shorter log")
        member.stop()
        sound = store(member).read_bytes()
        member.start()
        self.cluster.wait_whole()
        self.flip(member)
        self.assertIsNone(self.cluster.read(member, timeout=60))
        self.assertIn("no other copy",
                      self.cluster.wait_until(member.status, "a status")["errors"][0])
        member.stop()
        member.start()
        self.assertEqual(member.wait_exit(), 1)
        self.assertIn("restore a snapshot", member.said())
        self.assertFalse(evidence(member).exists())

        store(member).write_bytes(sound)
        member.start()
        self.cluster.add()
        self.cluster.wait_whole()
        self.cluster.wait_until(store(member).with_name("PEERS").exists, "a note of peers")
        member.kill()
        self.flip(member)
        member.start(f"--initial-cluster={member.name}={member.peer_url}")  # as kubeadm leaves it
        self.cluster.check()  # a store of this size has a saved index, so a read finds the damage
        self.cluster.wait_whole()
        self.assertIn("rebuilding the store from a peer", member.said())
        self.finish()


class Divergence(Case):
    def alarms(self, member):
        answer = self.cluster.wait_until(lambda: member.ask("maintenance/alarm", {}), "the alarms")
        return [alarm["alarm"] for alarm in answer.get("alarms", [])]

    def test_the_minority_fetches_one_bucket_while_the_others_write(self):
        victim, other, _ = self.start(3)
        with self.cluster.load():
            diverge(victim, self.key)
        self.assertIn("fetched 1 of 1024 buckets", victim.said())
        self.assertIn(b"diverged", kept(victim, 1).read_bytes())
        self.assertEqual(self.alarms(other), [])
        self.finish()

    def open_kept(self, path):
        """The values of a new sole member that is restored from `path`, by key."""
        with Cluster(1) as reader:
            member, = reader.members
            subprocess.run([PROGRAMS / "pintleutl", "snapshot", "restore", path,
                            "--skip-hash-check", "--data-dir", member.data_dir,
                            "--name", member.name,
                            "--initial-cluster", f"{member.name}={member.peer_url}",
                            "--initial-advertise-peer-urls", member.peer_url],
                           check=True, capture_output=True)
            reader.start()
            answer = reader.wait_until(lambda: reader.read(member), "a read")
            return {kv["key"]: kv["value"] for kv in answer["kvs"]}

    def test_every_diverged_store_is_kept_whole_and_can_be_restored(self):
        victim, *_ = self.start(3)
        served = []
        for number in 1, 2:
            for _ in range(20):
                self.cluster.wait_until(lambda: self.cluster.put(victim), "a write")
            victim.kill()  # the last writes are only in its log
            alter(victim, self.key, f"own-{number}")
            served.append({b64(key) for key in self.cluster.acknowledged})
            victim.start()
            wait_said(victim, CONFIRMED)
            self.cluster.wait_whole()
        for number, keys in enumerate(served, 1):
            self.assertIn(str(kept(victim, number)), victim.said())
            values = self.open_kept(kept(victim, number))
            self.assertEqual(values[b64(self.key)], b64(f"own-{number}"))
            self.assertLessEqual(keys, set(values))
        self.finish()

    def test_it_is_served_until_a_comparison_and_a_snapshot_does_not_keep_it(self):
        victim, *_ = self.start(3, (*FAST, "--digest-interval=0", "--snapshot-catchup-entries=1"))
        while_stopped(victim, lambda m: alter(m, self.key))
        answer = self.cluster.wait_until(
            lambda: victim.ask("kv/range", {"key": b64(self.key)}), "a read")
        self.assertEqual(answer["kvs"][0]["value"], b64("diverged"))
        victim.stop()
        self.cluster.write(120)  # more than the leader keeps in memory
        victim.start()
        wait_said(victim, "applied snapshot")
        self.cluster.wait_whole()
        self.assertFalse(kept(victim, 1).exists())
        self.finish()

    def test_a_leader_yields_to_a_majority_but_not_to_one_member(self):
        victim, other, late = members = self.start(3)
        for member in members:
            member.kill()
        alter(victim, self.key)
        victim.start()
        other.start()
        self.cluster.move_leader(victim)
        for member in victim, other:
            wait_said(member, "found another digest")
            self.assertNotIn('"diverged"', member.said())
        late.start()
        wait_said(victim, CONFIRMED)
        self.finish()

    def test_etcds_checks_stop_neither_the_member_nor_the_cluster(self):
        victim, *others = self.start(3, (*COMPARING, "--corrupt-check-time=100ms",
                                         "--feature-gates=InitialCorruptCheck=true"))
        for member in others:
            self.cluster.wait_until(
                lambda m=member: metric(m, "pintle_digest_confirmed_revision") > 40, "a comparison")
        diverge(victim, self.key)
        self.assertEqual(self.alarms(victim), [])
        self.finish()

    def test_without_a_majority_writes_stop_and_all_stores_stay(self):
        members = self.start(3)
        for member in members:
            member.kill()
            alter(member, self.key, member.name)
        self.cluster.acknowledged.remove(self.key)
        for member in members:
            member.start()
        self.cluster.wait_until(lambda: self.alarms(members[0]) == ["CORRUPT"], "an alarm")
        for member in members:
            wait_said(member, "no state has a majority")
            self.assertIsNone(self.cluster.put(member))
            answer = self.cluster.wait_until(
                lambda m=member: m.ask("kv/range", {"key": b64(self.key)}), "a read")
            self.assertEqual(answer["kvs"][0]["value"], b64(member.name))

    def test_a_member_of_another_history_is_not_compared(self):
        old, *others = members = self.start(3, (*COMPARING, "--corrupt-check-time=100ms"))
        for member in members:
            member.stop()
        self.cluster.acknowledged.clear()
        for member in others:
            shutil.rmtree(member.data_dir)
            member.start()
        self.cluster.write(40)
        leader = self.cluster.leader()
        old.start()
        wait_said(leader, '"error":"history mismatch', 5)  # the answers to HashKV
        self.assertEqual(self.alarms(leader), [])
        for member in members:
            self.assertNotIn("found another digest", member.said())
        header = self.cluster.wait_until(leader.status, "a status")["header"]
        cluster, own = (f"{int(header[name]):x}" for name in ("cluster_id", "member_id"))
        for path, suffix, status in (("digest", "", 200), ("digest", "; history=1", 412),
                                     ("resync", "", 409), ("resync", "; history=1", 412)):
            connection = http.client.HTTPConnection(leader.peer_url.removeprefix("http://"))
            self.addCleanup(connection.close)
            connection.request("POST", f"/pintle/{path}?to={own}", "", {
                "X-Etcd-Cluster-ID": cluster, "Content-Type": f"application/octet-stream{suffix}"})
            self.assertEqual(connection.getresponse().status, status, path)

    def test_records_are_not_on_offer_while_no_member_differs(self):
        member, = self.start(1)
        header = self.cluster.wait_until(member.status, "a status")["header"]
        cluster, own = (f"{int(header[name]):x}" for name in ("cluster_id", "member_id"))
        for path, cluster_id, body, status in ((f"digest?to={own}", cluster, "", 200),
                                               (f"digest?to={own}", "1", "", 412),
                                               ("digest?to=1", cluster, "", 412),
                                               (f"resync?to={own}", cluster, "x" * 5000, 400),
                                               (f"resync?to={own}", cluster, "", 409)):
            connection = http.client.HTTPConnection(member.peer_url.removeprefix("http://"))
            self.addCleanup(connection.close)
            connection.request("POST", f"/pintle/{path}", body, {"X-Etcd-Cluster-ID": cluster_id})
            self.assertEqual(connection.getresponse().status, status, path)


class Tables(Case):
    LEASE = (7).to_bytes(8, "big")

    def fill_tables(self):
        leader = self.cluster.leader()
        leader.call("lease/grant", ID=7, TTL=3600)
        for name in "root", "app":
            leader.call("auth/user/add", name=name, password="secret")
            leader.call("auth/role/add", name=name)
            leader.call("auth/user/grant", user=name, role=name)
        leader.call("auth/role/grant", name="app", perm={"key": b64("a")})
        for member in self.cluster.members:
            commit(member)

    def wait_compared(self, members):
        """Until each of them has had a later write confirmed."""
        self.cluster.write(1)
        revision = int(self.cluster.leader().status()["header"]["revision"])
        for member in members:
            self.cluster.wait_until(
                lambda m=member: metric(m, "pintle_digest_confirmed_revision") >= revision,
                "a comparison")

    def assert_nobody_differed(self):
        for member in self.cluster.members:
            self.assertNotRegex(member.said(), "found another digest|found other leases|diverged")


class LeasesAndUsers(Tables):
    def test_a_member_with_another_lease_user_role_or_switch_is_resynced(self):
        victim, *others = self.start(3)
        self.fill_tables()
        for row in (("lease", self.LEASE),
                    ("lease", self.LEASE, b"\x08\x07\x10\x64"),  # a TTL of 100 s
                    ("authUsers", b"app", b"\n\x03app\x1a\x04root"),
                    ("authRoles", b"app", b"\n\x03app"),
                    ("auth", b"authEnabled", b"\x01")):
            commit(victim)
            victim.stop()
            alter_row(victim, *row)
            victim.start()
            wait_said(victim, CONFIRMED)
            self.cluster.wait_whole()
            self.assertEqual(victim.said().count("in its leases or users"), 1)
            self.assertIn("fetched 0 of 1024 buckets", victim.said())
            self.assertEqual(victim.call("lease/timetolive", ID=7)["grantedTTL"], "3600")
            self.assertEqual(victim.call("auth/user/get", name="app")["roles"], ["app"])
            self.assertEqual(len(victim.call("auth/role/get", role="app")["perm"]), 1)
        for member in others:
            self.assertNotIn('"diverged"', member.said())
        self.finish()

    def test_it_is_found_under_load(self):
        victim, *_ = self.start(3)
        self.fill_tables()
        with self.cluster.load(pause_s=0):
            victim.stop()
            alter_row(victim, "lease", self.LEASE)
            victim.start()
            wait_said(victim, CONFIRMED)
        self.finish()

    def test_without_a_majority_it_is_logged_and_writes_go_on(self):
        victim, _ = members = self.start(2)
        self.fill_tables()
        while_stopped(victim, lambda m: alter_row(m, "lease", self.LEASE))
        for member in members:
            wait_said(member, '"no-majority":true')
        self.wait_compared(members)
        self.finish()

    def test_other_minimum_ttls_password_hashes_and_checkpoints_are_no_difference(self):
        odd, *_ = members = self.start(3)
        self.fill_tables()
        odd.stop()
        alter_row(odd, "lease", self.LEASE, b"\x08\x07\x10\x90\x1c\x18\x64")  # 100 s remain
        alter_row(odd, "authUsers", b"app", b"\n\x03app\x12\x04salt\x1a\x03app")
        odd.start("--election-timeout=50000")
        self.cluster.wait_whole()
        self.assertEqual(odd.call("lease/grant", ID=8, TTL=60)["TTL"], "75")
        self.wait_compared(members)
        self.assert_nobody_differed()


if __name__ == "__main__":
    unittest.main()
