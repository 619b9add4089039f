"""The two rules for mild faults, as pure functions of what clients and probes saw.

Times are seconds since the fault began. Each function takes Pintle's rounds, then etcd's.
"""
import collections
import dataclasses
import math
from collections.abc import Callable

NO_ANSWER = "no answer:"  # begins the error of a probe that met a closed or silent port
LOCAL_READ = "/health?serializable=true"
LIVENESS = ("/livez", LOCAL_READ, "gRPC health")
GATES = ("/readyz", "/health", "Status", "etcdctl endpoint health", "pintlectl endpoint health")
RESCUE = ("Snapshot", "pintlectl snapshot save", "pintlectl endpoint status", "JSON Status")
PROBE_S = 2  # the timeout of a probe; a tick is a second
READ = "read"  # a linearizable one, which shows whether the member serves


@dataclasses.dataclass(frozen=True)
class Call:
    client: str  # a name of toolchains.CLIENTS, followed by "@MEMBER" if it knows only that one
    verb: str
    key: str
    deadline_s: int
    began: float
    ended: float
    error: str


@dataclasses.dataclass(frozen=True)
class Sample:
    signal: str
    member: str
    phase: str
    tick: int  # the samples of one tick begin together
    process: int  # 0 unless one process was meant to run from the sample's beginning to its end
    error: str


@dataclasses.dataclass(frozen=True)
class Round:
    calls: list[Call]
    samples: list[Sample]
    applied_twice: list[str]
    lost: list[str]  # acknowledged, but absent at the end


def failures(one: Round) -> collections.Counter[tuple[str, str, int]]:
    """By client, verb and deadline, so that a gain in one place hides no loss in another."""
    return collections.Counter((call.client, call.verb, call.deadline_s) for call in one.calls
                               if call.error and call.verb != "watch")


def ended_watches(one: Round) -> set[str]:
    """The clients that lost a watch. How many they lose depends on where the library put them."""
    return {call.client for call in one.calls if call.error and call.verb == "watch"}


def tolerance(client: str, failed: int) -> float:
    """By how much chance moves a count of failures. Where etcd has none, nothing is tolerated.

    A long outage ends with an election or a reconnection at a random time, which makes about a
    tenth. The Rust crate picks each call's endpoint at random, so its count varies by its root.
    """
    return max(failed / 10, math.sqrt(failed) if client == "rust" else 0)


def clients_behind(ours: list[Round], theirs: list[Round]) -> list[str]:
    """The first rule. Beyond the spread of the rounds: our best is worse than their worst."""
    if not theirs:
        return []
    found = []
    our_counts, their_counts = list(map(failures, ours)), list(map(failures, theirs))
    for key in sorted(our_counts[0]):
        client, verb, deadline_s = key
        best, worst = min(n[key] for n in our_counts), max(n[key] for n in their_counts)
        if best > worst + tolerance(client, worst):
            found.append(f"{client} fails {best} {verb}s of {deadline_s} s, not {worst}")
    ended = set.intersection(*map(ended_watches, ours)).difference(*map(ended_watches, theirs))
    return found + [f"{client} loses a watch" for client in sorted(ended)]


def mostly(rounds: list[Round], holds: Callable[[Sample], object]) -> set[tuple[str, str, str]]:
    """The places where it holds for most samples of every round."""
    def places(one: Round) -> set[tuple[str, str, str]]:
        votes: collections.Counter[tuple[str, str, str]] = collections.Counter()
        for sample in one.samples:
            votes[place_of(sample)] += 1 if holds(sample) else -1
        return set(+votes)
    return set.intersection(*map(places, rounds)) if rounds else set()


def place_of(sample: Sample) -> tuple[str, str, str]:
    return sample.signal, sample.member, sample.phase


def false_deaths(one: Round) -> list[Sample]:
    """The failed liveness probes of processes that have answered one before.

    LOCAL_READ counts only once the process has passed it. Until a restarted member has rejoined, it
    has to fail there, or a balancer would send it clients. etcd's port is silent for that time.
    """
    probes = [sample for sample in one.samples if sample.signal in LIVENESS and sample.process]
    passes = [sample for sample in probes if sample.signal == LOCAL_READ and not sample.error]
    probes = [sample for sample in probes if sample.signal != LOCAL_READ or any(
        each.process == sample.process and each.tick <= sample.tick for each in passes)]
    reached = {sample.process: sample.tick
               for sample in sorted(probes, key=lambda sample: -sample.tick)
               if not sample.error.startswith(NO_ANSWER)}
    return [sample for sample in probes
            if sample.error and sample.tick > reached.get(sample.process, sample.tick)]


def idle_passes(one: Round) -> list[Sample]:
    """The gates that passed while their member served no read, from a tick before to one after."""
    served = {(sample.member, sample.tick - later) for sample in one.samples
              if sample.signal == READ and not sample.error for later in range(-1, PROBE_S + 2)}
    return [sample for sample in one.samples if sample.signal in GATES and not sample.error
            and (sample.member, sample.tick) not in served]


def wrong_signals(ours: list[Round], theirs: list[Round]) -> list[str]:
    """The second rule. One bad sample is a miss."""
    silent = mostly(theirs, lambda sample: sample.error.startswith(NO_ANSWER))
    failing = mostly(theirs, lambda sample: sample.error)
    wrong = []
    for one in ours:
        wrong += [sample for sample in false_deaths(one)  # unless etcd's whole port is silent
                  if any((each, sample.member, sample.phase) not in silent for each in LIVENESS)]
        wrong += [sample for sample in idle_passes(one) if place_of(sample) in failing]
        wrong += [sample for sample in one.samples if sample.signal in RESCUE and sample.error]
    return sorted({f"{sample.signal} {'fails' if sample.error else 'passes'} at {sample.member}"
                   for sample in wrong})


def broken_promises(ours: list[Round], balanced_by_s: float) -> list[str]:
    """These hold whatever etcd does. One bad round is a miss."""
    checks = {
        "a write was applied twice": any(one.applied_twice for one in ours),
        "a write was lost": any(one.lost for one in ours),
        "go-balanced stays at its member": any(
            call.client == "go-balanced" and call.error and call.began > balanced_by_s
            for one in ours for call in one.calls)}
    return [text for text, is_broken in checks.items() if is_broken]
