"""The sockets of root's processes on a busy host: node/kubelet/README.md, "Port 10250"."""
import collections
import ipaddress
import re

from rigs import lan
from rigs.harness import PATIENCE_S, wait_for
from rigs.lan import DEFAULT
from rigs.workloads import Pod, policy, reaches, service, socket_in

OPERATORS_PORT = 10255
HELD = {"http": 8001, "grpc": 8002, "postStart": 8003, "preStop": 8004}  # these get no answer
TCP = 8005
# A listing misses short connections, so the kernel also counts each one that the host begins.
COUNTERS = """table ip counted {{ chain output {{ type filter hook output priority 0;
    ip daddr {pods} tcp flags syn meta skuid 0 counter comment root
    ip daddr {pods} tcp flags syn meta skuid != 0 counter comment others
}}
}}"""
Socket = collections.namedtuple("Socket", "listens address port peer peer_port user command")


def sockets(host):
    """The TCP and UDP sockets of the host's network, once for each process that has one."""
    found = []
    for line in host.sh("ss -Hanptu").splitlines():
        _, state, _, _, own, peer, *_ = line.split()
        ends = [part.strip("[]") for end in (own, peer)
                for part in re.sub(r"%[^:]*", "", end).rsplit(":", 1)]
        for pid in set(re.findall(r"pid=(\d+)", line)):
            user, _, command = host.sh(f"ps -o uid=,args= {pid}", None).strip().partition(" ")
            if user:
                found.append(Socket(state in ("LISTEN", "UNCONN"), *ends, user, command))
    return found


def is_loopback(address):
    return address != "*" and ipaddress.ip_address(address.removeprefix("::ffff:")).is_loopback


def listen(pod, port):
    server = socket_in(pod)
    server.bind(("", port))
    server.listen()
    server.settimeout(PATIENCE_S)
    return server


class RootSockets(lan.TestCase):

    def test_root_listens_on_few_ports_and_calls_no_pod(self):
        a, = self.cluster("a", pods=True, flags=f"--node-flag=--read-only-port={OPERATORS_PORT}")
        pods = wait_for(lambda: a.get("/api/v1/nodes/a")["spec"].get("podCIDR"), "the pods' range")
        a.sh(f"echo '{COUNTERS.format(pods=pods)}' | nft -f -")
        policy(a, "deny", policyTypes=["Ingress"])  # it lets only the node's own addresses in
        patient = {"periodSeconds": 1, "timeoutSeconds": 600, "failureThreshold": 1000}
        web = Pod(a, "web", node=a, container={
            "ports": [{"containerPort": 80, "hostPort": 8080}],
            "readinessProbe": {"httpGet": {"port": 80}, **patient},
            "livenessProbe": {"grpc": {"port": HELD["grpc"]}, **patient}}).running()
        service(a, "web", type="LoadBalancer", externalTrafficPolicy="Local")
        servers = {port: self.enterContext(listen(web, port)) for port in (*HELD.values(), TCP)}

        def at_web(port):
            return {"host": web.address, "port": port}

        Pod(a, "starts",
            container={"lifecycle": {"postStart": {"httpGet": at_web(HELD["postStart"])}}})
        stops = Pod(a, "stops", terminationGracePeriodSeconds=600, container={
            "readinessProbe": {"tcpSocket": at_web(TCP), **patient},
            "lifecycle": {"preStop": {"httpGet": at_web(HELD["preStop"])}}}).running()
        Pod(a, "waits", container={"startupProbe": {"httpGet": at_web(HELD["http"]), **patient}})
        a.api.ok("DELETE", stops.path)
        own_addresses = re.findall(r"inet ([\d.]+)", a.sh("ip address"))
        for server in servers.values():
            connection, (source, _) = server.accept()
            self.enterContext(connection)
            self.assertIn(source, own_addresses)
        health_port = a.get(f"{DEFAULT}/services/web")["spec"]["healthCheckNodePort"]
        wait_for(lambda: reaches(None, a.address, health_port), "the health check port")
        a.await_health()

        listed = sockets(a)
        self.assertEqual({int(each.port) for each in listed if each.user == "0" and each.listens
                          and not is_loopback(each.address)}, {10250, OPERATORS_PORT})
        to_pods = [each for each in listed if not each.listens and ipaddress.ip_address(
            each.peer.removeprefix("::ffff:")) in ipaddress.ip_network(pods)
                   and each.peer not in own_addresses]
        self.assertEqual({(each.user, each.command) for each in to_pods},
                         {("65528", "pintle-kube pod-probes")})
        self.assertLessEqual(set(HELD.values()), {int(each.peer_port) for each in to_pods})
        counts = {name: int(n) for n, name in re.findall(
            r'packets (\d+) .* comment "(\w+)"', a.sh("nft list table ip counted"))}
        self.assertEqual(counts["root"], 0)
        self.assertGreater(counts["others"], len(servers))


if __name__ == "__main__":
    lan.main(pods=True)
