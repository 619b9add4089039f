"""Pods, policies, reboots and lost links on three hosts with five addresses each.

Every pod sends UDP to every address all the time, always between the same ports, and answers what
it gets. So a stale rule and an inherited flow both show as a packet, which names its sender.

PINTLE_SEED chooses the steps, and PINTLE_STEPS their number. The timing is the machine's.
"""
import collections
import contextlib
import glob
import ipaddress
import os
import pathlib
import random
import re
import selectors
import socket
import sys
import threading
import time
import types

from rigs import lan
from rigs.harness import wait_for
from rigs.node_host import condition
from rigs.workloads import POLICIES, Pod, policy, socket_in

SEED = int(os.environ.get("PINTLE_SEED", random.randrange(10 ** 6)))
STEPS = int(os.environ.get("PINTLE_STEPS", 200))
RANGES = ("--cluster-cidr=10.244.0.0/24,fd00:244::/120 --node-cidr-mask-size-ipv4=29 "
          "--node-cidr-mask-size-ipv6=125 --service-cluster-ip-range=10.96.0.0/16,fd00:96::/112")
PODS_PER_HOST = 3
ASKS, ANSWERS = 7001, 7000  # ports
ROUND_S = 0.25
RETURN_S = 45  # for a node that was NotReady to catch up
TEAMS = "bank", "vault", "shop"
# A policy is its namespace, its direction, and the namespaces that it allows.
LASTING = ("bank", "Ingress", ("bank",)), ("vault", "Egress", ("vault",))
PASSING = (("shop", "Ingress", ()), ("shop", "Egress", ()), ("shop", "Egress", ("shop", "bank")),
           ("vault", "Ingress", ("vault",)))
# `epoch` is the place in the history of policies at which the pod was created.
Member = collections.namedtuple("Member", "name team node epoch")


def allows(policies, own, direction, peer):
    allowed = [peers for team, way, peers in policies if (team, way) == (own.team, direction)]
    return not allowed or any(peer.team in peers for peers in allowed)


class Prober(threading.Thread):
    """Gives each pod sockets as soon as its container runs, and judges what arrives."""

    def __init__(self, marker, addresses):
        super().__init__()
        self.marker, self.addresses = re.compile(rf"{marker}/(\S+);".encode()), addresses
        self.pods, self.history = {}, [frozenset()]  # by name; each set of policies so far
        self.excused_until = collections.Counter()  # by host
        self.heard, self.breaches, self.teams_at = {}, {}, collections.defaultdict(list)
        self.sockets, self.selector = {}, selectors.DefaultSelector()  # by process and pod
        # A late answer to one of these would open a new flow, in which its successor may reply.
        self.deleted = set()
        self.stopping = False

    def find_containers(self):
        found = set()
        for path in glob.glob("/proc/[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                if match := self.marker.search(pathlib.Path(path).read_bytes()):
                    found.add((path.split("/")[2], match[1].decode()))
        return found

    def open(self, pid, name):
        place = types.SimpleNamespace(network=f"/proc/{pid}/ns/net")
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
            pair = [stack.enter_context(socket_in(place, socket.SOCK_DGRAM, socket.AF_INET6))
                    for _ in range(2)]
            for end, port in zip(pair, (ASKS, ANSWERS)):
                end.bind(("::", port))
                end.setblocking(False)
            self.selector.register(pair[1], selectors.EVENT_READ, name)
            self.sockets[pid, name] = pair
            stack.pop_all()

    def close(self, key):
        self.selector.unregister(self.sockets[key][1])
        for end in self.sockets.pop(key):
            end.close()

    def judge(self, sender, receiver, source):
        """Each end's node may use any set of policies that is not older than its pod."""
        now = time.monotonic()
        if sender is receiver:
            if sender not in self.teams_at[source]:
                self.teams_at[source].append(sender)
            return
        self.heard[sender.name, receiver.name, "." in source] = now
        for own, direction, peer in (sender, "Egress", receiver), (receiver, "Ingress", sender):
            if now > self.excused_until[own.node.name] and not any(
                    allows(policies, own, direction, peer)
                    for policies in self.history[own.epoch:]):
                breach = f"{direction}: {sender.name} at {source} reached {receiver.name}"
                if breach not in self.breaches:
                    self.breaches[breach] = time.strftime("%T")
                    self.show_evidence(breach, own.node, source)

    def show_evidence(self, breach, node, source):
        """Tells a stale rule from an inherited flow."""
        with contextlib.suppress(OSError):
            print(breach, [pod.name for pod in self.teams_at[source]], node.sh(
                "{ nft list ruleset; conntrack -L -f ipv4; conntrack -L -f ipv6; }"
                " | grep -wF -e set -e "
                + source.removeprefix("::ffff:"), None), sep="\n", file=sys.stderr)

    def receive(self):
        packets = []
        for key, _ in self.selector.select(0):
            with contextlib.suppress(OSError):
                while True:
                    name, source = key.fileobj.recvfrom(99)
                    packets.append((name.decode(), key.data, source[0]))
                    if name.decode() not in self.deleted:
                        key.fileobj.sendto(b"", source)
        return packets

    def run(self):
        packets = []
        while not self.stopping:
            found = self.find_containers()
            running = {name: self.pods[name] for _, name in found & self.sockets.keys()}
            for sender, receiver, source in packets:  # our sockets outlive a pod and its rules
                if sender in running and receiver in running:
                    self.judge(running[sender], running[receiver], source)
            for key in self.sockets.keys() - found:
                self.close(key)
            for key in found - self.sockets.keys():
                self.open(*key)
            for (_, name), (asks, _) in self.sockets.items():
                for address in self.addresses:
                    with contextlib.suppress(OSError):
                        asks.sendto(name.encode(), (address, ANSWERS))
            time.sleep(ROUND_S)
            packets = self.receive()
        for key in list(self.sockets):
            self.close(key)


class Churn(lan.TestCase):

    def setUp(self):
        super().setUp()
        self.random, self.live, self.cuts = random.Random(SEED), [], {}
        self.server = self.cluster("a", "bc", pods=True, flags=RANGES, families="46")[0]
        ranges = [ipaddress.ip_network(text) for node in self.nodes()
                  for text in node["spec"]["podCIDRs"]]
        self.prober = Prober(self.folder, [
            f"{'::ffff:' * (each.version == 4)}{address}" for each in ranges
            for address in list(each.hosts())[1:]])
        self.prober.start()
        self.addCleanup(self.prober.join)
        self.addCleanup(setattr, self.prober, "stopping", True)

    def say(self, text):
        print(f"{time.strftime('%T')} {text}", file=sys.stderr)

    def nodes(self):
        return wait_for(lambda: self.server.get("/api/v1/nodes"), "the API")["items"]

    def delete(self, path):
        wait_for(lambda: self.server.call("DELETE", path)[0] in (200, 404), f"the end of {path}")

    def toggle(self, rule):
        team, direction, peers = rule
        name = "-".join((direction.lower(), *peers))
        self.prober.history.append(self.prober.history[-1] ^ {rule})
        self.say(f"policy {team}/{name}: {rule in self.prober.history[-1]}")
        if rule not in self.prober.history[-1]:
            self.delete(f"{POLICIES.format(team)}/{name}")
            return
        selectors_of_peers = [
            {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": peer}}}
            for peer in peers]
        rules = [{"from" if direction == "Ingress" else "to": selectors_of_peers}] if peers else []
        policy(self.server, name, team, policyTypes=[direction], **{direction.lower(): rules})

    def add_pod(self, host):
        team = self.random.choice(TEAMS)
        name = f"{team}-{len(self.prober.pods)}-on-{host.name}"
        self.say(f"create {name}")
        self.prober.pods[name] = Member(name, team, host, len(self.prober.history) - 1)
        self.live.append(self.prober.pods[name])
        Pod(self.server, name, f"sleep 9999; : {self.folder}/{name};", None, team,
            nodeName=host.name)

    def replace_pod(self):
        pod, by_force = self.live.pop(self.random.randrange(len(self.live))), self.random.random()
        self.prober.deleted.add(pod.name)
        self.say(f"delete {pod.name}{' by force' * (by_force < 0.3)}")
        self.delete(f"/api/v1/namespaces/{pod.team}/pods/{pod.name}"
                    + "?gracePeriodSeconds=0" * (by_force < 0.3))
        self.add_pod(pod.node)

    def cut(self, step):
        """Mostly the API alone is away, so that the host's pods are reached under its old rules."""
        host, is_whole = self.random.choice(self.hosts[1:]), self.random.random() < 0.25
        n_steps = self.random.choice((5, 10, 15, 15, 40))
        if host not in self.cuts:
            self.say(f"cut {host.name} off {'all' if is_whole else 'the API'} for {n_steps} steps")
            self.cuts[host] = step + n_steps, host.mend if is_whole else host.unblock
            if is_whole:
                host.cut()
            else:
                host.block(self.server, port=6443)

    def mend(self, step):
        for host, (end, mend) in list(self.cuts.items()):
            if step >= end:
                self.say(f"mend {host.name}")
                mend()
                del self.cuts[host]

    def reboot(self):
        host = self.random.choice(self.hosts)
        self.say(f"power cut of {host.name}")
        self.cuts.pop(host, None)
        host.power_off()
        host.power_on()

    def note_excuses(self):
        for node in self.nodes():
            if condition(node, "Ready") == "Unknown":
                self.prober.excused_until[node["metadata"]["name"]] = time.monotonic() + RETURN_S

    def await_allowed_traffic(self):
        since, policies = time.monotonic(), self.prober.history[-1]
        pairs = [(x.name, y.name, is_ipv4) for x in self.live for y in self.live if x is not y
                 and allows(policies, x, "Egress", y) and allows(policies, y, "Ingress", x)
                 for is_ipv4 in (True, False)]

        def all_are_heard():
            self.note_excuses()
            missing = [pair for pair in pairs if self.prober.heard.get(pair, 0) < since]
            assert not missing, missing
            return True

        wait_for(all_are_heard, "all allowed traffic", 300, AssertionError, pause_max_s=1)
        return len(pairs)

    def test_no_packet_passes_that_a_policy_older_than_its_pod_forbids(self):
        self.say(f"PINTLE_SEED={SEED}")
        for team in TEAMS:
            self.server.create("/api/v1/namespaces", team)
        for rule in LASTING:
            self.toggle(rule)
        for host in self.hosts * PODS_PER_HOST:
            self.add_pod(host)
        self.await_allowed_traffic()
        for step in range(STEPS):
            self.mend(step)
            self.note_excuses()
            self.random.choices(
                (self.replace_pod, lambda: self.toggle(self.random.choice(PASSING)),
                 lambda step=step: self.cut(step), self.reboot), (60, 20, 12, 3))[0]()
            time.sleep(self.random.uniform(1, 3))
        self.mend(float("inf"))
        n_pairs = self.await_allowed_traffic()
        n_handed = sum(x.team != y.team for pods in self.prober.teams_at.values()
                       for x, y in zip(pods, pods[1:]))
        print(f"PINTLE_SEED={SEED}: {len(self.prober.pods)} pods, {n_handed} addresses handed to "
              f"another team, {len(self.prober.heard)} ways heard, {n_pairs} allowed at the end, "
              f"{len(self.prober.breaches)} breaches", file=sys.__stderr__)
        self.assertEqual(self.prober.breaches, {})
        self.assertGreater(n_handed, STEPS // 20)


if __name__ == "__main__":
    lan.main(pods=True)
