"""Which writes a join may give up, which stores a restore takes, and `restore --copy`."""
import shutil
import signal
import subprocess
import unittest

from case import Case
from fixtures import Failure, wait_for
from test_restore import APPLY, set_clock

# A join parses the date of each reply, and asks again. This date is far ahead of its own clock.
KILL_AT_THE_FIRST_DATE = """#include <signal.h>
long curl_getdate(const char *text, const long *now) { kill(VICTIM, SIGKILL); return 4000000000; }
"""


def stop(*hosts):
    for host in hosts:
        host.stop()


def boot(*hosts):
    for host in hosts:
        host.launch("up")
    for host in hosts:
        host.wait_ready()


class Joins(Case):
    def write(self, host, *keys):
        for key in keys:
            wait_for(lambda: self.put(host, key), despite=Failure)

    def restored_behind_its_peers(self, ahead_s=0):
        """`a` has missed a write, has restored a snapshot, and is stopped again."""
        a, b, c = self.cluster("abc")
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "snapshot")
        a.stop()
        self.write(b, "missed")
        wait_for(lambda: "missed" in c.ctl("get", "missed"))
        stop(b, c)
        set_clock(a, ahead_s)
        a.launch("restore", snapshot, "--gone=b,c", APPLY).wait_ready()
        invitation = a.invite()
        a.stop()
        return a, b, c, invitation

    def test_a_reboot_after_a_restore_costs_no_flag(self):
        a, b, c, invitation = self.restored_behind_its_peers()
        boot(b, c)
        stop(b, c)
        a.up()
        b.up("--join", invitation)
        self.assertEqual(sorted(self.ids(a)), ["a", "b"])

    def test_a_target_that_dies_while_the_clocks_are_compared_is_no_reason_to_discard(self):
        a, b, c, invitation = self.restored_behind_its_peers()
        boot(b, c)
        stop(b, c)
        a.up()
        library = self.hosts.root / "kill.so"
        subprocess.run(["cc", "-shared", "-fPIC", f"-DVICTIM={a.process.pid}", "-o", library,
                        "-xc", "-"], input=KILL_AT_THE_FIRST_DATE, text=True, check=True)
        b.environment = {"LD_PRELOAD": str(library), "ASAN_OPTIONS": "verify_asan_link_order=0"}
        self.assertNotIn("--discard", self.refuses(b, "any more", "up", "--join", invitation))
        a.process.wait_exit(good=(-signal.SIGKILL,))
        b.environment = {}
        a.up()
        b.up("--join", invitation)

    def test_writes_after_a_restore_need_discard_though_its_clock_was_ahead(self):
        a, b, c, invitation = self.restored_behind_its_peers(ahead_s=120)
        boot(b, c)
        self.write(b, "after")
        stop(b, c)
        a.up()
        history = self.history(b)
        self.refuses(b, f"or more writes.*--discard {history}", "up", "--join", invitation)
        self.assertEqual(list(self.ids(a)), ["a"])
        b.up("--join", invitation, "--discard", history)

    def test_a_survivor_that_was_ahead_is_refused_and_can_recover_instead(self):
        a, b, c = self.cluster("abc")
        a.stop()
        self.write(b, "x", "y")
        stop(b, c)
        a.launch("recover", "--gone=b,c", APPLY).wait_ready()
        self.refuses(b, "has [2-9] or more writes.*pintle recover", "up", "--join", a.invite())
        a.stop()
        b.launch("recover", "--gone=a,c", APPLY).wait_ready()
        c.up("--join", b.invite())
        self.assertEqual(self.keys(b), ["x", "y"])

    def test_an_undone_restore_gives_up_no_write_for_the_recovery_that_follows(self):
        a, b, _, _ = self.restored_behind_its_peers()
        shutil.rmtree(a.data_dir / "member")
        next(a.data_dir.glob("member.*")).rename(a.data_dir / "member")
        a.launch("recover", "--gone=b,c", APPLY).wait_ready()
        self.refuses(b, "or more writes.*--discard", "up", "--join", a.invite())

    def test_a_host_does_not_leave_a_serving_cluster(self):
        a, b, c = self.cluster("abc")
        self.wait_peers(c, "abc")
        join = "up", "--join", self.hosts.add("d").up().invite(), "--discard", self.history(c)
        c.stop()
        self.write(a, "served")
        self.refuses(c, "another cluster.*is serving", *join)
        stop(a, b)
        c.up(*join[1:])

    def test_a_store_under_repair_is_recovered_with_consent(self):
        a = self.hosts.add("a").up()
        self.put(a, "key")
        a.stop()
        (a.data_dir / "member/snap/DIVERGED").write_text("")
        self.assertIn("needs --accept-loss", a.run("recover"))
        self.refuses(a, "under repair.*add --accept-loss", "recover", APPLY)
        a.launch("recover", APPLY, "--accept-loss").wait_ready()
        self.assertEqual(self.keys(a), ["key"])

    def test_a_store_that_exceeds_its_quota_is_refused(self):
        a = self.hosts.add("a").up()
        for i in range(40):
            self.put(a, f"key{i}", "x" * 100_000)
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "snapshot")
        a.stop()
        quota = "--quota-backend-bytes=3000000"
        for words in ["recover"], ["restore", snapshot]:
            self.refuses(a, "without compression.*Add --quota-backend-bytes", *words, APPLY, quota,
                         "--compress-values=false")
        a.launch("recover", APPLY, quota).wait_ready()
        self.put(a, "more")

    def test_a_copy_runs_beside_its_original_and_shares_only_the_data(self):
        a, b = self.cluster("ab")
        shop = self.application(a, "shop", "--prefix=/shop/")
        self.put(a, "key")
        a.ctl("snapshot", "save", snapshot := self.hosts.root / "snapshot")
        wait_for(lambda: list(a.backups.glob("*.db.zst")), "the first backup")
        roles, words = a.ctl("role", "list").split(), ("restore", snapshot, "--copy", APPLY)
        b.stop()
        self.refuses(b, "never replaces", *words)
        copy = self.hosts.add("copy")
        shutil.copytree(a.backups, folder := self.hosts.root / "backups")
        self.refuses(copy, "has backups", *words, "--snapshot-dir", folder)
        copy.launch(*words, "--invitation", a.invite()).wait_ready()
        self.assertEqual(self.keys(copy), ["key"])
        self.assertIn(shop.user, copy.ctl("user", "list").split())
        self.assertNotEqual(copy.record()["client-ca"], a.record()["client-ca"])
        notes = copy.ctl("role", "list")
        self.assertNotRegex(notes, f"pintle/(gone|gave-up|restored-from)/|{self.history(a)}")
        self.assertFalse([r for r in roles if r.startswith("pintle/ca/") and r in notes])
        self.refuses(b, "is serving", "up", "--join", copy.invite(), "--discard", self.history(a))
        self.put(a, "later")


if __name__ == "__main__":
    unittest.main()
