"""`server --node` and `node`: a whole Kubernetes on a host that has only containerd."""
import os
import tempfile
import unittest

from harness import PINTLE_KUBE, Client, Process, wait_for
from node_host import DEFAULT, ROOT_DIR, PodCase, enter, pod, run


class WholeCluster(PodCase):
    def setUp(self):
        self.data = tempfile.mkdtemp(dir="/var/lib")
        self.node_flags = [
            f"--cni-conf-dir={os.environ['CNI_DIR']}", "--hostname-override=node-1",
            "--resolv-conf=", "--eviction-hard=", "--node-labels=a=1,b=2"]

    def program(self, *words):
        process = Process([PINTLE_KUBE, *words, f"--data-dir={self.data}"], f"{self.data}/log")
        self.addCleanup(process.kill)
        return process

    def server(self, *flags):
        server = self.program("server", *flags)
        wait_for(lambda: server.check_alive() or "API server is ready" in server.log())
        self.api, self.node = (Client(n, None, f"{self.data}/pki/admin") for n in (6443, 10250))
        wait_for(lambda: self.api.call("GET", f"{DEFAULT}/serviceaccounts/default")[0] == 200)
        return server

    def serve_and_visit(self):
        web = pod("web", "nginx &", nodeName=None, hostNetwork=False, nodeSelector={"b": "2"})
        web["metadata"]["labels"] = {"app": "web"}
        self.api.ok("POST", f"{DEFAULT}/pods", web)
        self.api.ok("POST", f"{DEFAULT}/services", {"metadata": {"name": "shop"}, "spec": {
            "selector": {"app": "web"}, "ports": [{"port": 8080, "targetPort": 80}]}})
        self.await_ready("web")
        self.await_answer("shop:8080", "Welcome to nginx")

    def await_answer(self, address, text):
        wait_for(lambda: text in self.shell("web", f"timeout 5 wget -O- {address}"), address)

    def clean_up(self, log):
        run(PINTLE_KUBE, "node", "--cleanup", *self.node_flags)
        self.assertNotIn("the node's process has failed", log)
        self.assertEqual(os.listdir(f"{ROOT_DIR}/pods") + os.listdir(os.environ["CNI_DIR"]), [])
        self.assertEqual(run("ctr", "-n", "k8s.io", "containers", "list", "-q"), "")
        self.assertNotRegex(run("nft", "list", "tables") + run("ip", "route"), "pintle|10.244")

    def test_one_command_is_a_cluster(self):
        for line in ["netns add neighbour", "link add lan type veth peer name lan netns neighbour",
                     "address add 192.0.2.1/24 dev lan", "link set lan up",
                     "-n neighbour address add 192.0.2.2/24 dev lan",
                     "-n neighbour link set lan up"]:
            run("ip", *line.split())
        self.addCleanup(run, "ip", "link", "delete", "lan")
        self.addCleanup(Process("ip netns exec neighbour busybox httpd -f -h /var/log".split(),
                                os.devnull).kill)
        server = self.server("--node", *(f"--node-flag={flag}" for flag in self.node_flags))
        self.serve_and_visit()
        self.await_answer("192.0.2.2", "404")  # it has no route to pods
        wait_for(lambda: self.shell("web", "nc -w 5 kubernetes.default 443 -e true && echo open")
                 == "open\n", "the API's service")
        self.api.ok("POST", "/api/v1/nodes", {"metadata": {"name": "neighbour"}, "status": {
            "addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]}})
        wait_for(lambda: "10.244.1.0/24 via 192.0.2.2" in run("ip", "route"), "a route")

        server.kill()
        run("flock", "--wait", "90", ROOT_DIR, "true")  # the node ends with its server
        server.start()
        wait_for(lambda: server.log().count("the node is registered") == 2)
        self.await_answer("shop:8080", "Welcome to nginx")
        self.assertEqual(self.get("web")["status"]["containerStatuses"][0]["restartCount"], 0)
        server.stop()
        self.clean_up(server.log())

    def test_a_node_joins_a_server_that_does_not_expect_it(self):
        server = self.server()
        node = self.program("node", *self.node_flags)
        self.serve_and_visit()
        self.assertIn("pods cannot reach the API", node.log())
        node.stop()
        server.stop()
        self.clean_up(server.log())


if __name__ == "__main__":
    enter()
    unittest.main()
