"""A copy of the data directory is written back over it, as when kubeadm undoes an upgrade.

The files that the copy lacks stay, so the directory then holds files of two servers.
"""
import itertools
import os
import shutil
import subprocess
import unittest

from migration import (ETCDS, KILL_STRIDE, PINTLE, Case, b64, contents, copy, needs_etcd,
                       wait_for)

# The first two write through the link `db`. The third copies what the link leads to.
COPIERS = ("cp -r", "cp -a", "cp -rL")
REPLACER = "cp -r --remove-destination"  # as rsync and tar, it puts a file in the link's place
MARKERS = {"MOVING-OUT", "MOVING-IN"}


class Rollback(Case):
    def back_up(self, member, copier="cp -r"):
        shutil.rmtree(member.home + "/backup", ignore_errors=True)
        subprocess.run([*copier.split(), member.data, member.home + "/backup"], check=True)

    def roll_back(self, member, copier="cp -r"):
        subprocess.run([*copier.split(), member.home + "/backup/.", member.data], check=True)

    def write(self, member, program, key):
        """Runs the program for one write, and returns all keys."""
        member.start(program).put(key)
        pairs = member.pairs()
        member.stop()
        return pairs

    def assert_serves(self, member, pairs, program=PINTLE):
        self.assertEqual(member.start(program).pairs(), pairs)
        member.stop()

    def undone_takeover(self, etcd=None, copier="cp -r", **options):
        member, pairs = self.filled(etcd or PINTLE, **options)
        if etcd is None:
            self.utl("export", *member.place)
        self.back_up(member, copier)
        self.write(member, PINTLE, "undone")
        self.roll_back(member, copier)
        return member, pairs

    def undone_export(self, etcd=None, copier="cp -r", **options):
        member, pairs = self.filled(**options)
        self.back_up(member, copier)
        self.utl("export", *member.place, "--etcd-version=3.4")
        if etcd is not None:
            self.write(member, etcd, "undone")
        self.roll_back(member, copier)
        return member, pairs


@needs_etcd
class WithEtcd(Rollback):
    def test_a_second_takeover_has_what_etcd_has(self):
        for etcd, copier in zip(itertools.cycle(ETCDS.values()), COPIERS):
            with self.subTest(etcd=etcd, copier=copier):
                member, pairs = self.undone_takeover(etcd, copier)
                self.assert_serves(member, pairs)
                self.roll_back(member, copier)
                pairs = self.write(member, etcd, "after")
                self.back_up(member, copier)
                self.assert_serves(member, pairs)
                self.roll_back(member, copier)
                self.assert_serves(member, pairs)

    def test_a_store_that_etcd_has_replaced_wins_over_the_one_behind_the_link(self):
        etcd = ETCDS[max(ETCDS)]
        member, _ = self.undone_takeover(etcd)
        member.start(etcd).call("maintenance/defragment")
        member.put("after")
        pairs = member.pairs()
        member.stop()
        self.assertFalse(os.path.islink(member.data + "/member/snap/db"))
        self.assertIn('"after"', self.utl("dump", "store", member.data))
        self.assert_serves(member, pairs)

    def test_an_undone_export_serves_and_can_be_repeated(self):
        for etcd, copier in zip(itertools.cycle(ETCDS.values()), COPIERS):
            with self.subTest(etcd=etcd, copier=copier):
                member, pairs = self.undone_export(etcd, copier)
                self.assertIn("pintleutl-export", member.refusal(etcd))
                self.assert_serves(member, pairs)
                self.assertIn('"undone"', self.utl("dump", "log", member.data + "/member.etcd/wal"))
                pairs = self.write(member, PINTLE, "after")
                self.utl("export", *member.place, "--etcd-version=3.4")
                self.assert_serves(member, pairs, etcd)

    def test_one_of_three_members_rejoins_after_each_rollback(self):
        etcd = ETCDS[max(ETCDS)]
        member, *others = members = [self.member(name=f"m{i}") for i in range(3)]
        founders = ",".join(each.founders for each in members)
        for each in members:
            each.founders = founders
        for other in others:
            other.launch(etcd)
        keys = itertools.count()

        def all_agree():
            for each in members:
                each.process.check_alive()
            return member.pairs() == others[0].pairs() == others[1].pairs()

        def rejoins(program):
            member.start(program)
            wait_for(lambda: member.put(f"key{next(keys)}"), despite=OSError)
            wait_for(all_agree, despite=OSError)
            member.stop()
        rejoins(etcd)
        self.back_up(member)
        rejoins(PINTLE)
        self.roll_back(member)
        rejoins(PINTLE)
        self.back_up(member)
        self.utl("export", *member.place)
        rejoins(etcd)
        self.roll_back(member)
        rejoins(PINTLE)

    def test_what_etcd_wrote_after_an_undone_half_takeover_is_kept(self):
        self.require_strace()
        etcd = ETCDS[max(ETCDS)]
        member, _ = self.filled(etcd)
        self.back_up(member)
        markers = set()
        for _ in self.each_kill(member, "import", min(KILL_STRIDE, 3)):
            if pending := MARKERS.intersection(os.listdir(member.data)):
                markers.update(pending)
                self.roll_back(member)
                self.assert_serves(member, self.write(member, etcd, "after"))
        self.assertEqual(markers, MARKERS)


class WithoutEtcd(Rollback):
    def test_an_upgrade_of_pintle_is_undone(self):
        for copier in COPIERS:
            with self.subTest(copier):
                member, pairs = self.filled()
                self.back_up(member, copier)
                self.write(member, PINTLE, "undone")
                self.roll_back(member, copier)
                self.assert_serves(member, pairs)

    def test_the_second_takeover_keeps_the_log_of_the_first(self):
        member, _ = self.undone_takeover()
        segments = {name: value for name, value in contents(member.data + "/member").items()
                    if name.endswith(".seg")}
        self.utl("import", *member.place)
        self.assertTrue(segments)
        self.assertLessEqual(segments.items(), contents(member.data + "/member.etcd.2").items())

    def test_the_tools_take_an_undone_takeover_for_etcds(self):
        member, _ = self.undone_takeover()
        before = contents(member.home)
        self.assertIn("directory of etcd", self.utl("check", member.data))
        self.assertNotIn("undone", self.utl("dump", "log", member.data))
        self.utl("export", *member.place, says="in etcd's format")
        self.utl("export", *member.place, "--snapshot", member.home + "/saved", code=1,
                 says="pintleutl import")
        self.assertIn("copy from before the export",
                      self.utl("recover", "--from", member.data, code=1))
        self.utl("migrate", *member.place, "--target-version=3.7", code=1, says="etcdutl")
        self.assertEqual(contents(member.home), before)

    def test_the_tools_take_an_undone_export_for_ours(self):
        member, pairs = self.undone_export()
        self.assertIn("the log continues the store", self.utl("check", member.data))
        self.assertIn('"key19"', self.utl("dump", "log", member.data))
        self.utl("export", *member.place)
        self.assert_serves(member, pairs)

    def test_a_forgotten_force_flag_is_ignored_after_an_undone_export(self):
        member = self.member("--force-new-cluster").start()
        member.call("cluster/member/add", peerURLs=[self.member().peer_url])
        member.stop(kill=True)
        self.back_up(member)
        self.utl("export", *member.place)
        self.roll_back(member)
        member.launch().process.wait_until(lambda: "starting etcd server" in member.said())
        self.assertIn("ignoring --force-new-cluster", member.said())

    def test_two_whole_members_are_refused_until_one_store_is_moved_away(self):
        for unwanted, keeps_write in ("db", True), ("store.mdb", False):
            with self.subTest(unwanted):
                member, _ = self.undone_takeover(copier=REPLACER)
                before = contents(member.data)
                self.assertIn("move the one that you do not want", member.refusal())
                self.utl("export", *member.place, code=1, says="both etcd and Pintle")
                self.utl("check", member.data, code=1)
                self.assertEqual(contents(member.data), before)
                shutil.move(f"{member.data}/member/snap/{unwanted}", member.home)
                keys = [pair["key"] for pair in member.start().pairs()]
                self.assertEqual((len(keys), b64("undone") in keys),
                                 (20 + keeps_write, keeps_write))

    def test_a_log_that_was_not_rolled_back_is_refused_until_it_is(self):
        for undo, says, kept in [(self.undone_takeover, "copy etcd's log back", "member.etcd"),
                                 (self.undone_export, "copy Pintle's log back", "member.pintle")]:
            with self.subTest(says):
                member, pairs = undo(wal_dir="wal")
                before = contents(member.home)
                self.assertIn(says, member.refusal())
                self.assertEqual(contents(member.home), before)
                shutil.copytree(f"{member.data}/{kept}/wal", member.home + "/wal",
                                dirs_exist_ok=True)
                self.assert_serves(member, pairs)

    def test_an_export_keeps_the_writes_of_a_log_that_was_not_rolled_back(self):
        member, _ = self.undone_takeover(wal_dir="wal")
        self.assertIn("run `pintleutl export`", member.refusal())
        self.utl("export", *member.place)
        self.assertEqual(member.start().pairs()[-1]["key"], b64("undone"))

    def test_a_snapshot_that_was_written_through_the_link_is_restored(self):
        member, pairs = self.filled()
        self.utl("export", *member.place, "--snapshot", member.home + "/saved")
        self.write(member, PINTLE, "undone")
        shutil.copy(member.home + "/saved", member.data + "/member/snap/db")
        shutil.rmtree(member.data + "/member/wal")
        self.assert_serves(member, pairs)

    def test_a_kill_at_any_step_after_a_rollback_loses_nothing(self):
        self.require_strace()
        for undo in self.undone_takeover, self.undone_export:
            member, pairs = undo()
            logs = {value for name, value in contents(member.data + "/member/wal").items()
                    if name.endswith(".wal")}
            for step in self.each_kill(member, "import", min(KILL_STRIDE, 3)):
                self.assert_serves(member, pairs)
                self.assertLessEqual(logs, set(contents(member.data).values()), step)

    def test_a_half_conversion_is_undone(self):
        self.require_strace()
        member, pairs = self.filled()
        for command in "export", "import":
            self.back_up(member)
            for _ in self.each_kill(member, command, KILL_STRIDE):
                copy(member.data, member.home + "/killed")
                self.roll_back(member)
                self.assert_serves(member, pairs)
                copy(member.home + "/killed", member.data)
                shutil.rmtree(member.data + "/member")
                self.roll_back(member)
                self.assert_serves(member, pairs)


if __name__ == "__main__":
    unittest.main()
