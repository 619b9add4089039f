"""A cluster of the last release is upgraded member by member, and goes back, while clients write.

tests/system/released/build makes its server from this repository's history. Without PINTLE_SOAK,
only the upgrade with a rollback runs.
"""
import base64
import json
import os
import re
import subprocess
import unittest
import urllib.request

from harness import PINTLE, ROOT, wait_for
from migration import Case, Load, b64
import releases

SAMPLE = f"{ROOT}/tests/system/released/0.2-cluster.tar.gz"
WRITES_PER_STEP = 40
only_in_soak = unittest.skipUnless(os.environ.get("PINTLE_SOAK"), "set PINTLE_SOAK=1")


def compression_of(member):
    return ["--compress-values"] * member.compresses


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


class Upgrade(Case):
    def found(self):
        """Three members of the last release, and the writers for them."""
        self.old = releases.program("pintle")
        self.members = [self.member(name=f"m{i}") for i in range(3)]
        cluster = ",".join(member.founders for member in self.members)
        for member in self.members:
            member.founders = cluster
            member.launch(self.old, *compression_of(member))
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
        self.load.wait(WRITES_PER_STEP)
        member.start(program, *compression_of(member))
        self.load.wait(WRITES_PER_STEP)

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

    @only_in_soak
    def test_the_leader_comes_last(self):
        members = self.found()
        with self.load:
            for member in sorted(members, key=leads):  # the leader last
                self.replace(member, PINTLE)
        self.assert_whole()

    @only_in_soak
    def test_with_killed_leaders(self):
        first, second, third = members = self.found()
        with self.load:
            self.replace(first, PINTLE)
            for leader, program in (third, self.old), (first, PINTLE), (second, PINTLE), (
                    third, self.old), (second, PINTLE):
                hand_over(members, leader)
                self.replace(leader, program, kill=True)
            self.replace(third, PINTLE)
        self.assert_whole()

    def test_with_a_rollback(self):
        first, second, third = members = self.found()
        self.assertIn(f"(pintle {releases.LAST.version})",
                      subprocess.check_output([self.old, "--version"], text=True))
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

    @only_in_soak
    def test_two_volumes_are_missing_at_the_first_start_of_data_without_a_name(self):
        """The sample has three stopped members of 0.2, with these peer URLs and 40 keys."""
        holder, *others = self.members = [self.member(name=f"m{i}") for i in range(3)]
        for i, member in enumerate(self.members):
            member.peer_url = f"http://127.2.0.{i + 1}:2390"
            subprocess.run(["tar", "-xf", SAMPLE, "-C", member.home, "--strip-components=1",
                            member.name], check=True)
        for member in self.members:
            member.founders = ",".join(f"{m.name}={m.peer_url}" for m in self.members)
        self.load = Load(self.members)
        self.load.acknowledged = {b64(f"k{n}"): (n + 2, b64(f"{n}." * 200)) for n in range(40)}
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


if __name__ == "__main__":
    unittest.main()
