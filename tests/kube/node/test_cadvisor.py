"""The kubelet's metrics about containers, also beside those of upstream's kubelet."""
import collections
import fnmatch
import os
import re
import subprocess
import unittest

from rigs.harness import ROOT, upstream, wait_for
from rigs.node_host import CGROUP_V2, MEMORY_CGROUPS, KubeletCase, enter, pod, read

LIMITS = {"resources": {"limits": {"cpu": "500m", "memory": "32Mi"}}}
GREEDY = "dd if=/dev/zero of=/dev/null bs=100M count=1"


class Case(KubeletCase):

    def page(self, name="cadvisor"):
        """For each family, a list of labels with their value. An empty label is none."""
        families = collections.defaultdict(list)
        text = self.node.ok("GET", f"/metrics/{name}").decode()
        for family, labels, value in re.findall(r"(?m)^(\w+)(?:\{(.*)\})? (\S+)", text):
            labels = dict(re.findall(r'(\w+)="([^"]*)"', labels))
            labels = {key: text for key, text in labels.items() if text}
            self.assertNotIn(labels, [row[0] for row in families[family]], family)
            families[family].append((labels, float(value)))
        return families

    def series(self, family, name):
        return [row for row in self.page()[f"container_{family}"] if row[0].get("pod") == name]


class Page(Case):

    def test_limits_and_labels(self):
        self.start(pod("sized", container=LIMITS))
        self.start(pod("free"))
        page = self.page()
        sized, free = ({family.removeprefix("container_"): value for family in page
                        for labels, value in page[family] if labels.get("pod") == name}
                       for name in ("sized", "free"))
        expected = {"spec_cpu_quota": 50000, "spec_cpu_period": 100000, "oom_events_total": 0,
                    "spec_memory_limit_bytes": 32 << 20}
        self.assertEqual({key: sized.get(key) for key in expected}, expected)
        self.assertEqual((free["spec_memory_limit_bytes"], free.get("spec_cpu_quota")), (0, None))
        self.assertGreaterEqual(sized["last_seen"], sized["start_time_seconds"])
        self.assertGreater(sized["spec_cpu_shares"], free["spec_cpu_shares"])
        self.assertGreaterEqual(sized["threads"], 1)
        (labels, _), = self.series("memory_rss", "sized")
        self.assertEqual(set(labels), {"container", "id", "image", "name", "namespace", "pod"})
        self.assertTrue(os.path.isdir(MEMORY_CGROUPS + labels["id"]), labels)
        self.assertIn({"id": "/"}, [row[0] for row in page["container_memory_working_set_bytes"]])

    def test_an_odd_name_of_a_link_does_not_spoil_the_page(self):
        """A pod can name its links. Prometheus drops a whole page that is not UTF-8."""
        name = b'a"\\\xff'
        subprocess.run(["ip", "link", "add", name, "type", "bridge"], check=True)
        self.addCleanup(subprocess.run, ["ip", "link", "delete", name], check=True)
        page = self.node.ok("GET", "/metrics/cadvisor").decode()
        self.assertIn('interface="a\\"\\\\\ufffd"}', page)

    def test_a_kill_raises_the_series_of_the_container_that_it_ends(self):
        self.start(pod("greedy", f"until [ -e /go ]; do sleep 0.1; done; exec {GREEDY}",
                       container=LIMITS, restartPolicy="Never"))
        (labels, before), = self.series("oom_events_total", "greedy")
        self.shell("greedy", "touch /go")
        wait_for(lambda: self.get("greedy")["status"]["phase"] == "Failed", "the pod's end")
        self.assertEqual((before, self.series("oom_events_total", "greedy")), (0, [(labels, 1)]))
        self.assertEqual(self.series("memory_rss", "greedy"), [])

    def test_the_counts_of_probes_name_their_pod_and_end_with_it(self):
        uid = self.start(pod("probed", container={
            "readinessProbe": {"exec": {"command": ["true"]}, "timeoutSeconds": 30}}))
        self.assertIn({"container": "main", "namespace": "default", "pod": "probed", "pod_uid": uid,
                       "probe_type": "Readiness", "result": "successful"},
                      [row[0] for row in self.page("probes")["prober_probe_total"]])
        self.delete("probed")
        wait_for(lambda: not self.page("probes")["prober_probe_total"], "the series to end")

    @unittest.skipIf(CGROUP_V2, "a kill ends the whole container")
    def test_kills_that_a_container_survives_are_counted(self):
        self.start(pod("tough", f"{GREEDY}; {GREEDY}", container=LIMITS))
        wait_for(lambda: self.series("oom_events_total", "tough")[0][1] == 2, "two kills")


@unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
class BesideUpstream(Case):

    def shapes(self):
        """The names of the labels of each family."""
        self.start(pod("sized", "dd if=/dev/zero of=/f bs=1M count=1 conv=fsync", container=LIMITS))
        wait_for(lambda: any(row[0].get("container") for row in self.series("memory_rss", "sized")))
        page = self.page()
        self.delete("sized")
        return {family: set().union(*(row[0] for row in rows)) for family, rows in page.items()}

    def test_the_manual_lists_each_family_and_label_that_is_left_out(self):
        program, ours = upstream("kubelet"), self.shapes()
        arguments = self.kubelet.command[2:]
        self.kubelet.stop()
        type(self).kubelet = self.plane.run([program, *arguments])
        wait_for(lambda: self.node.call("GET", "/healthz")[0] == 200, despite=OSError)
        theirs = self.shapes()

        manual = read(f"{ROOT}/docs/reference/kubernetes/metrics.md")
        section = manual.split("\n### What is left out")[1].partition("\n#")[0]
        listed = re.findall(r"`([\w*]+)`", section)
        differing = {family: (ours.get(family), labels) for family, labels in theirs.items()
                     if ours.get(family) != labels
                     and not any(fnmatch.fnmatch(family, name) for name in listed)}
        self.assertFalse(differing)
        self.assertEqual(ours.keys() - theirs.keys(), set())


if __name__ == "__main__":
    enter()
    unittest.main()
