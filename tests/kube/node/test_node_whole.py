"""`server --node` and `node`: a whole Kubernetes on a host that has only containerd."""
import contextlib
import os
import socket
import subprocess
import tempfile
import threading
import unittest

from rigs.harness import PATIENCE_S, PINTLE_KUBE, Client, Process, wait_for
from rigs.node_host import DEFAULT, NODE, ROOT_DIR, PodCase, enter, pod, read, run, write


def answer_every_name(udp):
    """A name server that knows only the address 192.0.2.99. An empty datagram ends it."""
    with contextlib.suppress(OSError):
        while (packet := udp.recvfrom(512))[0]:
            question, client = packet
            name = question[12:question.index(0, 12) + 5]
            # The count of additional records is wrong, as that of some home routers.
            udp.sendto(question[:2] + bytes.fromhex("8180 0001 0001 0000 0001") + name
                       + bytes.fromhex("c00c 0001 0001 0000001e 0004 c0000263"), client)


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

    def clean_up(self, log, *flags):
        run(PINTLE_KUBE, "node", "--cleanup", f"--data-dir={self.data}", *self.node_flags, *flags)
        self.assertNotRegex(log, "a process has (ended|not stopped cleanly)")
        self.assertEqual(os.listdir(f"{ROOT_DIR}/pods") + os.listdir(os.environ["CNI_DIR"]), [])
        self.assertEqual(run("ctr", "-n", "k8s.io", "containers", "list", "-q"), "")
        self.assertNotRegex(run("nft", "list", "ruleset") + run("ip", "route"),
                            "pintle|10.244|CNI-")

    def assert_refusal(self):
        """Of the pods on the host, by a new cluster."""
        def tasks():
            return sorted(run("ctr", "-n", "k8s.io", "tasks", "list").splitlines())

        before, own = tasks(), self.data
        self.data = tempfile.mkdtemp(dir="/var/lib")
        server = self.server("--node", *(f"--node-flag={flag}" for flag in self.node_flags))
        wait_for(lambda: "--take-over-pods" in server.log() or tasks() != before)
        server.stop()
        for flags in ["--cleanup"], ["--cleanup", "--data-dir=/var/lib/absent"], []:
            result = subprocess.run(
                [PINTLE_KUBE, "node", f"--data-dir={self.data}", *self.node_flags, *flags],
                capture_output=True, text=True, timeout=PATIENCE_S)
            self.assertEqual(tasks(), before)
            self.assertNotEqual(result.returncode, 0)
            self.assertIn("--take-over-pods", result.stderr)
        self.data = own

    @unittest.skipUnless("PINTLE_SOAK" in os.environ, "set PINTLE_SOAK=1")
    def test_the_pods_of_a_stopped_kubelet_are_removed_only_on_request(self):
        hook = {"postStart": {"exec": {"command": ["touch", "/v/started"]}}}
        manifest = write(f"{self.data}/pod.json", pod(
            "foreign", "", {"v": {"hostPath": {"path": self.data}}}, container={"lifecycle": hook}))
        config = write(f"{self.data}/kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "failCgroupV1": False, "failSwapOn": False, "enableServer": False,
            "staticPodPath": manifest})
        kubelet = Process([PINTLE_KUBE, "kubelet", f"--config={config}", *self.node_flags[1:]],
                          f"{self.data}/log")
        self.addCleanup(kubelet.kill)
        wait_for(lambda: kubelet.check_alive() or os.path.exists(f"{self.data}/started"))
        kubelet.stop()
        self.assert_refusal()
        self.clean_up(kubelet.log(), "--take-over-pods")

    def test_pods_that_were_taken_over_are_the_nodes_own(self):
        flags = ["--node", *(f"--node-flag={flag}" for flag in self.node_flags)]
        server = self.server(*flags)
        self.api.ok("POST", f"{DEFAULT}/pods", pod("kept", ""))
        self.await_ready("kept")
        server.stop()
        stem = f"{self.data}/authority/ca"
        with open(f"{stem}.crt", encoding="ascii") as file:
            old = file.read()
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-nodes", "-keyout", f"{stem}.key", "-out", f"{stem}.crt", "-subj", "/CN=second")
        with open(f"{stem}.crt", "a", encoding="ascii") as file:
            file.write(old)
        for more in ["--node-flag=--take-over-pods"], []:
            os.remove(f"{self.data}/log")
            server = self.server(*flags, *more)
            wait_for(lambda log=server.log: "is registered" in log() or "no node of" in log())
            self.assertNotIn("no node of", server.log())
            server.stop()
        self.clean_up(server.log())

    def test_one_command_is_a_cluster(self):
        for line in ["netns add neighbour", "link add lan type veth peer name lan netns neighbour",
                     "address add 192.0.2.1/24 dev lan", "link set lan up",
                     "-n neighbour address add 192.0.2.2/24 dev lan",
                     "-n neighbour link set lan up"]:
            run("ip", *line.split())
        self.addCleanup(run, "ip", "link", "delete", "lan")
        self.addCleanup(Process("ip netns exec neighbour busybox httpd -f -h /var/log".split(),
                                os.devnull).kill)
        # This loads nf_conntrack, as the units do before they start a node.
        run("unshare", "--net", "nft", "add table t; add chain t c; add rule t c ct state new")
        server = self.server("--node", *(f"--node-flag={flag}" for flag in self.node_flags))
        self.serve_and_visit()
        self.assertEqual(read("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait"),
                         "3600\n")
        self.assertIn("lastUpdated", run(*"ip netns exec neighbour busybox wget -qO-".split(),
                                         "http://192.0.2.1:10256/healthz"))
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

    def link(self, name, address, mtu):
        for line in [f"link add {name} mtu {mtu} type veth peer name {name}-end",
                     f"link set {name} up", f"link set {name}-end up",
                     f"address add {address}/24 dev {name}"]:
            run("ip", *line.split())
        self.addCleanup(run, "ip", "link", "delete", name)

    def node_address(self):
        found = self.api.call("GET", NODE)[1]
        return found["kind"] == "Node" and found["status"]["addresses"][0]["address"]

    def await_lookup(self, name, server, text):
        wait_for(lambda: text in self.shell("web", f"timeout 5 nslookup -type=a {name} {server}"),
                 f"{name} from {server}")

    def test_a_host_with_two_links_a_late_network_and_other_name_servers(self):
        self.link("uplink", "192.0.2.1", 1400)
        self.link("second", "198.51.100.1", 1500)
        run(*"ip route add default via 192.0.2.254".split())
        other = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        other.bind(("0.0.0.0", 53))
        threading.Thread(target=answer_every_name, args=(other,), daemon=True).start()
        self.addCleanup(other.sendto, b"", ("127.0.0.1", 53))
        resolv = write(f"{self.data}/resolv.conf", "")
        flags = [*self.node_flags, f"--resolv-conf={resolv}", "--node-status-update-frequency=1s"]
        server = self.server("--node", *(f"--node-flag={flag}" for flag in flags))
        self.serve_and_visit()
        self.assertEqual(self.shell("web", "cat /sys/class/net/eth0/mtu"), "1350\n")  # less VXLAN
        self.api.ok("PATCH", f"{DEFAULT}/services/shop", {"spec": {
            "type": "NodePort", "ports": [{"port": 8080, "targetPort": 80, "nodePort": 30080}]}})
        self.await_answer("198.51.100.1:30080", "Welcome to nginx")
        write(resolv, "nameserver 192.0.2.1\n")
        self.await_lookup("outside.test.", "", "192.0.2.99")

        port = {"containerPort": 53, "hostPort": 53, "protocol": "UDP"}
        self.api.ok("POST", f"{DEFAULT}/pods",
                    pod("blocker", hostNetwork=False, container={"ports": [port]}))
        self.await_ready("blocker")
        for name_server in "169.254.20.10", "kube-dns.kube-system.svc.cluster.local":
            self.await_lookup("kubernetes.default.svc.cluster.local", name_server, "10.96.0.1\n")

        for line in ["address flush dev uplink", "address add 192.0.2.7/24 dev uplink",
                     "route add default via 192.0.2.254"]:
            run("ip", *line.split())
        wait_for(lambda: self.node_address() == "192.0.2.7", "the new address")
        wait_for(lambda: self.get("web")["status"]["hostIP"] == "192.0.2.7")
        server.stop()
        server = self.program("server", "--node", "--advertise-address=198.51.100.1",
                              "--bind-address=0.0.0.0", *(f"--node-flag={flag}" for flag in flags))
        wait_for(lambda: server.log().count("the node is registered") == 2)
        wait_for(lambda: self.node_address() == "198.51.100.1", "the advertised address")
        server.stop()
        self.clean_up(server.log())

    def test_a_node_joins_a_server_that_does_not_expect_it(self):
        server = self.server()
        node = self.program("node", *self.node_flags)
        # The warning ends the node's start, and takes a call with the key that is revoked next.
        for line in "the node is registered", "pods cannot reach the API":
            wait_for(lambda line=line: node.check_alive() or line in node.log(), line)
        run(PINTLE_KUBE, "revoke", "admin", f"--data-dir={self.data}")  # proxy and DNS have used it
        self.api = Client(6443, None, f"{self.data}/pki/admin")
        self.node = Client(10250, None, f"{self.data}/pki/kubelet-client")
        self.serve_and_visit()
        node.stop()
        server.stop()
        self.assert_refusal()
        self.clean_up(server.log())


if __name__ == "__main__":
    enter()
    unittest.main()
