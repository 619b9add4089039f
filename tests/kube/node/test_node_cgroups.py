"""Limits as the kernel has them. tools/virtual-host runs this on cgroup v2, with either driver."""
import glob
import os
import unittest

from rigs.harness import wait_for
from rigs.node_host import CGROUP_V2 as V2
from rigs.node_host import (DEFAULT, MEMORY_CGROUPS, NODE, KubeletCase, condition, enter, pod,
                            read, run)

MIB = 1 << 20
RAM = {"ram": {"emptyDir": {"medium": "Memory"}}}


def groups_of(uid, controller="memory"):
    top = "/sys/fs/cgroup" if V2 else f"/sys/fs/cgroup/{controller}"
    return glob.glob(f"{top}/kubepods*/**/*pod{uid.replace('-', '?')}*", recursive=True)


def number(uid, file, container=""):
    """The first number in a file of the pod's group or of a container's; None for no limit."""
    group, = groups_of(uid, file.split(".")[0])
    path, = glob.glob(f"{group}/*{container}*/{file}" if container else f"{group}/{file}")
    word = read(path).split()[0]
    return int(word) if word.isdigit() and int(word) < 1 << 60 else None


def limits_of(uid, container=""):
    files = ("cpu.max", "memory.max") if V2 else ("cpu.cfs_quota_us", "memory.limit_in_bytes")
    return tuple(number(uid, file, container) for file in files)


def resources(cpu, memory):
    limits = {"cpu": cpu, "memory": memory}
    return {"resources": {"limits": limits, "requests": dict(limits)}}


def sized(milli, mib):
    return resources(f"{milli}m", f"{mib}Mi")


def fill(mib):
    return f"fallocate -l {mib * MIB} /ram/file"


class Cgroups(KubeletCase):
    CONFIG = {"podPidsLimit": 200}

    def status(self, name):
        return self.get(name)["status"].get("containerStatuses", [{}])[0]

    def assert_limits(self, name, uid, expected):
        if os.path.isdir("/run/systemd/system"):
            run("systemctl", "daemon-reload")  # systemd then writes the limits that it knows
        container = self.status(name)["containerID"].split("/")[-1]
        self.assertEqual([limits_of(uid), limits_of(uid, container)], [expected] * 2)
        self.assertEqual(number(uid, "pids.max"), 200)

    def resize(self, name, spec):
        self.api.ok("PATCH", f"{DEFAULT}/pods/{name}/resize", {"spec": spec},
                    {"Content-Type": "application/strategic-merge-patch+json"})

    def await_totals(self, name, milli, mib):
        """Returns the statuses of all containers by name."""
        def settled():
            now = self.get(name)
            return (now["status"]["observedGeneration"] == now["metadata"]["generation"]
                    and now["status"]["resources"] == sized(milli, mib)["resources"]
                    and condition(now, "Ready") == "True"
                    and not condition(now, "PodResizeInProgress") and now["status"])
        status = wait_for(settled, "the new size")
        return {row["name"]: row
                for row in status["containerStatuses"] + status.get("initContainerStatuses", [])}

    def assert_size(self, uid, milli, mib, container=""):
        shares = milli * 1024 // 1000
        self.assertEqual(limits_of(uid, container), (milli * 100, mib * MIB))
        if not V2:
            self.assertEqual(number(uid, "cpu.shares", container), shares)
        elif not container:  # runtimes differ in how they turn shares into a weight
            self.assertEqual(number(uid, "cpu.weight"), 1 + (shares - 2) * 9999 // 262142)

    def test_each_class_has_its_limits_until_the_pod_is_gone(self):
        burstable = resources("800m", "64Mi")
        burstable["resources"]["requests"]["cpu"] = "250m"
        for name, container, limits, shares, weight in [
                ("guaranteed", resources("500m", "64Mi"), (50000, 64 * MIB), 512, 20),
                ("burstable", burstable, (80000, 64 * MIB), 256, 10),
                ("besteffort", {}, (None, None), 2, 1)]:
            with self.subTest(name):
                uid = self.start(pod(name, container=container))
                self.assert_limits(name, uid, limits)
                self.assertEqual(number(uid, "cpu.weight" if V2 else "cpu.shares"),
                                 weight if V2 else shares)
                self.assertEqual(name in groups_of(uid)[0], name != "guaranteed")
                self.delete(name)
                wait_for(lambda: not groups_of(uid), "the pod's group to go")

    def test_a_resize_after_a_restart_of_the_kubelet(self):
        uid = self.start(pod("sized", container=resources("500m", "64Mi")))
        self.restart()
        for milli, mib in (700, 96), (400, 48):
            size, expected = resources(f"{milli}m", f"{mib}Mi"), (milli * 100, mib * MIB)
            self.resize("sized", {"containers": [{"name": "main", **size}]})
            wait_for(lambda: self.status("sized")["resources"] == size["resources"]
                     and limits_of(uid) == expected, "the new size")
            self.assert_limits("sized", uid, expected)
        self.assertEqual(self.status("sized")["restartCount"], 0)

    def test_containers_are_resized_by_their_own_policies(self):
        manifest = pod("three", container=sized(250, 32))
        main, = manifest["spec"]["containers"]
        by_cpu, by_memory = (
            {**main, "name": name,
             "resizePolicy": [{"resourceName": name, "restartPolicy": "RestartContainer"}]}
            for name in ("cpu", "memory"))
        manifest["spec"].update(containers=[main, by_cpu],
                                initContainers=[{**by_memory, "restartPolicy": "Always"}])
        uid = self.start(manifest)
        steps = (300, 32, [0, 1, 0]), (300, 24, [0, 1, 1]), (200, 48, [0, 2, 2])
        for milli, mib, restarts in steps:
            sizes = [{"name": name, **sized(milli, mib)} for name in ("main", "cpu", "memory")]
            self.resize("three", {"containers": sizes[:2], "initContainers": sizes[2:]})
            statuses = self.await_totals("three", 3 * milli, 3 * mib)
            self.assertEqual([statuses[row["name"]]["restartCount"] for row in sizes], restarts)
            self.assert_size(uid, 3 * milli, 3 * mib)
            for status in statuses.values():
                self.assert_size(uid, milli, mib, status["containerID"].split("/")[-1])

    def test_a_container_follows_the_limits_of_its_pod(self):
        uid = self.start(pod("whole", **sized(500, 64)))
        for milli, mib, unseen in (700, 48, False), (400, 96, False), (600, 128, True):
            if unseen:
                self.kubelet.stop()
            self.resize("whole", sized(milli, mib))
            if unseen:
                self.restart()
            self.assertEqual(self.await_totals("whole", milli, mib)["main"]["restartCount"], 0)
            self.assert_size(uid, milli, mib)
            self.assert_limits("whole", uid, (milli * 100, mib * MIB))

    def test_a_limit_below_the_usage_waits_and_kills_nothing(self):
        uid = self.start(pod("full", volumes=RAM, container=sized(900, 96)))
        self.shell("full", fill(60))
        self.resize("full", {"containers": [{"name": "main", **sized(900, 32)}]})
        wait_for(lambda: "below current usage" in str(self.get("full")["status"]["conditions"]))
        self.assert_limits("full", uid, (90000, 96 * MIB))
        self.shell("full", "rm /ram/file")
        self.assertEqual(self.await_totals("full", 900, 32)["main"]["restartCount"], 0)
        self.assert_limits("full", uid, (90000, 32 * MIB))

    def assert_only_the_hog_is_evicted(self):
        wait_for(lambda: self.get("hog")["status"]["phase"] == "Failed", "the eviction")
        status = self.get("hog")["status"]
        self.assertEqual(status["reason"], "Evicted")
        self.assertIn("low on resource: memory", status["message"])
        wait_for(lambda: condition(self.api.ok("GET", NODE), "MemoryPressure") == "True")
        self.assertEqual(condition(self.get("modest"), "Ready"), "True")
        self.assertEqual([self.status(name)["restartCount"] for name in ("modest", "hog")], [0, 0])

    def start_two_pods(self):
        """Returns the statistics of the node's memory."""
        self.addCleanup(self.restart)
        self.start(pod("modest"))
        self.start(pod("hog", volumes=RAM))
        return self.node.ok("GET", "/stats/summary")["node"]["memory"]

    def test_a_node_that_is_short_of_memory_evicts_the_largest_user(self):
        available = self.start_two_pods()["availableBytes"]
        self.restart(evictionHard={"memory.available": str(available - 200 * MIB)})
        wait_for(lambda: "done" in self.shell("hog", "echo done"), "the kubelet to know the pod")
        self.assertEqual(condition(self.api.ok("GET", NODE), "MemoryPressure"), "False")
        # Only the file and the anonymous memory together reach the threshold.
        self.shell("hog", f"{fill(150)}; (dd if=/dev/zero bs=150M | sleep 9999) >/dev/null 2>&1 &")
        self.assert_only_the_hog_is_evicted()

    def test_a_larger_reservation_evicts_before_it_limits(self):
        self.start_two_pods()
        self.shell("hog", fill(150))
        capacity = int(read("/proc/meminfo").split()[1]) * 1024
        self.restart(kubeReserved={"memory": str(capacity - 100 * MIB)},
                     evictionHard={"memory.available": "10Mi"})
        self.assert_only_the_hog_is_evicted()
        limit, = glob.glob(f"{MEMORY_CGROUPS}/kubepods*/memory.{'max' if V2 else 'limit_in_bytes'}")
        wait_for(lambda: int(read(limit)) == 100 * MIB, "the limit of all pods")

    def test_a_container_over_its_memory_is_killed(self):
        self.create(pod("greedy", "sleep 1; exec dd if=/dev/zero of=/dev/null bs=100M count=1",
                        container=resources("900m", "32Mi"), restartPolicy="Never"))
        ended = wait_for(lambda: self.status("greedy").get("state", {}).get("terminated"))
        self.assertEqual((ended["exitCode"], ended["reason"]), (137, "OOMKilled"))

    def test_statistics_count_what_a_pod_uses(self):
        self.start(pod("user", volumes=RAM))
        self.shell("user", "dd if=/dev/zero of=/ram/file bs=1M count=20")
        summary = self.node.ok("GET", "/stats/summary")
        used, = (row for row in summary["pods"] if row["podRef"]["name"] == "user")
        for level in used["containers"][0], used, summary["node"]:
            self.assertGreaterEqual(level["memory"]["workingSetBytes"], 20 * MIB)
            self.assertGreater(level["cpu"]["usageCoreNanoSeconds"], 0)
        self.assertLess(used["memory"]["workingSetBytes"], 40 * MIB)


if __name__ == "__main__":
    enter()
    unittest.main()
