"""Power cuts that lose unsynced writes, at chosen moments. ../cuts/run draws its moments."""
import sys

from rigs import lan
from rigs.csi_driver import NAME as DRIVER
from rigs.harness import HERE, wait_for
from rigs.workloads import Pod

FOLDERS = "/var/lib", "/var/log", "/etc", "/usr/local"
START_DRIVER = f"""mkdir -p /run/volume; rm -f /var/lib/kubelet/plugins_registry/*
PYTHONPATH={HERE} setsid -f {sys.executable} -Bc '
import os, signal
from rigs.csi_driver import Driver
driver = Driver("/run/volume")
driver.before["NodeUnpublishVolume"] = lambda _: os.makedirs("/run/unpublished", exist_ok=True)
signal.pause()' >>unit.log 2>&1"""


class Rig(lan.TestCase):

    def test_a_cut_loses_exactly_what_was_not_synced(self):
        a = self.host("a", pods=True, registry=False, disk_mb=64)
        for commits_journal, left in (False, "missing"), (True, ""):
            boot = a.sh("cat /proc/sys/kernel/random/boot_id")
            a.sh(f"""set -e; mount -o remount,commit=600 disk
                for f in {' '.join(FOLDERS)}; do echo {boot.strip()} >$f/kept; sync $f/kept; done
                for f in {' '.join(FOLDERS)}; do echo text >$f/lost; done""")
            a.power_cut(commits_journal)
            a.power_on()
            for folder in FOLDERS:
                self.assertEqual(a.sh(f"cat {folder}/kept"), boot)
                self.assertEqual(a.sh(f"cat {folder}/lost || printf missing"), left)
            self.assertNotEqual(a.sh("cat /proc/sys/kernel/random/boot_id"), boot)


class Server(lan.TestCase):

    def join_across_a_cut(self, before_cut="true"):
        a, = self.cluster("a")
        b = self.host("b", pods=True, registry=False, disk_mb=512)
        # Short answers pass, so b is let in and makes its log, but the leader's entries do not.
        b.sh("nft 'table ip narrow { chain input { type filter hook input priority 0; "
             "meta l4proto tcp ct original proto-dst 2380 ct bytes > 9000 drop; }; }'")
        line = f"up --node=false {a.invite('--server')}"
        b.sh(f"setsid -f pintle-kube {line} >>unit.log 2>&1")
        wait_for(lambda: "no contact with a leader" in b.log(), "b's member to run")
        b.sh(before_cut)
        b.power_cut()
        a.write("later")
        b.power_on().kube(line)
        self.assertTrue(b.has("later"))
        return b

    def test_a_join_goes_on_with_an_empty_log(self):
        self.assertIn("waiting for its leader", self.join_across_a_cut().log())

    def test_a_join_goes_on_with_a_store_that_has_no_log_yet(self):
        self.join_across_a_cut(f"rm -r {lan.HOME}/store/member/wal")


class Node(lan.TestCase):

    def test_a_driver_is_told_to_delete_a_volume_that_was_made_just_before_a_cut(self):
        a, b = self.cluster("a", "b", disk_mb=512)
        a.create("/apis/storage.k8s.io/v1/csidrivers", DRIVER,
                 spec={"attachRequired": False, "volumeLifecycleModes": ["Ephemeral"]})
        b.sh(START_DRIVER)
        pod = Pod(a, "user", hostNetwork=True, volumes=[{"name": "v", "csi": {"driver": DRIVER}}],
                  container={"volumeMounts": [{"name": "v", "mountPath": "/v"}],
                             "imagePullPolicy": "Never"})  # a pull would sync the disk
        wait_for(lambda: "~csi/v/mount" in b.sh("cat /proc/mounts"), "the volume")
        b.power_cut()
        a.api.ok("DELETE", pod.path)
        b.power_on().sh(START_DRIVER)
        wait_for(lambda: not b.sh("ls /var/lib/kubelet/pods"), "the pod to go", pause_max_s=0.5)
        b.sh("test -e /run/unpublished")

    def test_a_log_that_was_compressed_just_before_a_cut_is_whole(self):
        a, = self.cluster("a", pods=True, disk_mb=512,
                          flags="--node-flag=--container-log-max-size=1Ki")
        Pod(a, "talker", "while seq 500; do sleep 1; done").running()
        path = wait_for(lambda: a.sh("find /var/log/pods -name '*.gz'").split(), pause_max_s=0.5)[0]
        text = a.sh(f"systemctl disable {lan.UNIT}; zcat {path}")
        a.power_cut()
        self.assertEqual(a.power_on().sh(f"zcat {path}"), text)


if __name__ == "__main__":
    lan.main(pods=True)
