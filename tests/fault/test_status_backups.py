"""`pintlectl status` shows what the backups can restore now, whatever has happened to their files.

The members are those of `pintle up`. The test has mounts of its own, and so needs root.
"""
import concurrent.futures
import datetime
import json
import os
import re
import subprocess
import sys
import time
import unittest

from rig import SKIPPED, wait_for
from test_full_disk import INSIDE

from fixtures.up import Hosts

SMALL_QUOTA = f"--quota-backend-bytes={64 << 20}"  # fits on any machine's disk
MARGIN_BYTES = 100 << 20  # a member may add a file to its write-ahead log meanwhile
WITHOUT_ROOTS_RIGHTS = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]


def status(host):
    """The host's backups and its faults. A busy machine may have a slow disk."""
    done = host.ctl("status", "-w", "json", status=None)
    report = json.loads(done)
    own, = (member for member in report["members"] if member["name"] == host.name)
    return own["backups"] or {}, [f for f in report["faults"] if f["kind"] != "slow-disk"]


def wait_backups(host, condition, what):
    """No fault may show meanwhile."""
    def look():
        backups, faults = status(host)
        assert faults == [], (what, faults)
        return backups.get("spans") and condition(backups) and backups
    return wait_for(look, what, seconds=150, pause_max_s=1)


def wait_fault(host, kind):
    return wait_for(lambda: [f for f in status(host)[1] if f["kind"] == kind], kind,
                    seconds=150, pause_max_s=1)[0]


def text_of(time_s):
    return datetime.datetime.fromtimestamp(time_s, datetime.timezone.utc).strftime("%FT%TZ")


def snapshot_of(host):
    path, = host.backups.glob("*.db.zst")
    return path


def empty(host):
    for path in host.backups.iterdir():
        path.unlink()


def cut_short(host):
    os.truncate(snapshot_of(host), snapshot_of(host).stat().st_size // 2)


def overwrite(host):
    with open(snapshot_of(host), "r+b") as file:
        file.seek(snapshot_of(host).stat().st_size // 2)
        file.write(b"damage" * 4)


def postdate(host):
    for path in list(host.backups.iterdir()):
        path.rename(path.with_name(re.sub(r"-20(\d{6}T)", r"-21\1", path.name)))


class Backups(unittest.TestCase):
    def setUp(self):
        self.hosts = self.enterContext(Hosts())

    def mount(self, folder, options):
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", options, "none", folder],
                       check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", folder], check=True)

    def start(self, name):
        host = self.hosts.add(name)
        host.prefix = WITHOUT_ROOTS_RIGHTS
        host.up(SMALL_QUOTA)
        host.ctl("put", "key", "value")
        return host

    def plan_restore(self, host, time_s, *flags, status=0):
        return host.run("restore", f"--to-time={text_of(time_s)}", *flags, status=status)

    def test_each_shown_time_is_restored_and_a_gap_is_shown(self):
        a, b, c = self.hosts.cluster("abc", SMALL_QUOTA)
        wait_backups(c, bool, "a first span")
        c.stop()
        for i in range(6):
            a.ctl("put", "missed", str(i))
            time.sleep(1)
        c.up()
        wait_for(lambda: not status(c)[1], "the cluster's health")
        spans = wait_backups(c, lambda backups: len(backups["spans"]) > 1, "a gap")["spans"]
        self.assertRegex(a.ctl("status", status=None),
                         rf"\n  c in {c.backups}: 1 snapshot, .*; revisions \d+ to \d+\n"
                         rf"(    .*\n)*    {spans[-1]['from']} to \S+, after a gap of \d+ s\n")
        for host in a, b, c:
            host.stop()
        for span in spans:
            self.assertEqual((span["from"], span["to"]),
                             (text_of(span["from_s"]), text_of(span["to_s"])))
            self.plan_restore(c, span["from_s"], "--gone=a,b")
            self.plan_restore(c, span["to_s"], "--gone=a,b")
        self.assertIn("the record has a gap there",
                      self.plan_restore(c, spans[-1]["from_s"] - 1, "--gone=a,b", status=1))

    def test_a_member_replaces_backups_that_it_cannot_use_and_has_no_fault_meanwhile(self):
        def check(name, harm):
            host = self.start(name)
            first = wait_backups(host, bool, "a backup")
            harm(host)
            new = wait_backups(
                host, lambda backups: backups["oldest_snapshot_s"] > first["newest_snapshot_s"],
                f"a new backup of {name}")
            self.assertEqual(new["snapshots"], 1, name)
            self.assertLessEqual(new["spans"][-1]["to_s"], time.time(), name)
            host.stop()
            self.plan_restore(host, new["spans"][0]["from_s"])
            self.plan_restore(host, new["spans"][-1]["to_s"])

        harms = {"emptied": empty, "cut-short": cut_short, "overwritten": overwrite,
                 "postdated": postdate, "unreadable": lambda host: snapshot_of(host).chmod(0),
                 "covered": lambda host: self.mount(host.backups, "size=256m")}
        with concurrent.futures.ThreadPoolExecutor(len(harms)) as pool:
            list(pool.map(check, harms, harms.values()))

    def test_backups_under_a_read_only_mount_are_a_fault_until_they_move(self):
        host = self.start("a")
        wait_backups(host, bool, "a backup")
        self.mount(host.backups, "ro")
        fault = wait_fault(host, "no-backup")
        backups, faults = status(host)
        self.assertEqual((backups["snapshots"], backups["spans"], faults), (0, [], [fault]))
        self.assertIn("`sudo pintle up --snapshot-dir DIR`", fault["fix"])
        host.stop()
        host.up(f"--snapshot-dir={host.home}/other")
        self.assertEqual(wait_backups(host, bool, "a backup")["directory"], f"{host.home}/other")

    def test_a_shortfall_ends_with_the_space_that_it_names_or_a_lower_quota(self):
        def resize(n_bytes):
            subprocess.run(["mount", "-o", f"remount,size={n_bytes}", host.home], check=True)

        host = self.hosts.add("a")
        self.mount(host.home, f"size={1 << 30},mode=700")
        host.up()
        wait_backups(host, bool, "small backups, which the disk does not cut short")
        blob = host.home / "blob"
        for _ in range(35):
            blob.write_bytes(os.urandom(1_000_000))
            with open(blob, "rb") as value:
                host.ctl("put", "blob", stdin=value)
        fault = wait_fault(host, "backup-space")
        self.assertRegex(fault["title"], r"^a lacks 3\.\d GB of disk space for its backups and")
        self.assertIn("`sudo pintle up --quota-backend-bytes N`", fault["fix"])
        enough = (1 << 30) + status(host)[0]["missing_bytes"]
        resize(enough - MARGIN_BYTES)
        wait_for(lambda: 0 < status(host)[0]["missing_bytes"] < 2 * MARGIN_BYTES, "less shortfall")
        resize(enough + MARGIN_BYTES)
        wait_for(lambda: not status(host)[1], "enough space")
        resize(1 << 30)
        wait_fault(host, "backup-space")
        host.stop()
        host.up(f"--quota-backend-bytes={128 << 20}")
        wait_backups(host, bool, "a report")


if __name__ == "__main__":
    if INSIDE not in os.environ:
        if subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode != 0:
            sys.exit(SKIPPED)
        os.execvpe("unshare", ["unshare", "-m", sys.executable, *sys.argv],
                   os.environ | {INSIDE: "1"})
    unittest.main()
