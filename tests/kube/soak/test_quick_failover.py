"""What the quick failover does on real hosts, and what must not set it off.

bench/failover measures its times.
"""
import contextlib
import os
import pathlib
import signal
import sys
import time

from rigs import lan, outages
from rigs.harness import PINTLE_KUBE, wait_for, wait_to_pass
from rigs.node_host import DEFAULT, condition
from rigs.outages import NODES, PODS, endpoints_on, pods_of, ready_on, verdict, verdicts
from rigs.workloads import deployment, pod_spec, reaches, service
import releases

LOST_S = 30  # longer than a node may be silent before its pods are replaced
MINUTE_S = 60
APPS = "/apis/apps/v1/namespaces/default"
OPT_OUT = {"pintle/quick-failover": "false"}
# docs/kubernetes/network.md names these ports and the pod range.
FIREWALL = """nft 'table inet closed {{ chain input {{ type filter hook input priority 0
    policy drop; iif lo accept; ct state established,related accept; ip saddr 10.244.0.0/16 accept
    ip saddr {{ {servers} }} tcp dport 10250 accept; {more} }}; }}'"""
SERVER_PORTS = "tcp dport 6443 accept; ip saddr {{ {servers} }} tcp dport 2380 accept;"
LOSS = """nft 'table netdev lossy { chain in { type filter hook ingress device eth0 priority 0
    numgen random mod 100 < 20 counter drop; }; }
table inet lossy { chain out { type filter hook postrouting priority 400
    oifname eth0 numgen random mod 100 < 20 counter drop; }; }'"""


def say(text):
    print(f"{time.strftime('%T')} {text}", file=sys.stderr)


@contextlib.contextmanager
def starved(host):
    """No program of the host gets any CPU, apart from its pods. Its kernel goes on."""
    network, stopped = os.readlink(host.network), []
    try:
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                if os.readlink(process / "ns/net") == network:
                    stopped.append(os.pidfd_open(int(process.name)))
                    signal.pidfd_send_signal(stopped[-1], signal.SIGSTOP)
        yield
    finally:
        for process in stopped:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(process, signal.SIGCONT)
            os.close(process)


class Case(lan.TestCase):
    """Each of `nodes` runs one pod of the Deployment and Service `web`."""

    def start(self, servers="abc", workers="d"):
        self.begin(self.cluster(servers, workers, pods=True), len(servers))
        self.prove_detection(self.nodes[-1])
        return self.nodes

    def begin(self, hosts, n_servers):
        self.nodes, self.servers, self.first = hosts, hosts[:n_servers], hosts[0]
        deployment(self.first, "web", len(hosts))
        service(self.first, "web")

    def names(self, *without):
        return [node.name for node in self.nodes if node not in without]

    def leader(self):
        def find():
            name = next((row["name"] for row in self.first.status()["hosts"]
                         if row.get("store") == "leader"), None)
            return next((server for server in self.servers if server.name == name), None)

        return wait_for(find, "a leader", despite=AssertionError, pause_max_s=0.5)

    def await_rest(self):
        outages.await_rest(self.first, "web", self.nodes)
        outages.await_cover(self.servers, self.nodes)

    def await_replacement(self, node):
        server = self.first
        wait_to_pass(lambda: self.assertEqual(verdicts(server), {node.name: "lost"}), "the taint")

        def is_whole():
            places = endpoints_on(server, "web")
            self.assertEqual(len(places), len(self.nodes))
            self.assertNotIn(node.name, places)

        wait_to_pass(is_whole, "a replacement")
        self.assertEqual(len(pods_of(server, "web")), len(self.nodes) + 1)

    def prove_detection(self, node):
        """Both steps are taken on this cluster, and undone."""
        self.await_rest()
        say(f"{node.name} is cut off, to prove the detection")
        node.cut()
        wait_to_pass(lambda: self.assertEqual(endpoints_on(self.first, "web"), self.names(node)),
                     "an endpoint to go")
        self.assertIn(node.name, ready_on(self.first, "web"))  # so it was not upstream's step
        self.await_replacement(node)
        node.mend()
        self.await_rest()

    @contextlib.contextmanager
    def harmless(self, what, allowed=()):
        """No pod is made, and no node gets a verdict but those `allowed`."""
        say(what)
        before = {pod["metadata"]["name"] for pod in outages.items(self.first, PODS)}
        places = ready_on(self.first, "web")
        pods, nodes = (outages.History(self.servers, path) for path in (PODS, NODES))
        try:
            yield
            wait_to_pass(lambda: self.assertEqual(endpoints_on(self.first, "web"), places),
                         f"all endpoints after {what}")
            outages.await_cover(self.servers, self.nodes)
            seen = {pod["metadata"]["name"] for pod in pods.catch_up(self.first)}
            judged = {(node["metadata"]["name"], verdict(node))
                      for node in nodes.catch_up(self.first) if verdict(node)}
        finally:
            lan.at_once(outages.History.stop, [pods, nodes])
        say(f"verdicts: {judged or None}")
        self.assertEqual(seen, before, what)
        self.assertEqual(judged - set(allowed), set(), what)

    def restart(self, host, pause_s=0):
        host.systemctl("stop")
        time.sleep(pause_s)
        host.systemctl("start")
        next(server for server in self.servers if server is not host).await_heartbeat(host.name)
        wait_for(lambda: all(server.get("/readyz") for server in self.servers), "all servers")

    def close_ports(self, hosts, servers):
        addresses = ", ".join(server.address for server in servers)
        for host in hosts:
            more = SERVER_PORTS.format(servers=addresses) if host in servers else ""
            host.sh(FIREWALL.format(servers=addresses, more=more))


class Restarts(Case):

    def test_restarts_and_a_stop_of_a_minute(self):
        *_, worker = self.start()
        with self.harmless("a restart of each host's Pintle"):
            for host in self.nodes:
                self.restart(host)
        with self.harmless("a stop of a minute"):
            self.restart(worker, MINUTE_S)

    def found_released(self):
        hosts = lan.at_once(lan.Host.power_on, [
            self.make_host(name, pods=True, runtime="system") for name in "abcd"])
        for host in hosts:
            host.install(releases.program("pintle-kube"))
        hosts[0].up()
        for host in hosts[1:]:
            host.up(hosts[0].invite("" if host.name == "d" else "--server"))
        wait_for(lambda: hosts[0].ready() == list("abcd") and hosts[0].voters() == list("abc"),
                 "the cluster", despite=AssertionError, pause_max_s=0.5)
        self.begin(hosts, 3)
        return hosts

    def switch(self, host, program, pause_s=0):
        host.install(program)
        self.restart(host, pause_s)

    def test_upgrades(self):
        a, b, c, d = self.found_released()
        outages.await_rest(a, "web", self.nodes)
        with self.harmless("an upgrade of the servers"):
            for server in a, b, c:
                self.switch(server, PINTLE_KUBE)
        self.prove_detection(d)
        with self.harmless("a slow upgrade of the worker"):
            self.switch(d, PINTLE_KUBE, LOST_S)
        with self.harmless("a rollback and an upgrade of each server"):
            for server in a, b, c:
                self.switch(server, releases.program("pintle-kube"))
                self.switch(server, PINTLE_KUBE)


class RestartsBehindFirewalls(Restarts):

    def begin(self, hosts, n_servers):
        self.close_ports(hosts, hosts[:n_servers])
        self.assertTrue(reaches(hosts[0], hosts[-1].address, 10250))
        self.assertFalse(reaches(hosts[-1], hosts[0].address, 10250))
        super().begin(hosts, n_servers)


class Disturbances(Case):

    def test_changes_of_leader_and_cut_off_servers(self):
        self.start()
        with self.harmless("a leader that stops"):
            old = self.leader()
            self.restart(old, LOST_S)
            self.assertIsNot(self.leader(), old)
        with self.harmless("a leader without CPU"):
            with starved(self.leader()):
                time.sleep(LOST_S)
        with self.harmless("a leader that is cut off from the worker"):
            leader = self.leader()
            leader.block(self.nodes[-1])
            time.sleep(LOST_S)
            self.assertEqual(outages.metric(leader, 'pintle_failover_nodes{state="answering"}'), 3)
            leader.unblock()

        # Its own node is as good as dead, so its pod moves away first.
        leader = self.leader()
        self.first = next(server for server in self.servers if server is not leader)
        self.first.kubectl(f"drain {leader.name}")
        wait_to_pass(lambda: self.assertEqual(len(ready_on(self.first, "web")), 4), "the move")
        own = [(leader.name, "suspect"), (leader.name, "lost")]
        with self.harmless("a leader that is cut off from all", own):
            leader.cut()
            wait_to_pass(lambda: self.assertEqual(verdicts(self.first), dict(own)), "its taint")
            time.sleep(LOST_S / 3)
            leader.mend()
            wait_to_pass(lambda: self.assertEqual(verdicts(self.first), {}), "its return")

    def test_packet_loss(self):
        """A fifth is lost in each direction. An endpoint may go for a moment."""
        *_, worker = self.start("a", "bc")
        for host in worker, self.first:
            with self.harmless(f"packet loss at {host.name}",
                               [(name, "suspect") for name in self.names()]):
                host.sh(LOSS)
                time.sleep(MINUTE_S)
                self.assertNotIn("packets 0 ", host.sh(
                    "nft list table netdev lossy; nft list table inet lossy"))
                host.sh("nft delete table netdev lossy; nft delete table inet lossy")

    def test_a_node_without_cpu_and_a_firewall_that_closes(self):
        a, _, c = self.start("a", "bc")
        with self.harmless("a node without CPU"), starved(c):
            wait_for(lambda: condition(a.get(f"{NODES}/c"), "Ready") == "Unknown",
                     "upstream's verdict", pause_max_s=1)
        with self.harmless("a firewall that drops the probes", [("c", "suspect")]):
            a.block(c, port=10250)
            time.sleep(LOST_S)
            self.assertEqual(verdicts(a), {})
            a.unblock()


class Limits(Case):

    def workload(self, name, kind="deployments", annotations=None, on_pod=None, pod=None, **spec):
        labels = {"app": name}
        template = {"metadata": {"labels": labels, "annotations": on_pod},
                    "spec": pod_spec(**pod or {})}
        self.first.create(
            f"{APPS}/{kind}", name, metadata={"name": name, "annotations": annotations},
            spec={"selector": {"matchLabels": labels}, "template": template, **spec})
        wait_to_pass(lambda: self.assertEqual(ready_on(self.first, name), ["c"]), name)

    def test_only_pods_that_may_run_twice_are_replaced(self):
        a, _, c = self.start("a", "bc")
        a.kubectl("cordon a b")
        a.create(f"{DEFAULT}/persistentvolumeclaims", "data", spec={
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
        self.workload("claim", pod={
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]})
        self.workload("stateful", "statefulsets")
        self.workload("recreate", strategy={"type": "Recreate"})
        self.workload("no-surge", strategy={"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}})
        self.workload("opted-out", annotations=OPT_OUT)
        self.workload("pod-opted-out", on_pod=OPT_OUT)
        self.workload("scratch", pod={"volumes": [{"name": "tmp", "emptyDir": {}}]})
        service(a, "opted-out")
        wait_to_pass(lambda: self.assertEqual(endpoints_on(a, "opted-out"), ["c"]), "the endpoint")
        a.kubectl("uncordon a b")
        before = {pod["metadata"]["uid"] for pod in outages.items(a, PODS)}

        c.power_off()
        self.await_replacement(c)
        wait_to_pass(lambda: self.assertEqual(len(ready_on(a, "scratch")), 2), "a second copy")
        self.assertEqual(endpoints_on(a, "opted-out"), ["c"])  # the Service's last
        pods = outages.items(a, PODS)
        self.assertEqual(sorted(pod["metadata"]["labels"]["app"] for pod in pods
                                if pod["metadata"]["uid"] not in before), ["scratch", "web"])
        self.assertEqual(len(pods), len(before) + 2)
        self.assertFalse([pod for pod in pods if "deletionTimestamp" in pod["metadata"]])

        c.power_on()
        self.await_rest()
        wait_to_pass(lambda: self.assertEqual(len(a.ready(PODS)), len(before)), "all pods")
        self.assertEqual(len(outages.items(a, PODS)), len(before))

    def test_nothing_happens_while_over_a_third_is_silent(self):
        a, b, c = self.start("a", "bc")
        with self.harmless("a sole server that is cut off"):
            a.cut()
            time.sleep(LOST_S)
            a.mend()
        with self.harmless("two of three nodes that are cut off, and return together"):
            for node in b, c:
                node.cut()
            time.sleep(LOST_S)
            self.assertEqual(outages.metric(a, "pintle_failover_held"), 1)
            self.assertEqual(endpoints_on(a, "web"), self.names())
            for node in b, c:
                node.mend()


if __name__ == "__main__":
    lan.require_released_program()
    lan.main(pods=True)
