"""Clusters of earlier releases are upgraded member by member, while clients write.

tests/system/released/build makes the earlier servers from this repository's history. Without
PINTLE_SOAK, only the plain upgrade from the last release runs.
"""
import base64
import glob
import json
import os
import re
import subprocess
import unittest
import urllib.request

from harness import PINTLE, wait_for
from migration import Case, Load
import releases

WRITES_PER_STEP = 40


def return_to_format_1(member):
    """The step of docs/data-format.md. It finds nothing in a directory of format 1."""
    for pattern in "/member/snap/db", "/member/wal/PINTLE-DATA--*":
        for path in glob.glob(member.data + pattern):
            os.unlink(path)


def leads(member):
    status = member.call("maintenance/status")
    return status.get("leader") == status["header"]["member_id"]


def leader_of(members):
    return wait_for(lambda: next(filter(leads, members), None), despite=OSError)


def hand_over(members, successor):
    wanted = successor.call("maintenance/status")["header"]["member_id"]

    def attempt():
        leader_of(members).call("maintenance/transfer-leadership", targetID=wanted)
        return leads(successor)
    wait_for(attempt, despite=OSError)


def history_of(member):
    with urllib.request.urlopen(member.url + "/metrics") as page:
        return re.findall(r'^pintle_history_info\{name="([0-9a-f]{16})"\} 1$', page.read().decode(),
                          re.M)


def logged_history(member):
    lines = [json.loads(line) for line in member.said().split("\n")[:-1] if "history named" in line]
    return [line["history"] for line in lines[-1:]]


class UpgradeCase(Case):
    def found(self, number):
        """Three members of that release, and the writers for them."""
        self.old = releases.program("pintle", number)
        self.assertIn(f"(pintle {releases.ALL[number].version})",
                      subprocess.check_output([self.old, "--version"], text=True))
        self.number = number
        self.members = [self.member(name=f"m{i}") for i in range(3)]
        cluster = ",".join(member.founders for member in self.members)
        for member in self.members:
            member.founders = cluster
            member.launch(self.old)
        for member in self.members:
            wait_for(member.serves, despite=OSError)
        self.load = Load(self.members)
        return self.members

    def replace(self, member, program, kill=False):
        """The others must take writes while the member is away, and with it afterwards."""
        self.load.wait(WRITES_PER_STEP)
        self.assertIsNone(member.process.poll(), member.said()[-3000:])
        member.stop(kill=kill)
        self.assert_no_repair(member)
        if program == self.old and member.program == PINTLE and member.compresses:
            self.convert_back(member, kill)
        if program == self.old and self.number == "0.1":
            return_to_format_1(member)
        self.load.wait(WRITES_PER_STEP)
        member.start(program)
        self.load.wait(WRITES_PER_STEP)

    def convert_back(self, member, kill):
        member.compresses = False
        member.start().defragment()
        member.stop(kill=kill)
        member.compresses = True
        self.assert_no_repair(member)

    def assert_no_repair(self, member):
        """Healing would hide that one version cannot read the other's files."""
        for sign in "set-aside", "CORRUPT":
            self.assertNotIn(sign, member.said())

    def assert_whole(self):
        wait_for(lambda: len({self.hash_of(member) for member in self.members}) == 1,
                 despite=OSError)
        for member in self.members:
            self.assertEqual(wait_for(lambda: [self.load.lost(member)], despite=OSError), [[]])
            # Each of these keys was sent once, whether or not an answer came.
            repeated = [kv for kv in wait_for(member.pairs, despite=OSError)
                        if base64.b64decode(kv["key"]).startswith(b"k") and kv["version"] != "1"]
            self.assertEqual(repeated, [])
            self.assertNotIn("alarms", wait_for(lambda: member.call("maintenance/alarm"),
                                                despite=OSError))
            if member.compresses:
                member.defragment()
                self.assertTrue(member.has_compressed_values())
            self.assert_no_repair(member)
        names = [wait_for(lambda: history_of(member), despite=OSError) for member in self.members]
        self.assertEqual(names, [names[0][:1]] * 3)
        self.assertEqual([wait_for(lambda: logged_history(m), despite=OSError)
                          for m in self.members], names)

    @staticmethod
    def hash_of(member):
        member.serves()  # waits until the member has applied all that is committed
        answer = member.call("maintenance/hashkv")
        return answer["header"]["revision"], answer["hash"]

    def upgrade(self, number):
        members = self.found(number)
        with self.load:
            for member in sorted(members, key=leads):  # the leader last
                self.replace(member, PINTLE)
        self.assert_whole()

    def upgrade_with_kills(self, number):
        first, second, third = members = self.found(number)
        with self.load:
            self.replace(first, PINTLE)
            for leader, program in (third, self.old), (first, PINTLE), (second, PINTLE), (
                    third, self.old), (second, PINTLE):
                hand_over(members, leader)
                self.replace(leader, program, kill=True)
            self.replace(third, PINTLE)
        self.assert_whole()

    def upgrade_with_a_rollback(self, number):
        first, second, third = members = self.found(number)
        with self.load:
            self.replace(first, PINTLE)
            self.replace(second, PINTLE)
            hand_over(members, second)
            self.replace(second, self.old)
            hand_over(members, second)
            self.replace(third, PINTLE)
            self.replace(second, PINTLE)
            name = wait_for(lambda: history_of(first), despite=OSError)
            for program in self.old, PINTLE:  # the name outlasts a rollback of all members
                for member in members:
                    self.replace(member, program)
        self.assert_whole()
        self.assertEqual(history_of(first), name)


class Plain(UpgradeCase):
    """Its case is added below."""


@unittest.skipUnless(os.environ.get("PINTLE_SOAK"), "set PINTLE_SOAK=1")
class AllReleases(UpgradeCase):
    def test_two_volumes_are_missing_at_the_first_start_after_0_2(self):
        holder, *others = members = self.found("0.2")
        with self.load:
            self.load.wait(WRITES_PER_STEP)
        for member in members:
            member.stop()
        for member in others:
            os.rename(member.data, member.data + ".volume")
            member.launch(PINTLE)
        wait_for(others[0].serves, despite=OSError)
        holder.launch(PINTLE)
        wait_for(lambda: "other-history" in holder.said(), despite=OSError)
        for member in others:
            member.stop()
            os.rename(member.data, member.data + ".empty")
            os.rename(member.data + ".volume", member.data)
            member.start(PINTLE)
        self.assert_whole()


def add_cases(number):
    """Such as Plain.test_0_5 and AllReleases.test_0_5_with_a_rollback."""
    plain = Plain if number == releases.LAST.number else AllReleases
    name = "test_" + number.replace(".", "_")
    setattr(plain, name, lambda self: self.upgrade(number))
    setattr(AllReleases, f"{name}_with_killed_leaders",
            lambda self: self.upgrade_with_kills(number))
    setattr(AllReleases, f"{name}_with_a_rollback",
            lambda self: self.upgrade_with_a_rollback(number))


for release in releases.ALL:
    add_cases(release)

if __name__ == "__main__":
    unittest.main()
