"""Hosts that find their cluster by name, keep their addresses, or get other ones."""
import json
import pathlib
import subprocess

from rigs import lan
from rigs.harness import wait_for

NAME = "api.example.com"
TUNNEL = """set -e; ip link add tun0 type veth peer name tun1; ip link set tun0 arp off up
    ip link set tun1 up; ip address add 203.0.113.2/24 dev tun0"""
HOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


def point_name_at(target, *hosts):
    for host in hosts:
        host.sh(f"printf '127.0.0.1 localhost\\n{target} {NAME}\\n' >/etc/hosts")


def copy_of(host):
    return json.loads(pathlib.Path(host.disk, "cluster.json").read_text("utf-8"))


def addresses_in(host):
    """Of the servers, in the host's copy of the record."""
    return {server["name"]: server["url"].removeprefix("https://").removesuffix(":6443")
            for server in copy_of(host)["servers"]}


def peer_urls_in(host):
    members = host.get("/pintle/v1/status").get("members", [])
    return {member["name"]: member["peerURL"] for member in members}


def node_address(server, name):
    rows = server.get(f"/api/v1/nodes/{name}").get("status", {}).get("addresses", [])
    return [row["address"] for row in rows if row["type"] == "InternalIP"]


def await_settled(*servers):
    """Record and member list have the present addresses."""
    urls = {host.name: f"https://{host.address}:2380" for host in servers}
    addresses = {host.name: host.address for host in servers}
    for host in servers:
        wait_for(lambda host=host: peer_urls_in(host) == urls and addresses_in(host) == addresses,
                 f"the new addresses on {host.name}", pause_max_s=0.5)


def renumber(numbers):
    lan.at_once(lan.Host.power_off, numbers)
    lan.at_once(lambda host: host.power_on(numbers[host]), numbers)


class Names(lan.TestCase):

    def behind_nat(self, flag):
        a, e = self.host("a", 1), self.host("e", 5, bridge="far", pods=True)
        a.sh("ip address add 203.0.113.9/32 dev lo")
        e.block(a)
        subprocess.run(["ip", "route", "add", "203.0.113.9", "via", a.address], check=True)
        self.addCleanup(subprocess.run, ["ip", "route", "delete", "203.0.113.9"], check=True)
        point_name_at("203.0.113.9", e)
        a.up(f"{flag}={NAME}")
        e.up(a.invite())
        wait_for(lambda: a.ready() == ["e"], "the worker", pause_max_s=0.5)
        return a, e

    def test_a_worker_joins_by_the_endpoint_and_follows_it(self):
        a, e = self.behind_nat("--endpoint")
        self.assertIn(f"server: https://{NAME}:6443\n", a.kube("invite --user kim"))
        point_name_at("192.0.2.254", a)
        self.follow(a, "endpoint-wrong", lambda _: point_name_at(a.address, a))
        a.power_off()
        point_name_at("192.0.2.7", e)
        a.power_on(7)
        wait_for(lambda: addresses_in(e) == {"a": "192.0.2.7"}, "the new address", pause_max_s=0.5)

    @lan.soak
    def test_a_worker_joins_by_another_name_of_the_certificate(self):
        a, e = self.behind_nat("--tls-san")
        e.systemctl("restart")
        a.await_heartbeat("e")

    @lan.soak
    def test_an_operators_certificate_needs_only_the_address(self):
        a, d = self.cluster("a", "d")
        a.sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own"
             f" -CA {a.disk}/authority/ca.crt -CAkey {a.disk}/authority/ca.key"
             " -keyout own.key -out own.crt -addext basicConstraints=CA:false"
             f" -addext subjectAltName=IP:{a.address},IP:127.0.0.1")
        a.up(f"--tls-cert-file={a.home}/own.crt --tls-private-key-file={a.home}/own.key")
        a.await_heartbeat("d")
        self.host("b", 5).up(a.invite("--server"))

    @lan.soak
    def test_a_worker_finds_a_restore_on_a_new_host_and_stays_there(self):
        old, d = self.cluster("a", "d", flags=f"--endpoint={NAME}")
        old.kube(f"backup {self.folder}/cluster.backup")
        old.power_off()
        new = self.host("new", 9)
        new.kube(f"restore {self.folder}/cluster.backup")
        point_name_at(new.address, d)
        new.await_heartbeat("d")
        point_name_at(old.address, d)
        new.systemctl("stop")
        old.power_on()
        wait_for(lambda: "it has another history" in d.log(), "a refusal", pause_max_s=0.5)
        new.systemctl("start")
        new.await_heartbeat("d")
        self.assertEqual(copy_of(d)["epoch"], copy_of(new)["epoch"])

    @lan.soak
    def test_hosts_join_and_are_heard_of_while_a_webhook_is_down(self):
        a, d = self.cluster("a", "d")
        a.create(HOOKS, "policy", webhooks=[{
            "name": "policy.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"url": "https://127.0.0.1:9/"},
            "rules": [{"apiGroups": [""], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"],
                       "resources": ["configmaps", "secrets"]}]}])
        other = {"metadata": {"generateName": "other-"}, "type": "bootstrap.kubernetes.io/token",
                 "stringData": {"auth-extra-groups": "system:bootstrappers:kubeadm"}}
        wait_for(lambda: a.call("POST", "/api/v1/namespaces/kube-system/secrets", other)[0] == 500)
        self.host("b", 3).up(a.invite("--server"))
        wait_for(lambda: sorted(addresses_in(d)) == ["a", "b"], "the new server", pause_max_s=0.5)


class OwnAddress(lan.TestCase):

    def test_a_vpn_moves_neither_server_nor_node(self):
        a = self.host("a", 1, pods=True)
        a.sh(f"{TUNNEL}; ip route add 0.0.0.0/1 dev tun0; ip route add 128.0.0.0/1 dev tun0")
        a.up()
        wait_for(lambda: node_address(a, "a") == [a.address], "the Node", pause_max_s=0.5)
        a.sh("ip route replace default dev tun0")
        a.systemctl("restart")
        a.await_heartbeat("a")
        self.assertEqual(node_address(a, "a"), [a.address])
        await_settled(a)

    def test_a_founder_skips_dockers_bridge_and_names_its_other_addresses(self):
        a = self.host("a", 1)
        a.sh(f"{TUNNEL}; ip link add docker0 up type veth; "
             "ip address add 172.17.0.1/16 dev docker0")
        self.assertIn(f"reach {a.address}, give --advertise-address. "
                      "This host also has 203.0.113.2 on tun0\n", a.up("--dry-run"))
        a.sh("set -e; ip link delete tun0; ip address flush dev eth0; "
             "ip address add 2001:db8::1/64 dev eth0 nodad")
        self.assertRegex(a.up("--dry-run"),
                         "reach 172.17.0.1, give .* other IP family.* 2001:db8::1 on eth0\n")

    def test_a_join_takes_the_link_to_its_server_and_not_that_of_the_default_route(self):
        a, b = self.host("a", 1), self.host("b", 2)
        b.sh(f"{TUNNEL}; ip route replace default dev tun0")
        a.up()
        b.up(a.invite("--server"))
        wait_for(lambda: addresses_in(a) == {"a": a.address, "b": b.address}, "the second server")

    def test_the_node_of_a_plain_server_has_its_address_in_the_initial_cluster(self):
        a = self.host("a", 1, pods=True, runtime="system")
        a.sh(f"""{TUNNEL}; ip route replace default dev tun0
            pintle-kube server --node --data-dir={lan.HOME} --name=a {lan.NODE_FLAGS} \\
                --initial-cluster=a=https://{a.address}:2380 >>unit.log 2>&1 &""")
        self.assertEqual(wait_for(lambda: node_address(a, "a"), "the Node"), [a.address])

    @lan.soak
    def test_an_address_that_was_only_a_stopgap_is_given_up(self):
        a, = self.cluster("a")
        a.sh(f"{TUNNEL}; ip address flush dev eth0; ip route add default dev tun0")
        wait_for(lambda: addresses_in(a) == {"a": "203.0.113.2"}, "the move", pause_max_s=0.5)
        a.sh(f"ip address add {a.address}/24 dev eth0")
        await_settled(a)

    @lan.soak
    def test_a_floating_address_is_only_a_stopgap(self):
        a, = self.cluster("a")
        a.sh(f"""set -e; ip address add 192.0.2.100/32 dev eth0
            ip address delete {a.address}/24 dev eth0
            ip route replace default via 192.0.2.254 dev eth0 onlink""")
        wait_for(lambda: addresses_in(a) == {"a": "192.0.2.100"}, "the move", pause_max_s=0.5)
        a.sh(f"ip address add {a.address}/24 dev eth0")
        await_settled(a)


class Moves(lan.TestCase):

    @lan.soak
    def test_a_worker_is_told_the_new_address_of_its_server(self):
        a, d = self.cluster("a", "d")
        renumber({a: 11})
        self.assertIn("`pintle-kube up --peer ADDRESS` on d",
                      self.await_fault(d, "quorum-unknown")["fix"])
        d.kube(f"up --peer {a.address}")
        wait_for(lambda: addresses_in(d) == {"a": a.address}, "the new address", pause_max_s=0.5)
        a.await_heartbeat("d")

    @lan.soak
    def test_servers_with_new_addresses_meet_at_an_old_one(self):
        a, b, c = self.cluster("abc")
        renumber({a: 11, b: 12, c: 13})
        wait_for(lambda: a.address in a.sh("ss -Hltn sport = 2380"), "the store")
        a.sh("ip address add 192.0.2.1/24 dev eth0")
        wait_for(lambda: a.voters() == ["a", "b", "c"], "the voters", pause_max_s=0.5)
        a.sh("ip address delete 192.0.2.1/24 dev eth0")
        await_settled(a, b, c)

    def test_all_servers_exchange_their_addresses(self):
        a, b, c = self.cluster("abc")
        a.write("kept")
        renumber({a: 2, b: 3, c: 1})
        await_settled(a, b, c)
        self.assertTrue(c.has("kept"))

    @lan.soak
    def test_two_servers_swap_while_the_third_is_down(self):
        a, b, c = self.cluster("abc")
        a.power_off()
        renumber({b: 3, c: 2})
        b.write("meanwhile")
        await_settled(a.power_on(), b, c)
        self.assertTrue(a.has("meanwhile"))

    @lan.soak
    def test_a_server_takes_the_address_of_one_that_is_down(self):
        a, b, c = self.cluster("abc")
        c.power_off()
        renumber({b: 3})
        b.write("meanwhile")
        wait_for(lambda: a.voters() == ["a", "b"], "c's absence", pause_max_s=0.5)
        b.systemctl("restart")
        await_settled(a, b, c.power_on(9))
        self.assertTrue(c.has("meanwhile"))

    @lan.soak
    def test_servers_with_new_addresses_meet_at_the_endpoint(self):
        a, b, c, d = self.cluster("abc", "d", flags=f"--endpoint={NAME}")
        a.write("kept")
        point_name_at("192.0.2.12", a, b, c, d)
        renumber({a: 11, b: 12, c: 13})
        await_settled(a, b, c)
        self.assertTrue(c.has("kept"))
        a.await_heartbeat("d")

    @lan.soak
    def test_a_copy_of_a_peers_directory_is_refused(self):
        a, b, c = self.cluster("abc")
        for host in b, c:
            host.systemctl("stop")
        for part in "store", ".":
            before = c.log().count("the data directory belongs to member")
            c.sh(f"rm -r {c.disk}/store && cp -a {b.disk}/{part} {c.disk}")
            c.machine_id = b.machine_id if part == "." else c.machine_id
            c.systemctl("start", status=None)
            wait_for(lambda before=before:
                     c.log().count("the data directory belongs to member") > before, "the refusal")
            c.systemctl("stop")
        b.systemctl("start")
        a.write("afterwards")
        self.assertEqual(peer_urls_in(a)["b"], f"https://{b.address}:2380")


if __name__ == "__main__":
    lan.main(pods=True)
