"""The pods' DNS on hosts of `up`: the Service kube-dns, the ConfigMap, and another name server."""
import re
import socket
import struct
import types

from rigs import lan
from rigs.harness import wait_for
from rigs.machines import ip
from network.test_hand_over import ADD_ON, FOLDER, PLUGIN, put
from rigs.workloads import Pod, policy, reaches, resolve, socket_in

SYSTEM = "/api/v1/namespaces/kube-system"
SERVICE = f"{SYSTEM}/services/kube-dns"
CUSTOM = f"{SYSTEM}/configmaps/coredns-custom"
SLICES = ("/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices"
          "?labelSelector=kubernetes.io/service-name%3Dkube-dns")
FIXED, FIXED6 = "169.254.20.10", "fd69:254:20::10"
API, CORP = "kubernetes.default.svc.cluster.local", "db.corp.example"
HOSTS = "hosts {{\n {} db.corp.example\n}}"
SELECTOR = {"selector": {"app": "names"},
            "ports": [{"name": "dns", "protocol": "UDP", "port": 53, "targetPort": 5353}]}


class Resolver:
    """It keeps one socket, as nginx does, so its queries are one flow for the kernel."""

    def __init__(self, test, place, server):
        self.server, self.number = server, 0
        family = socket.AF_INET6 if ":" in server else socket.AF_INET
        self.socket = test.enterContext(socket_in(place, socket.SOCK_DGRAM, family))
        self.socket.settimeout(0.5)

    def ask(self, name, kind=1):
        """The last address of the answer, or None."""
        self.number += 1
        labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        head = struct.pack(">6H", self.number, 0x100, 1, 0, 0, 0)
        try:
            self.socket.sendto(head + labels + struct.pack(">BHH", 0, kind, 1), (self.server, 53))
            while (reply := self.socket.recv(512))[:2] != head[:2]:
                pass
        except OSError:
            return None
        family, size = (socket.AF_INET, 4) if kind == 1 else (socket.AF_INET6, 16)
        return socket.inet_ntop(family, reply[-size:]) if reply[7] else None

    def await_answer(self, name, address, kind=1):
        wait_for(lambda: self.ask(name, kind) == address, f"{address} from {self.server}")


def name_server(pod):
    return re.findall(r"nameserver (\S+)", pod.sh("cat /etc/resolv.conf"))


def endpoints(server):
    return sorted(point["addresses"][0] for piece in server.get(SLICES).get("items", [])
                  for point in piece.get("endpoints") or [])


def address_of(server, path=SERVICE):
    return wait_for(lambda: server.get(path).get("spec", {}).get("clusterIP"), path)


def api_address(server):
    return address_of(server, "/api/v1/namespaces/default/services/kubernetes")


def zone(address):
    return {"corp.server": f"corp.example:53 {{\n{HOSTS.format(address)}\n}}\n"}


def start_other_server(host, address):
    """A name server on the host's port 5353, and a pod that stands for it."""
    host.sh(f"""printf '.:5353 {{\n{HOSTS.format(address)}\n}}\n' >Corefile
        setsid pintle-kube dns -conf Corefile >/dev/null 2>&1 &""")
    Pod(host, "names", "exec sleep 600", node=host, namespace="kube-system",
        hostNetwork=True).running()


class OneHost(lan.TestCase):

    def test_the_service_the_config_map_and_a_handover(self):
        a, = self.cluster("a", pods=True)
        service, api = address_of(a), api_address(a)
        a.create(f"{SYSTEM}/configmaps", "coredns-custom", data=zone("192.0.2.77"))
        policy(a, "out", policyTypes=["Egress"], egress=[
            {"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["169.254.0.0/16"]}}]}])
        pod = Pod(a, "client", node=a).running()
        self.assertEqual(name_server(pod), [service])
        self.assertEqual(a.get(SERVICE)["metadata"]["labels"]["k8s-app"], "kube-dns")
        gateway, = wait_for(lambda: endpoints(a), "the endpoint")
        client, fixed = Resolver(self, pod, service), Resolver(self, pod, FIXED)
        for resolver in client, fixed, Resolver(self, pod, gateway):
            resolver.await_answer(API, api)
        wait_for(lambda: "coredns_dns_requests_total" in a.sh(
            f"busybox wget -qO- {gateway}:9153/metrics", None), "the metrics")

        client.await_answer(CORP, "192.0.2.77")
        a.api.ok("PATCH", CUSTOM, {"data": {"more.server": "more {\nbind 0.0.0.0\n}"}})
        a.api.ok("PATCH", SERVICE, {"spec": SELECTOR})

        def correct(_):  # the two faults overlap, so that their waits do
            self.assertEqual(fixed.ask(CORP), "192.0.2.77")
            a.api.ok("PATCH", CUSTOM, {"data": {"more.server": None}})
            self.follow(a, "dns-unserved", lambda _: start_other_server(a, "192.0.2.88"))

        self.assertIn("more.server:2: bind", self.follow(a, "host-unfit", correct)["fault"])
        client.await_answer(CORP, "192.0.2.88")
        fixed.await_answer(CORP, "192.0.2.77")
        a.api.ok("DELETE", SERVICE)
        client.await_answer(CORP, "192.0.2.77")


@lan.soak
class Clusters(lan.TestCase):

    def test_queries_stay_on_their_node_and_outlast_the_servers(self):
        a, b = self.cluster("a", "b", pods=True)
        service, api = address_of(a), api_address(a)
        a.create(f"{SYSTEM}/configmaps", "coredns-custom", data=zone("192.0.2.77"))
        pod = Pod(a, "client", node=b).running()
        self.assertEqual(resolve(a, "host", CORP, node=b, hostNetwork=True,
                                 dnsPolicy="ClusterFirstWithHostNet"), "192.0.2.77")
        wait_for(lambda: len(endpoints(a)) == 2, "both endpoints")
        for address in endpoints(a):
            Resolver(self, pod, address).await_answer(API, api)
            wait_for(lambda at=address: "coredns_" in pod.sh(f"wget -qO- {at}:9153/metrics", None))
        a.api.ok("PATCH", CUSTOM, {"data": {"bad.override": "é" * 400}})
        self.await_fault(a, "host-unfit", "b")

        place = types.SimpleNamespace(network=pod.network)
        a.power_off()
        for _ in range(20):  # a flow that went to a would get no answer, however often it asks
            Resolver(self, place, service).await_answer(API, api)
        b.systemctl("stop")
        b.sh("nft delete table inet pintle-node; systemctl --no-block start pintle-kube-host")
        wait_for(lambda: service in b.sh("nft list table inet pintle-node", None), "the rule")
        Resolver(self, place, service).await_answer(CORP, "192.0.2.77")

    def test_a_neighbor_reaches_only_port_53_of_the_service(self):
        a, = self.cluster("a", pods=True)
        service = address_of(a)
        gateway, = wait_for(lambda: endpoints(a), "the endpoint")
        for address in service, gateway, FIXED:
            ip(f"route add {address} via {a.address}")
            self.addCleanup(ip, f"route delete {address}")
        closed = (gateway, 53), (gateway, 9153), (service, 9153), (FIXED, 10153)
        pod = Pod(a, "client", node=a).running()
        for target in closed:
            wait_for(lambda to=target: reaches(a, *to) and reaches(pod, *to), str(target))
        self.assertTrue(reaches(None, service, 53))
        self.assertEqual([to for to in (*closed, (a.address, 10153)) if reaches(None, *to)], [])
        a.up("--node-flag=--pod-clients=192.0.2.254/32")
        wait_for(lambda: reaches(None, gateway, 9153), "the admitted scraper")

    def test_a_zone_that_needs_the_hosts_resolvers_loads_when_they_appear(self):
        a = self.host("a", pods=True)
        a.sh(f": >{self.folder}/resolv.conf")
        a.up(f"--node-flag=--resolv-conf={self.folder}/resolv.conf")
        a.create(f"{SYSTEM}/configmaps", "coredns-custom",
                 data={**zone("192.0.2.77"), "b.server": "b {\nforward . /etc/resolv.conf\n}"})
        self.assertIn("no nameservers", self.await_fault(a, "host-unfit")["fault"])
        a.sh(f"echo nameserver 192.0.2.254 >{self.folder}/resolv.conf")
        Resolver(self, a, FIXED).await_answer(CORP, "192.0.2.77")
        a.await_health()

    def test_off_removes_the_service_and_a_new_range_moves_it(self):
        a, = self.cluster("a", pods=True)
        former = address_of(a)
        client = Resolver(self, Pod(a, "first", node=a).running(), former)
        a.up("--disable=kube-dns")
        wait_for(lambda: a.call("GET", SERVICE)[0] == 404 and not endpoints(a), "the Service to go")
        client.await_answer(API, api_address(a))
        self.assertEqual(name_server(Pod(a, "second").running()), [FIXED])

        a.up("--service-cluster-ip-range=172.21.0.0/16 --change-cluster")
        self.assertIn("the DNS server", a.up("--enable=kube-dns"))
        self.assertEqual(address_of(a), "172.21.0.10")
        wait_for(lambda: "172.21.0.10" in a.sh("nft list table inet pintle-node"), "its rule")
        self.assertEqual(name_server(Pod(a, "third").running()), ["172.21.0.10"])
        client.await_answer("kube-dns.kube-system.svc.cluster.local", "172.21.0.10")

        a.up("--disable=dns-service")
        wait_for(lambda: not endpoints(a), "the endpoints to go")
        self.assertEqual(name_server(Pod(a, "fourth").running()), [FIXED])
        a.kube("reset --force")
        self.assertNotIn("pintle-dns", a.sh("ls /var/lib/kubelet", None))

    def test_the_proxy_spares_its_flows_and_names_resolve_without_proxy_and_network(self):
        def count_sweeps():
            return re.search(r'reconciler_sync_duration_seconds_count.*IPv4.* (\d+)',
                             a.sh("busybox wget -qO- 127.0.0.1:10249/metrics"))[1]

        a, = self.cluster("a", pods=True)
        service, api = address_of(a), api_address(a)
        client = Resolver(self, Pod(a, "first", node=a).running(), service)
        wait_for(lambda: endpoints(a), "the endpoint")
        client.await_answer(API, api)
        sweeps = count_sweeps()
        a.create(f"{SYSTEM}/services", "other", spec={"ports": [{"port": 53, "protocol": "UDP"}]})
        wait_for(lambda: count_sweeps() != sweeps, "a sweep of the flows")
        self.assertIn(f"sport={client.socket.getsockname()[1]} dport=53 src={FIXED} ",
                      a.sh("cat /proc/net/nf_conntrack"))

        a.up("--disable=kube-proxy")
        wait_for(lambda: "pintle-proxy" not in a.sh("nft list tables"), "the proxy to go")
        client.await_answer(API, api)
        self.assertEqual(name_server(Pod(a, "second").running()), [FIXED])

        a.up("--enable=kube-proxy --disable=pod-network")
        a.sh(PLUGIN)
        put(a, f"{FOLDER}/20-add-on.conflist", {**ADD_ON, "plugins": [{"type": "add-on", "ipam": {
            "type": "host-local", "subnet": "10.77.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]})
        wait_for(lambda: not endpoints(a), "the endpoint to go")
        pod = Pod(a, "third", node=a).running()
        self.assertEqual((pod.address[:6], name_server(pod)), ("10.77.", [FIXED]))
        for server in FIXED, service:
            Resolver(self, pod, server).await_answer(API, api)

    def test_ipv6_and_the_spare_port(self):
        a = self.host("a", pods=True, families="64")
        a.up("--cluster-cidr=fd00:244::/56 --service-cluster-ip-range=fd00:96::/112 "
             "--node-flag=--dns-port=10053")
        a.create(f"{SYSTEM}/configmaps", "coredns-custom", data=zone("192.0.2.77"))
        policy(a, "out", policyTypes=["Egress"],
               egress=[{"to": [{"ipBlock": {"cidr": "fd00:244::/56"}}]}])
        pod = Pod(a, "client", node=a).running()
        self.assertEqual(name_server(pod), ["fd00:96::a"])
        gateway, = wait_for(lambda: endpoints(a), "the endpoint")
        for server in "fd00:96::a", FIXED6, gateway:
            Resolver(self, pod, server).await_answer(API, "fd00:96::1", kind=28)
            Resolver(self, pod, server).await_answer(CORP, "192.0.2.77")
        wait_for(lambda: "coredns_" in a.sh(f"busybox wget -qO- [{gateway}]:9153/metrics", None))

    def test_a_released_cluster_changes_only_when_it_opts_in(self):
        a = self.host("a", pods=True)
        a.up_from_sample("0.3")
        service, api = address_of(a), api_address(a)
        policy(a, "out", podSelector={"matchLabels": {"app": "old"}}, policyTypes=["Egress"],
               egress=[{"to": [{"ipBlock": {"cidr": f"{FIXED}/32"}}]}])
        old = Pod(a, "old", node=a).running()
        Resolver(self, old, FIXED).await_answer(API, api)
        self.assertEqual(name_server(old), [FIXED])
        self.assertEqual(endpoints(a), [])
        self.assertNotIn("k8s-app", a.get(SERVICE)["metadata"]["labels"])

        a.up("--enable=dns-service")
        gateway, = wait_for(lambda: endpoints(a), "the endpoint of a")
        self.assertEqual(name_server(Pod(a, "new", node=a).running()), [service])
        for server in FIXED, service:
            Resolver(self, old, server).await_answer(API, api)
        self.assertEqual(endpoints(a), [gateway])
        self.assertEqual(old.status["containerStatuses"][0]["restartCount"], 0)


if __name__ == "__main__":
    lan.main(pods=True)
