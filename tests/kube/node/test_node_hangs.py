"""A kubelet beside what pods and drivers do to its folders: hung mounts, modes and slow answers."""
import os
import threading
import unittest

from rigs.csi_driver import NAME, Driver
from rigs.harness import Client, wait_for
from rigs.hung import count_threads, hanging
from rigs.node_host import DEFAULT, ROOT_DIR, KubeletCase, enter, pod, write

LIMITED = {"disk": {"emptyDir": {"sizeLimit": "1Mi"}},
           "memory": {"emptyDir": {"sizeLimit": "1Mi", "medium": "Memory"}}}


def folder(uid, name, kind="empty-dir"):
    return f"{ROOT_DIR}/pods/{uid}/volumes/kubernetes.io~{kind}/{name}"


class Hangs(KubeletCase):
    CONFIG = {"volumeStatsAggPeriod": "1h"}

    def hung_threads(self):
        return count_threads(self.kubelet.popen.pid)

    def usage(self, name):
        found, = (row for row in self.node.ok("GET", "/stats/summary")["pods"]
                  if row["podRef"]["name"] == name)
        return {row["name"]: row["usedBytes"] for row in found["volume"]}

    def post(self, path, name, **content):
        self.api.ok("POST", path, {"metadata": {"name": name}, **content})
        self.addCleanup(self.api.call, "DELETE", f"{path}/{name}")

    def driver(self):
        self.post("/apis/storage.k8s.io/v1/csidrivers", NAME, spec={
            "attachRequired": False, "volumeLifecycleModes": ["Persistent", "Ephemeral"]})
        driver = Driver(os.path.dirname(write("/var/lib/driver/file", "")))
        self.addCleanup(driver.stop)
        return driver

    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_covered_empty_dirs_are_left_alone_and_other_limits_hold(self):
        uid = self.start(pod("bucket", "echo text >/memory/file", LIMITED))
        wait_for(lambda: self.usage("bucket")["memory"] > 0, "the file to count")
        with hanging(folder(uid, "disk")), hanging(folder(uid, "memory")):
            self.restart()
            self.create(pod("filler", "dd if=/dev/zero of=/disk/big bs=1M count=2", LIMITED))
            self.await_event("filler", "exceeds the limit")
            self.assertFalse(self.usage("bucket").keys() & LIMITED.keys())
            self.assertEqual(self.hung_threads(), 0)

    def test_a_covered_projection_holds_up_no_other_pod(self):
        self.post(f"{DEFAULT}/configmaps", "words", data={"a": "old"})
        volumes = {"v": {"configMap": {"name": "words"}}}
        with hanging(folder(self.start(pod("covered", volumes=volumes)), "v", "configmap")):
            self.api.ok("PATCH", f"{DEFAULT}/configmaps/words", {"data": {"a": "new"}})
            wait_for(self.hung_threads, "the update to hang")
            self.start(pod("beside", volumes=volumes))
        wait_for(lambda: self.shell("covered", "cat /v/a") == "new", "the update to be repeated")

    def test_a_covered_file_of_variables_holds_up_no_other_pod(self):
        source = {"fileKeyRef": {"volumeName": "disk", "path": "sub/env", "key": "A"}}
        first, = pod("", "mkdir /disk/sub; until [ -e /disk/go ]; do sleep 0.1; done; exit",
                     LIMITED)["spec"]["containers"]
        path = folder(self.create(pod(
            "reader", volumes=LIMITED, container={"env": [{"name": "A", "valueFrom": source}]},
            initContainers=[{**first, "name": "first"}])), "disk")
        wait_for(lambda: os.path.exists(f"{path}/sub"), "the first container")
        with hanging(f"{path}/sub"):
            write(f"{path}/go", "")
            wait_for(self.hung_threads, "the reading to hang")
            self.start(pod("other"))

    def test_the_pods_of_a_hung_host_path_share_one_thread(self):
        os.mkdir(path := "/var/lib/share")
        with hanging(path):
            for name in "one", "two", "three":
                self.create(pod(name, volumes={
                    "v": {"hostPath": {"path": path, "type": "Directory"}}}))
                wait_for(self.hung_threads, "the first check to hang")
            self.start(pod("sound"))
            self.assertEqual(self.hung_threads(), 1)
            self.delete("three")

    def test_the_kubelet_starts_beside_a_hung_mount_of_a_driver(self):
        os.makedirs(path := f"{ROOT_DIR}/plugins/kubernetes.io/csi/{NAME}/cache")
        with hanging(path):
            self.restart()

    def test_a_hung_folder_of_logs_holds_up_only_its_reader(self):
        os.mkdir("/var/log/remote")
        write("/var/log/near", text := "line\n" * 100000)
        reader = threading.Thread(target=Client(10250).call, args=("GET", "/logs/remote/file"))
        with hanging("/var/log/remote"):
            reader.start()
            wait_for(self.hung_threads, "the reader to hang")
            self.assertEqual(self.node.ok("GET", "/logs/near"), text.encode())
        reader.join()

    def test_an_empty_dir_loses_the_mode_of_a_driver_and_keeps_that_of_its_pod(self):
        self.kubelet.stop()
        uid = self.create(pod("modes", volumes=LIMITED))
        os.makedirs(folder(uid, "disk"), 0o750)
        self.restart()
        self.await_ready("modes")
        self.assertEqual(self.shell("modes", "stat -c %a /disk; chmod 700 /disk /memory"), "777\n")
        self.restart()
        self.start(pod("later"))
        self.assertEqual(self.shell("modes", "stat -c %a /disk /memory"), "700\n700\n")

    def test_a_late_answer_of_a_driver_is_shown_and_serves_for_the_period(self):
        driver, answers = self.driver(), threading.Event()
        driver.before["NodeGetVolumeStats"] = lambda _: answers.wait()
        size, modes = {"storage": "1Gi"}, ["ReadWriteOnce"]
        self.post("/api/v1/persistentvolumes", "slow", spec={
            "capacity": size, "accessModes": modes, "csi": {"driver": NAME, "volumeHandle": "h"}})
        self.post(f"{DEFAULT}/persistentvolumeclaims", "slow", spec={
            "volumeName": "slow", "accessModes": modes, "resources": {"requests": size}})
        self.start(pod("slow", volumes={"v": {"persistentVolumeClaim": {"claimName": "slow"}}}))
        self.addCleanup(answers.set)
        self.assertNotIn("v", self.usage("slow"))
        answers.set()
        wait_for(lambda: self.usage("slow").get("v") == 30, "the answer to be shown")
        self.assertIn(b'claim="slow"', self.node.ok("GET", "/metrics"))
        self.assertEqual(len(driver.requests("NodeGetVolumeStats")), 1)


if __name__ == "__main__":
    enter()
    unittest.main()
