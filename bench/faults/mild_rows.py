"""The mild and passing faults of compare-faults. Each is a script for three members."""
import dataclasses
import math
import os
import subprocess
import time
from collections.abc import Callable

from .lab import Lab, Member, Record, between, wait_for

LEADER, FOLLOWER, THIRD = 0, 1, 2  # the members' indexes when the fault begins
SHORT_S, LONG_S = 8, 90  # deadlines; the servers give up on a request after 7 s
SPINNERS = 16


class Stage:
    """Tells the probes what goes on. Servers are compared phase by phase."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.members = lab, lab.members
        self.phase = "before"
        self.survivor: Member | None = None
        self.history: list[tuple[float, str]] = []

    def enter(self, phase: str, seconds: float = 0, survivor: Member | None = None) -> None:
        """A `survivor` has been without a quorum for long enough to know it."""
        self.phase, self.survivor = phase, survivor
        self.history.append((time.monotonic(), phase))
        time.sleep(seconds)

    def change(self, verb: str, **request: object) -> Record:
        """Servers refuse a change of members until all have been connected for 5 s."""
        return dict(wait_for(lambda: self.members[THIRD].call(
            f"cluster/member/{verb}", SHORT_S, **request), f"member {verb}"))


@dataclasses.dataclass(frozen=True)
class MildRow:
    label: str
    script: Callable[[Stage], None]
    first: int  # this member leads each list of endpoints, and gets the balancer's first connection
    at: tuple[int, ...]  # these have clients that know no other member
    deadlines: tuple[int, ...] = (SHORT_S,)
    interval_s: float = 0.4  # between a client's puts, and between its gets
    slow_disks: bool = False
    with_kube: bool = False
    runs_apart: bool = False  # it would distort other rows
    balanced_by_s: float = math.inf  # later calls behind the balancer must succeed


def await_service(member: Member) -> None:
    def serves() -> Record:
        member.check_alive()
        return member.call("kv/range", key="AA==")
    wait_for(serves, f"a read at {member.name}")


def one_sync(role: str, who: int, seconds: int) -> MildRow:
    def script(stage: Stage) -> None:
        stage.members[who].disk.sync_s = math.inf
        stage.enter("stalled", seconds)
        stage.members[who].disk.sync_s = 0
    return MildRow(f"one sync of {role} takes {seconds} s", script, who, (who, THIRD),
                   slow_disks=True, with_kube=seconds == 5)


def lost_quorum(role: str, who: int) -> MildRow:
    def script(stage: Stage) -> None:
        others = [member for member in stage.members if member.index != who]
        for member in others:
            member.kill()
        stage.enter("quorum lost", 6)
        stage.enter("alone", 19, stage.members[who])
        stage.enter("quorum returns")
        for member in others:
            member.start()
        for member in stage.members:
            await_service(member)
    # A client of a killed member would only measure the random backoff of its own library.
    return MildRow(f"{role} is alone for 25 s", script, who, (who,), (SHORT_S, LONG_S),
                   with_kube=who == FOLLOWER)


def restart_each(stage: Stage) -> None:
    for member in stage.members:
        stage.enter(f"{member.name} restarts")
        member.stop()
        member.start()
        await_service(member)
        stage.enter(f"{member.name} is back", 4)


def scale_up(stage: Stage) -> None:
    member = stage.lab.add_host()
    added = stage.change("add", peerURLs=[member.peer_url], isLearner=True)
    member.start()
    stage.enter("learner", 5)
    stage.enter("promotion")
    stage.change("promote", ID=added["member"]["ID"])
    await_service(member)


def scale_down(role: str, who: int) -> MildRow:
    def script(stage: Stage) -> None:
        member = stage.members[who]
        identity = wait_for(member.status, "a status")["header"]["member_id"]
        member.should_run = False
        stage.change("remove", ID=identity)
        stage.enter("removed", 4)
    # The member lingers for about a second, so few calls would meet it at the usual pace.
    return MildRow(f"{role} is removed", script, who, (THIRD,), interval_s=0.1)


def restart_without_peers(stage: Stage) -> None:
    member = stage.members[FOLLOWER]
    member.kill()  # etcd takes 7 s to stop while it has watches, which would prolong its outage
    stage.lab.impair(between([member], [stage.members[LEADER], stage.members[THIRD]]))
    member.start()
    stage.enter("starts", 6)
    stage.enter("alone", 12, member)
    stage.lab.mend_network()
    await_service(member)


def cut_off_follower(stage: Stage) -> None:
    member = stage.members[FOLLOWER]
    stage.lab.impair(between([member], [stage.members[LEADER], stage.members[THIRD]]))
    stage.enter("cut off", 6)
    stage.enter("alone", 19, member)
    stage.lab.mend_network()
    await_service(member)


def keep_cpu_busy(stage: Stage) -> None:
    """The clients keep the other cores, so that only the servers are short of time."""
    core = {max(os.sched_getaffinity(0))}
    spinners = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(SPINNERS)]
    for process in (*spinners, *(member.process for member in stage.members)):
        for thread in os.listdir(f"/proc/{process.pid}/task"):
            os.sched_setaffinity(int(thread), core)
    stage.enter("busy", 12)
    for spinner in spinners:
        spinner.kill()


ROLES = {"leader": ("the leader", LEADER), "follower": ("a follower", FOLLOWER)}
MILD_ROWS = {
    **{f"sync-{name}-{seconds}": one_sync(*role, seconds)
       for name, role in ROLES.items() for seconds in (1, 3, 5, 10)},
    **{f"alone-{name}": lost_quorum(*role) for name, role in ROLES.items()},
    "rolling-restart": MildRow("each member restarts in turn", restart_each, LEADER,
                               (LEADER, FOLLOWER), with_kube=True),
    "scale-up": MildRow("a learner joins and is promoted", scale_up, LEADER, (LEADER, FOLLOWER)),
    **{f"remove-{name}": scale_down(*role) for name, role in ROLES.items()},
    "restart-no-peers": MildRow("a follower restarts without its peers for 18 s",
                                restart_without_peers, FOLLOWER, (FOLLOWER, LEADER)),
    "passing-cut": MildRow("a follower is cut off for 25 s", cut_off_follower, FOLLOWER,
                           (FOLLOWER, LEADER), balanced_by_s=10),
    "busy-cpu": MildRow(f"the members share a core with {SPINNERS} busy processes", keep_cpu_busy,
                        LEADER, (LEADER, FOLLOWER), runs_apart=True),
}
