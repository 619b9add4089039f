"""Logs, exec, port forwarding and metrics of a worker behind a masquerading router."""
import hashlib
import os
import re
import subprocess
import urllib.request

from rigs import lan
from rigs.harness import PATIENCE_S, Process, free_port, upstream, wait_for
from rigs.node_host import DEFAULT, pod

ROUTER = """table ip home {
    chain out { type nat hook postrouting priority srcnat; iifname far oifname lan masquerade; }
    chain in { type filter hook forward priority 0; oifname far ct state new reject; }
}"""


def tunneled(server):
    return int(float(re.search(r"\npintle_apiserver_tunneled_nodes (\S+)",
                               server.api.ok("GET", "/metrics").decode())[1]))


class Nat(lan.TestCase):

    def setUp(self):
        super().setUp()
        self.program = upstream("kubectl")
        subprocess.run(["nft", "-f", "-"], input=ROUTER, text=True, check=True)
        self.addCleanup(subprocess.run, ["nft", "delete", "table", "ip", "home"], check=True)

    def words(self, server, *words):
        return [self.program, f"--kubeconfig={server.disk}/admin.kubeconfig",
                f"--server=https://{server.address}:6443", f"--cache-dir={self.folder}/cache",
                *words]

    def kubectl(self, server, *words, data=b""):
        done = subprocess.run(self.words(server, *words), input=data, capture_output=True,
                              timeout=PATIENCE_S, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def start(self, server, worker, flags=""):
        worker.up(f"{server.invite()} {flags}")
        manifest = pod(worker.name, "echo hello; mkdir /w; echo page >/w/index.html; httpd -h /w",
                       nodeName=worker.name, hostNetwork=False)
        server.create(f"{DEFAULT}/pods", worker.name, spec=manifest["spec"])
        wait_for(lambda: worker.name in server.ready(f"{DEFAULT}/pods"), pause_max_s=0.5)

    def await_logs(self, server, name):
        wait_for(lambda: self.kubectl(server, "logs", name) == b"hello\n", despite=AssertionError,
                 pause_max_s=1)

    def test_every_call_of_a_kubelet_goes_through(self):
        a, w = lan.at_once(lan.Host.power_on,
                           [self.make_host("a"), self.make_host("w", bridge="far", pods=True)])
        a.up()
        self.start(a, w)
        a.sh(f"! timeout 5 bash -c ': </dev/tcp/{w.address}/10250'")
        self.await_logs(a, "w")
        self.assertEqual(tunneled(a), 1)

        data = os.urandom(8 << 20)
        self.assertEqual(self.kubectl(a, "exec", "-i", "w", "--", "sh", "-c", "sleep 1; md5sum",
                                      data=data).split()[0].decode(), hashlib.md5(data).hexdigest())
        self.assertEqual(len(self.kubectl(a, "exec", "w", "--", "head", "-c8000000", "/dev/zero")),
                         8000000)
        self.assertEqual(set(lan.at_once(lambda _: a.api.ok("GET", f"{DEFAULT}/pods/w/log"),
                                         range(20))), {b"hello\n"})
        self.assertEqual(a.api.ok("GET", "/api/v1/nodes/w/proxy/healthz"), b"ok")
        port = free_port()
        forwarder = Process(self.words(a, "port-forward", "w", f"{port}:80"), f"{self.folder}/log")
        self.addCleanup(forwarder.kill)
        forwarder.wait_said("Forwarding from")
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=PATIENCE_S) as page:
            self.assertEqual(page.read(), b"page\n")
        wait_for(lambda: a.get("/apis/metrics.k8s.io/v1beta1/nodes/w"), "metrics", pause_max_s=1)

    @lan.soak
    def test_tunnels_follow_servers_and_only_nodes_in_need_have_them(self):
        a, b = self.cluster("ab")
        w, near = self.host("w", bridge="far", pods=True), self.host("near", pods=True)
        self.start(a, w)
        self.start(a, near)
        c = self.host("c")
        c.up(a.invite("--server"))
        for server in a, b, c:
            self.await_logs(server, "w")
            self.await_logs(server, "near")
            self.assertEqual(tunneled(server), 1)
        b.systemctl("restart")
        self.await_logs(b, "w")
        w.systemctl("restart")
        near.block(a, port=10250)
        near.up("--node-flag=--always-tunnel")
        for name in "w", "near":
            self.await_logs(a, name)
        a.kube("remove w")
        wait_for(lambda: [tunneled(server) for server in (a, b, c)] == [1] * 3, pause_max_s=1)


if __name__ == "__main__":
    lan.main(pods=True)
