#!/usr/bin/python3
"""Hosts on networks as they really are. Each test is one kind, which forms a cluster without flags,
or by the advice that `up` prints.

A host has its own links, host name, /etc/hosts and /etc/resolv.conf. The networks are bridges in
one more namespace, so no packet leaves the test.
"""
import itertools
import json
import re
import shutil
import subprocess
import unittest

from case import BRIEFLY, Case

from fixtures import PATIENCE_S, PINTLE, tied, wait_for  # isort: skip (case finds these)
from fixtures.up import Host, run

PATIENT = f"--command-timeout={PATIENCE_S}s", f"--dial-timeout={PATIENCE_S}s"
DOCKER = ("ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0; "
          "ip link add inner up master docker0 type veth peer name pod; ip link set pod up")


class Namespaces:
    """A process that only holds namespaces."""

    def __init__(self, test):
        holder = tied(["unshare", "--net", "--uts", "--mount", "sh", "-ec",
                       "ip link set lo up; echo; exec sleep infinity"], stdout=subprocess.PIPE)
        test.addCleanup(holder.communicate)
        test.addCleanup(holder.kill)
        test.assertEqual(holder.stdout.readline(), b"\n")
        self.pid = holder.pid
        self.prefix = ["nsenter", f"--target={holder.pid}", "--net", "--uts", "--mount"]

    def sh(self, script):
        return run([*self.prefix, "sh", "-ec", script]).stdout


class Machine(Host):
    """Its commands get no name, address or port."""

    def __init__(self, test, name):
        super().__init__(test.hosts.root, name, ports=(2379, 2380))
        self.space = Namespaces(test)
        self.prefix, self.sh = self.space.prefix, self.space.sh
        self.environment = {"PINTLE_STATE_DIR": str(self.state_dir)}
        self.sh(f"""printf {name} >/proc/sys/kernel/hostname
            mount --bind {test.hosts_file} /etc/hosts
            test ! -e /etc/resolv.conf || mount --bind {test.resolver_file} /etc/resolv.conf""")

    def command(self, verb, *words):
        return [*self.prefix, self.program, verb, f"--data-dir={self.data_dir}", *map(str, words)]

    def pintlectl(self, *words, status=0):
        return run([*self.prefix, f"{PINTLE}ctl", *words], status, self.environment)

    def ctl(self, *words):
        return self.pintlectl(*PATIENT, *words).stdout

    def faults(self):
        report = json.loads(self.pintlectl("status", "-w=json", status=None).stdout)
        return [f for f in report["faults"] if f["kind"] != "slow-disk"]  # a busy machine has it

    def certified(self):
        text = run(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in",
                    self.state_dir / "server.crt"]).stdout
        return set(re.findall(r"(?:DNS|IP Address):([^,\s]+)", text))

    def move(self, address):
        self.sh(f"ip address flush dev eth0; ip address add {address} dev eth0")


def advised(said):
    """The flag and its value that a refusal asks for."""
    return re.search(r"add (--\S+ \S+)\. ", said)[1].split()


class Networks(Case):
    @classmethod
    def setUpClass(cls):
        if run(["unshare", "--net", "--uts", "--mount", "true"], None).returncode != 0:
            raise unittest.SkipTest("needs namespaces")

    def setUp(self):
        super().setUp()
        self.switch, self.numbers = Namespaces(self), itertools.count()
        self.hosts_file, self.resolver_file = self.hosts.root / "hosts", self.hosts.root / "resolv"
        self.resolver_file.write_text("nameserver 127.0.0.1\nsearch lan.test\n")
        self.name_hosts()

    def name_hosts(self, *lines):
        self.hosts_file.write_text("\n".join(["127.0.0.1 localhost", *lines, ""]))

    def plug(self, space, links):
        """Each link is "NETWORK=ADDRESS/BITS". They become eth0, eth1 and so on."""
        for i, link in enumerate(links):
            network, address = link.split("=")
            self.switch.sh(f"""ip link show {network} || ip link add {network} up type bridge
                ip link add port{next(self.numbers)} up master {network} type veth \\
                    peer name eth{i} netns {space.pid}""")
            space.sh(f"ip link set eth{i} up; "
                     f"ip address add {address} dev eth{i} {'nodad' * (':' in address)}")

    def machine(self, name, *links, via=None, first="true"):
        host = Machine(self, name)
        self.hosts.all.append(host)
        host.sh(first)
        self.plug(host.space, links)
        if via:
            host.sh(f"ip route add default via {via}")
        return host

    def three(self, *links, **options):
        """The hosts a to c. In their links, {} stands for 1 to 3."""
        return [self.machine(name, *(link.format(n) for link in links), **options)
                for n, name in enumerate("abc", 1)]

    def join(self, first, others, *flags):
        invitation = first.invite()
        for host in others:
            host.launch("up", "--join", invitation, *flags)
        for host in others:
            host.wait_ready()

    def assert_cluster(self, hosts, addresses):
        """All vote at these addresses, and each host's own pintlectl works without flags."""
        hosts[0].wait_voters([host.name for host in hosts])
        self.assertEqual({m["name"]: m["peerURLs"] for m in hosts[0].members()},
                         {host.name: [f"https://{address}:2380"]
                          for host, address in zip(hosts, addresses)})
        for host in hosts:
            host.ctl("put", host.name, "1")
        wait_for(lambda: not (faults := hosts[0].faults()) or self.fail(faults), "a clean status",
                 despite=(AssertionError, ValueError), pause_max_s=1)

    def form(self, hosts, address):
        hosts[0].up()
        self.join(hosts[0], hosts[1:])
        self.assert_cluster(hosts, [address.format(n) for n in (1, 2, 3)])
        return hosts

    def reaches(self, client, application, address):
        return run([*client.prefix, f"{PINTLE}ctl", *PATIENT, "put", "/shop/key", "1"], 0,
                   application.variables | {"ETCDCTL_ENDPOINTS": f"https://{address}:2379"})

    def test_several_links_are_named_and_a_join_takes_the_one_to_the_cluster(self):
        a, b, c = hosts = [
            self.machine(name, f"wan{name}=198.51.100.{n}/24", f"lan=10.1.0.{n}/24",
                         via="198.51.100.254") for n, name in enumerate("abc", 1)]
        other = re.search(r"cannot reach 198.51.100.1, give --address.* also has (\S+) on eth1\n",
                          a.up().said())[1]
        a.stop()
        self.refuses(a, "pintle recover --address", "up", "--address", other)
        a.launch("recover", "--address", other, "--apply").wait_ready()
        self.join(a, [b, c])
        self.assertIn("also has 198.51.100.2 on eth0\n", b.said())
        self.assert_cluster(hosts, ["10.1.0.1", "10.1.0.2", "10.1.0.3"])
        b.stop()
        self.assertNotIn("also has", b.up().said())

    def test_dockers_bridge_is_skipped_on_hosts_without_a_default_route(self):
        a, _, _ = self.form(self.three("lan=10.1.0.{}/24", first=DOCKER), "10.1.0.{}")
        self.assertNotIn("172.17.0.1", a.said())

    def test_ipv6_without_a_default_route_wins_over_loopback(self):
        self.form(self.three("lan=fd00:1::{}/64", first=DOCKER), "[fd00:1::{}]")

    def test_loopback_is_never_taken_silently(self):
        a = self.machine("a", first=DOCKER).up()
        self.assertRegex(a.said(), "No other host can reach 127.0.0.1.* 172.17.0.1 on docker0\n")

    def test_privacy_addresses_and_a_floating_one_are_skipped(self):
        hosts = self.three("lan=fd00:1::{}/64", via="fd00:1::fe")
        for n, host in enumerate(hosts, 1):
            host.sh(f"""cd /proc/sys/net/ipv6/conf/eth0; echo 2 >use_tempaddr; echo 0 >accept_dad
                ip address change fd00:1::{n}/64 dev eth0 mngtmpaddr nodad
                ip address add fd00:1::9{n}/64 dev eth0 nodad""")
            wait_for(lambda: host.sh("ip address show temporary -tentative scope global"),
                     "a temporary address")
        self.form(hosts, "[fd00:1::{}]")

    def test_a_host_whose_only_address_expires_is_refused_and_a_member_is_warned(self):
        a = self.machine("a", "lan=fd00:1::1/64", via="fd00:1::fe")
        a.sh("ip address change fd00:1::1/64 dev eth0 nodad preferred_lft 0")
        self.refuses(a, "no address that lasts, only fd00:1::1 on eth0.*--address", "up")
        self.assertIn("fd00:1::1 is temporary or deprecated", a.up("--address=fd00:1::1").said())

    def test_nat_without_hairpin(self):
        router = Namespaces(self)
        self.plug(router, ["lan=198.51.100.1/24", "inside=10.1.0.254/24"])
        router.sh("""echo 1 >/proc/sys/net/ipv4/ip_forward; nft 'table ip nat {
            chain wall { type filter hook input priority 0; iif eth1 drop; }
            chain to { type nat hook prerouting priority -100; iif eth0 dnat to 10.1.0.1; }
            chain from { type nat hook postrouting priority 100; ip saddr 10.1.0.1 masquerade; }
            }'""")
        a = self.machine("a", "inside=10.1.0.1/24", via="10.1.0.254")
        others = [self.machine(name, f"lan=198.51.100.{n}/24") for n, name in ((2, "b"), (3, "c"))]
        self.refuses(a, "behind NAT add --listen-address", "up", "--address=198.51.100.1")
        a.up("--address=198.51.100.1", "--listen-address=0.0.0.0")
        self.join(a, others)
        self.assert_cluster([a, *others], [f"198.51.100.{n}" for n in (1, 2, 3)])
        self.reaches(others[0], self.application(a, "shop", "--prefix=/shop/"), "198.51.100.1")
        # With a hairpin, the member answers from elsewhere, and is still no copy of itself.
        router.sh("nft add rule ip nat to ip daddr 198.51.100.1 dnat to 10.1.0.1")
        a.sh(f"{PINTLE}ctl {' '.join(PATIENT)} --endpoints=https://198.51.100.1:2379 get a "
             f"--cacert={a.state_dir}/client-ca.crt --cert={a.state_dir}/root.crt "
             f"--key={a.state_dir}/root.key")
        self.assertIn("Plan:", a.run("recover", "--gone=b,c", status=1))

    def test_dns_names(self):
        a, b, c = hosts = self.three("lan=10.1.0.{}/24")
        self.refuses(a, "lookup a.store.test: .*add that name", "up", "--address=a.store.test")
        self.name_hosts(*(f"10.1.0.{n} {name}.store.test" for n, name in enumerate("abc", 1)))
        a.up("--address=a.store.test")
        for host in b, c:
            self.join(a, [host], f"--address={host.name}.store.test")
        self.assert_cluster(hosts, [f"{name}.store.test" for name in "abc"])
        c.stop()
        self.refuses(c, "lookup c.stroe.test", "up", "--address=c.stroe.test")
        self.refuses(c, "stands for 10.1.0.2, which is not this", "up", "--address=b.store.test")
        self.assertIn(["https://c.store.test:2380"], [m["peerURLs"] for m in a.members()])
        # A copy listens at all addresses too, so only the original's answer gives it away.
        copy = self.clone(c, "lan=10.1.0.4/24")
        c.up()
        self.refuses(copy, "still runs at https://c.store.test:2379.* a copy", "up")

    def test_hosts_start_at_once_before_their_names_have_ipv6_addresses(self):
        hosts = self.three("lan=fd00:1::{}/64")
        names, invitation = [f"{name}.store.test" for name in "abc"], self.hosts.root / "invitation"
        run([PINTLE, "invite", "--new", ",".join(names), "--out", invitation])
        for host in hosts:
            host.launch("up", "--join", invitation, "--found", f"--timeout={PATIENCE_S}s")
        for host in hosts:
            host.process.wait_said("none of these")
        self.name_hosts(*(f"fd00:1::{n} {name}" for n, name in enumerate(names, 1)))
        for host in hosts:
            host.wait_ready()
        self.assert_cluster(hosts, names)

    def test_the_certificate_has_the_hosts_names_and_former_addresses_while_they_last(self):
        self.name_hosts("10.1.0.3 c.store.test c", "10.1.0.3 old.test new.test")
        a, _, c = self.form(self.three("lan=10.1.0.{}/24"), "10.1.0.{}")
        shop = self.application(a, "shop", "--prefix=/shop/")
        for name in "c", "c.store.test":
            self.reaches(a, shop, name)
        self.assertIn("c.lan.test", c.certified())
        for name in "old.test", "new.test":
            c.stop()
            self.assertIn(f"applications and monitoring {name}", c.up("--address", name).said())
            wait_for(lambda: name in " ".join(c.record()["member"]), "the new URL in the record")
        for address in "10.1.0.3", "old.test", "new.test":
            self.reaches(a, shop, address)
        for verb, is_named in ("del", False), ("add", True):
            c.sh(f"ip address {verb} 10.1.0.3/24 dev eth0")
            wait_for(lambda: ("10.1.0.3" in c.certified()) == is_named, "a new certificate")
        c.stop()
        self.name_hosts("10.1.0.1 old.test", "10.1.0.3 new.test")
        self.assertEqual(c.up().certified() & {"old.test", "new.test"}, {"new.test"})

    def clone(self, host, link):
        """A new host with the files of a stopped one. Only the paths in its settings differ."""
        copy = self.machine(host.name, link)
        run(["cp", "-a", "--sparse=always", host.data_dir, host.state_dir, copy.home])
        settings = copy.state_dir / "member.env"
        settings.write_text(settings.read_text().replace(str(host.home), str(copy.home)))
        return copy

    def test_a_cloned_image_is_noticed_and_joins_once_it_is_emptied(self):
        a = self.machine("a", "lan=10.1.0.1/24").up()
        a.stop()
        b, c = clones = [self.clone(a, f"lan=10.1.0.{n}/24") for n in (2, 3)]
        self.refuses(b, "no longer has the address 10.1.0.1.* a copy", "up")
        invitation = a.up().invite()
        for words in (["up"], ["up", "--address=10.1.0.2"], ["up", "--join", invitation],
                      ["recover", "--address=10.1.0.2", "--apply"]):
            self.refuses(b, "still runs at https://10.1.0.1:2379.* a copy", *words)
        for clone, name in (b, "b"), (c, "c"):
            self.refuses(clone, f"empty {clone.data_dir} and {clone.state_dir}", "up")
            for folder in clone.data_dir, clone.state_dir:
                shutil.rmtree(folder)
            self.refuses(clone, "Choose another --name", "up", "--join", invitation)
            clone.name = name
            clone.up("--join", invitation, "--name", name)
        self.assert_cluster([a, *clones], ["10.1.0.1", "10.1.0.2", "10.1.0.3"])

    def test_a_moved_host_keeps_its_member(self):
        a, _, c = hosts = self.form(self.three("lan=10.1.0.{}/24"), "10.1.0.{}")
        before = self.ids(a)
        c.stop()
        c.move("10.1.0.13/24")
        c.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")  # as beside keepalived
        self.assertIn("this host has moved", c.pintlectl(*PATIENT, "get", "a").stderr)
        self.refuses(c, "no longer has the address 10.1.0.3", "up", "--join", a.invite())
        self.refuses(c, "cannot listen at 10.1.0.31", "up", "--address=10.1.0.31")
        c.up(*advised(self.refuses(c, "no longer has the address 10.1.0.3", "up")))
        self.assert_cluster(hosts, ["10.1.0.1", "10.1.0.2", "10.1.0.13"])
        self.assertEqual(self.ids(a), before)
        self.assertNotIn("10.1.0.3", c.certified())

    def test_a_first_invitation_finds_the_host_and_does_not_start_it_after_a_move(self):
        a = self.machine("a", "lan=10.1.0.1/24")
        a.sh("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")  # it can then bind any address
        both, alone = self.hosts.root / "both", self.hosts.root / "alone"
        run([PINTLE, "invite", "--new=10.1.0.1,10.1.0.2", "--out", both])
        run([PINTLE, "invite", "--new=10.1.0.1", "--out", alone])
        self.refuses(a, "are blank:\n  https://10.1.0.2", "up", "--join", both, "--found", BRIEFLY)
        a.up("--join", alone, "--found").stop()
        a.move("10.1.0.11/24")
        for flags in [], ["--address=10.1.0.11"]:
            self.refuses(a, "(?s)no longer has the address 10.1.0.1.*pintle recover --address",
                         "up", "--join", alone, *flags)

    def test_a_moved_subnet_recovers_and_the_others_join_at_their_new_addresses(self):
        a, b, c = hosts = self.form(self.three("lan=10.1.0.{}/24"), "10.1.0.{}")
        a.ctl("put", "before", "the move")
        a.ctl("move-leader", "a")
        for n, host in (3, c), (2, b), (1, a):  # the leader stops last, and so has the longest log
            host.stop()
            host.move(f"10.9.0.{n}/24")
        flag = advised(self.refuses(a, "no longer has the address 10.1.0.1", "up"))
        self.refuses(a, "(?s)no member with a quorum.*pintle recover --address", "up", *flag,
                     "--timeout=1s")
        self.refuses(a, "no longer has the address", "recover", "--gone=b,c", "--apply")
        a.launch("recover", *flag, "--gone=b,c", "--apply").wait_ready()
        self.join(a, [b, c])
        self.assert_cluster(hosts, ["10.9.0.1", "10.9.0.2", "10.9.0.3"])
        self.assertIn("the move", c.ctl("get", "before"))


if __name__ == "__main__":
    unittest.main()
