"""Turns what the clients saw into figures, and figures into verdicts.

Times are seconds. The fault begins at 0, and the clients begin no write after `end`.
"""
import bisect
import dataclasses
import itertools
import math

from .rows import Row

ALL_ENDPOINTS = -1  # in the place of a member's index
RECOVERY_S = 5.0
PAUSE_RESOLUTION_S = 0.1  # the client with all endpoints writes this often
FAILED_RESOLUTION = 1.02  # the number of writes that a trial sends varies this much


@dataclasses.dataclass(frozen=True)
class Write:
    client: int
    began: float
    ended: float
    revision: int  # 0 if it failed


@dataclasses.dataclass(frozen=True)
class WatchState:
    """Lasts until the next one of the same client."""
    client: int
    at: float
    is_open: bool
    revision: int


@dataclasses.dataclass(frozen=True)
class Figures:
    writes: int
    failed: int
    pause_s: float
    elections: int
    stale_member_s: float
    stale_balanced_s: float
    resumed_s: float
    failed_late: int


def silences(writes: list[Write], end: float) -> list[tuple[float, float]]:
    """The spans between acknowledgements, as far as they lie between 0 and `end`."""
    times = sorted(write.ended for write in writes if write.revision and 0 < write.ended < end)
    return list(itertools.pairwise([0.0, *times, end]))


def resumed_s(writes: list[Write], end: float) -> float:
    """When one client's writes work for good: none fails later, and none waits for RECOVERY_S."""
    last_failure = max([0.0, *(write.began for write in writes if not write.revision)])
    first_success = min((write.ended for write in writes if write.began > last_failure),
                        default=math.inf)
    stalls = [until for since, until in silences(writes, end) if until - since > RECOVERY_S]
    return max([first_success, *stalls])


def majority_resumed_s(writes: list[Write], size: int, touched: set[int], end: float) -> float:
    """All untouched members must serve, and at least a majority."""
    times = [resumed_s([w for w in writes if w.client == member], end) for member in range(size)]
    majority = sorted(times)[size // 2]
    return max([majority, *(times[member] for member in range(size) if member not in touched)])


def stalest_s(states: list[WatchState], writes: list[Write], end: float) -> float:
    """The longest time for which one watch lacked an acknowledged write.

    A watch at one member counts only while it is open, since its end tells the client to go
    elsewhere. The watch with all endpoints has nowhere else to go, so it always counts.
    """
    acknowledged = sorted((write.revision, write.ended) for write in writes if write.revision)
    first_from = [*(ended for _, ended in acknowledged), math.inf]  # of this or a later revision
    for i in reversed(range(len(acknowledged))):
        first_from[i] = min(first_from[i], first_from[i + 1])
    stalest, counts_from = 0.0, 0.0
    for state, until in zip(states, [*(state.at for state in states[1:]), end]):
        if state.is_open or state.client == ALL_ENDPOINTS:
            missing_since = first_from[bisect.bisect(acknowledged, (state.revision, math.inf))]
            stalest = max(stalest, min(until, end) - max(missing_since, counts_from))
        else:
            counts_from = until
    return stalest


def figures_of(writes: list[Write], states: list[WatchState], size: int, touched: set[int],
               elections: int, end: float) -> Figures:
    writes = [write for write in writes if write.ended > 0 or not write.revision]
    failed = [write for write in writes if not write.revision]
    stale = {client: stalest_s([state for state in states if state.client == client], writes, end)
             for client in (ALL_ENDPOINTS, *range(size))}
    return Figures(
        writes=len(writes), failed=len(failed), elections=elections,
        pause_s=max(until - since for since, until in silences(writes, end)),
        stale_member_s=max(stale[member] for member in range(size)),
        stale_balanced_s=stale[ALL_ENDPOINTS],
        resumed_s=majority_resumed_s(writes, size, touched, end),
        failed_late=sum(w.client == ALL_ENDPOINTS and w.began > RECOVERY_S for w in failed))


def missed_promises(row: Row, rounds: list[Figures]) -> list[str]:
    """One bad round is a miss."""
    missed = []
    if row.sound_majority and any(each.resumed_s > RECOVERY_S for each in rounds):
        missed.append("resumes late")
    if row.sound_majority and row.can_steer_clients and any(each.failed_late for each in rounds):
        missed.append("fails late")
    return missed


def behind(ours: list[Figures], theirs: list[Figures]) -> list[str]:
    """Beyond the spread of the rounds: our best round is worse than their worst."""
    found = []
    if min(each.failed for each in ours) > max(each.failed for each in theirs) * FAILED_RESOLUTION:
        found.append("more failures")
    if min(e.pause_s for e in ours) > max(e.pause_s for e in theirs) + PAUSE_RESOLUTION_S:
        found.append("longer pause")
    return found
