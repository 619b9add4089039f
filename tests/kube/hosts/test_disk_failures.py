"""`status`, `backup`, `restore` and `reset` on a host whose disk, or one of whose files, fails."""
import re

from rigs import lan
from rigs.harness import wait_for
from rigs.lan import DEFAULT, HOME
from rigs.workloads import Pod

STORE = f"{HOME}/store"
REWRITTEN = "host.json", "cluster.json", "served", "node/identity.json", "restoring"


def make_unreadable(host, name):
    """No process has memory at the address 0, so each read of this link's target gives EIO."""
    host.sh(f"ln -sf /proc/self/mem {HOME}/{name}")


def kinds(host):
    return [fault["kind"] for fault in host.find_faults()]


class Disks(lan.TestCase):

    def test_a_read_only_disk_is_named_and_so_are_the_backups_on_it(self):
        a = self.host("a").give_spare_room()
        a.up("--store-flag=--snapshot-schedule=2s")
        wait_for(lambda: "lastBackup" in a.status()["hosts"][0], "a scheduled backup")
        a.sh(f"mount --rbind {HOME} {HOME}; mount -o remount,bind,ro {HOME}")
        self.assertEqual(kinds(a), ["disk-fails"])
        self.assertIn("read-only", a.last_faults[0]["fault"])
        a.systemctl("stop")
        newest = re.search(r"scheduled backup is (\S+)\.", a.kube("backup file", 1))[1]
        a.sh(f"cp {newest} file")
        self.assertNotIn("`pintle-kube up`", a.kube("status", 1))
        fault = self.follow(a, "disk-fails", lambda _: a.sh(f"mount -o remount,bind,rw {HOME}"))
        self.assertIn(f"{HOME}/backups", fault["fix"])
        a.kube("restore file")
        a.await_health()

    def test_what_status_cannot_check_is_no_fault_and_no_success(self):
        a, = self.cluster("a")
        a.sh("cp $(command -v pintle-kube) /run/program; chmod 755 /run /run/program")
        for command in "status", "invite", "backup file", "remove b", "up --dry-run", "reset":
            said = a.sh(f"setpriv --reuid 1000 --clear-groups /run/program {command} 2>&1", 1)
            self.assertRegex(said, r"^Error: [^\n]*run the command with sudo\s*$")
        said = a.sh("strace -f -o /dev/null -e trace=fdatasync -e inject=fdatasync:error=EINVAL "
                    "pintle-kube status", 7)
        self.assertIn(f"Not checked: the disk of {STORE}: ", said)
        self.assertNotIn("No faults", said)

    def test_an_emptied_backup_directory_gets_a_backup_again(self):
        a, = self.cluster("a")
        wait_for(lambda: "lastBackup" in a.status()["hosts"][0], "a backup")
        a.sh(f"rm {HOME}/backups/*")
        wait_for(lambda: ".db.zst\n" in a.sh(f"ls {HOME}/backups"), "another backup")
        wait_for(lambda: a.status()["hosts"][0]["backups"]["snapshots"] == 1, "its report")
        self.assertIn(b"pintle_backup_local_none_usable 0", a.get("/metrics/store"))

    def test_a_stalled_disk_is_named_and_this_host_is_not_given_up(self):
        a = self.host("a")
        a.sh(f"""set -e; truncate -s 2G /run/card; mkfs.ext4 -q -E lazy_journal_init /run/card
            mount --mkdir -o loop,noinit_itable /run/card {STORE}""")
        a.up()
        a.sh(f"fsfreeze -f {STORE}")
        self.addCleanup(a.sh, f"fsfreeze -u {STORE}", None)
        a.sh("kill -STOP $(pgrep -f '^[^ ]*pintle-kube server ')")  # as when it waits for the disk
        fault = self.await_fault(a, "disk-fails")
        self.assertIn(f"{STORE} has stalled", fault["fault"])
        self.assertNotRegex(str(a.last_faults), "switch|--gone")
        a.sh(f"fsfreeze -u {STORE}")
        self.assertNotRegex(a.kube("status", 1), "switch|--gone|disk")
        a.sh("kill -CONT $(pgrep -f '^[^ ]*pintle-kube server ')")
        a.await_health()
        wait_for(lambda: not a.sh("pgrep -f '^[^ ]*pintle-kube status'", None), "the probe's end")

    def test_a_disk_that_could_not_be_checked_is_mentioned(self):
        a, = self.cluster("a")
        self.assertNotIn("cannot check a disk", a.kube("status"))
        killer = "strace -f -o /dev/null -e inject=fdatasync:signal=KILL"
        self.assertIn("cannot check a disk", a.sh(f"{killer} pintle-kube status 2>&1"))

    def test_the_disk_of_the_kubelet_counts_too(self):
        a, = self.cluster("a", pods=True)
        a.await_health()
        a.sh("mount --bind -o ro /var/lib/kubelet /var/lib/kubelet")
        fault = self.follow(a, "disk-fails", lambda _: a.sh("umount /var/lib/kubelet"))
        self.assertIn("/var/lib/kubelet is read-only", fault["fault"])


class Files(lan.TestCase):

    def test_status_names_the_file_and_lists_what_it_can(self):
        a, b, _ = self.cluster("abc")
        a.systemctl("stop")
        for name in (*REWRITTEN[:-1], "flags.yaml", "authority/ca.key", "pki/admin.crt"):
            with self.subTest(name):
                a.sh(f"touch {HOME}/served; mv {HOME}/{name} copy")
                make_unreadable(a, name)
                self.assertEqual(kinds(a), ["file-unreadable"])
                if not name.startswith(("cluster", "pki")):  # without these, it cannot call
                    wait_for(lambda: a.voters() == ["b", "c"], "the other servers")
                fault = self.follow(a, "file-unreadable", lambda _: a.sh(f"mv copy {HOME}/{name}"))
                self.assertIn(name, fault["fault"])
        self.follow(a, "host-stopped")
        b.await_health()

    def test_a_damaged_record_has_one_fix_and_the_servers_are_still_listed(self):
        a, = self.cluster("a")
        a.write("kept")
        record = f"{HOME}/cluster.json"
        # A running server soon writes the file again, so only `status` gets the damaged one.
        said = a.sh("echo { >damaged; unshare --mount sh -c "
                    f"'mount --bind damaged {record}; pintle-kube status'", 1)
        self.assertRegex(said, r"\na +server +leader ")
        a.systemctl("stop")
        a.sh(f"cp damaged {record}")
        self.assertEqual(self.follow(a, "file-unreadable")["fault"], f"{record} is damaged")
        a.await_health()
        self.assertTrue(a.has("kept"))

    def test_a_restore_replaces_it(self):
        a, = self.cluster("a", flags="--name=own")
        a.write("kept")
        a.kube("backup file")
        for name in REWRITTEN:
            with self.subTest(name):
                a.write("later")
                a.systemctl("stop")
                make_unreadable(a, name)
                self.assertRegex(a.kube("restore file"), f"Warning: .*{name}")
                a.await_health()
                self.assertEqual((a.has("kept"), a.has("later"), a.voters()),
                                 (True, False, ["own"]))
        a.write("later")
        a.systemctl("stop")
        a.sh(f"cp {HOME}/flags.yaml copy; echo '[' >>{HOME}/flags.yaml")
        self.assertRegex(a.kube("restore file", 1),
                         "(?s)Warning: .*flags.yaml.*Restored.*flags.yaml")
        self.assertIn("[", a.sh(f"cat {HOME}/flags.yaml; cp copy {HOME}/flags.yaml"))
        a.up()
        self.assertFalse(a.has("later"))
        a.systemctl("stop")
        make_unreadable(a, "authority/ca.crt")
        self.assertIn("nothing was restored", a.kube("restore file", 1))
        a.sh(f"rm {HOME}/authority/ca.crt")
        a.kube("restore file")
        a.await_health()

    def test_a_reset_removes_the_pods_without_it(self):
        a, w = self.cluster("a", "w")
        leftovers = """nft list tables | grep pintle; grep -o /var/lib/kubelet/pods /proc/mounts
            pgrep -a containerd-shim"""
        for name in "flags.yaml", "host.json", "cluster.json":
            pod = Pod(a, name.replace(".", "-"), node=w).running()
            self.assertRegex(w.sh(leftovers), "(?s)table.*kubelet.*shim")
            w.systemctl("stop")
            make_unreadable(w, name)
            if name == "flags.yaml":
                self.assertRegex(w.kube("reset"), f"(?s){name}.*out of its cluster")
            else:
                self.assertRegex(w.kube("reset", 1), f"(?s){name}.*add --force")
                self.assertIn("was not told", w.kube("reset --force"))
                a.kube("remove w")
            self.assertEqual((w.sh(leftovers, None), a.ready()), ("", []))
            self.assertIn("belongs to no cluster", w.kube("status", 1))
            a.call("DELETE", f"{DEFAULT}/pods/{pod.name}?gracePeriodSeconds=0")
            w.up(a.invite())


if __name__ == "__main__":
    lan.main(pods=True)
