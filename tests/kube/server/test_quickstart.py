"""When `tools/quickstart --kube` takes the host's containerd, and when it leaves it alone."""
import os
import unittest

from rigs.harness import HERE, wait_for
from rigs.node_host import enter, run, write

IMAGE = "docker.io/library/nginx:1.28"


def obstacle(image=IMAGE):
    return run(f"{HERE}/../../tools/quickstart-obstacle", os.environ["CNI_DIR"], image)


class Obstacles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        run("mount", "--bind", f"{os.environ['CNI_DIR']}/../containerd.toml",
            "/etc/containerd/config.toml")
        wait_for(lambda: obstacle() == "", "a usable containerd")

    def test_only_a_configuration_counts_as_a_network(self):
        for name in "cni.lock", "a.conf.old", "a.conf", "a.conflist", "a.json":
            path = write(f"{os.environ['CNI_DIR']}/{name}", "")
            found = obstacle()
            os.remove(path)
            self.assertEqual(found == "", name.endswith(("lock", "old")), name)

    def test_an_image_that_cannot_be_pulled(self):
        self.assertIn("cannot pull", obstacle("docker.io/library/absent:1"))

    def test_the_containers_of_another_cluster(self):
        run("ctr", "-n", "k8s.io", "containers", "create", IMAGE, "foreign")
        self.addCleanup(run, "ctr", "-n", "k8s.io", "containers", "delete", "foreign")
        self.assertIn("already has pods", obstacle())


if __name__ == "__main__":
    enter()
    unittest.main()
