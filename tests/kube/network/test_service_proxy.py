"""The service proxy against the kernel. PINTLE_KILLS sets the number of kills."""

import concurrent.futures
import contextlib
import json
import os
import random
import socket
import socketserver
import subprocess
import sys
import threading
import time
import unittest

from rigs.harness import HERE, PINTLE_KUBE, SKIPPED, Plane, isolate, wait_for
from rigs.network import NODE_IP, SERVICES, SLICES, endpoint_slice, get, make_routes, service

KILLS = int(os.environ.get("PINTLE_KILLS", "5"))
HEAD = "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n"
PODS = [f"10.244.0.{i}" for i in range(2, 22)]
MERGE = {"Content-Type": "application/merge-patch+json"}


class Pod(socketserver.BaseRequestHandler):
    """Answers each byte with the address at which it was reached."""

    def handle(self):
        with contextlib.suppress(OSError):
            while self.request.recv(1):
                self.request.sendall(self.request.getsockname()[0].encode())


def reach(address, seconds=0.3):
    """The pod that answers at a Service's address, or None."""
    with contextlib.suppress(OSError), socket.create_connection((address, 80), seconds) as client:
        client.sendall(b"?")
        return client.recv(99).decode()


def nft(command):
    return subprocess.run(["nft", command], check=True, capture_output=True, text=True).stdout


def rules():
    """Our IPv4 table in a form that does not depend on the order of its changes."""
    text = nft("list table ip pintle-proxy").partition("\n")[2]
    parts = [part.replace(",", " ").split() for part in text.split("\n\t}\n")[:-1]]
    return sorted(part if part[0] == "chain" else sorted(part) for part in parts)


class ServiceProxy(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        make_routes()
        pods = cls.enterClassContext(socketserver.ThreadingTCPServer(("", 8080), Pod))
        pods.daemon_threads = True
        threading.Thread(target=pods.serve_forever, daemon=True).start()
        cls.addClassCleanup(pods.shutdown)
        cls.plane = cls.enterClassContext(Plane(members=0))
        cls.api = cls.plane.api
        status = {"addresses": [{"type": "InternalIP", "address": NODE_IP}]}
        cls.api.ok("POST", "/api/v1/nodes", {"metadata": {"name": "node-1"}, "status": status})
        cls.config = f"{cls.plane.dir}/proxy.yaml"

    def configure(self, text):
        with open(self.config, "w", encoding="utf-8-sig", newline="\r\n") as file:
            file.write(
                text
                + "\nconntrack: {maxPerCore: 0}\noomScoreAdj: 0\n"
                f"clientConnection: {{kubeconfig: {self.plane.kubeconfig}}}\n"
            )
        return [PINTLE_KUBE, "proxy", "--config", self.config, "--hostname-override=Node-1"]

    def start(self, text="clusterCIDR: 10.244.0.0/16", flags=()):
        proxy = self.plane.run([*self.configure(HEAD + text), *flags])
        self.addCleanup(proxy.stop)
        wait_for(lambda: proxy.check_alive() or "programmed the rules" in proxy.log())
        return proxy

    def add(self, name, pods, **spec):
        self.api.ok("POST", SLICES, endpoint_slice(name, pods))
        self.addCleanup(self.api.call, "DELETE", f"{SERVICES}/{name}")
        return self.api.ok("POST", SERVICES, service(name, **spec))["spec"]["clusterIP"]

    def test_kills_break_no_connection_and_keep_affinity(self):
        address, sticky = self.add("web", PODS), self.add(
            "sticky", PODS, sessionAffinity="ClientIP"
        )
        proxy, ended, rng = self.start(), threading.Event(), random.Random(1)
        chosen = reach(sticky, 60)
        self.assertIn(chosen, PODS)

        def use():
            count = 0
            with socket.create_connection((address, 80), 60) as held:
                while not ended.wait(0.005):
                    held.sendall(b"?")
                    self.assertIn(held.recv(99).decode(), PODS)
                    self.assertIn(reach(address, 60), PODS)
                    count += 1
            return count

        with concurrent.futures.ThreadPoolExecutor() as pool:
            client = pool.submit(use)
            try:
                for turn in range(KILLS):
                    pods = rng.sample(PODS, rng.randint(1, len(PODS)))
                    self.api.ok("PUT", f"{SLICES}/web", endpoint_slice("web", pods))
                    time.sleep(rng.uniform(0, 0.1 if turn % 2 else 0.01))
                    proxy.kill()
                    before = proxy.log().count("programmed")
                    proxy.start()
                    if turn % 2:  # the next kill hits a change; the others hit the start
                        wait_for(lambda: proxy.log().count("programmed") > before)
                self.api.ok("PUT", f"{SLICES}/web", endpoint_slice("web", PODS[:1]))
                wait_for(lambda: all(reach(address) == PODS[0] for _ in range(30)))
                wait_for(lambda: get(10256, "/livez")[0])
            finally:
                ended.set()
            print(f"{KILLS} kills, {client.result()} new connections, none broken")
        self.assertEqual(reach(sticky, 60), chosen)

    def test_no_udp_flow_outlives_its_rule(self):
        sink, source = (self.enterContext(socket.socket(type=socket.SOCK_DGRAM)) for _ in "12")
        sink.bind((PODS[0], 8080))
        sink.setblocking(False)
        ports = [{"name": "", "port": 8080, "protocol": "UDP"}]
        address = self.add("stream", [], ports=[{"port": 80, "protocol": "UDP"}])
        self.start()

        def arrives():
            with contextlib.suppress(OSError):  # a local datagram is delivered within the call
                source.sendto(b"?", (address, 80))
                return sink.recv(9)

        def serve(pods):
            self.api.ok("PUT", f"{SLICES}/stream",
                        {**endpoint_slice("stream", pods), "ports": ports})

        for end in lambda: serve([]), lambda: self.api.ok("DELETE", f"{SERVICES}/stream"):
            serve(PODS[:1])
            wait_for(arrives)
            end()
            wait_for(lambda: not any(arrives() for _ in range(5)), "the flow to end")

    def test_damaged_rules_are_restored(self):
        address = self.add("damaged", PODS[:1])
        nft("add table ip kube-proxy")
        self.start("detectLocalMode: InterfaceNamePrefix\ndetectLocal: {interfaceNamePrefix: v}")
        self.assertNotIn("kube-proxy", nft("list tables"))
        for damage in (
            "flush ruleset",
            "flush map ip pintle-proxy served-ips",
            (
                "delete table ip pintle-proxy; add table ip pintle-proxy;"
                "add set ip pintle-proxy cluster-ips { type inet_service; }"
            ),
        ):
            nft(damage)
            wait_for(lambda: reach(address), f"the repair of: {damage}")

    def test_random_changes_end_in_the_rules_of_a_fresh_start(self):
        proxy, rng = self.start(), random.Random(2)
        for turn in range(35 + KILLS):
            name = f"random-{rng.randrange(4)}"
            kind, made = rng.choice([
                (
                    SLICES,
                    endpoint_slice(
                        name,
                        rng.sample(PODS, rng.choice([0, 1, 3, 18])),
                        rng.choice(["node-1", "node-2"]),
                    ),
                ),
                (
                    SERVICES,
                    service(
                        name,
                        type=rng.choice(["NodePort", "LoadBalancer"]),
                        externalIPs=[f"203.0.113.{rng.randrange(2)}"],
                        sessionAffinity=rng.choice(["None", "ClientIP"]),
                        externalTrafficPolicy=rng.choice(["Cluster", "Local"]),
                    ),
                ),
            ])
            self.api.call("DELETE", f"{kind}/{name}")
            self.api.ok("POST", kind, made)
        last = self.add("last", PODS[:1])
        wait_for(lambda: reach(last))
        wait_for(lambda: all(len(part) > 3 for part in rules()), "the end of empty chains")
        changed = rules()
        proxy.stop()
        self.assertNotIn("cannot program", proxy.log())
        self.assertNotIn("another program", proxy.log())
        subprocess.run([PINTLE_KUBE, "proxy", "--cleanup"], check=True, capture_output=True)
        self.assertEqual(nft("list tables"), "")
        self.start()
        self.assertEqual(changed, rules())

    def test_health_metrics_and_a_changed_file(self):
        proxy = self.start("mode: nftables\nnftables: {masqueradeAll: true, syncPeriod: 0s}")
        self.assertEqual(get(10256, "/healthz")[0], 200)
        taint = {"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}
        self.api.ok("PATCH", "/api/v1/nodes/node-1", {"spec": {"taints": [taint]}}, MERGE)
        wait_for(lambda: get(10256, "/healthz")[0] == 503)
        self.assertEqual(get(10256, "/livez")[0], 200)
        self.assertIn('kubeproxy_proxy_livez_total{code="200"} 1', get(10249, "/metrics")[1])
        config = json.loads(get(10249, "/configz")[1])["kubeproxy.config.k8s.io"]
        self.assertTrue(config["nftables"]["masqueradeAll"])
        wait_for(
            lambda: self.api.ok("GET", "/api/v1/events?fieldSelector=reason=Starting")["items"]
        )
        self.configure(HEAD)
        self.assertEqual(proxy.popen.wait(60), 1)
        proxy.kill()

    def test_a_port_can_be_given_apart_from_its_address(self):
        self.start(flags=["--healthz-bind-address=0.0.0.0", "--healthz_port=10300",
                          "--metrics-port=0"])
        self.assertEqual(get(10300, "/livez")[0], 200)
        self.assertNotIn(":10249 ", subprocess.check_output(["ss", "-Hltn"], text=True))

    def test_mistakes_are_named(self):
        for text, message in [
            ("kind: Pod", "expected a KubeProxyConfiguration"),
            (HEAD + "mode: ipvs", '"ipvs" is not supported'),
            (HEAD + "clusterCIDR: 10.0.0.0", "must be a valid CIDR"),
            (HEAD + "iptables: {syncPeriod: soon}", "iptables.syncPeriod"),
        ]:
            result = subprocess.run(self.configure(text), capture_output=True, text=True)
            self.assertEqual(result.returncode, 1)
            self.assertIn(message, result.stderr)

    def test_recorded_scenarios(self):
        names = (
            "hairpin no-endpoints node-port same-node shared-address terminating udp-flows zones"
        )
        subprocess.run(
            ["unshare", "--net", f"{HERE}/replay-network", "proxy", *names.split()], check=True
        )


if __name__ == "__main__":
    isolate()
    os.environ["PATH"] += ":/usr/sbin"
    if subprocess.run("nft list tables", shell=True).returncode:
        print("skipped: nft does not work here")
        sys.exit(SKIPPED)
    unittest.main()
