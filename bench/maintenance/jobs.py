"""The jobs. Each finds running members, and evicts their files before it measures."""
import contextlib
import dataclasses
import functools
import json
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from store.servers import Failure

from . import installed
from .cluster import Cluster
from .member import REVISION, Member, Usage
from .observation import Observation
from .rows import Row
from .settings import MIB

REMOVED = "etcd_debugging_mvcc_db_compaction_keys_total"
KUBEADM_FLAGS = ("--feature-gates=InitialCorruptCheck=true", "--snapshot-count=10000",
                 "--watch-progress-notify-interval=5s")
TIMER = "2s"  # from a start to its scrub or its scheduled backup; the clients start meanwhile
BEFORE_KILL_S = 0.3
CATCH_UP_S = 0.2  # a new member has caught up when it is at most this far behind the leader
# A member is at rest once it has used less CPU time, and moved fewer bytes, in that many seconds.
REST_S, REST_CPU_S, REST_BYTES = 3, 0.1, MIB


def let_pass(cluster: Cluster, seconds: float) -> None:
    end = time.monotonic() + seconds
    cluster.until(lambda: time.monotonic() >= end, "the clients", 0.02, seconds + 1)


def begin_cold(cluster: Cluster, seen: Observation, sides: dict[str, list[Member]] | None = None,
               compacts: bool = True) -> None:
    cluster.evict()
    seen.start_clients(cluster.members)
    seen.begin(sides or {"": cluster.members}, compacts)


def warm_up(cluster: Cluster, seen: Observation) -> None:
    """A subject's first start and traffic, in which it can write the caches that it keeps."""
    seen.start_clients(cluster.members)
    let_pass(cluster, cluster.settings.warm_up_seconds)


def steady(cluster: Cluster, seen: Observation) -> None:
    begin_cold(cluster, seen)
    let_pass(cluster, cluster.settings.steady_seconds)


def compaction(cluster: Cluster, seen: Observation) -> None:
    revision = cluster.compacted + max(1, cluster.settings.objects // 100)
    if (missing := revision - cluster.revision()) > 0:
        cluster.put_objects(missing, "--spread --depth=32")
    before = cluster.metric(cluster.members[0], REMOVED)
    begin_cold(cluster, seen, compacts=False)
    cluster.compact(revision)
    removed = cluster.metric(cluster.members[0], REMOVED) - before
    seen.notes.append(f"removed {removed:,} records")


def defragmentation(cluster: Cluster, seen: Observation) -> None:
    begin_cold(cluster, seen)
    cluster.control(cluster.members, "defrag")


def backup(cluster: Cluster, seen: Observation) -> None:
    leader = cluster.leader()
    begin_cold(cluster, seen, {"": [leader]})
    sent = cluster.bench(leader, f"snapshot --seconds={cluster.settings.job_seconds}")["bytes"]
    seen.notes.append(f"sent {sent / MIB:,.0f} MiB")


def change_members(cluster: Cluster, words: str) -> str:
    """A cluster refuses a change until its members have been connected for five seconds."""
    deadline = time.monotonic() + 15
    while True:
        try:
            return cluster.control([cluster.leader()], f"member {words}")[0]
        except Failure:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def join(cluster: Cluster, seen: Observation) -> None:
    learner = seen.afterwards.enter_context(cluster.new_member("learner"))
    added = change_members(cluster, f"add learner --learner --peer-urls={learner.peer} -w json")
    cluster.learners.append(learner)
    leader = cluster.leader()

    def has_caught_up() -> bool:
        revision = cluster.metric(leader, REVISION)
        time.sleep(CATCH_UP_S)
        return learner.reaches(REVISION, revision)

    def remove(error: type[BaseException] | None, *_: object) -> None:
        learner.kill()
        cluster.learners.remove(learner)
        if error is None:  # otherwise the whole run is ending
            cluster.start()
            change_members(cluster, f"remove {json.loads(added)['member']['ID']:x}")

    seen.afterwards.push(remove)
    begin_cold(cluster, seen, {"": [learner], "the leader": [leader]})
    cluster.launch(learner, ["--initial-cluster-state=existing"])
    cluster.until(has_caught_up, "the new member", pause_s=0)


def restart(cluster: Cluster, seen: Observation, kills: bool = False,
            flags: Sequence[str] = ()) -> Member:
    """Of several members, a follower restarts while the clients use the others. The clients of a
    single member have no server meanwhile, so they only load it until it goes down."""
    leader = cluster.leader()
    member = next((each for each in cluster.members if each is not leader), leader)
    others = [each for each in cluster.members if each is not member]
    cluster.evict()
    seen.start_clients(others or [member])
    let_pass(cluster, cluster.settings.warm_up_seconds)
    if not others:
        seen.stop_clients()
    if kills and others:
        member.kill()
    elif kills:
        seen.start_clients([member])  # the kill ends their calls, so those alone are not counted
        let_pass(cluster, BEFORE_KILL_S)
        member.kill()
        seen.abandon_clients()
    else:
        began = time.monotonic()
        member.stop(cluster.settings.job_seconds)
        seen.notes.append(f"stopped in {time.monotonic() - began:.1f} s")
    member.evict()
    seen.begin({"": [member], "the others": others}, compacts=False)
    cluster.launch(member, flags)
    cluster.await_service(member)
    return member


def await_rest(cluster: Cluster, member: Member) -> float:
    """Returns the time at which the member began to rest."""
    deadline = time.monotonic() + cluster.settings.job_seconds
    while True:
        began, before = time.monotonic(), member.usage() or Usage()
        let_pass(cluster, REST_S)
        after = member.usage() or Usage()
        moved = (after.read_bytes + after.write_call_bytes
                 - before.read_bytes - before.write_call_bytes)
        if after.cpu_s - before.cpu_s < REST_CPU_S and moved < REST_BYTES:
            return began
        if time.monotonic() > deadline:
            raise Failure(f"{member.home.name} does not come to rest")


def restart_to_rest(cluster: Cluster, seen: Observation) -> None:
    """It also counts what a start leaves to the background. Earlier work, such as a first backup,
    ends beforehand."""
    for member in cluster.members:
        await_rest(cluster, member)
    member = restart(cluster, seen)
    assert seen.began is not None
    seen.notes.append(f"it served after {time.monotonic() - seen.began:.1f} s")
    seen.stop_clients()
    seen.ended = await_rest(cluster, member)


def scrub(cluster: Cluster, seen: Observation) -> None:
    begin_cold(cluster, seen)
    cluster.until_all_reach("pintle_scrub_passes_total", dict.fromkeys(cluster.members, 1),
                            "the scrub")


def scrub_flags(cluster: Cluster) -> list[str]:
    pace = cluster.settings.scrub_bytes_per_second
    return [f"--scrub-interval={TIMER}",
            *([] if pace is None else [f"--scrub-bytes-per-second={pace}"])]


def backup_flags(cluster: Cluster) -> list[str]:
    """An installed member also gets the default folder, which has no earlier backups."""
    return [f"--snapshot-schedule={TIMER}",
            *(["--snapshot-dir="] if cluster.program.has_settings_of_up else [])]


def await_backups(cluster: Cluster) -> None:
    cluster.until_all_reach("pintle_backup_last_success_timestamp_seconds",
                            {member: member.started_at for member in cluster.members},
                            "the scheduled backup")


def scheduled_backup(cluster: Cluster, seen: Observation) -> None:
    begin_cold(cluster, seen)
    await_backups(cluster)


def restore_member(cluster: Cluster, member: Member, backup: Path) -> None:
    compresses = "--compress-values" in cluster.program.command or (
        cluster.program.has_settings_of_up
        and installed.definition(cluster.settings.build).compresses())
    words = (f"snapshot restore {backup} --data-dir={member.data} --name={member.home.name} "
             f"--initial-cluster={member.cluster} --initial-advertise-peer-urls={member.peer}"
             + " --compress-values" * compresses)
    with cluster.client("pintleutl", words, member.limit) as process:
        try:
            output = process.communicate(timeout=cluster.settings.job_seconds)[0]
        except subprocess.TimeoutExpired:
            raise Failure(f"gave up on the restore of {member.home.name}") from None
    if process.returncode:
        raise Failure(f"the restore of {member.home.name} failed: {output}")


def count_objects(cluster: Cluster) -> int:
    found = cluster.control([cluster.leader()], "get /registry/ --prefix --count-only -w fields")
    return int(re.findall(r'"Count" : (\d+)', found[0])[0])


def restore(cluster: Cluster, seen: Observation) -> None:
    """The members take a backup under load, lose their stores, and are restored from one backup."""
    cluster.evict()
    seen.start_clients(cluster.members)
    began = time.monotonic()
    await_backups(cluster)
    backup = min((cluster.members[0].data / "backups").glob("*.db.zst"))
    seen.notes.append(f"the backup took {time.monotonic() - began:.1f} s "
                      f"and has {backup.stat().st_size / MIB:,.0f} MiB")
    seen.stop_clients()
    cluster.stop()
    cluster.evict()
    for member in cluster.members:
        shutil.rmtree(member.data / "member")
    seen.begin({"": cluster.members}, compacts=False)
    for member in cluster.members:
        restore_member(cluster, member, backup)
    cluster.start()
    if (count := count_objects(cluster)) != cluster.settings.objects:
        raise Failure(f"{count:,} of {cluster.settings.objects:,} objects were restored")
    seen.notes.append(f"the restored file has {cluster.members[0].file_bytes() / MIB:,.0f} MiB")


@dataclasses.dataclass(frozen=True)
class Job:
    run: Callable[[Cluster, Observation], object]
    # How many further copies of the store it may put on the disk, by the number of members.
    copies: Callable[[int], int] = lambda members: 0
    # Flags that only Pintle has. The members restart with them, and stop after the job.
    flags: Callable[[Cluster], list[str]] | None = None


# The jobs with flags come last, because that order needs the fewest starts.
JOBS = {
    "steady": Job(steady),
    "compaction": Job(compaction),
    "restart": Job(restart),
    "restart-kill": Job(functools.partial(restart, kills=True)),
    "restart-kubeadm": Job(functools.partial(restart, flags=KUBEADM_FLAGS)),
    "restart-rest": Job(restart_to_rest),
    "backup": Job(backup),
    "join": Job(join, copies=lambda members: 1),
    "defragmentation": Job(defragmentation, copies=lambda members: members),
    "scrub": Job(scrub, flags=scrub_flags),
    "scheduled-backup": Job(scheduled_backup, copies=lambda members: members, flags=backup_flags),
    "restore": Job(restore, copies=lambda members: members, flags=backup_flags),
}
WARM_UP = Job(warm_up)


def run(cluster: Cluster, name: str, job: Job, show: Callable[[Row], None]) -> None:
    """A job that fails says so in its row. It may still be running, so the members are killed."""
    with contextlib.ExitStack() as afterwards:
        seen = Observation(cluster, name, afterwards)
        try:
            if job.flags:
                cluster.stop()
            cluster.start(job.flags(cluster) if job.flags else [])
            job.run(cluster, seen)
        except (Failure, OSError, subprocess.SubprocessError) as error:
            seen.failures.append(str(error))
        for row in seen.end():
            show(row)
        if seen.failures:
            cluster.kill()
            seen.await_compactor()
        elif job.flags:
            cluster.stop()
    for member in cluster.members:
        shutil.rmtree(member.data / "backups", ignore_errors=True)
