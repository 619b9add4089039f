#!/usr/bin/python3
"""What stands between a host that joins and the members is named, and the advice then works.

Each host has a network namespace, and the test's own namespace is their router.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import time
import unittest

from case import BRIEFLY, Case
from seeded.clock import DAY_S, Clock, build_library
from seeded.machines import Network
from seeded.promises import LOAD_FAULTS
from seeded.story import SETTINGS

from fixtures import PINTLE, SKIPPED, wait_for  # isort: skip (case finds these)
from fixtures.store import READY
from fixtures.up import Host, run
from install.systemd_host import SystemdHost
import releases

NAT_ADDRESS = "10.0.2.15"
REMOVED = "The learner that this command had added is removed again."
PROGRESS = r"copying the store: ([\d.]+) MB of about ([\d.]+) MB"
THIN_LINK = "root tbf rate 1mbit burst 32k latency 100ms"
STORE_MB = 24  # the thin link needs three minutes for it, and the tests widen it before


def firewall(rule):
    return ("nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; }; "
            f"add rule ip wall in {rule}'")


class LinkedHost(Host):
    """Its commands find their own address, and get only the flags that the test gives."""

    def __init__(self, root, name, network):
        super().__init__(root, name, f"10.98.{len(network.machines) + 1}.2", (2379, 2380))
        self.namespace = self.home / "net"
        self.prefix = ["nsenter", f"--net={self.namespace}"]
        network.connect(self)
        self.link = f"to{len(network.machines)}"  # the router's end

    def command(self, verb, *words):
        name = [] if verb == "invite" else [f"--name={self.name}"]
        return [*self.prefix, self.program, verb, f"--data-dir={self.data_dir}", *name,
                *map(str, words)]

    def sh(self, line):
        run([*self.prefix, "sh", "-ec", line])

    def status(self):
        return json.loads(self.ctl("status", "-w", "json", status=None).splitlines()[0])


class Linked(Case):
    @classmethod
    def setUpClass(cls):
        cls.network = Linked.network = getattr(Linked, "network", None) or Network()

    def setUp(self):
        super().setUp()
        self.a, self.b, self.c = map(self.add, "abc")

    def add(self, name):
        host = LinkedHost(self.hosts.root, name, self.network)
        self.addCleanup(run, ["umount", host.namespace])
        self.hosts.all.append(host)
        return host

    def join(self, host, *flags):
        return host.up("--join", self.a.invite(), *flags)

    def refuses_join(self, host, reason, *flags):
        """Neither the host nor the member list has changed afterwards."""
        before = self.ids(self.a)
        said = self.refuses(host, reason, "up", "--join", self.a.invite(), BRIEFLY, *flags)
        self.assertEqual(self.ids(self.a), before)
        return said

    def check_formed(self):
        self.a.wait_voters("abc")
        wait_for(lambda: not [f for f in self.a.status()["faults"] if f["kind"] not in LOAD_FAULTS],
                 "`status` to have no fault", pause_max_s=1)


class Firewalls(Linked):
    def test_a_closed_peer_port_of_a_member(self):
        """The port is that of a learner, which the join does not ask for anything else."""
        self.a.up(*SETTINGS)
        self.join(self.b).sh(firewall(f"ip saddr {self.c.address} tcp dport 2380 drop"))
        said = self.refuses_join(self.c, f"peer port of the member b at {self.b.address}:2380 .*"
                                         "Open that TCP port")
        self.assertNotIn(REMOVED, said)
        self.refuses_join(self.c, "peer port of the member b", "--dry-run")
        self.b.sh("nft flush ruleset")
        self.join(self.c)
        self.check_formed()

    def test_a_closed_peer_port_of_the_new_host(self):
        self.a.up(*SETTINGS)
        self.join(self.b)
        self.c.sh(firewall("tcp dport 2380 drop"))
        said = self.refuses_join(
            self.c, f"this host's peer port, {self.c.address}:2380. The leader cannot reach it: .*"
                    "Open that TCP port", "--write-out=json")
        self.assertIn(REMOVED, said)
        result = json.loads(said.splitlines()[0])
        self.assertTrue(result["changed"])
        self.assertIn("this host's peer port", result["error"])
        self.c.sh("nft flush ruleset")
        self.join(self.c)
        self.check_formed()

    def test_a_closed_peer_port_of_a_host_that_starts_with_the_founder(self):
        a, b, c = hosts = self.a, self.b, self.c
        invitation = self.hosts.root / "invitation"
        run([PINTLE, "invite", f"--out={invitation}",
             "--new=" + ",".join(host.address for host in hosts)])
        c.sh(firewall("tcp dport 2380 drop"))
        a.launch("up", "--join", invitation, "--found", *SETTINGS)
        for host in b, c:
            host.launch("up", "--join", invitation)
        c.process.wait_exit((1,))
        self.assertIn(REMOVED, c.said())
        b.wait_ready()
        self.assertEqual(sorted(self.ids(a)), ["a", "b"])
        c.sh("nft flush ruleset")
        c.up("--join", invitation)
        self.check_formed()

    def test_a_member_that_is_down_fails_no_join(self):
        self.a.up(*SETTINGS)
        for host in self.b, self.c:
            self.join(host)
        self.a.wait_voters("abc")
        invitation = self.a.invite()
        self.network.isolate(self.c)  # it falls silent, so the leader still counts it as connected
        self.c.kill()
        self.add("d").up("--join", invitation)
        self.a.wait_voters("abcd")


class Nat(Linked):
    def test_hosts_that_share_an_address(self):
        a, b, c = self.a, self.b, self.c
        for host in a, b, c:
            host.sh(f"ip link add nat type veth; ip address add {NAT_ADDRESS}/24 dev nat; "
                    "ip link set nat up; ip link set veth0 up")
        a.up(*SETTINGS, f"--address={NAT_ADDRESS}")
        self.refuses(b, f"(?s)has the address {NAT_ADDRESS} too.*`pintle up --address` there",
                     "up", "--join", a.invite(), BRIEFLY)
        a.stop()
        self.refuses(a, "pintle recover --address", "up", f"--address={a.address}")
        a.launch("recover", f"--address={a.address}", "--apply").wait_ready()
        self.join(b)
        self.assertIn(REMOVED, self.refuses_join(
            c, f"{NAT_ADDRESS}:2380.*connection refused.*behind NAT.*--address",
            f"--address={NAT_ADDRESS}"))
        self.join(c, f"--address={c.address}")
        self.check_formed()

    def test_a_rebuilt_host_is_not_told_of_nat(self):
        a, b = self.a, self.b
        a.up(*SETTINGS)
        self.join(b)
        self.wait_peers(a, "ab")
        invitation = a.invite()
        for host in b, a:
            host.stop()
        run(["rm", "-r", b.data_dir, b.state_dir])
        said = self.refuses(b, f"(?s){b.url}.*If these members run", "up", "--join", invitation,
                            BRIEFLY)
        self.assertNotIn("NAT", said)

    def test_no_host_takes_the_place_of_a_running_member_with_its_address(self):
        a, b = self.a, self.b
        for host in a, b:
            host.sh(f"ip address add {NAT_ADDRESS}/32 dev lo")
        a.up(*SETTINGS, f"--address={NAT_ADDRESS}", "--listen-address=0.0.0.0",
             f"--tls-san={a.address}")
        b.name = "a"  # hosts of one image have one name too
        self.refuses_join(b, "member a runs on another host.*--address",
                          f"--address={NAT_ADDRESS}", f"--endpoints={a.address}")


class Dates(Linked):
    def clock_of(self, host, days):
        clock = Clock(host.home, build_library(host.home))
        clock.advance(days)
        host.environment = clock.environment
        return clock

    def check_blames_clock(self, host, days):
        dates = [time.gmtime(time.time() + days * DAY_S + s) for s in (0, 3600)]
        pattern = "|".join(time.strftime("%F", date) for date in dates)
        said = self.refuses(host, f"clock .* is wrong. The date here is ({pattern})T",
                            "up", "--join", self.a.invite())
        self.assertNotIn("CAs", said)

    def test_a_wrong_date_on_either_side(self):
        clock = self.clock_of(self.a, -420)
        self.a.up(*SETTINGS)
        self.check_blames_clock(self.b, 0)
        clock.advance(420)
        wait_for(lambda: self.a.process.said().count("issued the certificates") > 1, "a renewal")
        for host, days in (self.b, -60), (self.c, 420):
            clock = self.clock_of(host, days)
            self.check_blames_clock(host, days)
            clock.advance(-days)
            self.join(host)
        self.check_formed()

    def test_a_name_that_the_certificate_lacks_is_not_blamed_on_the_cas(self):
        self.a.up("--listen-address=0.0.0.0", f"--address={self.a.address}")
        self.a.sh(f"ip address add {NAT_ADDRESS}/32 dev lo")
        run(["ip", "route", "add", NAT_ADDRESS, "via", self.a.address])
        self.addCleanup(run, ["ip", "route", "delete", NAT_ADDRESS])
        self.refuses_join(self.b, "do not name these addresses", f"--endpoints={NAT_ADDRESS}")


class Copies(Linked):
    def test_status_tells_a_copy_from_a_join_that_is_stuck(self):
        a, b = self.a, self.b
        a.up(*SETTINGS)
        for i in range(STORE_MB):
            a.ctl("put", f"key{i}", input=os.urandom(1 << 20).decode("latin-1"), encoding="latin-1")
        run(f"tc qdisc add dev {b.link} {THIN_LINK}".split())
        b.launch("up", "--join", a.invite())
        said = wait_for(lambda: re.search(PROGRESS, text := a.ctl("status", status=None)) and text,
                        "the progress of the copy", pause_max_s=1)
        self.assertAlmostEqual(float(re.search(PROGRESS, said)[2]), STORE_MB, delta=STORE_MB / 4)
        report = a.status()
        self.assertEqual([f for f in report["faults"] if f["kind"] not in LOAD_FAULTS], [])
        learner, = (m for m in report["members"] if m["health"] == "copying")
        self.assertLess(learner["copy_sent_bytes"], learner["copy_size_bytes"])
        b.process.wait_said("copying the leader's store")
        self.assertNotIn("a majority", b.said().partition("copying the leader's store")[2])

        b.kill()
        wait_for(lambda: "The leader cannot reach it" in a.ctl("status", status=None),
                 "the leader's error", pause_max_s=1)
        self.assertIn("never-joined", [f["kind"] for f in a.status()["faults"]])
        run(f"tc qdisc delete dev {b.link} root".split())
        self.join(b)

    def test_a_member_that_has_lost_its_way_logs_the_error(self):
        a, b = self.a, self.b
        a.up(*SETTINGS)
        self.join(b).stop()
        run(["rm", "-r", b.data_dir])
        a.sh(firewall("tcp dport 2380 drop"))
        b.launch("up").process.wait_said("open their peer ports")
        self.assertRegex(b.said(), rf"failed to get cluster response.*{a.address}:2380.*error")
        a.sh("nft flush ruleset")
        b.process.wait_said(READY)


class LastRelease(Linked):
    def test_a_leader_that_reports_nothing(self):
        self.a.program = releases.program("pintle")
        self.a.up(*SETTINGS)
        self.b.sh(firewall("tcp dport 2380 reject with tcp reset"))
        said = self.refuses_join(self.b, f"peer port, {self.b.address}:2380. Open that TCP port")
        self.assertIn(REMOVED, said)
        self.b.sh("nft flush ruleset")
        for host in self.b, self.c:
            self.join(host)
        self.a.wait_voters("abc")


class Service(unittest.TestCase):
    """The service joins a member that runs in the foreground, in another network namespace."""

    JOIN = "pintle up --join=/tmp/invitation --name=b"
    CTL = "PINTLE_STATE_DIR=/tmp/a-state pintlectl --command-timeout=90s"

    def start(self, leader=PINTLE):
        self.host = self.enterContext(SystemdHost(["pintle", "pintlectl"])).boot()
        shutil.copy(leader, self.host.folder / "local/bin/leader")
        self.host.sh("""touch /tmp/net; unshare --net=/tmp/net true
            ip link add near type veth peer name far netns /tmp/net
            ip address add 10.98.0.2/24 dev near; ip link set near up
            nsenter --net=/tmp/net sh -ec 'ip link set lo up; ip link set far up
                ip address add 10.98.0.1/24 dev far'
            nsenter --net=/tmp/net leader up --foreground --name=a --address=10.98.0.1 \\
              --data-dir=/tmp/a >/tmp/a.log 2>&1 &""")
        self.host.wait(f"grep '{READY}' /tmp/a.log")
        self.host.wait("leader invite --data-dir=/tmp/a --out=/tmp/invitation")
        return self.host

    def slow_copies_down(self):
        self.host.sh(f"""for i in $(seq {STORE_MB}); do
                head -c 1000000 /dev/urandom | {self.CTL} put key$i; done
            nsenter --net=/tmp/net tc qdisc add dev far {THIN_LINK}""")

    def n_members(self):
        return len(self.host.sh(f"{self.CTL} member list").splitlines())

    def test_up_shows_a_copy_and_never_ends_it(self):
        host = self.start()
        self.slow_copies_down()
        done = host.run(f"{self.JOIN} --timeout=15s")
        self.assertRegex(done.stderr, f"Error: the member is still {PROGRESS}")
        self.assertEqual(self.n_members(), 2)

        show_process = "systemctl show --value --property=MainPID pintle"
        process = host.sh(show_process)
        host.sh(f"({self.JOIN}; echo ended with $?) >/tmp/b.log 2>&1 &")
        host.wait("grep 'The member is copying the store' /tmp/b.log")
        host.sh("nsenter --net=/tmp/net tc qdisc delete dev far root")
        host.wait("grep 'ended with 0' /tmp/b.log")
        self.assertEqual(host.sh(show_process), process)

    def test_a_copy_from_a_leader_that_reports_nothing_goes_on_too(self):
        host = self.start(releases.program("pintle"))
        self.slow_copies_down()
        self.assertIn("goes on by itself", host.run(f"{self.JOIN} --timeout=15s").stderr)
        self.assertEqual(self.n_members(), 2)
        self.assertFalse(json.loads(host.sh(f"{self.JOIN} --dry-run -w json"))["changed"])

    def test_a_service_that_does_not_start_leaves_no_learner(self):
        host = self.start()
        host.write("etc/systemd/system/pintle.service.d/fail.conf",
                   "[Service]\nExecStartPre=test -e /etc/may-start\n")
        host.sh("systemctl daemon-reload")
        done = host.run(self.JOIN)
        self.assertIn(REMOVED, done.stderr)
        self.assertEqual(self.n_members(), 1)
        host.sh(f"touch /etc/may-start; {self.JOIN}")
        wait_for(lambda: "Former hosts" not in host.sh(f"{self.CTL} status || true"),
                 "the fault about the learner's keys to end")


if __name__ == "__main__":
    if "PINTLE_TEST_ROUTER" not in os.environ:
        NAMESPACES = ["unshare", "--net", "--mount"]
        if subprocess.run([*NAMESPACES, "true"]).returncode != 0:
            print("skipped: needs root and namespaces")
            sys.exit(SKIPPED)
        os.execvpe("unshare", [*NAMESPACES, sys.executable, *sys.argv],
                   os.environ | {"PINTLE_TEST_ROUTER": "1"})
    unittest.main()
