"""A simulated node reports what a kubelet with containerd does."""
import subprocess
import unittest

from rigs import node_host, pod_stories, sandboxes
from rigs.harness import PINTLE_KUBE

ADDRESS = "10.244.9.1"


class SameStories(node_host.KubeletCase):
    maxDiff = None

    @classmethod
    def launch(cls, *flags, **config):
        node_host.run("ip", "address", "replace", f"{ADDRESS}/32", "dev", "lo")
        super().launch(f"--node-ip={ADDRESS}", *flags, **config)

    def test_statuses_and_events_are_equal(self):
        with subprocess.Popen([PINTLE_KUBE, "sandbox", "--nodes=1", "--", *sandboxes.HOLD],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sandbox:
            simulated = pod_stories.play(
                sandboxes.client_of(sandbox.stdout.readline().strip(), self.plane.dir))
        for name, real in pod_stories.play(self.api).items():
            with self.subTest(name):
                self.assertEqual(simulated[name], real)


if __name__ == "__main__":
    node_host.enter()
    unittest.main()
