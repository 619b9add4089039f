"""Pods beside packet filters. stock/archive.sh has the real Docker, ufw and firewalld."""
import re

from rigs import lan
from rigs.harness import wait_for
from rigs.machines import ip
from rigs.workloads import Pod, reaches, resolve, service

CLOSED_INPUT = """set -e; iptables -A INPUT -i lo -j ACCEPT
    iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
    iptables -A INPUT -p tcp --dport 6443 -j ACCEPT; iptables -P INPUT DROP"""
CLOSED_NFTABLES = """nft 'table inet filter {
    chain input { type filter hook input priority 0; policy drop
        iif lo accept; ct state established accept; tcp dport 6443 accept; }
    chain forward { type filter hook forward priority 0; policy drop; }; }'"""


def forward_rules(host, program="iptables"):
    return host.sh(f"{program} -S FORWARD").splitlines()[1:]


class Case(lan.TestCase):

    def route_to(self, pod, host):
        """As a stranger on the LAN might."""
        ip(f"route add {pod.address} via {host.address}")
        self.addCleanup(ip, f"route delete {pod.address}")


class DockersPolicy(Case):

    def test_pods_pass_it_but_neither_strangers_nor_the_administrators_rules(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True)
        a.sh("iptables -P FORWARD DROP")
        a.up()
        b.up(a.invite())
        web, client = Pod(a, "web", node=a), Pod(a, "client", node=b)
        service(a, "web", type="NodePort", ports=[{"port": 80, "nodePort": 30080}])
        web.running()
        client.running()
        self.route_to(web, a)
        self.route_to(client, b)
        for place, address, port in ((client, web.address, 80), (web, client.address, 80),
                                     (b, web.address, 80), (web, b.address, 10250),
                                     (None, a.address, 30080), (None, b.address, 30080)):
            wait_for(lambda: reaches(place, address, port), f"{address}:{port}")
        self.assertFalse(reaches(None, web.address))
        self.assertFalse(reaches(None, client.address))

        ban = f"-A FORWARD -s {client.address}/32 -j DROP"
        a.sh(f"iptables {ban}")
        wait_for(lambda: forward_rules(a) == [ban, "-A FORWARD -j PINTLE-FORWARD"], "the order")
        self.assertFalse(reaches(client, web.address))

        b.up("--node-flag=--pod-clients=192.0.2.254/32")
        wait_for(lambda: reaches(None, client.address), "the admitted client")
        a.kube("reset --force")
        self.assertEqual(forward_rules(a), [ban])
        self.assertNotIn("pintle", a.sh("nft list ruleset").lower())


@lan.soak
class Others(Case):

    def follow_up(self, rules):
        """`up` fails and changes no rule; after its commands it succeeds."""
        a = self.host("a", pods=True)
        a.sh(rules)
        before = a.sh("nft --stateless list ruleset")
        text = a.up(status=1)
        self.assertEqual(a.sh("nft --stateless list ruleset"), before)
        commands = re.findall(r"(?:iptables\S* -I|nft insert) [^`\n]*", text)
        self.assertTrue(commands, text)
        a.sh("set -e; " + "; ".join(commands))
        a.up()
        web = Pod(a, "web", node=a).running()
        self.assertTrue(resolve(a, "asker"))
        self.route_to(web, a)
        self.assertFalse(reaches(None, web.address))

    def test_a_closed_input_chain(self):
        self.follow_up(CLOSED_INPUT)

    def test_a_closed_nftables_table(self):
        self.follow_up(CLOSED_NFTABLES)

    def test_status_shows_rules_that_cannot_be_written(self):
        a, = self.cluster("a", pods=True)
        a.sh("""set -e; printf '#!/bin/sh\\nexit 1\\n' >fails; chmod +x fails
            cp fails /usr/local/sbin/iptables-nft-restore; iptables -P FORWARD DROP""")
        self.assertIn("iptables-nft-restore", self.await_fault(a, "node-network")["fault"])

    def test_status_shows_rules_that_cannot_be_listed(self):
        a, = self.cluster("a", pods=True)
        a.sh("""set -e; printf '#!/bin/sh\\nexit 1\\n' >fails; chmod +x fails
            for name in iptables iptables-nft; do cp fails /usr/local/sbin/$name; done
            /usr/sbin/iptables -P FORWARD DROP""")
        self.assertIn("cannot list the rules", self.await_fault(a, "node-network")["fault"])

    def test_the_legacy_backend_after_the_start(self):
        a = self.host("a", pods=True)
        a.up()
        web, client = Pod(a, "web", node=a).running(), Pod(a, "client", node=a).running()
        if a.run("iptables-legacy -P FORWARD DROP").returncode:
            self.skipTest("this kernel has no legacy iptables")
        wait_for(lambda: forward_rules(a, "iptables-legacy"), "the chain")
        self.assertTrue(reaches(client, web.address))

    def test_a_node_with_a_secondary_address_is_no_stranger(self):
        a, b = self.host("a", pods=True), self.host("b", pods=True)
        a.up()
        b.sh("ip address add 192.0.2.77/24 dev eth0")
        b.up(f"{a.invite()} --advertise-address=192.0.2.77")
        web = Pod(a, "web", node=a).running()
        service(a, "web", type="NodePort", ports=[{"port": 80, "nodePort": 30080}])
        wait_for(lambda: reaches(b, web.address), "the pod")
        wait_for(lambda: reaches(None, "192.0.2.77", 30080), "the node port")

    def test_a_released_cluster_gets_no_rule_until_it_asks(self):
        a = self.host("a", pods=True)
        a.up_from_sample("0.3")
        web = Pod(a, "web", node=a).running()
        self.route_to(web, a)
        a.await_health()
        self.assertTrue(reaches(None, web.address))
        a.sh("iptables -P FORWARD DROP")
        wait_for(lambda: "--enable=firewall" in str(a.faults()), "the advice", pause_max_s=1)
        self.assertEqual(forward_rules(a), [])
        a.up("--enable=firewall")
        a.await_health()
        self.assertFalse(reaches(None, web.address))


if __name__ == "__main__":
    lan.main(pods=True)
