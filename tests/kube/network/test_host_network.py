"""Host ports, routes and tables of a node, and their return after others have changed the host."""
import contextlib
import ipaddress
import json
import os
import pathlib
import re
import shutil
import socket
import struct
import subprocess
import threading

from rigs import lan
from rigs.harness import PINTLE_KUBE, wait_for, wait_to_pass
from rigs.node_host import condition
from rigs.workloads import Pod, pod_spec, policy, reaches, socket_in
import releases

DUAL_STACK = "--cluster-cidr=10.244.0.0/16,fd00:244::/56"
ROUTER, ROUTER6 = "192.0.2.254", "2001:db8:1::fe"
SCTP = 132
REPAIR_S = 30  # shorter than the period of the node's own check
IP, BRIDGE = (shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
              for name in ("ip", "bridge"))


def family_of(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def ports(*rows):
    """A container with host ports. A row is (host port, protocol) or (host port, protocol, IP)."""
    return {"ports": [{"containerPort": 81 if row[1] != "TCP" else 80, "hostPort": row[0],
                       "protocol": row[1], "hostIP": "".join(row[2:])} for row in rows]}


def inside(place, line):
    subprocess.run(["nsenter", f"--net={place.network}", "sh", "-ec", line], check=True)


def sctp_init(port):
    """The first packet of an association, which needs no SCTP in the kernel of either end."""
    packet = bytearray(struct.pack("!HH8xBxHIIHHI", 5000, port, 1, 20, 7, 9000, 1, 1, 7))
    crc = 0xffffffff
    for byte in packet:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    packet[8:12] = struct.pack("<I", crc ^ 0xffffffff)
    return packet


class Case(lan.TestCase):

    def replace(self, host, program, script):
        """For the programs of that host."""
        path = pathlib.Path(host.home, "bin", program)
        path.write_text(f"#!/bin/sh\n{script}\n", "ascii")
        path.chmod(0o755)

    def bare_host(self, **how):
        """A test fails if its programs call ip, bridge or iptables."""
        a = self.host("a", pods=True, **how)
        for program in "ip", "bridge", "iptables", "ip6tables":
            self.replace(a, program, f"echo {program} >>{a.home}/called; exit 1")
        self.addCleanup(lambda: self.assertFalse(os.path.exists(f"{a.home}/called")))
        return a

    def udp(self, place, address=None, port=0):
        """A socket that sends to the address, or without one receives at the port."""
        made = self.enterContext(socket_in(place, socket.SOCK_DGRAM, family_of(address or "::")))
        made.settimeout(0.3)
        made.connect((address, port)) if address else made.bind(("::", port))
        return made

    def source_seen(self, client, server):
        """Sends one datagram. Returns its source as the server sees it, or None."""
        token = os.urandom(8)
        with contextlib.suppress(ConnectionError):
            client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            client.send(token)
        with contextlib.suppress(TimeoutError):
            while (packet := server.recvfrom(99))[0] != token:
                pass
            return packet[1][0].removeprefix("::ffff:")
        return None

    def await_port(self, place, address, port):
        wait_for(lambda: reaches(place, address, port), f"{address} to serve port {port}")


class HostPorts(Case):

    def test_they_serve_all_callers_and_return_after_a_flush(self):
        a = self.bare_host(families="46")
        a.up(DUAL_STACK)
        self.assertNotIn("portmap", a.sh("cat /etc/cni/net.d/*"))
        early = self.udp(None, a.address, 8081)  # its flow is older than the port
        early.send(b"")
        published = ports((8080, "TCP"), (8081, "UDP"), (8082, "SCTP"), (8083, "TCP", "127.0.0.1"),
                          (8084, "TCP", a.address6), (8085, "TCP", "0.0.0.0"))
        web, other = Pod(a, "web", node=a, container=published), Pod(a, "other", node=a)
        web.running()
        other.running()
        self.await_port(None, a.address, 8080)
        for place, address, port, works in [
            *((place, address, 8080, True) for place in (None, a, web, other)
              for address in (a.address, a.address6)),
            (a, "127.0.0.1", 8080, True), (a, "::1", 8080, False), (a, ROUTER, 8080, False),
            (a, "127.0.0.1", 8083, True), (a, a.address, 8083, False),
            (None, a.address6, 8084, True), (None, a.address, 8084, False),
            (None, a.address, 8085, True), (None, a.address6, 8085, False),
            (None, a.address, 8081, False),
        ]:
            with self.subTest(place=place and place.name, address=address, port=port):
                self.assertEqual(reaches(place, address, port, 10), works)
        server = self.udp(web, port=81)
        self.assertEqual(self.source_seen(early, server), ROUTER)
        self.assertEqual(self.source_seen(self.udp(None, a.address6, 8081), server), ROUTER6)
        self.check_sctp(a, web)

        a.sh("nft flush ruleset")
        self.await_port(None, a.address, 8080)
        self.await_port(a, "127.0.0.1", 8080)
        self.assertEqual(self.source_seen(early, server), ROUTER)

        policy(a, "closed", policyTypes=["Ingress"])
        wait_for(lambda: not reaches(None, a.address, 8080, 0.3), "the policy")
        self.assertTrue(reaches(a, a.address, 8080))

        host_program = self.udp(a, port=8081)
        web.delete()
        self.assertNotIn("pintle-ports", a.sh("nft list tables"))
        self.assertEqual(self.source_seen(early, host_program), ROUTER)

    def check_sctp(self, host, pod):
        with socket_in(pod, socket.SOCK_RAW, protocol=SCTP) as server, \
                socket.socket(type=socket.SOCK_RAW, proto=SCTP) as client:
            server.settimeout(10)
            client.sendto(sctp_init(8082), (host.address, 0))
            self.assertEqual(struct.unpack_from("!H", server.recv(99), 22), (81,))


class Routes(Case):

    def test_they_return_with_the_tunnel_and_the_name_servers_address(self):
        a = self.bare_host(families="46")
        a.up(f"{DUAL_STACK} --disable=network-policy")
        for name, *addresses in ("near", "192.0.2.9", "2001:db8:1::9"), ("far", "198.51.100.9"):
            a.create("/api/v1/nodes", name, status={"addresses": [
                {"type": "InternalIP", "address": address} for address in addresses]})

        def state():
            text = a.sh(f"""{IP} route show proto 112; {IP} -6 route show proto 112
                {IP} -br address show to 169.254.20.10; {IP} -br address show to fd69:254:20::10
                {IP} -br address show to 10.244.0.1 dev pintle-vxlan
                {IP} neighbor show dev pintle-vxlan nud permanent
                {BRIDGE} fdb show dev pintle-vxlan
                cat /proc/sys/net/ipv4/ip_forward /sys/class/net/pintle-vxlan/mtu
                nft list tables | grep -v pintle-proxy; nft -s list table inet pintle-node""", None)
            return sorted(text.splitlines())

        whole = wait_for(lambda: str(found := state()).count(" via ") == 4 and found, "the routes")
        self.assertRegex(str(whole), "dst 198.51.100.9 self permanent")
        self.assertIn("table inet pintle-vxlan", whole)
        near = re.search(r"\S+(?= via 192.0.2.9)", "\n".join(whole))[0]
        for damage in [
            f"ip link set eth0 down; ip link set eth0 up; ip route add default via {ROUTER}; "
            f"ip address add {a.address6}/64 dev eth0 nodad",
            f"ip route replace {near} via {ROUTER}",
            "ip -6 route flush proto 112",
            "ip link delete pintle-vxlan",
            "ip neighbor flush dev pintle-vxlan nud permanent",
            "ip address delete 169.254.20.10/32 dev lo",
            "ip address delete fd69:254:20::10/128 dev lo",
            "sysctl net.ipv4.ip_forward=0",
            "nft flush ruleset",
            "nft flush chain inet pintle-node names",
        ]:
            with self.subTest(damage):
                a.sh("set -e; " + re.sub(r"\bip ", f"{IP} ", damage))
                wait_to_pass(lambda: self.assertEqual(state(), whole), "the repair", REPAIR_S)

        handles = "nft -a list table inet pintle-node; nft -a list table inet pintle-vxlan"
        before = re.findall("^table.*", a.sh(handles), re.M)
        a.sh(f"{IP} route delete {near}")
        wait_for(lambda: state() == whole, "the route", REPAIR_S)
        self.assertEqual(re.findall("^table.*", a.sh(handles), re.M), before)

        a.api.ok("DELETE", "/api/v1/nodes/far")
        wait_for(lambda: "pintle-vxlan" not in a.sh(f"{IP} link; nft list tables"), "no tunnel")


@lan.soak
class HardCases(Case):

    def test_a_pod_with_a_host_port_reaches_no_loopback_service_of_the_host(self):
        a = self.bare_host()
        a.up()
        web = Pod(a, "web", node=a, container=ports((8080, "TCP"))).running()
        inside(web, "sysctl -q net.ipv4.conf.eth0.route_localnet=1; ip link set lo down; "
                    "ip route flush table local dev lo")
        server, address = self.udp(a, port=9000), web.address
        client = self.udp(web, "127.0.0.1", 9000)
        self.assertIsNone(self.source_seen(client, server))
        a.systemctl("stop")
        a.sh("nft flush chain inet pintle-ports loopback")
        self.assertEqual(self.source_seen(client, server), address)

    def test_a_container_waits_for_its_ports_and_for_those_of_its_address(self):
        a = self.bare_host()
        a.up()
        old = Pod(a, "old", node=a, container=ports((8080, "TCP"))).running()
        address = old.address
        self.replace(a, "nft", "echo broken >&2; exit 1")
        Pod(a, "plain", node=a).running()
        old.delete()
        previous = ipaddress.ip_address(address) - 1
        a.sh(f"printf {previous} >/run/pintle-ipam/pintle/last_reserved_ip.0")
        waiting = [Pod(a, "heir", node=a)]
        self.assertEqual(wait_for(lambda: waiting[0].address, "an address"), address)
        waiting.append(Pod(a, "new", node=a, container=ports((8090, "TCP"))))
        for pod in waiting:
            wait_for(lambda pod=pod: "cannot publish host ports" in str(pod.status), pod.name)
        wait_for(lambda: condition(a.get("/api/v1/nodes/a"), "PodNetworkProblem") == "True")
        os.remove(f"{a.home}/bin/nft")
        for pod in waiting:
            pod.running()
        self.await_port(None, a.address, 8090)
        self.assertFalse(reaches(None, a.address, 8080))
        a.await_health()

    def test_without_the_api_a_new_process_repairs_and_adds_ports(self):
        a, b = self.host("a"), self.host("b", pods=True)
        a.up("--disable=network-policy")  # or no container would start without the API
        b.sh("mkdir /etc/manifests")
        b.up(f"{a.invite()} --node-flag=--pod-manifest-path=/etc/manifests")
        Pod(a, "web", node=b, container=ports((8080, "TCP"))).running()
        a.power_off()
        b.systemctl("stop")
        b.sh("nft flush ruleset")
        b.sh("systemctl start --no-block " + lan.UNIT)
        self.await_port(None, b.address, 8080)
        manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "static"},
                    "spec": pod_spec(container=ports((8090, "TCP")))}
        b.sh(f"echo '{json.dumps(manifest)}' >/etc/manifests/static.json")
        self.await_port(None, b.address, 8090)
        self.assertTrue(reaches(None, b.address, 8080))

    def test_an_upgrade_takes_over_ports_and_routes_without_a_gap(self):
        a, b = (self.make_host(name, bridge=bridge, pods=True, runtime="system", families="46")
                for name, bridge in (("a", "lan"), ("b", "far")))
        for host in a, b:
            host.install(releases.program("pintle-kube"))
            host.power_on()
        a.up(DUAL_STACK)
        b.up(a.invite())
        a.create("/api/v1/nodes", "near", status={"addresses": [
            {"type": "InternalIP", "address": address}
            for address in ("192.0.2.9", "2001:db8:1::9")]})
        web = Pod(a, "web", node=a, container=ports((8080, "TCP"), (8081, "UDP"))).running()
        far = Pod(a, "far", node=b).running()
        probes = [(None, a.address, 8080), (None, a.address6, 8080), (a, "127.0.0.1", 8080),
                  (b, web.address, 80), (a, far.address, 80)]
        for probe in probes:
            self.await_port(*probe)
        stream = self.enterContext(socket.create_connection((a.address, 8080)))
        containers, failures, done = a.containers(), [], threading.Event()

        def probe_all():
            while not done.wait(0.05):
                failures.extend(probe for probe in probes if not reaches(*probe, 10))

        prober = threading.Thread(target=probe_all)
        with subprocess.Popen(["nsenter", f"--net={a.network}", IP, "monitor", "route", "link",
                               "address"], stdout=subprocess.PIPE, text=True) as monitor:
            prober.start()
            try:
                a.install(PINTLE_KUBE)
                a.systemctl("restart")
                a.await_heartbeat("a")
            finally:
                done.set()
                prober.join()
                monitor.terminate()
            self.assertNotRegex(monitor.stdout.read(), "proto 112|pintle-vxlan|169.254.20.10")
        self.assertEqual(failures, [])
        self.assertLessEqual(containers, a.containers())
        stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
        self.assertIn(b"HTTP/1.1 ", stream.recv(99))
        address = web.address
        web.delete()
        self.assertNotRegex(a.sh("iptables-save; nft list ruleset"), rf"{address}\b")


if __name__ == "__main__":
    lan.main(pods=True)
