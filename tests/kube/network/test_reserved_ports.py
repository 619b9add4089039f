"""No Service or pod takes a port that a host needs, and the built-ins for Services hand over."""
import pathlib
import socket

from rigs import lan
from rigs.harness import wait_for
from rigs.machines import ip
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, reaches, resolve, service, socket_in

FRIEND, STRANGER, STRANGER6 = "192.0.2.200", "192.0.2.254", "2001:db8:1::fe"
MANAGEMENT, VIRTUAL = "198.51.100.1", "198.51.100.2"
RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
DUAL_STACK = ("--cluster-cidr=10.244.0.0/16,fd00:244::/56 "
              "--service-cluster-ip-range=10.96.0.0/16,fd00:96::/112")


def expose(server, name, *ports, annotations=None, **spec):
    """A Service for the pod "web". A port is a number or a map. Returns the Service."""
    rows = [port if isinstance(port, dict) else {"port": port} for port in ports]
    return server.api.ok("POST", f"{DEFAULT}/services", {
        "metadata": {"name": name, "annotations": annotations}, "spec": {
            "selector": {"app": "web"}, **spec,
            "ports": [{"name": f"p{i}", "targetPort": 80, **row} for i, row in enumerate(rows)]}})


def addresses(server, name):
    status = server.api.ok("GET", f"{DEFAULT}/services/{name}")["status"]["loadBalancer"]
    return [row["ip"] for row in status.get("ingress", [])]


def conflicts(server, name):
    events = server.get(f"{DEFAULT}/events?fieldSelector=reason%3DPortConflict,"
                        f"involvedObject.name%3D{name}")
    return [event["message"] for event in events.get("items", [])]


def connects(source, address, port):
    """Whether the router gets a connection from that address of its own."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as stream:
        stream.bind((source, 0))
        stream.settimeout(0.3)
        return stream.connect_ex((address, port)) == 0


def warnings(host):
    return "\n".join(warning["warning"] for warning in host.status().get("warnings", []))


class Case(lan.TestCase):

    def listen(self, host, port):
        listener = self.enterContext(socket_in(host))
        listener.bind(("0.0.0.0", port))
        listener.listen(64)
        listener.settimeout(1)
        return listener

    def assert_leads_to(self, listener, place, address):
        with socket_in(place) as stream:
            stream.settimeout(10)
            stream.connect((address, listener.getsockname()[1]))
            listener.accept()[0].close()


class Reserved(Case):

    def test_ssh_stays_the_hosts_and_strangers_stay_out(self):
        ip(f"address add {FRIEND}/24 dev lan")
        self.addCleanup(ip, f"address delete {FRIEND}/24 dev lan")
        a = self.host("a", pods=True, families="46")
        a.sh("mkdir -p /etc/ssh/sshd_config.d; echo Port 30022 >/etc/ssh/sshd_config.d/x.conf")
        a.sh("ip link add admin up type veth && "
             f"ip address add {MANAGEMENT}/24 dev admin && ip address add {VIRTUAL}/32 dev admin")
        ssh, moved = self.listen(a, 22), self.listen(a, 30022)
        a.up(f"{DUAL_STACK} --node-flag=--reserved-ports=TCP/9100")
        Pod(a, "web", container={"ports": [
            {"containerPort": 80, "hostPort": port} for port in (22, 6443, 8080)]})
        expose(a, "external", 22, 8081, externalIPs=[MANAGEMENT, a.address, VIRTUAL])
        expose(a, "node-port", {"port": 80, "nodePort": 30022}, type="NodePort")
        dual = {"type": "LoadBalancer", "ipFamilyPolicy": "RequireDualStack"}
        expose(a, "exporter", 9100, **dual)
        expose(a, "open", 5431, **dual)
        field = expose(a, "field", 5432, loadBalancerSourceRanges=[f"{FRIEND}/32"], **dual)
        expose(a, "annotation", 5433, annotations={RANGES: f"{FRIEND}/32"}, **dual)
        guarded = [5432, field["spec"]["ports"][0]["nodePort"], 5433]
        for port in 8080, 8081, 5431, *guarded:
            wait_for(lambda: connects(FRIEND, a.address, port), f"port {port}")

        for listener in ssh, moved:
            for place in None, a:
                self.assert_leads_to(listener, place, a.address)
            self.assert_leads_to(listener, a, MANAGEMENT)
        self.assert_leads_to(ssh, a, "127.0.0.1")
        self.assertTrue(a.get("/version"))
        self.assertTrue(reaches(a, VIRTUAL, 22))
        self.assertRaises(TimeoutError, ssh.accept)
        self.assertEqual(wait_for(lambda: conflicts(a, "external")),
                         [f"port TCP/22 of {a.address} is not served: it is reserved for SSH"])
        self.assertIn("node port TCP/30022", wait_for(lambda: conflicts(a, "node-port"))[0])
        self.assertIn("host port TCP/22", wait_for(lambda: conflicts(a, "web"))[0])
        self.assertIn("in use by the host", wait_for(lambda: conflicts(a, "exporter"))[0])

        wait_for(lambda: a.address6 in addresses(a, "field"))
        for source, address in (STRANGER, a.address), (STRANGER6, a.address6):
            wait_for(lambda: connects(source, address, 5431))
            self.assertEqual([port for port in guarded if connects(source, address, port)], [])

    def test_a_port_that_was_opened_a_moment_ago_is_never_taken(self):
        a = self.host("a", pods=True)
        a.sh("mkdir -p /etc/ssh/sshd_config.d; echo Port 2222 >/etc/ssh/sshd_config.d/x.conf")
        a.up()
        with self.subTest("by a pod"):
            moved = self.listen(a, 2222)
            Pod(a, "web", container={"ports": [
                {"containerPort": 80, "hostPort": port} for port in (2222, 8080)]})
            wait_for(lambda: connects(STRANGER, a.address, 8080))
            self.assert_leads_to(moved, None, a.address)
        with self.subTest("by a Service"):
            ssh = self.listen(a, 22)
            expose(a, "external", 22, 8081, externalIPs=[a.address])
            wait_for(lambda: connects(STRANGER, a.address, 8081))
            self.assert_leads_to(ssh, None, a.address)

    @lan.soak
    def test_custom_ports_of_servers_and_other_nodes_stay_reachable(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True)
        a.up("--secure-port=7443 --store-port=3379")
        b.up(f"{a.invite('--server')} --secure-port=8443 --store-port=4379 "
             "--node-flag=--port=11250")
        wanted = [(b, a.address, 7443), (b, a.address, 3380), (a, b.address, 8443),
                  (a, b.address, 4380), (a, b.address, 11250), (None, b.address, 11250)]
        marker = self.listen(b, 9000)
        for probe in *wanted, (a, b.address, marker.getsockname()[1]):
            wait_for(lambda: reaches(*probe), str(probe[1:]))
        a.kubectl("--server=https://127.0.0.1:7443 create -f - <<'END'\n" + str({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "all"}, "spec": {
                "externalIPs": [a.address, b.address], "ports": [
                    {"name": f"p{port}", "port": port}
                    for port in (7443, 3380, 8443, 4380, 11250, 9000)]}}) + "\nEND")
        for host in a, b:
            wait_for(lambda: not reaches(host, b.address, 9000), "the Service's rules")
        self.assertEqual([probe[1:] for probe in wanted if not reaches(*probe)], [])

    @lan.soak
    def test_a_worker_keeps_the_endpoint_that_it_depends_on(self):
        a, w = self.host("a"), self.host("w", pods=True)
        a.up("--endpoint=api.example.com")
        a.sh(f"ip address add {FRIEND}/32 dev lo")
        with pathlib.Path(w.home, "etc/hosts").open("a", encoding="ascii") as hosts:
            hosts.write(f"{FRIEND} api.example.com\n")
        w.up(a.invite())
        expose(a, "front", 6443, externalIPs=[FRIEND])
        wait_for(lambda: not reaches(w, FRIEND, 6443), "the Service to have the address")
        w.block(a)
        w.systemctl("restart")
        wait_for(lambda: reaches(w, FRIEND, 6443), "the worker to take it back")
        a.await_heartbeat("w")


@lan.soak
class Handover(Case):

    def test_the_proxy_leaves_and_returns(self):
        a, = self.cluster("a", pods=True)
        Pod(a, "web").running()
        web = service(a, "web")
        probes = [(a, web, 80), (a, a.address, 10256), (a, "127.0.0.1", 10249)]
        for probe in probes:
            wait_for(lambda: reaches(*probe))
        containers = a.containers()

        a.up("--disable=kube-proxy")
        wait_for(lambda: "pintle-proxy" not in a.sh("nft list tables"))
        self.assertEqual([probe[1:] for probe in probes if reaches(*probe)], [])
        # A running proxy deletes upstream's table at each full sync, so it is added only now.
        a.sh("nft add table ip kube-proxy; nft add table ip pintle-proxy")
        a.systemctl("restart")
        wait_for(lambda: "pintle-proxy" not in a.sh("nft list tables"))
        self.assertIn("kube-proxy", a.sh("nft list tables"))
        a.await_health()
        self.assertIn("nothing serves the Service kubernetes", warnings(a))
        self.assertTrue(resolve(a, "client"))

        a.up("--enable=kube-proxy")
        for probe in probes:
            wait_for(lambda: reaches(*probe))
        self.assertEqual(warnings(a), "")
        self.assertLessEqual(containers, a.containers())

    def test_the_load_balancer_gives_way_and_withdraws(self):
        a, = self.cluster("a", pods=True)
        for name, port in ("taken", 80), ("kept", 81):
            expose(a, name, port, type="LoadBalancer")
            wait_for(lambda: addresses(a, name) == [a.address])
            a.api.ok("PATCH", f"{DEFAULT}/services/{name}/status",
                     {"status": {"loadBalancer": {"ingress": [{"ip": FRIEND}]}}})
        wait_for(lambda: "has taken the Service default/kept and 1 more" in warnings(a),
                 pause_max_s=0.5)
        a.kubectl("patch service kept --subresource=status --type=merge "
                  """-p '{"status": {"conditions": null, "loadBalancer": null}}'""")
        wait_for(lambda: addresses(a, "kept") == [a.address])
        self.assertEqual(addresses(a, "taken"), [FRIEND])

        a.up("--disable=load-balancer")
        wait_for(lambda: a.get(f"{DEFAULT}/services/kept").get("status") == {"loadBalancer": {}})
        wait_for(lambda: list(a.get(f"{DEFAULT}/services/taken")["status"]) == ["loadBalancer"])
        self.assertEqual((addresses(a, "taken"), warnings(a)), ([FRIEND], ""))


if __name__ == "__main__":
    lan.main(pods=True)
