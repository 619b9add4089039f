"""Every route on every port of a node's programs answers, and none of them ends the program."""
import os
import subprocess
import tempfile
import unittest

from rigs.harness import PINTLE_KUBE, Client, Plane, Process, wait_for
from fixtures.routes import ask_every_port
from rigs.network import SERVICES, SLICES, endpoint_slice, get, service
from rigs.node_host import DEFAULT, PodCase, enter, pod, write
from rigs.starts import (KUBELET, KUBELET_PORTS, NODE_PORTS, PROXY_PORTS, SERVER_PORTS,
                         certificates_in, token_of_pod_dns, ways_to_start)

TAILS = "default/default", "default/default/main"  # the pod, and its container
LOGS = "/containerLogs/default/default/main"
CHECK_PORT = 30999


class Routes(PodCase):
    """Each kubelet has a pod, so that its routes get as far as a container."""

    def setUp(self):
        self.data = tempfile.mkdtemp(dir="/var/lib")
        self.node_flags = ["--hostname-override=node-1", "--resolv-conf=", "--eviction-hard=",
                           "--image-gc-high-threshold=100", "--read-only-port=10255"]
        self.cni_flag = f"--cni-conf-dir={os.environ['CNI_DIR']}"
        # A node refuses to start beside the sandboxes that another test has left.
        self.addCleanup(subprocess.run, [
            PINTLE_KUBE, "node", "--cleanup", "--take-over-pods", f"--data-dir={self.data}",
            self.cni_flag, *self.node_flags], check=True, capture_output=True)

    def program(self, *command):
        process = Process(command, f"{tempfile.mkdtemp(dir=self.data)}/log")
        self.addCleanup(process.stop)
        return process

    def server(self, *flags):
        server = self.program(PINTLE_KUBE, "server", f"--data-dir={self.data}", *flags)
        server.wait_said("API server is ready")
        self.api = Client(6443, None, f"{self.data}/pki/admin")
        wait_for(lambda: self.api.call("GET", f"{DEFAULT}/serviceaccounts/default")[0] == 200)
        return server

    def ask_node(self, process, known, token=None):
        self.api.ok("POST", f"{DEFAULT}/pods", pod("default"))
        self.await_ready("default")
        known = {**known, 10250: [*known[10250], LOGS], 10255: KUBELET}
        ask_every_port(process.pid, known, token, certificates_in(self.data), tails=TAILS)
        self.delete("default")

    def ask_whole_node(self, process, known):
        token = process.wait_until(lambda: token_of_pod_dns(process.pid), "pod-dns")
        process.wait_until(lambda: get(10256, "/healthz")[0] == 200, "the service proxy")
        self.ask_node(process, known, token)
        process.stop()
        self.assertNotRegex(process.log(), "a process has (ended|not stopped cleanly)")

    def test_kubelet(self):
        self.server()
        network = write(f"{os.environ['CNI_DIR']}/test.conf",
                        {"cniVersion": "1.0.0", "name": "test", "type": "loopback"})
        self.addCleanup(os.unlink, network)
        config = write(f"{self.data}/kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "authentication": {"x509": {"clientCAFile": "authority/ca.crt"}},
            "failCgroupV1": False, "failSwapOn": False})
        for way in ways_to_start("kubelet", self.data):
            kubelet = self.program(*way, f"--config={config}", *self.node_flags,
                                   f"--kubeconfig={self.data}/admin.kubeconfig")
            self.ask_node(kubelet, KUBELET_PORTS)
            kubelet.stop()

    def test_proxy(self):
        plane = self.enterContext(Plane(members=0))
        plane.api.ok("POST", "/api/v1/nodes", {"metadata": {"name": "node-1"}, "status": {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]}})
        plane.api.ok("POST", SERVICES, service(
            "web", type="LoadBalancer", externalTrafficPolicy="Local",
            healthCheckNodePort=CHECK_PORT))
        plane.api.ok("POST", SLICES, endpoint_slice("web", ["10.244.0.2"]))
        flags = [f"--kubeconfig={plane.kubeconfig}", "--conntrack-max-per-core=0"]
        for way in ways_to_start("proxy", self.data):
            proxy = self.program(*way, *flags, "--hostname-override=node-1", "--oom-score-adj=0")
            proxy.wait_said("programmed the rules")
            ask_every_port(proxy.pid, {**PROXY_PORTS, CHECK_PORT: ["/healthz"]})
            proxy.stop()

    def test_node(self):
        self.server("--expect-nodes")
        node = self.program(PINTLE_KUBE, "node", f"--data-dir={self.data}", self.cni_flag,
                            *self.node_flags)
        self.ask_whole_node(node, NODE_PORTS)

    def test_server_with_a_node(self):
        flags = [f"--node-flag={flag}" for flag in (self.cni_flag, *self.node_flags)]
        server = self.server("--node", *flags)
        self.ask_whole_node(server, SERVER_PORTS | NODE_PORTS)


if __name__ == "__main__":
    enter()
    unittest.main()
