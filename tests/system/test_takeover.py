"""Pintle takes over directories of real etcd servers and gives them back.

PINTLE_TAKEOVERS is the number of killed etcds, spread over the versions that are present.
"""
import glob
import os
import random
import re
import shutil
import time
import unittest

from migration import ALL_ETCDS, ETCDS, PINTLE, Case, Load, contents, copy, needs_etcd, wait_for

TAKEOVERS = int(os.environ.get("PINTLE_TAKEOVERS", len(ETCDS)))
ROUNDS_PER_DIRECTORY = 3
VERSION_CHECK_S = 5  # a leader compares the members' versions every 4 seconds


def slow_compaction(version):
    return ("--" if version >= "3.6" else "--experimental-") + "compaction-batch-limit=2"


@needs_etcd
class Killed(Case):
    def kill_under_load(self, member, load, rng):
        with load:
            load.wait(rng.randrange(20, 80))
            member.call("auth/user/add", name=f"user{rng.random()}", password="p")
            member.call("kv/compaction", revision=member.put("compacted"))
            member.put("behind")
            load.wait(rng.randrange(10))
            if rng.random() < 0.4:
                member.call("maintenance/alarm", action="ACTIVATE", memberID=7, alarm="NOSPACE")
            member.stop(kill=True)

    def state_after_restart(self, member, program):
        """What the program itself makes of its directory, which stays as it is."""
        copy(member.home, member.home + ".killed")
        state = member.start(program).state()
        member.stop(kill=True)
        shutil.rmtree(member.home)
        os.rename(member.home + ".killed", member.home)
        return state

    def was_compacting(self, member):
        rows = self.utl("dump", "store", member.data, "--bucket", "meta")
        revisions = dict(re.findall(r'"(\w+)CompactRev" (\d+)', rows))
        return revisions.get("scheduled") != revisions.get("finished")

    def round_trip(self, member, load, version, rng):
        """Begins and ends with a running etcd. Returns whether the kill cut a compaction short."""
        self.kill_under_load(member, load, rng)
        compacting = self.was_compacting(member)
        wanted = self.state_after_restart(member, ETCDS[version])
        self.assertEqual(member.start().state(), wanted)
        self.assertEqual(load.lost(member), [])
        member.call("maintenance/alarm", action="DEACTIVATE", memberID=7, alarm="NOSPACE")
        with load:
            load.wait(20)
            member.stop(kill=rng.random() < 0.5)
        wanted = self.state_after_restart(member, PINTLE)
        self.utl("export", *member.place)
        self.assertEqual(member.start(ETCDS[version], slow_compaction(version)).state(), wanted)
        self.assertEqual(load.lost(member), [])
        return compacting

    def test_no_write_is_lost_on_the_way_there_and_back(self):
        for version, etcd in ETCDS.items():
            rounds, compacting = -(-TAKEOVERS // len(ETCDS)), 0
            for first in range(0, rounds, ROUNDS_PER_DIRECTORY):
                rng = random.Random(f"{version}/{first}")
                count = rng.choice([25, 9999])
                member = self.member("--bcrypt-cost=4", f"--snapshot-count={count}")
                if rng.random() < 0.3:
                    member.place += ["--wal-dir", member.home + "/wal"]
                with self.subTest(version=version, first=first):
                    member.start(etcd, slow_compaction(version)).enable_auth()
                    load = Load([member])
                    for _ in range(min(ROUNDS_PER_DIRECTORY, rounds - first)):
                        compacting += self.round_trip(member, load, version, rng)
                member.stop(kill=True)
                shutil.rmtree(member.home)
            print(f"etcd {version}: {rounds} takeovers, {compacting} within a compaction")


@needs_etcd
class Cluster(Case):
    def replace_and_return(self, version):
        members = [self.member("--snapshot-count=50", name=f"m{i}") for i in range(3)]
        cluster = ",".join(member.founders for member in members)
        for member in members:
            member.founders = cluster
            member.launch(ETCDS[version])
        for member in members:
            wait_for(lambda: member.request("GET", "/version")["etcdcluster"] == version + ".0",
                     despite=OSError)
        with Load(members) as load:
            for i, member in enumerate(members):
                load.wait(40)
                member.stop(kill=i == 1)
                member.start()
            time.sleep(VERSION_CHECK_S if version != "3.7" else 0)
            for i, member in enumerate(members):
                load.wait(40)
                member.stop(kill=i == 1)
                self.utl("export", *member.place)
                member.start(ETCDS[version])
            load.wait(40)
        for member in members:
            wait_for(lambda: not load.lost(member), despite=OSError)
        wait_for(lambda: len({member.hash_kv() for member in members}) == 1, despite=OSError)
        for member in members:
            member.stop(kill=True)
        print(f"etcd {version}: replaced and back, {len(load.acknowledged)} writes kept")

    def test_member_by_member_and_back(self):
        for version in ETCDS if "PINTLE_TAKEOVERS" in os.environ else [min(ETCDS)]:
            with self.subTest(version):
                self.replace_and_return(version)


@needs_etcd
class Directories(Case):
    def test_etcd_refuses_our_directory_and_names_the_way_back(self):
        for wal_dir in (None, "wal"):
            member, pairs = self.filled(wal_dir=wal_dir)
            before = contents(member.home)
            for version, etcd in ALL_ETCDS.items():
                self.assertIn("pintleutl-export", member.refusal(etcd), version)
                self.assertEqual(contents(member.home), before, version)
            for version, etcd in ALL_ETCDS.items():  # even when an operator deletes db
                os.unlink(member.data + "/member/snap/db")
                self.assertIn("pintleutl-export", member.refusal(etcd), version)
            os.unlink(member.data + "/member/snap/db")
            self.assertEqual(member.start().pairs(), pairs)

    def test_a_running_etcd_is_left_alone(self):
        member = self.member().start(ETCDS[max(ETCDS)])
        self.utl("import", *member.place, code=2, says="stop etcd first")
        self.assertEqual(os.listdir(member.data), ["member"])
        member.put("still", "served")

    def test_a_directory_that_was_never_etcds_goes_to_every_version(self):
        for version, etcd in ETCDS.items():
            for kill in (False, True):
                with self.subTest(version, kill=kill):
                    member = self.member().start()
                    member.put("key")
                    wanted = member.state()
                    member.stop(kill)
                    self.utl("export", *member.place, "--etcd-version", version)
                    self.assertEqual(member.start(etcd).state(), wanted)
                    member.stop(kill=True)

    @unittest.skipUnless({"3.4", "3.5"} <= set(ETCDS), "needs etcd 3.4 and 3.5")
    def test_a_newer_version_in_a_v2_request_is_not_exported(self):
        member = self.member().start(ETCDS["3.5"], "--backend-batch-interval=1h")
        wait_for(lambda: member.request("GET", "/version")["etcdcluster"] == "3.5.0",
                 despite=OSError)
        member.put("key")
        pairs = member.pairs()
        member.stop(kill=True)
        self.utl("import", *member.place)
        self.utl("export", *member.place, "--etcd-version", "3.4")
        self.assertEqual(member.start(ETCDS["3.4"]).pairs(), pairs)

    @unittest.skipUnless("3.5" in ETCDS, "needs etcd 3.5")
    def test_a_downgrade_to_a_newer_version_is_not_exported(self):
        member, pairs = self.filled()
        store = member.data + "/member/snap/store.mdb"
        before = shutil.copy(store, member.home)
        member.start().call("maintenance/downgrade", action="ENABLE", version="3.6")
        member.stop(kill=True)
        shutil.copy(before, store)  # only the log has the downgrade
        self.utl("export", *member.place, "--etcd-version", "3.5")
        for _ in range(2):
            self.assertEqual(member.start(ETCDS["3.5"]).pairs(), pairs)
            member.stop()

    def test_learners_and_removed_members_are_kept(self):
        for version, etcd in ETCDS.items():
            for count in (1, 9999):
                with self.subTest(version, snapshot_count=count):
                    member = self.member(f"--snapshot-count={count}").start(etcd)
                    self.check_membership(member, etcd)

    def check_membership(self, member, etcd):
        def add(name):
            return member.call("cluster/member/add", peerURLs=[self.member(name=name).peer_url],
                               isLearner=True)["member"]["ID"]
        removed = wait_for(lambda: add("removed"), despite=OSError)
        wait_for(lambda: member.call("cluster/member/remove", ID=removed), despite=OSError)
        wait_for(lambda: add("learner"), despite=OSError)
        self.assertRaises(OSError, add, "refused")
        member.put("key")
        wanted = member.state()
        for _ in range(2):
            member.stop()
            self.assertEqual(member.start().state(), wanted)
            member.stop()
            self.assertIn(f'members_removed "{int(removed):x}"',
                          self.utl("dump", "store", member.data))
            self.utl("export", *member.place)
            self.assertEqual(member.start(etcd).state(), wanted)
        member.stop(kill=True)

    def test_a_received_store_that_was_not_renamed_yet_is_used(self):
        for version, etcd in ETCDS.items():
            with self.subTest(version):
                member, _ = self.filled(etcd, "--snapshot-count=5")
                snap = member.data + "/member/snap/"
                shutil.copy(snap + "db", member.home + "/old")
                member.start(etcd)
                for i in range(20):
                    member.put(f"later{i}")
                pairs = member.pairs()
                member.stop()
                os.rename(snap + "db", member.home + "/new")
                os.rename(member.home + "/old", snap + "db")
                self.assertIn("does not match with snapshot", member.refusal())
                index = max(glob.glob(snap + "*.snap")).split("-")[-1]
                os.rename(member.home + "/new", f"{snap}{index}.db")
                self.assertEqual(member.start().pairs(), pairs)

    @unittest.skipUnless("3.4" in ETCDS, "no etcd 3.4")
    def test_v2_keys_are_not_dropped_silently(self):
        for count in (1, 9999):
            member = self.member().start(ETCDS["3.4"], "--enable-v2", f"--snapshot-count={count}")
            member.request("PUT", "/v2/keys" + "/deep" * 20 + "?value=1")
            for _ in range(4):
                member.put("key")
            member.stop()
            self.assertIn("--drop-v2-keys", member.refusal())
            self.utl("import", *member.place, "--drop-v2-keys")
            self.assertEqual(len(member.start().pairs()), 1)

    def test_etcd_replays_a_dumped_log(self):
        if max(ETCDS) < "3.7":
            self.skipTest("no etcd 3.7")
        member, pairs = self.filled()
        member.start()
        self.utl("dump", "log", member.data, "--etcd-wal", member.home + "/other/member/wal")
        member.stop()
        member.place = ["--data-dir", member.home + "/other"]
        self.assertEqual(member.start(ETCDS["3.7"]).pairs(), pairs)


if __name__ == "__main__":
    unittest.main()
