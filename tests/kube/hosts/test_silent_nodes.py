"""The servers' part of quick failover, and the nodes'. soak/test_quick_failover.py has the rest."""
import contextlib
import datetime
import os
import select
import socket

from rigs import lan
from rigs.harness import PATIENCE_S, wait_for, wait_to_pass
from rigs.outages import NODES, SLICES, await_cover, await_rest, metric, verdicts
from rigs.workloads import Pod, deployment, reaches, service, socket_in

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
DROPPED = 'pintle_failover_steps_total{step="drop-server"}'


def renewal():
    now = datetime.datetime.now(datetime.timezone.utc)
    return {"renewTime": now.strftime("%Y-%m-%dT%H:%M:%S.%fZ")}


def add_node(server, host, port):
    """A Node without a kubelet, at the host's address."""
    server.create(NODES, f"node-{host.name}", status={
        "addresses": [{"type": "InternalIP", "address": host.address}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}}})
    server.create(LEASES, f"node-{host.name}", spec=renewal())


def api_addresses(server):
    endpoints = server.get(f"{SLICES}/kubernetes").get("endpoints", [])
    return sorted(endpoint["addresses"][0] for endpoint in endpoints)


class SilentNodes(lan.TestCase):
    def test_a_dead_leader_is_tainted_and_leaves_the_service(self):
        hosts = self.cluster("abc")
        for host, port in zip(hosts, (6443, 10250, 10250)):  # one port is open, and two refuse
            add_node(hosts[0], host, port)
        await_cover(hosts, hosts)
        name = next(row["name"] for row in hosts[0].status()["hosts"] if row["store"] == "leader")
        dead, first, second = sorted(hosts, key=lambda host: host.name != name)
        dead.power_off()
        wait_to_pass(lambda: self.assertEqual(list(verdicts(first)), [f"node-{name}"]), "the taint")
        wait_for(lambda: metric(first, DROPPED) + metric(second, DROPPED), "the leader's step")
        wait_for(lambda: api_addresses(first) == sorted([first.address, second.address]))

        # It renews its Lease and does not answer, as behind a firewall.
        lease = f"{LEASES}/node-{name}"
        first.api.ok("PUT", lease, first.get(lease) | {"spec": renewal()})
        wait_to_pass(lambda: self.assertEqual(verdicts(first), {}), "the end of the taint")

    @lan.soak
    def test_calls_that_began_before_the_taint_reach_a_living_pod(self):
        a, _, c = nodes = self.cluster("a", "bc", pods=True)
        deployment(a, "web", 3)
        address = service(a, "web")
        for node in (a, c):
            Pod(a, f"host-{node.name}", node=node, hostNetwork=True).running()
            a.kubectl(f"label pod host-{node.name} network=host")
        of_hosts = service(a, "hosts", selector={"network": "host"})
        await_rest(a, "web", nodes)
        await_cover([a], nodes)
        wait_for(lambda: reaches(a, address) and reaches(a, of_hosts), "the Services")
        with contextlib.ExitStack() as stack:
            calls = [stack.enter_context(socket_in(a)) for _ in range(80)]
            c.cut()
            for target, share in ((address, calls[:40]), (of_hosts, calls[40:])):
                for call in share:
                    call.setblocking(False)
                    call.connect_ex((target, 80))
                self.assertLess(len(select.select([], share, [], 0.5)[1]), len(share))
            for call in calls:
                self.assertTrue(select.select([], [call], [], PATIENCE_S)[1])
                self.assertEqual(call.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), 0)


if __name__ == "__main__":
    lan.main(pods="PINTLE_SOAK" in os.environ)
