#!/usr/bin/python3
"""How much history the members of `pintle up` keep, by a false clock."""
import os
import unittest

from case import QUICK, Case, metric
from seeded.clock import DAY_S, Clock, build_library
from seeded.machines import settings_of

from fixtures import PINTLE, Process, wait_for, wait_to_pass  # isort: skip (case finds these)
from fixtures.store import READY
from fixtures.up import clean_environment, run

MIB, HOUR_S = 1 << 20, 3600
QUOTA = f"--quota-backend-bytes={16 * MIB}"
EARLY = "compacting the oldest history early"
REVISION = "etcd_debugging_mvcc_current_revision"
FOLLOWS_QUOTA = "pintle_auto_compaction_follows_quota"
# What `up` of 0.7 has saved as its default.
SAVED_BY_0_7 = "ETCD_AUTO_COMPACTION_RETENTION='8h'\n"


def compacted(host):
    return metric(host, "etcd_debugging_mvcc_compact_revision")


class History(Case):
    def setUp(self):
        super().setUp()
        self.clock = Clock(self.hosts.root, build_library(self.hosts.root))

    def host(self, name):
        host = self.hosts.add(name)
        host.environment = self.clock.environment | {"PINTLE_TEST_CLOCK_ELAPSES": "1"}
        return host

    def boot(self, host):
        """As systemd starts the service, also after an upgrade: `up` does not run."""
        host.process = Process([PINTLE], host.log_path, env=clean_environment()
                               | host.environment | settings_of(host))
        host.process.wait_said(READY)

    def let_pass(self, host, seconds):
        """A read then needs a turn of the member, in which it sees the new time."""
        self.clock.advance(seconds / DAY_S)
        wait_to_pass(lambda: host.ctl("get", "none"), "a read")

    def overwrite(self, host, key):
        """Puts 256 KiB that do not compress, and returns the error, if any."""
        value = self.hosts.root / "value"
        value.write_bytes(os.urandom(MIB // 4))
        with open(value, "rb") as file:
            done = run([f"{PINTLE}ctl", f"--endpoints={host.url}", "--command-timeout=90s", "put",
                        key], None, {"PINTLE_STATE_DIR": str(host.state_dir)}, stdin=file)
        return done.stderr if done.returncode else ""

    def load(self, host):
        """Writes 1.5 times the quota, at a pace that corresponds to 0.5 MB/s for 2 GiB.
        Returns the first error."""
        for minute in range(96):
            if error := self.overwrite(host, f"key{minute % 6}"):
                return error
            self.let_pass(host, 60)
        return ""

    def test_the_8h_that_0_7_has_saved_gives_way_to_writes(self):
        a = self.host("a").up(QUOTA)
        self.assertIn(SAVED_BY_0_7, (a.state_dir / "member.env").read_text())
        a.stop()
        self.boot(a)
        self.assertEqual(self.load(a), "")
        self.assertIn(EARLY, a.said())
        revision = self.put(a, "last")
        self.assertGreater(revision - compacted(a), 20)  # far more than five minutes fit

    def test_a_chosen_8h_holds_until_the_default_is_chosen_again(self):
        a = self.host("a").up(QUOTA, "--auto-compaction-retention=8h")
        self.assertIn("database space exceeded", self.load(a))
        self.assertLess(compacted(a), 1)
        self.assertIn("--auto-compaction-retention auto", a.ctl("status", status=1))
        a.stop()
        a.up("--auto-compaction-retention=auto")

        def has_room():
            self.let_pass(a, 60)
            return self.overwrite(a, "key0") == ""
        wait_for(has_room, "the alarm to clear")

    def test_a_smaller_member_makes_room_under_a_leader_that_does_not(self):
        a = self.host("a").up("--auto-compaction-retention=0", *QUICK)
        b = self.host("b")
        b.state_dir.mkdir()
        (b.state_dir / "overrides.env").write_text(
            f"ETCD_QUOTA_BACKEND_BYTES={QUOTA.partition('=')[2]}\n"
            "ETCD_AUTO_COMPACTION_RETENTION=auto\n")
        b.up("--join", a.invite())
        for n in range(50):  # 80 % of b's quota
            self.assertEqual(self.overwrite(a, f"key{n % 6}"), "")
        # Each jump of the clock breaks the links between the members, so there are only two.
        for seconds in 60, 360:
            self.assertLess(compacted(a), 1)
            self.let_pass(a, seconds)
            revision = self.put(a, "key")
            wait_for(lambda revision=revision: metric(b, REVISION) == revision, "the put")
        wait_for(lambda: metric(b, "etcd_mvcc_db_total_size_in_use_in_bytes") < 12 * MIB, "room")
        self.assertIn(EARLY, b.said())
        self.assertGreater(compacted(a), 1)

    def test_restarts_do_not_reset_the_age(self):
        a = self.host("a").up()
        revisions = []
        for _ in range(3):
            self.assertLess(compacted(a), 1)
            revisions.append(self.put(a, "key"))
            self.let_pass(a, 60)
            a.stop()
            self.clock.advance(3 * HOUR_S / DAY_S)
            self.boot(a)
        wait_for(lambda: compacted(a) > 0, "a compaction")
        self.assertEqual(compacted(a), revisions[0])

    def test_damaged_ages_count_from_the_start(self):
        a = self.host("a").up()
        revision = self.put(a, "key")
        a.stop()
        ages = a.data_dir / "member/snap/REVISION-TIMES"
        ages.write_bytes(bytes(8) + ages.read_bytes()[8:])
        self.boot(a)
        self.assertIn("cannot read the ages of the revisions", a.said())
        self.let_pass(a, 7 * HOUR_S)
        self.assertLess(compacted(a), 1)
        self.let_pass(a, 2 * HOUR_S)
        wait_for(lambda: compacted(a) == revision, "a compaction")

    def test_a_chosen_8h_is_told_apart_in_overrides_and_invitations(self):
        a = self.host("a").up(*QUICK)
        self.assertIn("setting auto-compaction-retention=8h\n", a.invite().read_text())
        self.assertEqual(metric(a, FOLLOWS_QUOTA), 1)
        a.stop()
        (a.state_dir / "overrides.env").write_text("ETCD_AUTO_COMPACTION_RETENTION=8h\n")
        a.up("--share-settings")
        b = self.host("b").up("--join", a.invite())
        self.assertEqual([metric(host, FOLLOWS_QUOTA) for host in (a, b)], [0, 0])


if __name__ == "__main__":
    unittest.main()
