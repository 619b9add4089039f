"""What was measured in one scene, at one size, with one subject."""
import dataclasses
import statistics
from collections.abc import Mapping, Sequence

LOOPS = ("io", "peer", "member")
CALLS = ("read", "write", "renew")


@dataclasses.dataclass
class Outcome:
    count: int
    measured: bool = True  # otherwise the scene failed before its action, and has no figures
    seconds: float = 0  # of the action
    cpu_ms: float = 0  # of all members, without the share of the bystander's calls
    extra_mib: float = 0  # anonymous memory at its peak, in the member where it rose most
    turn_ms: dict[str, float] = dataclasses.field(default_factory=dict)  # by loop; upper bounds
    wait_ms: dict[str, float] = dataclasses.field(default_factory=dict)  # the longest, by call
    bystander_calls: int = 0
    bystander_failures: int = 0
    elections: int = 0
    lost_leases: int = 0
    dead_members: int = 0
    failure: str = ""  # of the request
    complaint: str = ""  # the bystander's first failure of each call


def medians(rounds: Sequence[Mapping[str, float]]) -> dict[str, float]:
    names = dict.fromkeys(name for figures in rounds for name in figures)
    return {name: statistics.median(figures[name] for figures in rounds if name in figures)
            for name in names}


def median_round(rounds: Sequence[Outcome]) -> Outcome:
    """Each time and size is the median. Mishaps are summed, so that no round can hide one."""
    measured = [each for each in rounds if each.measured] or rounds
    return Outcome(
        count=rounds[0].count,
        measured=measured[0].measured,
        seconds=statistics.median(each.seconds for each in measured),
        cpu_ms=statistics.median(each.cpu_ms for each in measured),
        extra_mib=statistics.median(each.extra_mib for each in measured),
        turn_ms=medians([each.turn_ms for each in measured]),
        wait_ms=medians([each.wait_ms for each in measured]),
        bystander_calls=sum(each.bystander_calls for each in rounds),
        bystander_failures=sum(each.bystander_failures for each in rounds),
        elections=sum(each.elections for each in rounds),
        lost_leases=sum(each.lost_leases for each in rounds),
        dead_members=sum(each.dead_members for each in rounds),
        failure="; ".join(dict.fromkeys(each.failure for each in rounds if each.failure)),
        complaint="; ".join(dict.fromkeys(each.complaint for each in rounds if each.complaint)))
