"""Data that fits etcd's quota, and takes more room in Pintle: restores and mixed clusters."""
import os
import re
import subprocess
import unittest
from unittest import mock

from migration import ETCDS, PINTLE, Case, b64, needs_etcd, utl, wait_for
from fixtures import Refused

QUOTA = 8 << 20
BEFORE_ETCD_LEAVES = "needs a larger quota before the last etcd member leaves"


def flag(quota):
    return f"--quota-backend-bytes={quota}"


def size(member):
    return int(member.call("maintenance/status")["dbSize"])


def alarms(member):
    return {alarm["memberID"] for alarm in member.call("maintenance/alarm").get("alarms", [])}


def id_of(member):
    return member.call("maintenance/status")["header"]["member_id"]


def needed_quota(log, message):
    lines = (line for line in log.splitlines() if message in line)
    return max((int(re.search(r'"needed-quota-bytes": ?(\d+)', line)[1]) for line in lines),
               default=None)


def fill(member, batches=22):
    """Each value takes two pages in LMDB, and about one and a half in etcd."""
    for _ in range(batches):
        member.call("kv/txn", success=[
            {"request_put": {"key": b64(f"pod{i}"), "value": b64("x" * 5000)}} for i in range(50)])


@needs_etcd
@unittest.skipUnless(os.sysconf("SC_PAGESIZE") == 4096, "the sizes are for pages of 4 KiB")
class Quota(Case):
    def join(self, members):
        new = self.member(flag(QUOTA), "--initial-cluster-state=existing",
                          "--strict-reconfig-check=false", name=f"m{len(members)}")
        members[0].call("cluster/member/add", peerURLs=[new.peer_url])
        new.founders = ",".join(f"{each.name}={each.peer_url}" for each in (*members, new))
        return new.start()

    def mixed(self, program, *quotas):
        """A member for each quota. The first runs `program`, and the others Pintle."""
        members = [self.member(flag(quota), "--strict-reconfig-check=false", name=f"m{i}")
                   for i, quota in enumerate(quotas)]
        for member in members:
            member.founders = ",".join(f"{each.name}={each.peer_url}" for each in members)
            member.launch(program if member is members[0] else PINTLE)
        for member in members:
            wait_for(member.serves, despite=OSError)
        return members

    def assert_writable(self, *members):
        for member in members * 2:
            wait_for(member.serves, despite=OSError)
            member.put("key")
        self.assertEqual(alarms(members[0]), set())

    def test_a_joiner_leaves_the_limit_to_etcd(self):
        for version, program in ETCDS.items():
            with self.subTest(version):
                etcd, roomy = self.mixed(program, QUOTA, -1)
                fill(etcd)
                new = self.join([etcd, roomy])
                wait_for(lambda: size(new) > QUOTA)
                self.assert_writable(etcd, new)
                wait_for(lambda: needed_quota(new.said(), BEFORE_ETCD_LEAVES))
                with self.assertRaisesRegex(Refused, "database space exceeded"):
                    for _ in range(20):
                        fill(new, 1)
                        etcd.call("maintenance/hash")  # it commits, and so learns its size
                self.assertEqual(alarms(new), {id_of(etcd)})
                for member in etcd, roomy, new:
                    member.kill()

    def test_the_extension_has_a_bound(self):
        _, ours = self.mixed(ETCDS[max(ETCDS)], -1, QUOTA // 4)
        with self.assertRaisesRegex(Refused, "database space exceeded"):
            fill(ours)
        self.assertEqual(wait_for(lambda: alarms(ours)), {id_of(ours)})

    def test_the_extension_outlasts_a_restart_and_ends_with_the_last_etcd(self):
        etcd, ours, roomy = self.mixed(ETCDS[max(ETCDS)], QUOTA, QUOTA, -1)
        fill(ours)
        wait_for(lambda: size(ours) > QUOTA)
        ours.put("replayed")
        etcd_id = id_of(etcd)
        etcd.kill()
        ours.kill()
        self.assert_writable(ours.start(), roomy)
        needed = wait_for(lambda: needed_quota(ours.said(), BEFORE_ETCD_LEAVES))
        roomy.call("cluster/member/remove", ID=etcd_id)
        wait_for(lambda: "near or above its quota" in ours.said())
        with self.assertRaisesRegex(Refused, "database space exceeded"):
            ours.put("key")
        self.assertEqual(wait_for(lambda: alarms(roomy)), {id_of(ours)})
        ours.stop()
        ours.start(PINTLE, flag(needed))
        ours.call("maintenance/alarm", action="DEACTIVATE", memberID=id_of(ours), alarm="NOSPACE")
        self.assert_writable(ours, roomy)

    def test_each_restore_completes_and_names_a_quota_that_works(self):
        etcd = self.member(flag(QUOTA)).start(ETCDS[max(ETCDS)])
        fill(etcd)
        snapshot = f"{etcd.home}/snapshot.db"
        subprocess.run(["etcdctl", "--endpoints", etcd.url, "--dial-timeout=60s", "snapshot",
                        "save", snapshot], check=True, capture_output=True)

        def advice(*words, quota=""):
            with mock.patch.dict(os.environ, ETCD_QUOTA_BACKEND_BYTES=str(quota)):
                done = utl(*words)
            self.assertEqual(done.returncode, 0, done.stderr)
            return needed_quota(done.stderr, "may need a larger quota")

        def restore(member, **options):
            return advice("snapshot", "restore", snapshot, *member.place, *member.identity(),
                          **options)

        needed = restore(member := self.member())
        self.assertEqual(restore(self.member(), quota=QUOTA), needed)
        self.assertIsNone(restore(self.member(), quota=needed))
        self.assert_writable(member.start(PINTLE, flag(needed)))
        member.stop()
        self.assertIsNone(advice("recover", "--from", member.data))
        self.assertEqual(advice("recover", "--from", member.data, quota=QUOTA), needed)

        lone = self.member(flag(QUOTA))
        os.makedirs(f"{lone.data}/member/snap")
        os.link(snapshot, f"{lone.data}/member/snap/db")
        self.assertEqual(lone.start().pairs(), etcd.pairs())
        self.assertEqual(wait_for(lambda: needed_quota(lone.said(), "near or above")), needed)
        with self.assertRaisesRegex(Refused, "database space exceeded"):
            lone.put("key")


if __name__ == "__main__":
    unittest.main(verbosity=2)
