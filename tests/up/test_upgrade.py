#!/usr/bin/python3
"""The backups of a host of `pintle up` that is upgraded from the last release, and goes back."""
import re
import time
import unittest

from case import Case

from fixtures import PINTLE, Process, wait_for  # isort: skip (case finds these)
from fixtures.up import clean_environment, run
import releases


class Upgrade(Case):
    def start(self, host, program):
        command = [program if word == PINTLE else word for word in host.command("up")]
        host.process = Process(command, host.log_path, env=clean_environment())
        host.wait_ready()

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
