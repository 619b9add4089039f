"""Operators' mistakes that bring two histories together: neither may harm the other."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))
from fault_cluster import FAST, PINTLE, Cluster, b64  # noqa: E402

PROGRAMS = pathlib.Path(PINTLE).parent
FLAGS = (*FAST, "--digest-interval=100ms", "--strict-reconfig-check=false")


def run(program, *words):
    subprocess.run([PROGRAMS / program, *map(str, words)], check=True, capture_output=True)


def name_of(member):
    found = member.cluster.wait_until(
        lambda: re.search(r'"history named".*"history":"(\w{16})"', member.said()), "a name")
    return found[1]


def unmount(member):
    os.rename(member.data_dir, f"{member.data_dir}.volume")


def mount(member):
    shutil.rmtree(member.data_dir)
    os.rename(f"{member.data_dir}.volume", member.data_dir)


class Histories(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, FLAGS))
        self.members = self.cluster.members
        self.given_up = set()  # keys that must not be served

    def found(self):
        self.cluster.start()
        self.cluster.write(20)
        self.cluster.wait_whole()

    def kill(self, *members):
        for member in members or self.members:
            member.kill()

    def start(self, *members):
        for member in members:
            member.start()

    def write_at(self, member):
        """The old history's leader may not have stepped down yet, so Cluster.write will not do."""
        self.cluster.wait_until(lambda: self.cluster.put(member, timeout=30), "a write")

    def save(self, name="backup"):
        path = self.cluster.root / name
        run("pintlectl", f"--endpoints=127.0.0.1:{self.cluster.leader().port}",
            "--command-timeout=60s", "snapshot", "save", path)
        return path, list(self.cluster.acknowledged)

    def expect(self, keys):
        """From now on `keys` are to be served, and no other key that was acknowledged."""
        self.given_up |= set(map(b64, self.cluster.acknowledged))
        self.given_up -= set(map(b64, keys))
        self.cluster.acknowledged = list(keys)

    def restore(self, backup, *members):
        path, keys = backup
        founders = ",".join(f"{m.name}={m.peer_url}" for m in self.members)
        for member in members:
            shutil.rmtree(member.data_dir)
            run("pintleutl", "snapshot", "restore", path, "--data-dir", member.data_dir,
                "--name", member.name, "--initial-advertise-peer-urls", member.peer_url,
                "--initial-cluster", founders)
        self.expect(keys)

    def refuses(self, member, *texts):
        """The member reports another history, in words that include `texts`."""
        def report():
            return [line for line in member.said().splitlines()
                    if '"step":"other-history"' in line and all(text in line for text in texts)]
        self.cluster.wait_until(report, f"a report of {member.name}")

    def holds_exactly(self, member):
        answer = self.cluster.wait_until(lambda: self.cluster.read(member), "a read")
        self.assertFalse({kv["key"] for kv in answer["kvs"]} & self.given_up)

    def heals(self):
        self.cluster.wait_whole()
        self.cluster.check()
        self.assertEqual(len({name_of(m) for m in self.cluster.running()}), 1)
        for member in self.cluster.running():
            self.assertNotIn("CORRUPT", member.said())

    def test_a_majority_that_starts_without_its_volumes_harms_no_copy(self):
        self.found()
        holder, *others = self.members
        self.cluster.move_leader(others[0])  # so that the holder would win an election
        self.cluster.write(1)
        self.cluster.wait_whole()
        real, real_keys = name_of(holder), self.cluster.acknowledged
        self.kill()
        self.expect([])
        for member in others:
            unmount(member)
        self.start(*others)
        self.cluster.write(5)
        empty = name_of(others[0])
        holder.start()
        for member in self.members:
            self.refuses(member, real, empty)
        status = self.cluster.wait_until(others[0].status, "a status")
        self.assertIn(real, " ".join(status["errors"]))
        self.holds_exactly(others[0])
        self.expect(real_keys)
        for member in others:
            member.kill()
            mount(member)
            member.start()
            self.holds_exactly(member)
        self.heals()
        self.assertEqual(name_of(others[1]), real)

    def test_a_member_without_its_store_takes_none_from_another_history(self):
        self.found()
        holder, *others = self.members
        real = name_of(holder)
        holder.stop()
        self.kill()
        os.unlink(holder.data_dir / "member/snap/store.mdb")
        for member in others:
            unmount(member)
        self.start(*others)
        empty = name_of(others[0])
        holder.start()
        self.refuses(holder, real, empty)

    def test_an_old_member_undoes_no_restore(self):
        self.found()
        old, *restored = self.members
        backup = self.save()
        self.cluster.move_leader(old)
        self.cluster.write(20)
        # It runs through the first restore. It is part of the history that the second one leaves.
        for _ in range(2):
            before = name_of(old)
            self.kill(*restored)
            self.restore(backup, *restored)
            self.start(*restored)
            self.assertNotEqual(name_of(restored[0]), before)
            self.write_at(restored[0])
            for member in self.members:
                self.refuses(member, before)
            self.holds_exactly(restored[0])
            old.kill()
            shutil.rmtree(old.data_dir)
            old.start(state="existing")
            self.heals()

    def test_members_that_are_restored_from_different_backups_do_not_mix(self):
        self.found()
        odd, *others = self.members
        early = self.save("early")
        self.cluster.write(5)
        late = self.save("late")
        self.kill()
        self.restore(early, odd)
        self.restore(late, *others)
        self.start(odd, others[0])
        for member in odd, others[0]:
            self.refuses(member, "a new restore of state")
        others[1].start()
        self.holds_exactly(others[0])
        odd.kill()
        self.restore(late, odd)  # late, but with the right state: it joins
        odd.start()
        self.heals()

    def test_an_empty_founder_gets_the_restored_keys(self):
        self.found()
        empty, *restored = self.members
        backup = self.save()
        self.kill()
        self.restore(backup, *restored)
        self.start(*restored)
        self.cluster.write(1)
        shutil.rmtree(empty.data_dir)
        empty.start()
        self.holds_exactly(empty)
        self.heals()

    def test_a_member_that_the_old_history_removed_stays_in_the_new_one(self):
        self.found()
        old, removed, other = self.members
        backup = self.save()
        self.cluster.move_leader(old)
        request = {"ID": self.cluster.wait_until(removed.status, "a status")["header"]["member_id"]}
        removed.kill()
        self.cluster.wait_until(lambda: old.ask("cluster/member/remove", request, 30),
                                "the removal")
        other.kill()
        self.restore(backup, removed, other)
        self.start(removed, other)
        self.cluster.wait_until(lambda: "ignored a removal" in removed.said(), "its word")
        self.write_at(removed)
        self.assertNotIn("says that this one was removed", removed.said())
        self.holds_exactly(removed)

    def found_twice(self):
        """One member, whose first directory is unmounted. Returns it and the two names."""
        del self.members[1:]
        member, = self.members
        names = []
        for _ in range(2):
            self.cluster.acknowledged = []
            self.found()
            names.append(name_of(member))
            member.stop()
            if len(names) == 1:
                unmount(member)
        return member, names

    def test_a_recovery_does_not_compare_two_histories(self):
        member, names = self.found_twice()
        with self.assertRaises(subprocess.CalledProcessError) as refusal:
            run("pintleutl", "recover", member.data_dir, f"{member.data_dir}.volume")
        self.assertRegex(refusal.exception.stderr.decode(), f"history {names[0]}.*{names[1]}")

    def test_a_store_and_a_log_of_two_histories_do_not_start(self):
        member, names = self.found_twice()
        shutil.rmtree(member.wal_dir)
        shutil.copytree(f"{member.data_dir}.volume/member/wal", member.wal_dir)
        before = sorted(os.listdir(member.wal_dir))
        member.start()
        self.assertEqual(member.wait_exit(), 1)
        self.assertRegex(member.said(), f"store belongs to history {names[1]}.*history {names[0]}")
        self.assertEqual(sorted(os.listdir(member.wal_dir)), before)


if __name__ == "__main__":
    unittest.main()
