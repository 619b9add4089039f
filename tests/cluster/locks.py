#!/usr/bin/python3
"""etcd's Go client holds locks and elections while clusters are split and lose their leaders.

A holder's promise runs from acquiring until it begins to release, or until the sending of its last
acknowledged renewal plus the TTL. No two promises for one lock may overlap.

A fault tests that only if it takes a lock from a holder that is still renewing. Each cluster needs
one such handover for every two faults, and gets further faults until it has them.

The exit code is 1 after an overlap or a failure, and 77 if the machine cannot run the test.
"""
import argparse
import collections
import concurrent.futures
import dataclasses
import itertools
import json
import math
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from faults import lab  # noqa: E402
from fixtures import BINARY_DIR, PINTLE, SEED, SKIPPED, wait_for  # noqa: E402

# After the election, a lease of 2 s has up to an election timeout of grace.
OUTLAST_LEASES_S = 4
EXTRA_FAULTS_MAX = 12


@dataclasses.dataclass(frozen=True)
class Hold:
    lock: str
    lease: int
    client: int
    since: float
    until: float
    how: str  # "released", "abandoned", "lost", or "held" at the end of the run


def holds_of(acquired, ended, promises):
    promised = collections.defaultdict(float)
    for promise in promises:
        promised[promise["lease"]] = max(promised[promise["lease"]], promise["until"])
    endings = {ending["lease"]: ending for ending in ended}
    for turn in acquired:
        ending = endings.get(turn["lease"], {"how": "held"})
        released = ending["at"] if ending["how"] == "released" else math.inf
        yield Hold(turn["lock"], turn["lease"], turn["client"], turn["at"],
                   min(promised[turn["lease"]], released), ending["how"])


def handovers(holds):
    """Pairs each hold with the earlier one of its lock whose promise ends last."""
    latest = {}
    for hold in sorted(holds, key=lambda hold: hold.since):
        if hold.since < hold.until:  # otherwise its promise was over before it had the lock
            before = latest.get(hold.lock)
            if before:
                yield before, hold
            if not before or hold.until > before.until:
                latest[hold.lock] = hold


def overlaps(pairs):
    return [(before, after) for before, after in pairs if after.since < before.until]


class Run:
    """One cluster. Each fault takes the leader and the others, and undoes what it did."""

    def __init__(self, program, client, size, home):
        self.lab = lab.Lab([program], size, home)
        self.lab.leader_first()
        self.clients = lab.Clients(self.lab, client, "locks")

    def outlast(self, others):
        def leads(member):
            status = member.status()
            return status and status.get("leader") == status["header"]["member_id"]
        wait_for(lambda: any(map(leads, others)), "a leader in the majority")
        time.sleep(OUTLAST_LEASES_S if random.random() < 0.8 else random.uniform(0, 2))
        self.lab.mend_network()

    def refuse(self, leader, others):
        self.lab.refuse(lab.between([leader], others))
        self.outlast(others)

    def cut(self, leader, others):
        self.lab.impair(lab.between([leader], others))
        self.outlast(others)

    def split(self, leader, others):
        """The largest minority is cut off or refused. Of five members, it keeps a follower."""
        minority, majority = [leader, *others[:len(others) // 2 - 1]], others[len(others) // 2 - 1:]
        random.choice([self.lab.impair, self.lab.refuse])(lab.between(minority, majority))
        self.outlast(majority)

    def deafen(self, leader, others):
        self.lab.impair((other, leader) for other in others)
        self.outlast(others)

    def cut_follower(self, leader, others):
        self.lab.impair(lab.between(others[:1], [leader, *others[1:]]))
        self.outlast([leader, *others[1:]])

    def pause(self, leader, others):
        leader.process.send_signal(signal.SIGSTOP)
        self.outlast(others)
        leader.process.send_signal(signal.SIGCONT)

    def kill(self, leader, others):
        leader.kill()
        self.outlast(others)
        leader.start()

    def hand_over(self, leader, others):
        """The new leader is refused at once, so that a second change follows the first."""
        successor, *rest = others
        wanted = wait_for(successor.status, "a status")["header"]["member_id"]

        def attempt():
            self.lab.leader_first()[0].call("maintenance/transfer-leadership", targetID=wanted)
            return self.lab.leader_first()[0] is successor
        wait_for(attempt, "the handover")
        self.refuse(successor, [leader, *rest])

    FAULTS = refuse, cut, pause, hand_over, kill, split, deafen, cut_follower

    def handovers(self):
        kinds = "acquired", "ended", "promise"  # in this order, no holder lacks a later record
        return list(handovers(holds_of(*map(self.clients.records, kinds))))

    def suffer(self, n_faults, first):
        """Returns the counts of faults and handovers, and the overlaps as text."""
        counts, history, term = collections.Counter(), [], self.lab.term()
        for fault in itertools.islice(itertools.cycle(self.FAULTS), first, None):
            taken = sum(before.how == "lost" for before, _ in self.handovers())
            if len(history) >= n_faults and 2 * taken >= n_faults:
                break
            if len(history) >= n_faults + EXTRA_FAULTS_MAX:
                raise lab.Failure(f"{len(history)} faults took only {taken} locks from holders")
            healed = time.monotonic()
            wait_for(lambda: len({turn["lock"] for turn in self.clients.records("acquired")
                                  if turn["at"] > healed}) >= 3, "new holders of three locks")
            leader, *others = self.lab.leader_first()
            random.shuffle(others)
            history.append((time.monotonic(), f"{fault.__name__} with the leader {leader.name}"))
            fault(self, leader, others)
            counts[fault.__name__] += 1
        self.lab.leader_first()
        self.clients.finish()
        (self.lab.home / "faults.log").write_text("".join(f"{t} {what}\n" for t, what in history))
        pairs = self.handovers()
        counts.update(before.how for before, _ in pairs)
        counts["terms"] = self.lab.term() - term
        return counts, [
            f"overlap of {before.until - after.since:.3f} s after "
            f"{max((each for each in history if each[0] < after.since), default='the start')}:\n"
            f"  {before}\n  {after}" for before, after in overlaps(pairs)]


def run_cluster(options, client, number):
    size = (3, 5)[number % 2]
    n_faults = len(range(number, options.faults, options.clusters))
    home = Path(tempfile.mkdtemp(prefix=f"locks-{size}-", dir=BINARY_DIR))
    task = json.dumps([options.server, str(client), size, str(home), n_faults, number])
    done = subprocess.run(lab.isolated(sys.executable, __file__, "--inside", task),
                          capture_output=True, text=True)
    counts, problems = ({}, [done.stderr]) if done.returncode else json.loads(done.stdout)
    for member in home.glob("m?"):
        shutil.rmtree(member)
    if problems:
        print(f"{size} members, whose logs are in {home}:", *problems, sep="\n", flush=True)
    else:
        shutil.rmtree(home)
    return collections.Counter(counts), len(problems)


def inside(program, client, size, home, n_faults, number):
    random.seed(SEED + number)
    run = Run(program, client, size, Path(home))
    print(json.dumps(run.suffer(n_faults, first=3 * number)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=200, help="of all clusters together")
    parser.add_argument("--clusters", type=int, default=6, help="at once, of 3 and 5 members")
    parser.add_argument("--server", default=PINTLE, help="a program with etcd's flags")
    parser.add_argument("--inside", type=json.loads, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        return inside(*options.inside)
    if not 1 <= options.clusters <= options.faults:
        parser.error("--clusters must be between 1 and --faults")
    if obstacle := lab.obstacle():
        print(obstacle)
        return SKIPPED
    client = lab.build_client(Path(BINARY_DIR))
    with concurrent.futures.ThreadPoolExecutor(options.clusters) as pool:
        counts, problems = zip(*pool.map(lambda number: run_cluster(options, client, number),
                                         range(options.clusters)))
    total = sum(counts, collections.Counter())
    print("faults:", ", ".join(f"{total[f.__name__]} {f.__name__}" for f in Run.FAULTS))
    print(f"{total['terms']} new terms; handovers: {total['released']} after a release, "
          f"{total['abandoned']} by expiry after a crash, {total['lost']} by expiry under a live "
          f"holder; {sum(problems)} overlaps or failures")
    return int(any(problems))


if __name__ == "__main__":
    sys.exit(main())
