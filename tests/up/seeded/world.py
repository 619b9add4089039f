"""The hosts of one run: how a command is interrupted and repeated.

story.py chooses the commands, and promises.py has the checks.
"""
import collections
import random
import re
import time

from fixtures import Failure
from fixtures.up import FOREGROUND

from .clock import Clock
from .machines import Machine, Network
from .polling import PATIENCE_S, wait_for
from .promises import SOUND, Promises

FAULTS = "kill", "cut off", "power off"

# For each command, about how many calls it and its server make until the member serves: those that
# change files, and those together with the network's. A later step is one of the running member.
STEPS = {"up": (180, 180), "join": (110, 220), "replace": (110, 260), "heal": (90, 160),
         "rejoin": (130, 240), "restore": (220, 230), "recover": (220, 230),
         "new-cas": (50, 120), "cas-from": (50, 100), "drop-old-cas": (50, 130),
         "setting": (50, 120), "old store": (50, 100)}

# A command may fail with these while the cluster recovers from a fault. It is then repeated.
PASSING_ERRORS = re.compile(
    r"^Error: (no member with a quorum answers|cannot add this host|cannot replace "
    r"|the cluster has not confirmed a change"
    r"|etcdserver: (request timed out|leader changed|no leader)|timed out|deadline exceeded)", re.M)
PLAN = re.compile(r"Restore revision (\d+) of history (\w+),")
DISCARD = re.compile(r"^Error: .*--discard (\w+)", re.M | re.S)
CHOICES = "keeps these choices"  # a command prints this when it has made all of its changes
VARYING = re.compile(r"[0-9a-f]{16}|\d+(?=\.tmp)|(?<=draft-)[^/]*|h\d+-[^/]*")  # in a file's name


class World(Promises):
    def __init__(self, seed, root, clock_library):
        super().__init__()
        self.random, self.root = random.Random(seed), root
        self.clock, self.network = Clock(root, clock_library), Network()
        self.counts, self.steps = collections.Counter(), collections.Counter()
        self.began = time.monotonic()
        self.has_faults = True
        self.may_discard = set()  # the hosts whose join may ask for --discard, and then gets it

    def note(self, text):
        print(f"{time.monotonic() - self.began:6.1f} {text}", flush=True)

    def count(self, event, detail=""):
        self.counts[event] += 1
        self.note(f"{event} {detail}")

    def chance(self, share):
        return self.random.random() < share

    def add_machine(self, name=None):
        name = name or f"h{len(self.network.machines) + 1}"
        machine = Machine(self.root, name, self.network, self.clock)
        self.ledger.add_writer(machine)
        return machine

    # Commands.

    def await_outcome(self, host):
        wait_for(lambda: host.is_ready() or not host.is_running(), f"{host} to serve")

    def finish(self, host, *words):
        """Waits until the member of the launched command serves."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            self.await_outcome(host)
            if host.is_ready():
                return
            host.process.wait_exit(good=(1,))
            if host in self.may_discard and (asked := DISCARD.search(host.said())):
                self.may_discard.remove(host)
                words = (*words, f"--discard={asked[1]}")
            elif not PASSING_ERRORS.search(host.said()) or time.monotonic() > deadline:
                raise host.process.failure(f"violated: {SOUND}: cannot finish {words} on {host}")
            self.count("a command is repeated after an error", host.said().strip()[-200:])
            host.launch(*words)

    def start(self, *hosts):
        for host in hosts:
            host.launch("up")
        for host in hosts:
            self.finish(host, "up")

    def refuses(self, host, reason, *words, claim="a command refuses"):
        """The command must end with that error, instead of becoming a member."""
        def has_refused():
            host.launch(*words)
            wait_for(lambda: FOREGROUND in host.said() or not host.is_running(), "a refusal")
            if FOREGROUND in host.said():
                raise host.process.failure(f"violated: {claim}: ran {words} on {host}")
            host.process.wait_exit(good=(1,))
            if re.search(reason, host.said()):
                return True
            if not PASSING_ERRORS.search(host.said()):
                raise host.process.failure(f"refused {words} for another reason than {reason!r}")
        wait_for(has_refused, f"{host} to refuse {words}")

    def retry(self, host, verb, *words):
        """A command that ends by itself, such as `invite`. Returns its output."""
        def attempt():
            said = host.run(verb, *words, status=None)
            if "Error: " in said and not re.search("quorum|timed out|deadline|leader", said):
                raise Failure(f"{verb} {words} on {host}: {said}")
            return "Error: " not in said and said
        return wait_for(attempt, f"{verb} on {host}", pause_s=1)

    def others(self, host):
        return [other for other in self.members if other is not host]

    # Faults.

    def erase(self, host, *folders):
        host.erase(*folders)
        if host.data_dir in folders:
            self.marked.pop(host, None)

    def power_off(self, host):
        host.power_off(commits_journal=self.chance(0.5))

    def await_step(self, host):
        wait_for(lambda: host.paused_at() or not host.is_running(), f"the step of {host}",
                 pause_s=0.05)

    def strike(self, name, host, bystanders=()):
        """Waits until the program on `host` has paused at its step, and then causes a fault there,
        or on one of the `bystanders`. Afterwards only `host` may be down."""
        fault = self.random.choice(FAULTS)
        victim = self.random.choice(bystanders) if bystanders and self.chance(0.25) else host
        lasts_s, commits_journal = self.random.uniform(0, 2) ** 2, self.chance(0.5)
        self.await_step(host)
        step, stage = host.paused_at(), host.stage()
        if step is None:
            host.resume()
            self.count("a command ends before its step", host.said().strip()[-200:])
            return
        whom = "" if victim is host else " another host"
        self.count(f"{name}: {fault}{whom}", f"{victim}, while {host} is {stage}, before {step}")
        self.steps[f"{name}|{stage}|{VARYING.sub('*', step)}"] += 1
        if fault == "kill":
            victim.kill()
        elif fault == "power off":
            victim.power_off(commits_journal)
        else:
            self.network.isolate(victim)
        host.resume()
        if fault == "cut off" or victim is not host:
            time.sleep(lasts_s)  # the length of the fault; nothing depends on it
            self.network.reconnect(victim)
        if victim is not host and fault != "cut off":
            victim.launch("up")

    def launch_with_step(self, name, host, *words):
        counts_network = self.chance(0.5)
        n = self.random.randint(1, STEPS[name][counts_network])
        if name not in ("up", "restore", "recover") and self.chance(0.3):
            n = 1 + n // 3  # these commands make few calls, compared with their server's start
        self.note(f"{host}: {' '.join(map(str, words))}, until call {n}"
                  + (" with the network's" if counts_network else ""))
        host.marker.touch()
        host.launch(*words, step=("pause-net" if counts_network else "pause", n, host.var))

    def reboot(self, host):
        """Lets the service run for a moment, before the operator repeats a command. Returns the
        ids of the clusters that acknowledged writes on this host meanwhile."""
        n_writes = len(self.ledger.writes[host])
        if not host.boot():
            return set()
        self.count("the service starts before a command is repeated", host)
        until = time.monotonic() + 3
        wait_for(lambda: self.ledger.writes[host][n_writes:] or not host.is_running()
                 or time.monotonic() > until)
        host.kill()
        return {write.cluster for write in self.ledger.writes[host][n_writes:]}

    def interrupt(self, name, host, *words, bystanders=()):
        """Runs a command with a fault at a random step, and repeats it if it has ended. Returns
        the clusters that served on this host in between, and the output until then."""
        if not self.has_faults:
            self.finish(host.launch(*words), *words)
            return set(), ""
        reboots = self.chance(0.5)
        self.launch_with_step(name, host, *words)
        self.strike(name, host, bystanders)
        served, said = set(), host.said()
        if host.process.ended:
            served = self.reboot(host) if reboots else served
            # In the foreground, a restore has ended when it has become the server.
            if FOREGROUND in said and name in ("restore", "recover"):
                words = ("up",)
            self.count("an interrupted command is repeated", words)
            host.launch(*words)
        self.finish(host, *words)
        for other in bystanders:
            self.finish(other, "up")
        return served, said
