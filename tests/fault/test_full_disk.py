"""File systems that are filled to the last byte and freed again, under a supervisor.

Each member has a small tmpfs, in a mount namespace of this test.
"""
import contextlib
import errno
import itertools
import json
import os
import signal
import subprocess
import sys
import time
import unittest

from rig import (FULL_SIZE, LOADED, PATIENCE_SECONDS, SKIPPED, Cluster, Refused, bulk, encode,
                 wait_for)

INSIDE = "PINTLE_TEST_OWN_MOUNTS"
ROUNDS = 10 if FULL_SIZE else 1
LARGE, LARGER = bulk(700_000), bulk(1_400_000)
NO_SPACE = "database space exceeded"
RESOURCE_EXHAUSTED = 8  # clients would repeat a call that is Unavailable


def mount(cluster, megabytes):
    for m in cluster.members:
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", m.volume],
                       check=True)


def fill(member):
    with open(member.volume + "/filler", "ab", buffering=0) as filler:
        try:
            while True:
                filler.write(bytes(1 << 20))
        except OSError as error:
            assert error.errno == errno.ENOSPC


def free(member):
    os.unlink(member.volume + "/filler")


def alarms(member):
    return [alarm["alarm"] for alarm in member.insist("maintenance/alarm").get("alarms", [])]


def print_restarts(cluster):
    print("restarts in place:", [m.steps("restart").count("restart") for m in cluster.members])


def write_until_refused(cluster, member, value):
    numbers = itertools.count()

    def attempt():
        key = f"load/{next(numbers)}"
        return not member.insist("kv/put", NO_SPACE, key=encode(key), value=encode(value))
    wait_for(attempt, "a refused write", PATIENCE_SECONDS, Refused)
    cluster.delete(member, "load/")


class FullDisk(unittest.TestCase):
    def assert_healed(self, cluster):
        for m in cluster.members:
            wait_for(lambda: not m.errors(), f"a clean status of {m.name}", PATIENCE_SECONDS,
                     Refused)
            self.assertEqual(m.exits, 0)
            self.assertEqual(alarms(m), [])
        cluster.verify()

    def test_all_members_full_are_read_only_until_space_returns(self):
        with Cluster(3) as cluster:
            mount(cluster, 200)
            cluster.start()
            for round_number in range(ROUNDS):
                first = cluster.members[round_number % 3]
                cluster.put(first, f"kept/{round_number}")
                cluster.put(first, "deleted")
                for m in cluster.members:
                    fill(m)
                write_until_refused(cluster, first, bulk(10_000))
                self.assertEqual(alarms(first), ["NOSPACE"])
                cluster.compact(first)
                for m in cluster.members:
                    m.stop(signal.SIGKILL)
                    fill(m)
                cluster.start()
                cluster.delete(first, "deleted")
                cluster.compact(first)
                for m in cluster.members:
                    self.assertIn("repair of space (read-only)", m.errors())
                    self.assertIn('pintle_repair_active{subject="space"} 1', m.fetch("/metrics"))
                    self.assertEqual(m.fetch("/livez").strip(), "ok")
                for m in cluster.members:
                    free(m)
                freed = time.monotonic()
                cluster.put(first, "after", str(round_number))
                print(f"writable {time.monotonic() - freed:.1f} s after space returned")
                self.assert_healed(cluster)
            print_restarts(cluster)

    def test_one_full_member_does_not_stop_the_others(self):
        with Cluster(3, election_ms=1000) as cluster:
            mount(cluster, 400)
            cluster.start()
            for _ in range(ROUNDS):
                victim = cluster.leader()
                stalls, restarts = victim.steps("space").count("stalled"), victim.steps("restart")
                fill(victim)
                cluster.put(victim, "first", LARGE)
                writer = cluster.leader(cluster.others(victim))

                def write_and_fill():
                    cluster.put(writer, "large", LARGE)
                    fill(victim)
                    return victim.steps("space").count("stalled") > stalls
                wait_for(write_and_fill, "the end of the reserve", PATIENCE_SECONDS, Refused)
                missed = cluster.put(writer, "missed")["header"]
                wait_for(lambda: not alarms(writer), "no alarm", PATIENCE_SECONDS, Refused)
                # If the filler took the room of a commit, the member restarted and waits.
                if victim.steps("restart") == restarts:
                    with contextlib.suppress(Refused):
                        read = victim.call("kv/range", key=encode("missed"))
                        self.assertEqual(read["kvs"][0]["mod_revision"], missed["revision"])
                free(victim)
                self.assert_healed(cluster)
                cluster.compact(writer)
                for m in cluster.members:
                    m.insist("maintenance/defragment")
            print_restarts(cluster)

    def test_a_store_that_fills_its_disk_recovers_by_delete_and_compaction(self):
        with Cluster(1) as cluster:
            mount(cluster, 100)
            cluster.start()
            member = cluster.members[0]
            write_until_refused(cluster, member, LARGER)
            cluster.compact(member)
            cluster.put(member, "after")
            self.assert_healed(cluster)
            self.assertEqual(member.steps("restart"), [])

    def test_a_defragmentation_without_room_says_that_the_disk_is_full(self):
        with Cluster(1) as cluster:
            mount(cluster, 200)
            cluster.start()
            member = cluster.members[0]
            for i in range(40):  # more than the reserve holds
                cluster.put(member, f"large/{i}", LARGE)
            member.call("maintenance/defragment")
            fill(member)
            with self.assertRaisesRegex(Refused, "the disk is full") as refusal:
                member.call("maintenance/defragment")
            self.assertEqual(json.loads(refusal.exception.answer)["code"], RESOURCE_EXHAUSTED)
            free(member)
            member.insist("maintenance/defragment")
            self.assert_healed(cluster)

    def test_a_member_with_a_saved_index_compacts_and_starts_on_a_full_disk(self):
        with Cluster(1, ["--auto-defrag=false"]) as cluster:
            mount(cluster, 400)
            cluster.start()
            member = cluster.members[0]
            cluster.grow_for_saved_index(member)
            for round_number in range(ROUNDS):
                cluster.put(member, f"kept/{round_number}")
                cluster.put(member, "deleted", LARGE)
                cluster.compact(member)
                fill(member)
                write_until_refused(cluster, member, LARGER)  # they must fill the free pages
                cluster.delete(member, "deleted")
                cluster.compact(member)
                member.stop(signal.SIGKILL)
                fill(member)
                cluster.start()
                free(member)
                cluster.put(member, "after", LARGE)
                self.assert_healed(cluster)
                member.stop()
                cluster.start()
                self.assertIn(LOADED, member.said())

    def test_backups_leave_room_for_the_member(self):
        flags = ["--snapshot-schedule=1s", "--snapshot-retention=0", "--snapshot-dir="]
        with Cluster(1, flags) as cluster:
            mount(cluster, 40)
            member = cluster.members[0]
            unfinished = member.data_dir + "/backups/m0-20200101T000000.000Z.db.part"
            os.makedirs(os.path.dirname(unfinished))
            with open(unfinished, "wb") as file:
                file.write(bytes(1 << 20))
            cluster.start()
            wait_for(lambda: "scheduled backup" in member.log(), "an attempt", PATIENCE_SECONDS)
            self.assertIn("are needed", member.log())
            self.assertEqual(os.listdir(os.path.dirname(unfinished)), [])
            cluster.put(member, "key")

    def test_a_first_start_waits_for_space(self):
        with Cluster(1) as cluster:
            mount(cluster, 100)
            member = cluster.members[0]
            fill(member)
            member.start()
            wait_for(lambda: len(member.steps("restart")) > 1, "a second attempt", PATIENCE_SECONDS)
            free(member)
            cluster.put(member, "key")
            self.assert_healed(cluster)

    def test_an_expired_lease_that_does_not_fit_is_reported_until_space_returns(self):
        with Cluster(1) as cluster:
            mount(cluster, 400)
            cluster.start()
            member = cluster.members[0]

            def renew():
                return "TTL" in member.insist("lease/keepalive", ID=7)["result"]

            member.insist("lease/grant", ID=7, TTL=6)
            for i in range(60):
                member.insist("kv/put", key=encode(f"{i}{'x' * 500_000}"), lease=7)
                renew()
            wait_for(lambda: renew() and int(member.status()["dbSizeInUse"]) > 30_000_000,
                     "the commit of the keys", PATIENCE_SECONDS, Refused)
            disk = os.statvfs(member.volume)
            with open(member.volume + "/filler", "wb") as filler:
                os.posix_fallocate(filler.fileno(), 0, disk.f_bavail * disk.f_frsize - (36 << 20))
            renew()
            fault = "an expired lease stays: deleting all keys of lease 0000000000000007 would"
            wait_for(lambda: fault in member.errors(), "the fault", PATIENCE_SECONDS, Refused)
            self.assertIn("pintle_stuck_leases 1", member.fetch("/metrics"))
            self.assertFalse(renew())
            free(member)
            self.assert_healed(cluster)
            self.assertNotIn("leases", member.insist("lease/leases"))

    def test_a_quota_alarm_outlasts_the_alarm_for_the_disk(self):
        with Cluster(1, ["--quota-backend-bytes=1000000"]) as cluster:
            mount(cluster, 100)
            cluster.start()
            member = cluster.members[0]
            write_until_refused(cluster, member, LARGE)
            fill(member)
            wait_for(lambda: len(alarms(member)) == 2, "both alarms", PATIENCE_SECONDS, Refused)
            free(member)
            wait_for(lambda: "repair" not in member.errors(), "the end of the repair",
                     PATIENCE_SECONDS, Refused)
            left = member.insist("maintenance/alarm")
            self.assertEqual([a["memberID"] for a in left["alarms"]], [left["header"]["member_id"]])


if __name__ == "__main__":
    if INSIDE not in os.environ:
        if subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode != 0:
            print("no mount namespaces here: skipped")
            sys.exit(SKIPPED)
        os.execvpe("unshare", ["unshare", "-m", sys.executable, *sys.argv],
                   {**os.environ, INSIDE: "1"})
    unittest.main()
