"""VXLAN and NetworkPolicy with real packets, between real pods with IPv4 and IPv6 addresses.

    node-1, 10.1.0.2 ── this network: router and server ── node-2, 10.2.0.2
    pods x/a, x/b, y/b                                     pod y/a

The router has no route to any pod.
"""
import contextlib
import ctypes
import glob
import itertools
import os
import re
import select
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
import unittest
import uuid

from rigs.harness import PINTLE_KUBE, Client, Process, isolate, wait_for, wait_to_pass
from rigs.node_host import ON_HOST, condition, pod, read, require_containers, run, write

RANGES = "--cluster-cidr=10.244.0.0/16,fd00:244::/56"
ROUTER = "10.1.0.1"
DNS, DNS6 = "169.254.20.10", "fd69:254:20::10"
PODS = {"x/a": 1, "x/b": 1, "y/b": 1, "y/a": 2}  # with their nodes
LIBC = ctypes.CDLL(None)
SCTP = 132
KINDS = {"TCP": (socket.SOCK_STREAM, 0), "UDP": (socket.SOCK_DGRAM, 0),
         "SCTP": (socket.SOCK_RAW, SCTP)}  # the kernel needs no SCTP to filter it
QUESTION = (bytes.fromhex("0001 0100 0001 0000 0000 0000")
            + b"\x0akubernetes\x07default\x03svc\x07cluster\x05local\0\0\1\0\1")


def ip(script):
    subprocess.run(["ip", "-batch", "-"], input=script, text=True, check=True)


def process_with(mark):
    """The first process whose command line ends with the mark."""
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            if file.read().endswith(f"#{mark}\0".encode()):
                return int(path.split("/")[2])
    return None


class Place:
    """The network of a process. It listens at the ports 80 and 81."""

    def __init__(self, pid, addresses):
        self.network, self.addresses = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY), addresses
        self.listeners = [self.socket("0.0.0.0", "SCTP")]
        for protocol, port in itertools.product(("TCP", "UDP"), (80, 81)):
            self.listeners.append(listener := self.socket("::", protocol))
            listener.bind(("::", port))
            if protocol == "TCP":
                listener.listen(1000)

    def socket(self, address, protocol):
        with open("/proc/thread-self/ns/net", "rb") as home:
            assert LIBC.setns(self.network, 0) == 0
            try:
                made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET,
                                     *KINDS[protocol])
            finally:
                assert LIBC.setns(home.fileno(), 0) == 0
        made.setblocking(False)
        return made

    def received(self):
        """The last 16 bytes of each packet since the last call."""
        for listener in self.listeners:
            with contextlib.suppress(BlockingIOError):
                while True:
                    if listener.type == socket.SOCK_STREAM:
                        listener.accept()[0].close()
                    else:
                        yield listener.recv(2000)[-16:]

    def close(self):
        for listener in self.listeners:
            listener.close()
        os.close(self.network)


class Node:
    """A host with its own containerd, behind a link of the router."""

    def __init__(self, case, number):
        self.name, self.folder, subnet = f"node-{number}", case.folder, f"10.{number}.0"
        self.subnet, self.mark, self.process = subnet, uuid.uuid4().hex, None
        script = f"ln -s $CNI_DIR /run/cni-folder; sleep 9999; : #{self.mark}"
        guest = write(f"{self.folder}/{self.name}.sh", f'exec sh -c "{script}"')
        self.host = Process([*ON_HOST, "sh", guest], f"{self.folder}/{self.name}.host")
        case.addClassCleanup(self.host.stop)

    def connect(self):
        self.pid = self.host.wait_until(lambda: process_with(self.mark))
        self.inside = ["nsenter", f"--target={self.pid}", "--net", "--mount", "--pid", "--cgroup"]
        ip(f"link add {self.name} type veth peer name uplink mtu 1400 netns {self.pid}\n"
           f"link set {self.name} mtu 1400 up\naddress add {self.subnet}.1/24 dev {self.name}")
        self.take_address(f"{self.subnet}.2")

    def take_address(self, address):
        self.shell(f"ip link set uplink up; ip address flush dev uplink; ip address add "
                   f"{address}/24 dev uplink; ip route add default via {self.subnet}.1")

    def shell(self, script):
        return run(*self.inside, "sh", "-ec", script)

    def command(self, *flags):
        return [*self.inside, PINTLE_KUBE, "node", f"--data-dir={self.folder}/worker", RANGES,
                f"--hostname-override={self.name}", "--cni-conf-dir=/run/cni-folder/",
                "--eviction-hard=", "--node-status-update-frequency=200ms", "--dns-port=10053",
                "--resolv-conf=", "--conntrack-max-per-core=0", *flags]

    def start(self, on="true"):
        self.process = Process(self.command(f"--network-policy={on}", f"--vxlan={on}"),
                               f"{self.folder}/{self.name}.log")

    def stop(self):
        if self.process and not self.process.ended:  # nsenter passes no signal on
            pid = self.process.pid
            for child in read(f"/proc/{pid}/task/{pid}/children").split():
                os.kill(int(child), signal.SIGTERM)
            self.process.wait_exit(good=(0,))


def select_by(key, value):
    return {"matchLabels": {key: value}}


def pods(name):
    return {"podSelector": select_by("pod", name)}


def namespace(name):
    return {"namespaceSelector": select_by("kubernetes.io/metadata.name", name)}


def ingress(*rules):
    return {**pods("a"), "policyTypes": ["Ingress"], "ingress": rules}


def egress(*rules):
    return {**pods("a"), "policyTypes": ["Egress"], "egress": rules}


DENY_ALL = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}


class Network(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(dir="/tmp"))
        write("/proc/sys/net/ipv4/ip_forward", "1")
        ip(f"address add {ROUTER}/32 dev lo")
        cls.nodes = {number: Node(cls, number) for number in (1, 2)}
        data = f"{cls.folder}/server"
        server = Process([PINTLE_KUBE, "server", f"--data-dir={data}", "--expect-nodes", RANGES,
                          f"--advertise-address={ROUTER}", "--bind-address=0.0.0.0"], f"{data}.log")
        cls.addClassCleanup(server.stop)
        server.wait_said("API server is ready")
        cls.api = Client(6443, None, f"{data}/pki/admin")
        shutil.copytree(f"{data}/authority", f"{cls.folder}/worker/authority")
        write(f"{cls.folder}/worker/admin.kubeconfig",
              read(f"{data}/admin.kubeconfig").replace("127.0.0.1", ROUTER))
        for node in cls.nodes.values():
            node.connect()
            node.start()
            cls.addClassCleanup(node.stop)
        for name in "xy":
            cls.api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        for node in cls.nodes.values():
            node.process.wait_until(lambda node=node: cls.condition(node, "Ready") == "True")
        marks = {name: cls.create_pod(name, number) for name, number in PODS.items()}
        cls.places = {"router": Place(os.getpid(), [ROUTER])}
        for name, mark in marks.items():
            cls.places[name] = Place(wait_for(lambda mark=mark: process_with(mark), name),
                                     wait_for(lambda name=name: cls.addresses(name), name))
        for node in cls.nodes.values():
            cls.places[node.name] = Place(node.pid, [f"{node.subnet}.2"])
        for place in cls.places.values():
            cls.addClassCleanup(place.close)

    @classmethod
    def condition(cls, node, kind):
        status, found = cls.api.call("GET", f"/api/v1/nodes/{node.name}")
        return condition(found, kind) if status == 200 else None

    @staticmethod
    def path(name):
        return "/api/v1/namespaces/{}/pods/{}".format(*name.split("/"))

    @classmethod
    def addresses(cls, name):
        return [row["ip"] for row in cls.api.ok("GET", cls.path(name))["status"].get("podIPs", [])]

    @classmethod
    def create_pod(cls, name, number):
        """Its port `web` is 80 in the namespace x, and 81 elsewhere. Returns its process's mark."""
        mark, (collection, _, own) = uuid.uuid4().hex, cls.path(name).rpartition("/")
        manifest = pod(own, hostNetwork=False, nodeName=f"node-{number}", container={
            "command": ["sh", "-c", f"trap exit TERM; sleep 9999 & wait #{mark}"],
            "ports": [{"name": "web", "containerPort": 80 if name[0] == "x" else 81}]},
            automountServiceAccountToken=False)
        manifest["metadata"]["labels"] = {"pod": own}
        wait_for(lambda: cls.api.call("POST", collection, manifest)[0] == 201, "its account")
        return mark

    def setUp(self):
        self.policies = []
        self.addCleanup(self.enforce)
        self.expect(lambda *_: True)

    def enforce(self, *specs, where="x"):
        while self.policies:
            self.api.ok("DELETE", self.policies.pop())
        path = f"/apis/networking.k8s.io/v1/namespaces/{where}/networkpolicies"
        for number, spec in enumerate(specs):
            name = f"{number}.{'long-name.' * 24 * number}policy"[-253:]
            self.api.ok("POST", path, {"metadata": {"name": name}, "spec": spec})
            self.policies.append(f"{path}/{name}")

    def passing(self, probes):
        """Those of the probes (source, address, protocol, port) that arrive. All go at once."""
        sent, connections = {}, {}
        with contextlib.ExitStack() as stack:
            for probe in probes:
                source, address, protocol, port = probe
                client = stack.enter_context(self.places[source].socket(address, protocol))
                if protocol == "TCP":
                    client.connect_ex((address, port))
                    connections[client] = probe
                else:
                    sent[token := uuid.uuid4().bytes] = probe
                    head = struct.pack("!HH8x", 9, port) if protocol == "SCTP" else b""
                    client.sendto(head + token, (address, 0 if head else port))
            time.sleep(0.02)  # a local packet is mostly delivered within the call
            ready = select.select([], list(connections), [], 0)[1]
            passed = {connections[client] for client in ready
                      if client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0}
        return passed | {sent[token] for token in self.received() if token in sent}

    def received(self):
        return [token for place in self.places.values() for token in place.received()]

    def await_passing(self, allowed, dropped=()):
        def wrong():
            return sorted(self.passing([*allowed, *dropped]) ^ set(allowed))

        wait_to_pass(lambda: self.assertEqual(wrong(), []), "these probes to change")

    def expect(self, allows):
        """allows(source, target, protocol, port) holds for all pairs of pods, in both families."""
        probes = {True: [], False: []}
        for (source, target), protocol, port in itertools.product(
                itertools.permutations(PODS, 2), KINDS, (80, 81)):
            addresses = self.places[target].addresses
            self.assertEqual(len(addresses), 2)
            for address in addresses[:1 if protocol == "SCTP" else 2]:
                probes[allows(source, target, protocol, port)].append(
                    (source, address, protocol, port))
        self.await_passing(probes[True], probes[False])

    def expect_into_xa(self, allows):
        self.expect(lambda source, target, *port: target != "x/a" or allows(source, *port))

    def expect_from_xa(self, allows):
        self.expect(lambda source, target, *port: source != "x/a" or allows(target, *port))

    def blocks(self, name, but=None):
        """Peers for a pod's addresses; or for their ranges, except the pod `but`."""
        def single(address):
            return f"{address}/{128 if ':' in address else 32}"

        if but is None:
            return [{"ipBlock": {"cidr": single(own)}} for own in self.places[name].addresses]
        return [{"ipBlock": {"cidr": "::/0" if ":" in own else "0.0.0.0/0",
                             "except": [single(own)]}} for own in self.places[but].addresses]

    def test_forwarding_leaves_router_advertisements_on_except_from_pods(self):
        settings = self.nodes[1].shell("cd /proc/sys/net/ipv6/conf; grep . */accept_ra").split()
        self.assertIn("uplink/accept_ra:2", settings)
        self.assertIn("default/accept_ra:1", settings)
        self.assertNotRegex(" ".join(settings), r"veth\S*:2")

    def test_ingress(self):
        not_x = {"namespaceSelector": {"matchExpressions": [
            {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["x"]}]}}
        ports = [{"port": 81, "protocol": "SCTP"}, {"protocol": "UDP"}, {"port": "web"}]
        for specs, allows in [
            ([ingress()], lambda *_: False),
            ([ingress({"from": [pods("b")]})], lambda source, *_: source == "x/b"),
            ([ingress({"from": [not_x]})], lambda source, *_: source[0] == "y"),
            ([ingress({"from": [namespace("y") | pods("a")]})], lambda source, *_: source == "y/a"),
            ([ingress({"from": [namespace("y"), pods("b")], "ports": [{"port": 81}]})],
             lambda _, *port: port == ("TCP", 81)),
            ([ingress({"ports": ports})],
             lambda _, *port: port[0] == "UDP" or port in [("SCTP", 81), ("TCP", 80)]),
            ([ingress({"from": self.blocks("y/a")})], lambda source, *_: source == "y/a"),
            ([ingress(), ingress({})], lambda *_: True),
            ([ingress({"from": [pods("b")]}), ingress({"from": self.blocks("y/a")})],
             lambda source, *_: source in ("x/b", "y/a")),
        ]:
            with self.subTest(specs=specs):
                self.enforce(*specs)
                self.expect_into_xa(allows)

    def test_egress(self):
        everywhere = {"namespaceSelector": {}}
        for specs, allows in [
            ([egress()], lambda *_: False),
            ([egress({"to": [namespace("y") | pods("a")]})], lambda target, *_: target == "y/a"),
            ([egress({"to": [everywhere], "ports": [{"port": "web"}]})],
             lambda target, *port: port == ("TCP", 80 if target[0] == "x" else 81)),
            ([egress({"ports": [{"port": 70, "endPort": 80, "protocol": "UDP"}]})],
             lambda _, *port: port == ("UDP", 80)),
            ([egress({"to": self.blocks("x/a", but="x/b")})], lambda target, *_: target != "x/b"),
            ([egress({"to": self.blocks("x/a", but="y/a")}), egress({"to": self.blocks("y/a")})],
             lambda *_: True),
            ([egress({"to": self.blocks("x/b")}), egress({"to": self.blocks("y/a")})],
             lambda target, *_: target in ("x/b", "y/a")),
        ]:
            with self.subTest(specs=specs):
                self.enforce(*specs)
                self.expect_from_xa(allows)

    def test_rules_follow_labels(self):
        def label(path, value):
            self.api.ok("PATCH", path, {"metadata": {"labels": {"mark": value}}})

        marked = select_by("mark", "yes")
        self.enforce({"podSelector": marked, "ingress": [{"from": [
            {"podSelector": marked, "namespaceSelector": {}}, {"namespaceSelector": marked}]}]})
        for path, allowed in [(self.path("x/a"), []), (self.path("y/a"), ["y/a"]),
                              (self.path("x/b"), None), ("/api/v1/namespaces/y", ["y/a", "y/b"])]:
            label(path, "yes")
            if allowed is None:
                self.expect(lambda source, target, *_: target[0] == "y" or source != "y/b")
                label(path, None)
            else:
                self.addCleanup(label, path, None)
                self.expect_into_xa(lambda source, *_, allowed=allowed: source in allowed)

    def test_services_hosts_and_forged_sources(self):
        path = "/api/v1/namespaces/x/services"
        service = self.api.ok("POST", path, {"metadata": {"name": "a"}, "spec": {
            "type": "NodePort", "externalTrafficPolicy": "Local", "selector": {"pod": "a"},
            "ports": [{"port": 8080, "targetPort": 80, "nodePort": 30080}]}})["spec"]["clusterIP"]
        self.addCleanup(self.api.ok, "DELETE", f"{path}/a")
        by_service = {source: (source, service, "TCP", 8080) for source in self.places}
        from_outside = "router", "10.1.0.2", "TCP", 30080
        to_hosts = [("x/a", address, "TCP", 80) for address in (ROUTER, "10.1.0.2", "10.2.0.2")]
        del by_service["router"]
        self.await_passing([*by_service.values(), from_outside, *to_hosts])
        self.enforce(egress(), ingress({"from": [namespace("y")], "ports": [{"port": 80}]}))
        self.await_passing([by_service[source] for source in ("x/a", "y/a", "y/b", "node-1")],
                           [by_service["x/b"], by_service["node-2"], from_outside, *to_hosts])
        block = [{"ipBlock": {"cidr": "10.1.0.0/24"}}]
        self.enforce(egress({"to": block}), ingress({"from": [*block, namespace("y")]}))
        self.await_passing([from_outside, *to_hosts[:2]], [by_service["x/b"], to_hosts[2]])

        for forged, target in zip(self.places["y/b"].addresses, self.places["x/a"].addresses):
            with self.places["x/b"].socket(target, "UDP") as forger:
                forger.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
                forger.bind((forged, 0))
                forger.sendto(b"forged", (target, 80))
        self.assertNotIn(b"forged", self.received())

    def resolves(self, server):
        with self.places["x/a"].socket(server, "UDP") as client:
            client.sendto(QUESTION, (server, 53))
            return bool(select.select([client], [], [], 0.05)[0])

    def test_the_name_server_counts_as_kube_dns(self):
        kube_dns = namespace("kube-system") | {"podSelector": select_by("k8s-app", "kube-dns")}
        by_tcp = [("x/a", server, "TCP", 53) for server in (DNS, "10.96.0.10")]
        other_port = "x/a", DNS, "TCP", 80
        self.await_passing([*by_tcp, other_port])
        self.enforce(egress({"to": [kube_dns], "ports": [{"port": 53, "protocol": "UDP"}]}))
        self.await_passing([], [*by_tcp, other_port])
        wait_for(lambda: all(map(self.resolves, (DNS, DNS6, "10.96.0.10"))))
        self.enforce(egress({"to": [namespace("kube-system")]}))
        self.await_passing(by_tcp, [other_port])
        self.enforce(egress({"to": [namespace("y")]}))
        self.await_passing([], by_tcp)
        wait_for(lambda: not self.resolves(DNS) and not self.resolves(DNS6))

    def test_rules_outlast_a_restart_and_a_flush(self):
        node = self.nodes[1]
        self.enforce(ingress({"from": [namespace("y")]}))
        self.expect_into_xa(lambda source, *_: source[0] == "y")
        node.stop()
        node.start()
        closed = [("x/b", self.places["x/a"].addresses[0], "UDP", 80)]
        wait_for(lambda: self.assertEqual(self.passing(closed), set())
                 or "wrote the rules of network policies" in node.process.said())
        self.expect_into_xa(lambda source, *_: source[0] == "y")
        node.shell("nft flush ruleset")
        self.expect_into_xa(lambda source, *_: source[0] == "y")
        wait_for(lambda: node.shell("nft list tables").count("pintle-") == 6, "the other tables")

    def test_a_selected_pod_starts_only_behind_its_rules(self):
        node = self.nodes[2]
        self.enforce({**DENY_ALL, **pods("late")}, where="y")
        wait_for(lambda: "hook forward" in node.shell("nft list table ip pintle-policy"))
        node.shell("mount --bind /bin/false /usr/sbin/nft")
        try:
            marks = [self.create_pod(name, 2) for name in ("y/late", "y/free")]
            wait_for(lambda: self.addresses("y/late") and process_with(marks[1]))
            wait_for(lambda: self.condition(node, "NetworkPolicyProblem") == "True")
            self.assertIsNone(process_with(marks[0]))
        finally:
            node.shell("umount --lazy /usr/sbin/nft")
        self.places["y/late"] = Place(wait_for(lambda: process_with(marks[0])), [])
        self.addCleanup(lambda: self.places.pop("y/late").close())
        self.assertEqual(self.passing([("y/late", ROUTER, "UDP", 80)]), set())
        wait_for(lambda: self.condition(node, "NetworkPolicyProblem") is None)

    def test_the_tunnel_fits_the_link_and_takes_only_the_packets_of_nodes(self):
        target = self.places["x/a"].addresses[0]
        with self.places["y/a"].socket(target, "UDP") as client:
            client.connect((target, 80))
            self.assertEqual(client.getsockopt(socket.SOL_IP, 14), 1350)  # IP_MTU
            client.send(bytes(1350 - 28 - 16) + (token := uuid.uuid4().bytes))
            wait_for(lambda: token in self.received(), "the largest packet")

        mac = self.nodes[1].shell("ip -br link show pintle-vxlan").split()[2].replace(":", "")
        addresses = socket.inet_aton(self.places["y/a"].addresses[0]) + socket.inet_aton(target)
        head = bytes.fromhex("4500 002c 0000 0000 4011")
        checksum = 0xffff - sum(struct.unpack("!9H", head + addresses)) % 0xffff
        frame = (bytes.fromhex(f"08000000 00007000 {mac} 020000000001 0800") + head
                 + struct.pack("!H8s4H", checksum, addresses, 9, 80, 24, 0))
        sources = "router", "y/a", "node-2"

        def arrivals():
            """The frame of node-2 goes last, so none is under way when it has arrived."""
            for source in sources:
                with self.places[source].socket(target, "UDP") as client:
                    client.sendto(frame + source.encode().ljust(16), ("10.1.0.2", 8472))
            found = []
            wait_for(lambda: found.extend(text.decode().strip() for text in self.received()
                                          if text.endswith(b" " * 8)) or "node-2" in found)
            return found

        self.assertEqual(arrivals(), ["node-2"])
        for node in self.nodes.values():
            node.stop()  # it would repair its rules at once
            self.addCleanup(node.start)
            node.shell("nft flush table inet pintle-vxlan")
        wait_for(lambda: set(arrivals()) == set(sources), "the forged frames")

    def test_with_other_nodes_addresses_and_flags_and_then_cleanup(self):
        """This ends the nodes, so its name comes last."""
        first, second = self.nodes.values()

        def state():
            return first.shell("ip route; bridge fdb; ip link; nft list ruleset")

        for name, address in ("near", "10.1.0.3"), ("far", "10.3.0.3"):
            self.api.ok("POST", "/api/v1/nodes", {"metadata": {"name": name}, "status": {
                "addresses": [{"type": "InternalIP", "address": address}]}})
        wait_for(lambda: re.search("via 10.1.0.3 dev uplink.*dst 10.3.0.3 ", state(), re.S))
        for name in "near", "far":
            self.api.ok("DELETE", f"/api/v1/nodes/{name}")
        second.take_address("10.2.0.7")
        wait_for(lambda: not re.search(r"10\.[13]\.0\.3|10\.2\.0\.2", state()))
        self.enforce(DENY_ALL)
        self.expect(lambda source, target, *_: source[0] == target[0] == "y")
        self.assertNotIn("the watch is silent", second.process.said())

        first.stop()
        first.start(on="false")
        wait_for(lambda: self.condition(first, "PodNetworkProblem") == "True")
        events = "/api/v1/namespaces/default/events?fieldSelector=reason%3DFailedPodNetwork"
        wait_for(lambda: "node node-2" in str(self.api.ok("GET", events)), "an event")
        self.assertNotRegex(state(), "pintle-policy|pintle-vxlan")

        second.stop()
        run(*second.command("--cleanup"))
        self.assertNotRegex(second.shell("ip address; ip route; ip -6 route; nft list ruleset"),
                            "pintle|veth|10.244|fd00|fd69")


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin"
    isolate()
    require_containers()
    unittest.main()
