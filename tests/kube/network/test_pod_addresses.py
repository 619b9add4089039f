"""NetworkPolicy while addresses change hands, links fail, and nodes restart.

soak/test_policy_churn.py mixes all of that.
"""
import os
import socket
import sys
import threading
import time
import types

from rigs import lan
from rigs.harness import PINTLE_KUBE, Client, wait_for
from rigs.machines import ip
from rigs.node_host import condition
from rigs.workloads import POLICIES, Pod, output, policy, reaches, socket_in
import releases

ONE_ADDRESS = "--cluster-cidr=10.244.0.0/24 --node-cidr-mask-size=30"  # on each node
DUAL_STACK = "--cluster-cidr=10.244.0.0/16,fd00:244::/56"
BOTH_WAYS = ["Ingress", "Egress"]
PACKETS = 5000
PASSWORD = {"env": [{"name": "PASSWORD", "value": "swordfish"}]}
RENEWAL_S = 10  # of a node's Lease


def only_from(name):
    return [{"from": [{"podSelector": {"matchLabels": {"app": name}}}]}]


class Case(lan.TestCase):

    def udp(self, place, port):
        made = self.enterContext(socket_in(place, socket.SOCK_DGRAM))
        made.bind(("", port))
        made.settimeout(1)
        return made

    def passes(self, sender, receiver, address):
        """Whether a packet arrives. It is answered, so that the kernel takes the flow for open."""
        sender.sendto(b"?", (address, receiver.getsockname()[1]))
        try:
            return receiver.sendto(*receiver.recvfrom(9)) > 0
        except TimeoutError:
            return False


class Flows(Case):

    def test_a_new_pod_gets_no_flow_of_the_last_pod_at_its_address(self):
        a, = self.cluster("a", pods=True,
                          flags=f"{ONE_ADDRESS} --node-flag=--pod-clients=192.0.2.0/24")
        policy(a, "closed", podSelector={"matchLabels": {"app": "new"}}, policyTypes=BOTH_WAYS)
        ip(f"route add 10.244.0.0/24 via {a.address}")
        self.addCleanup(ip, "route delete 10.244.0.0/24")
        old, client = Pod(a, "old", node=a).running(), self.udp(None, 0)
        address = old.address
        self.assertTrue(self.passes(client, self.udp(old, 8125), address))
        old.delete()
        new = Pod(a, "new", node=a).running()
        self.assertEqual(new.address, address)
        self.assertFalse(self.passes(client, self.udp(new, 8125), address))

    @lan.soak
    def test_a_packet_that_waits_for_neighbor_discovery_does_not_outlast_the_rules(self):
        a, = self.cluster("a", pods=True, flags=DUAL_STACK, families="46")
        client = self.enterContext(
            socket_in(Pod(a, "client", node=a).running(), socket.SOCK_DGRAM, socket.AF_INET6))
        policy(a, "closed", podSelector={"matchLabels": {"app": "new"}}, policyTypes=BOTH_WAYS)
        a.sh(f"ln -s /bin/false {a.home}/bin/nft")  # the sandbox gets no rules, and no container
        new = Pod(a, "new", node=a)
        address = wait_for(lambda: new.status.get("podIPs"), "the addresses")[1]["ip"]
        link = a.sh(f"ip route get {address}").split(" dev ")[1].split()[0]
        a.sh(f"""set -e; sysctl net.ipv6.neigh.{link}.mcast_solicit=200
            /usr/sbin/nft 'add table ip6 slow
                add chain ip6 slow out {{ type filter hook output priority 0; }}
                add rule ip6 slow out oifname {link} drop'; ip neighbor flush dev {link}""")
        client.sendto(b"early", (address, 7000))
        wait_for(lambda: "INCOMPLETE" in a.sh(f"ip neighbor show {address}"), "the packet to wait")
        a.sh(f"rm {a.home}/bin/nft")
        server = self.enterContext(socket_in(new.running(), socket.SOCK_DGRAM, socket.AF_INET6))
        server.bind(("::", 7000))
        server.settimeout(0.5)
        a.sh("nft delete table ip6 slow")
        self.enterContext(socket_in(a, socket.SOCK_DGRAM, socket.AF_INET6)).sendto(
            b"of the node", (address, 7000))
        self.assertEqual(wait_for(lambda: server.recv(99), despite=TimeoutError), b"of the node")


@lan.soak
class FullRange(Case):

    def setUp(self):
        super().setUp()
        self.a, = self.cluster("a", pods=True, flags=ONE_ADDRESS)
        policy(self.a, "closed", podSelector={"matchLabels": {"app": "old"}})
        self.old = Pod(self.a, "old", node=self.a).running()

    def assert_address_is_handed_on(self):
        address = self.old.address
        self.old.delete()
        new = Pod(self.a, "new", node=self.a)
        wait_for(lambda: new.address or new.warnings(), pause_max_s=0.3)
        self.assertEqual(new.warnings(), [])
        self.assertEqual(new.running().address, address)

    def test_no_pod_waits_for_a_node_that_never_notes_a_revision(self):
        self.a.create("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", "released")
        self.assert_address_is_handed_on()

    def test_an_open_pod_starts_while_neither_rules_nor_leases_can_be_written(self):
        leases = "/var/lib/kubelet/pod-addresses"
        self.a.sh(f"ln -s /bin/false {self.a.home}/bin/nft && rm {leases} && mkdir {leases}")
        self.assert_address_is_handed_on()

    def test_a_pod_gets_its_own_address_back_after_a_reboot(self):
        address = self.old.address
        self.a.power_off()
        self.a.power_on()
        wait_for(lambda: self.old.status, "the API")
        self.old.await_state(lambda status: status["containerStatuses"][0]["restartCount"] == 1
                             and status["containerStatuses"][0]["ready"], "run again")
        self.assertEqual(self.old.address, address)


@lan.soak
class OtherNodes(Case):

    def test_an_address_waits_for_a_late_node_but_not_for_a_dead_one(self):
        a, w = self.cluster("a", "w", pods=True, flags=ONE_ADDRESS)
        policy(a, "ledger", podSelector={"matchLabels": {"app": "ledger"}},
               ingress=only_from("teller"))
        ledger, teller = Pod(a, "ledger", node=w).running(), Pod(a, "teller", node=a).running()
        server, client, address = self.udp(ledger, 7000), self.udp(teller, 7001), teller.address
        wait_for(lambda: self.passes(client, server, ledger.address), "the teller's packet")
        w.block(a, port=6443)
        teller.delete()
        heir = Pod(a, "heir", node=a)
        time.sleep(RENEWAL_S)
        self.assertIsNone(heir.address)
        w.unblock()
        self.assertEqual(heir.running().address, address)
        self.assertFalse(self.passes(self.udp(heir, 7001), server, ledger.address))
        self.assertTrue(reaches(ledger, address))
        w.power_off()
        heir.delete()
        last = Pod(a, "last", node=a)
        wait_for(lambda: "waiting for an address" in str(last.warnings()), pause_max_s=1)
        wait_for(lambda: condition(a.get("/api/v1/nodes/w"), "Ready") == "Unknown", pause_max_s=1)
        self.assertEqual(last.running().address, address)

    def test_a_reboot_gives_no_pod_the_rights_of_another(self):
        a, w = self.cluster("a", "w", pods=True)
        policy(a, "ledger", podSelector={"matchLabels": {"app": "ledger"}},
               ingress=only_from("teller"))
        a.write("settings")
        ledger = Pod(a, "ledger", node=a).running()
        teller = Pod(a, "teller", node=w,
                     volumes=[{"name": "v", "configMap": {"name": "settings"}}],
                     container={"volumeMounts": [{"name": "v", "mountPath": "/v"}]}).running()
        gone = Pod(a, "gone", node=w).running()
        cart = Pod(a, "cart", node=w).running()
        former = {pod.address for pod in (teller, gone)}
        wait_for(lambda: reaches(teller, ledger.address), "the teller's connection")
        a.api.ok("DELETE", "/api/v1/namespaces/default/configmaps/settings")
        w.power_off()
        a.api.ok("DELETE", f"{gone.path}?gracePeriodSeconds=0")
        w.power_on()
        cart.await_state(lambda status: status["containerStatuses"][0]["restartCount"] == 1
                         and status["containerStatuses"][0]["ready"], "run again")
        self.assertNotIn(cart.address, former)
        self.assertFalse(reaches(cart, ledger.address))
        wait_for(lambda: teller.address is None, "a status without the address")

    def test_a_new_pod_waits_for_a_policy_that_its_nodes_watch_has_missed(self):
        a, w = self.cluster("a", "w")
        outside, port = self.serve_on_router()
        call = f"(timeout 3 nc {outside} {port} -e true) 2>&- && echo open || echo closed"
        self.assertEqual(output(a, "early", call, node=w), "open\n")
        w.block(a, port=6443)
        policy(a, "closed", policyTypes=BOTH_WAYS)
        time.sleep(15)  # the server now repeats its packet after 13 s
        w.unblock()
        self.assertIn("closed", output(a, "late", call, node=w))


@lan.soak
class Restarts(Case):

    def test_without_the_api_containers_restart_and_a_new_process_repairs_the_rules(self):
        a, w = self.cluster("a", "w")
        policy(a, "closed", ingress=only_from("friend"),
               podSelector={"matchLabels": {"app": "web"}})
        web, friend, stranger = (Pod(a, name, node=w).running()
                                 for name in ("web", "friend", "stranger"))
        address = web.address
        wait_for(lambda: reaches(friend, address), "the friend's connection")
        friend, stranger = (types.SimpleNamespace(network=pod.network)
                            for pod in (friend, stranger))
        container = web.status["containerStatuses"][0]["containerID"].rpartition("/")[2]
        before = w.containers()
        a.power_off()
        w.ctr(f"tasks kill -s KILL {container}")
        wait_for(lambda: w.containers() - before and reaches(friend, address), "a restart")
        w.systemctl("stop")
        w.sh("nft flush ruleset")
        self.assertTrue(reaches(stranger, address))
        w.systemctl("start")
        for _ in "before the start", "after it":
            wait_for(lambda: not reaches(stranger, address), "the saved rules")
            self.assertTrue(reaches(friend, address))
            w.sh("nft flush ruleset")

    def test_a_pod_that_was_deleted_by_force_stays_closed_until_it_is_gone(self):
        a, w = self.cluster("a", "w")
        policy(a, "closed", podSelector={"matchLabels": {"app": "web"}}, policyTypes=BOTH_WAYS)
        web, stranger = Pod(a, "web", "sleep 999", node=w), Pod(a, "stranger", node=w).running()
        server, client, address = self.udp(web.running(), 7000), self.udp(stranger, 0), web.address
        process = web.network  # the file goes with it, but our socket keeps the pod's network
        w.systemctl("stop")
        a.api.ok("DELETE", f"{web.path}?gracePeriodSeconds=0")
        starting = threading.Thread(target=w.systemctl, args=["start"])
        starting.start()
        self.addCleanup(starting.join)
        server.settimeout(0.02)

        def has_ended():
            has_passed = self.passes(client, server, address)
            self.assertFalse(has_passed and os.path.exists(process))
            return not os.path.exists(process)

        wait_for(has_ended, "the pod's end", pause_max_s=0.02)

    def test_an_upgrade_keeps_the_addresses_and_turning_policies_off_frees_the_rest(self):
        a = self.host("a", pods=True, runtime="system")
        a.install(releases.program("pintle-kube"))
        a.up()
        policy(a, "closed", ingress=only_from("old"))
        old, gone = Pod(a, "old", node=a).running(), Pod(a, "gone", node=a).running()
        before, address = (a.pod_processes(), old.address), gone.address
        a.install(PINTLE_KUBE)
        a.systemctl("restart")
        wait_for(lambda: address in a.sh("cat /var/lib/kubelet/pod-addresses", None), "the leases")
        self.assertEqual((a.pod_processes(), old.address), before)
        self.assertTrue(reaches(old, address))
        gone.delete()
        pin = f"{a.root}/run/pintle-ipam/pintle/{address}"
        wait_for(lambda: os.path.islink(pin), "the pin")
        a.up("--disable=network-policy")
        wait_for(lambda: not os.path.islink(pin), "the pin's end")


class Rights(Case):

    def read(self, server, worker, path):
        """The status and text of the answer to the worker's certificate."""
        status, answer = Client(6443, None, f"{worker.disk}/node/host", server.address).call(
            "GET", path)
        return status, str(answer)

    def test_a_worker_reads_no_variable_of_other_pods_and_no_object_of_a_team(self):
        a, w = self.cluster("a", "w")
        db = Pod(a, "db", container=PASSWORD, nodeSelector={"disk": "none"})
        status, text = self.read(a, w, "/api/v1/pods")
        self.assertEqual((status, "'app': 'db'" in text, "swordfish" in text), (200, True, False))
        leases = "/apis/coordination.k8s.io/v1/namespaces/{}/leases"
        maps = "/api/v1/namespaces/{}/configmaps/pintle-cluster"
        paths = {db.path: 200, leases.format("kube-node-lease"): 200, leases.format("default"): 403,
                 maps.format("kube-system"): 200, maps.format("default"): 403}
        self.assertEqual({path: self.read(a, w, path)[0] for path in paths}, paths)

    @lan.soak
    def test_a_worker_of_the_last_release_enforces_policies_on_reduced_pods(self):
        old = releases.program("pintle-kube")
        a, b, w = self.host("a", pods=True), self.host("b"), self.host("w", pods=True)
        for host in a, b, w:
            host.install(old)
            host.up({a: str, b: lambda: a.invite("--server"), w: a.invite}[host]())
        policy(a, "closed", podSelector={"matchLabels": {"app": "db"}}, ingress=only_from("friend"))
        db = Pod(a, "db", node=w).running()
        stranger = Pod(a, "stranger", node=a, container=PASSWORD).running()
        for host, program, is_whole in ((a, PINTLE_KUBE, True), (b, PINTLE_KUBE, False),
                                        (b, old, True)):
            host.install(program)
            host.systemctl("restart")
            friend = Pod(a, "friend", node=a).running()
            wait_for(lambda friend=friend: reaches(friend, db.address), "the new peer")
            self.assertFalse(reaches(stranger, db.address))
            for server in a, b:
                wait_for(lambda server=server, is_whole=is_whole: is_whole == (
                    "swordfish" in self.read(server, w, stranger.path)[1]), "the worker's right")
            friend.delete()


@lan.soak
class Blocks(Case):

    def test_thousands_of_blocks_with_overlaps_and_exceptions(self):
        """It prints what a refused packet costs. The sender's thread runs the rules."""
        a, = self.cluster("a", pods=True)
        web, friend, stranger = (Pod(a, name, node=a).running()
                                 for name in ("web", "friend", "stranger"))
        address, client = web.address, self.udp(stranger, 0)
        many = [{"cidr": f"100.{64 + n // 128}.{n % 128 * 2}.0/24"} for n in range(8000)]
        for name, others in ("few", []), ("many", many):
            blocks = [*others, {"cidr": f"{friend.address}/32"}, {"cidr": "100.64.0.0/22"},
                      {"cidr": "::/0", "except": ["fd00::/8"]}, {"cidr": "255.0.0.0/8"},
                      {"cidr": "10.0.0.0/8", "except": ["10.244.0.0/16", "10.244.0.0/24"]}]
            policy(a, name, podSelector={"matchLabels": {"app": "web"}},
                   ingress=[{"from": [{"ipBlock": block} for block in blocks]}])
            wait_for(lambda name=name: f"default/{name}" in a.sh("nft list chains"), pause_max_s=1)
            self.assertTrue(reaches(friend, address))
            self.assertFalse(reaches(stranger, address))
            began = time.thread_time()
            for _ in range(PACKETS):
                client.sendto(b"?", (address, 9))
            cost_us = (time.thread_time() - began) / PACKETS * 1e6
            print(f"{len(others)} further blocks: {cost_us:.1f} µs", file=sys.__stderr__)
        a.api.ok("DELETE", f"{POLICIES.format('default')}/few")
        wait_for(lambda: "default/few" not in a.sh("nft list chains"), pause_max_s=1)
        self.assertTrue(reaches(friend, address))


if __name__ == "__main__":
    lan.main(pods=True)
