"""The bars that Pintle has to meet, as functions of outcomes."""
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from costly.outcome import LOOPS, Outcome

TURN_MS_MAX = 25
GROWTH_MAX = 20  # of CPU time, for ten times the size
NOISE_MS = 20  # less CPU time cannot be told from that of the bystander and the measuring
WAIT_MS_FREE = 50
WAIT_RATIO_MAX = 2  # to etcd's

Sides = Mapping[str, Outcome]  # by subject: pintle, and perhaps etcd


class Finding(NamedTuple):
    missed: bool  # otherwise it says why a bar was not applied
    text: str


def mishaps(ours: Outcome) -> Iterator[Finding]:
    if ours.failure:
        yield Finding(True, f"the request failed: {ours.failure}")
    for count, what in ((ours.elections, "elections"), (ours.lost_leases, "lost leases"),
                        (ours.dead_members, "dead members"),
                        (ours.bystander_failures, "failed calls of the bystander")):
        if count:
            yield Finding(True, f"{what}: {count}")


def long_turns(ours: Outcome) -> Iterator[Finding]:
    for loop in LOOPS:
        if loop not in ours.turn_ms:
            yield Finding(True, f"the {loop} loop does not report its turns")
        elif ours.turn_ms[loop] > TURN_MS_MAX:
            yield Finding(True, f"a turn of the {loop} loop took over {TURN_MS_MAX} ms, "
                                f"and up to {ours.turn_ms[loop]:,.0f}")


def long_waits(ours: Outcome, etcd: Outcome | None) -> Iterator[Finding]:
    wait_ms = max(ours.wait_ms.values())
    if wait_ms <= WAIT_MS_FREE:
        return
    if etcd is None or not etcd.measured:
        yield Finding(False, f"the bystander waited {wait_ms:,.0f} ms, and etcd has no figure")
    elif wait_ms > WAIT_RATIO_MAX * (theirs_ms := max(etcd.wait_ms.values())):
        yield Finding(True, f"the bystander waited {wait_ms:,.0f} ms, "
                            f"and {theirs_ms:,.0f} ms with etcd")


def steep_growth(small: Outcome, large: Outcome) -> Iterator[Finding]:
    """A cost within the noise counts as NOISE_MS, so a miss never rests on noise."""
    costs = f"the CPU time grew from {small.cpu_ms:,.0f} to {large.cpu_ms:,.0f} ms"
    if large.cpu_ms > GROWTH_MAX * max(small.cpu_ms, NOISE_MS):
        yield Finding(True, f"{costs}, which is over {GROWTH_MAX} times")
    elif large.cpu_ms > GROWTH_MAX * small.cpu_ms and large.cpu_ms > NOISE_MS:
        yield Finding(False, f"{costs}, but the first is within the noise")


def judge(small: Sides, large: Sides) -> list[Finding]:
    """Of the median rounds of one scene at N and 10 N."""
    findings = []
    for sides in small, large:
        ours = sides["pintle"]
        found = list(mishaps(ours))
        if ours.measured:
            found += [*long_turns(ours), *long_waits(ours, sides.get("etcd"))]
        findings += [Finding(missed, f"at {ours.count:,}, {text}") for missed, text in found]
    if small["pintle"].measured and large["pintle"].measured:
        findings += steep_growth(small["pintle"], large["pintle"])
    return findings
