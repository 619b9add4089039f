"""Every route on every port of the control plane and of DNS answers, and none ends the program.

The commands that need root are in test_node_routes.py and test_up_routes.py.
"""
import pathlib
import unittest

import grpc

from rigs.harness import PINTLE_KUBE, Plane, free_port
from fixtures import free_ports
from fixtures.routes import ask_every_method, ask_every_port, commands_in_help
from hosts import test_up_routes
from node import test_node_routes
from rigs.network import get
from rigs.starts import (API, CONTROL, PEER, PINTLE_NODE, SCHEDULER, SERVER, STORE, certificates_in,
                         ways_to_start)

# `restore` and `sandbox` start `up` and `server`, and the ports of `runtime` are containerd's.
WITHOUT_PORTS = {"invite", "credentials", "revoke", "status", "backup", "restore", "rotate",
                 "remove", "report", "reset", "runtime", "sandbox", "undelete", "envtest"}
COREFILE = """.:{} {{
    bind 127.0.0.1
    kubernetes cluster.local
    health 127.0.0.1:{}
    ready 127.0.0.1:{}
    prometheus 127.0.0.1:{}
}}
"""


class Routes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(Plane())

    def start(self, *command):
        process = self.plane.run(command)
        self.addCleanup(process.stop)
        return process

    def test_each_command_that_listens_has_a_test(self):
        names = dir(Routes) + dir(test_node_routes.Routes) + dir(test_up_routes.Routes)
        tests = {name[5:].replace("_", "-") for name in names if name.startswith("test_")}
        self.assertEqual(commands_in_help(PINTLE_KUBE) - tests, WITHOUT_PORTS)
        self.assertEqual(commands_in_help(PINTLE_NODE) - tests, set())
        self.assertIn("kubelet", commands_in_help(PINTLE_NODE))

    def test_apiserver(self):
        _, link = ways_to_start("apiserver", self.plane.dir)
        linked, client = self.plane.start_apiserver(command=link)
        self.addCleanup(linked.stop)
        for process, api in (self.plane.server, self.plane.api), (linked, client):
            ask_every_port(process.pid, {api.port: API}, api.token)

    def ask_in_each_role(self, command, pages):
        """As the leader, while it waits for that one's lease, and without an election."""
        own, link = ways_to_start(command, self.plane.dir)
        lease = f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-{command}"
        for way in own, link, [*own, "--leader-elect=false"]:
            port = free_port()
            process = self.start(*way, f"--kubeconfig={self.plane.kubeconfig}",
                                 "--bind-address=127.0.0.1", f"--secure-port={port}")
            process.wait_until(lambda: self.plane.api.call("GET", lease)[0] == 200, "a leader")
            ask_every_port(process.pid, {port: pages}, self.plane.api.token)

    def test_controller_manager(self):
        self.ask_in_each_role("controller-manager", CONTROL)

    def test_scheduler(self):
        self.ask_in_each_role("scheduler", SCHEDULER)

    def test_dns(self):
        for way in ways_to_start("dns", self.plane.dir):
            names, health, ready, metrics = ports = free_ports(4)
            corefile = pathlib.Path(self.plane.dir, f"Corefile-{names}")
            corefile.write_text(COREFILE.format(*ports), "ascii")
            dns = self.start(*way, f"--conf={corefile}", f"--kubeconfig={self.plane.kubeconfig}")
            dns.wait_until(lambda: get(ready, "/ready")[0] == 200)
            ask_every_port(dns.pid, {names: [], health: ["/health"], ready: ["/ready"],
                                     metrics: ["/metrics"]})

    def ask_server(self, *flags):
        api, store, peer, manager, scheduler = free_ports(5)
        folder = f"{self.plane.dir}/server-{api}"
        server = self.start(
            PINTLE_KUBE, "server", f"--data-dir={folder}", f"--secure-port={api}",
            f"--store-port={store}", f"--initial-cluster=default=https://127.0.0.1:{peer}",
            f"--controller-manager-port={manager}", f"--scheduler-port={scheduler}", *flags)
        server.wait_said("API server is ready")
        known = {api: SERVER, store: STORE, peer: PEER}
        if "--api-only" not in flags:
            known |= {manager: CONTROL, scheduler: SCHEDULER}
        ask_every_port(server.pid, known, certificates=certificates_in(folder))
        files = "authority/store-ca.crt", "pki/store.key", "pki/store.crt"
        ask_every_method(store, grpc.ssl_channel_credentials(
            *(pathlib.Path(folder, file).read_bytes() for file in files)))

    def test_server(self):
        self.ask_server()

    def test_server_with_only_the_api(self):
        self.ask_server("--api-only")


if __name__ == "__main__":
    unittest.main()
