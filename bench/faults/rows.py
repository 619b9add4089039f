"""The lasting faults of compare-faults. Each stays until the end of its trial."""
import dataclasses
import itertools
import math
import signal
from collections.abc import Callable

from .lab import Lab, Member, between

LARGE_PACKETS = "meta length > 1400 drop"
ONE_IN_TEN = "numgen random mod 10 0 drop"
# Takes the members, the leader first. Returns those that the fault has touched.
Cause = Callable[[Lab, list[Member]], list[Member]]
LEADER, FOLLOWER = 0, 1


@dataclasses.dataclass(frozen=True)
class Row:
    label: str
    cause: Cause
    slow_disks: bool = False
    flags: tuple[str, ...] = ()
    members_min: int = 3
    sound_majority: bool = True
    # The client sends a share of its writes to a frozen process until a ping times out, which takes
    # 40 s. No server can prevent that, so those failures are compared but are no miss.
    can_steer_clients: bool = True


def all_disks(sync_s: float) -> Row:
    def cause(_: Lab, members: list[Member]) -> list[Member]:
        for member in members:
            member.disk.sync_s = sync_s
        return []  # none is worse than the others, so all must serve
    return Row(f"all disks take {sync_s} s a sync", cause, slow_disks=True)


def one_disk(label: str, who: int, sync_s: float) -> Row:
    def cause(_: Lab, members: list[Member]) -> list[Member]:
        members[who].disk.sync_s = sync_s
        return [members[who]]
    return Row(label, cause, slow_disks=True)


def all_links_of(who: int, rule: str = "drop") -> Cause:
    def cause(lab: Lab, members: list[Member]) -> list[Member]:
        lab.impair(between([members[who]], members[:who] + members[who + 1:]), rule)
        return [members[who]]
    return cause


def one_link(*directions: tuple[int, int]) -> Cause:
    def cause(lab: Lab, members: list[Member]) -> list[Member]:
        lab.impair((members[source], members[target]) for source, target in directions)
        return []  # a third member reaches both ends, so all have to serve
    return cause


def mute_large_packets(lab: Lab, members: list[Member]) -> list[Member]:
    """Heartbeats and forwarded writes arrive, but the leader's appends do not."""
    lab.impair(((members[LEADER], follower) for follower in members[1:]), LARGE_PACKETS)
    return members[:1]


def deafen_leader(lab: Lab, members: list[Member]) -> list[Member]:
    lab.impair((follower, members[LEADER]) for follower in members[1:])
    return members[:1]


def leave_one_follower(lab: Lab, members: list[Member]) -> list[Member]:
    lab.impair(between(members[:1], members[2:]))
    return members[:1]


def lose_everywhere(lab: Lab, members: list[Member]) -> list[Member]:
    lab.impair(((a, b) for a, b in itertools.permutations(members, 2)), ONE_IN_TEN)
    return members


def refuse_leader(lab: Lab, members: list[Member]) -> list[Member]:
    lab.refuse(between(members[:1], members[1:]))
    return members[:1]


def freeze_leader(_: Lab, members: list[Member]) -> list[Member]:
    members[LEADER].process.send_signal(signal.SIGSTOP)
    return members[:1]


def block_log(_: Lab, members: list[Member]) -> list[Member]:
    members[LEADER].stop_reading_log()
    return members[:1]


ROWS = {
    "disks-0.3": all_disks(0.3),
    "disks-0.8": all_disks(0.8),
    "disks-1.2": all_disks(1.2),
    "disk-leader-slow": one_disk("the leader's disk takes 1.2 s a sync", LEADER, 1.2),
    "disk-leader-hung": one_disk("the leader's disk hangs", LEADER, math.inf),
    "disk-follower-hung": one_disk("a follower's disk hangs", FOLLOWER, math.inf),
    "mtu-leader": Row("wrong MTU at the leader", all_links_of(LEADER, LARGE_PACKETS)),
    "mtu-leader-out": Row("wrong MTU at the leader, outbound only", mute_large_packets),
    "mtu-follower": Row("wrong MTU at a follower", all_links_of(FOLLOWER, LARGE_PACKETS)),
    "link": Row("one link of the leader is cut", one_link((LEADER, FOLLOWER), (FOLLOWER, LEADER))),
    "link-one-way": Row("one link of the leader is cut outbound", one_link((LEADER, FOLLOWER))),
    "leader-deaf": Row("the leader receives nothing from its peers", deafen_leader),
    "leader-cut-off": Row("the leader is cut off from its peers", all_links_of(LEADER)),
    "leader-frozen": Row("the leader is frozen", freeze_leader, can_steer_clients=False),
    "leader-one-of-four": Row("the leader reaches one follower of four", leave_one_follower,
                              members_min=5),
    "leader-refused": Row("the leader's peer connections are refused", refuse_leader),
    "follower-cut-off": Row("a follower is cut off from its peers", all_links_of(FOLLOWER)),
    "loss": Row("all links lose 10% of their packets", lose_everywhere, sound_majority=False),
    # The flag makes each write log a line.
    "unread-log": Row("nobody reads the leader's log", block_log,
                      flags=("--warning-apply-duration=1ns",)),
}
