#!/usr/bin/python3
"""The upgrade of a cluster that the last release has set up, and of a host's backups."""
import json
import re
import shutil
import time
import unittest

from case import Case
from seeded import client
from seeded.ledger import PREFIX, PREFIX_END, Ledger
from seeded.machines import settings_of
from seeded.promises import LOAD_FAULTS
from seeded.story import SETTINGS

from fixtures import PINTLE, Process, wait_for, wait_to_pass  # isort: skip (case finds these)
from fixtures.up import clean_environment, run
import releases

QUOTA, OTHER_QUOTA = 3 << 30, 4 << 30


def identity_of(application):
    return client.identity(*(application.folder / f"{name}.pem" for name in ("ca", "cert", "key")))


class Cluster(Case):
    def setUp(self):
        super().setUp()
        self.members = self.hosts.cluster("abc", *SETTINGS, f"--quota-backend-bytes={QUOTA}",
                                          program=releases.program("pintle"))
        self.ledger = Ledger()
        self.addCleanup(self.ledger.close)

    def upgrade(self, host):
        """As the package does it: the server restarts with its settings, and no command runs."""
        host.stop()
        host.program = PINTLE
        host.process = Process([PINTLE], host.log_path, env=clean_environment() | settings_of(host))
        host.wait_ready()

    def faults(self, host):
        report = json.JSONDecoder().raw_decode(host.ctl("status", "-w", "json", status=None))[0]
        return {fault["kind"]: fault["title"] for fault in report["faults"] + report["unchecked"]
                if fault["kind"] not in LOAD_FAULTS}

    def wait_faults(self, host, *kinds):
        wait_to_pass(lambda: self.assertCountEqual(faults := self.faults(host), kinds, faults))

    def quotas(self, hosts):
        return [host.json("endpoint", "status")[0]["Status"]["dbSizeQuota"] for host in hosts]

    def wait_writes(self, hosts):
        """Returns the revision of a write that was sent after this call."""
        now_s = time.monotonic()
        return min(wait_for(lambda: [w for w in self.ledger.writes[host] if w.sent_s > now_s],
                            f"a write on {host.name}")[0].revision for host in hosts)

    def assert_kept(self, host, until_revision):
        answer = client.ask(host, self.ledger.application, "KV/Range",
                            client.strings(PREFIX, PREFIX_END))
        self.assertEqual(answer.code, client.OK, answer)
        found = {(*kv[3], *kv[1]) for kv in map(client.read_fields, answer.fields[2])}
        self.assertEqual({(w.revision, w.key) for w in self.ledger.all()
                          if w.revision <= until_revision} - found, set())

    def test_its_applications_and_its_invitation_outlast_the_upgrade(self):
        a = self.members[0]
        shop, former = (self.application(a, name, f"--prefix={PREFIX.decode()}")
                        for name in ("shop", "former"))
        a.ctl("user", "delete", former.user)
        invitation = a.invite()
        self.ledger.application = identity_of(shop)
        for host in self.members:
            self.ledger.add_writer(host)
        for host in self.members:
            self.wait_writes(self.members)
            self.upgrade(host)
            self.wait_faults(host)
        wait_for(lambda: "pintle/settings/" in a.ctl("role", "list"), "the cluster's settings")

        d = self.hosts.add("d").up("--join", invitation)
        self.ledger.add_writer(d)
        old = [*self.members, d]
        a.wait_voters("abcd")
        revision = self.wait_writes(old)
        self.assertEqual(self.quotas(old), [QUOTA] * 4)
        self.assert_kept(d, revision)
        self.wait_faults(d)

        wait_for(lambda: int(re.search(r"Restore revision (\d+)", a.run("restore", status=1))[1])
                 >= revision, "the archive", pause_max_s=1)
        for host in old:
            host.stop()
        e = self.hosts.add("e")
        e.launch("restore", shutil.copytree(a.backups, e.home / "copied"),
                 "--invitation", invitation, "--gone=a,b,c,d", "--apply").wait_ready()
        self.ledger.add_writer(e)
        for host in old:
            host.up("--join", invitation, f"--endpoints={e.url}")
        e.wait_voters("abcde")
        self.wait_writes([*old, e])
        self.assertEqual(self.quotas([*old, e]), [QUOTA] * 5)
        self.assert_kept(e, revision)
        self.assertIn("permission denied", client.read(e, identity_of(former), PREFIX).text)
        self.wait_faults(e)

    def test_members_that_disagree_on_a_setting_are_reported_and_left_alone(self):
        a, _, c = self.members
        c.stop()
        c.up(f"--quota-backend-bytes={OTHER_QUOTA}")
        before = [settings_of(host) for host in self.members]
        for host in self.members:
            self.upgrade(host)
        self.wait_faults(a, "settings-disagree")
        self.assertIn("--quota-backend-bytes", self.faults(a)["settings-disagree"])
        for host in a, c:
            host.stop()
            host.up()
        self.wait_faults(a, "settings-disagree")
        self.assertEqual(self.quotas(self.members), [QUOTA, QUOTA, OTHER_QUOTA])
        self.assertEqual([settings_of(host) for host in self.members], before)


class Backups(Case):
    def start(self, host, program):
        host.program = program
        host.up()

    def write_around_a_moment(self, host):
        """Returns a time and the store's revision then. Both releases have archived each write
        before the next one comes."""
        def archived_put():
            logs = wait_for(lambda: sorted(host.backups.glob("*.log.zst")), "a log")
            size = logs[-1].stat().st_size
            revision = self.put(host, "key")
            wait_for(lambda: logs[-1].stat().st_size > size, "a frame")
            return revision
        archived_put()
        revision = archived_put()
        second = int(time.time()) + 3
        wait_for(lambda: time.time() > second)
        archived_put()
        return time.strftime("%FT%TZ", time.gmtime(second)), revision

    def plan(self, program, host, *flags):
        said = run([program, *host.command("restore", *flags)[1:]]).stdout
        return int(re.search(r"Restore revision (\d+)", said)[1]), "recorded by release" in said

    def test_each_release_restores_the_times_of_both(self):
        old, host = releases.program("pintle"), self.hosts.add("a")
        self.start(host, old)
        wait_for(lambda: "saved scheduled backup" in host.said(), "a backup")
        before, first = self.write_around_a_moment(host)
        host.stop()
        self.start(host, PINTLE)
        after, second = self.write_around_a_moment(host)
        host.stop()
        self.assertEqual(len(list(host.backups.glob("*.log.zst"))), 1)
        self.assertEqual(self.plan(PINTLE, host, "--to-time", before), (first, True))
        self.assertEqual(self.plan(PINTLE, host, "--to-time", after), (second, False))
        self.start(host, old)
        wait_for(lambda: "saved scheduled backup" in host.said(), "a backup")
        last = self.put(host, "key")
        host.stop()
        for program in old, PINTLE:
            for flags, revision in [(["--to-time", before], first), (["--to-time", after], second),
                                    ([], last)]:
                self.assertEqual(self.plan(program, host, *flags)[0], revision, (program, flags))


if __name__ == "__main__":
    unittest.main()
