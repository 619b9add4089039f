"""The members of one store: their directories, their starts and stops, and calls to them."""
import contextlib
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from store.memory_limit import memory_limit
from store.servers import DIE_WITH_PARENT, Failure, Figures, Subject, figures_of

from . import installed
from .member import REVISION, Member
from .settings import Program, Settings

COMPACTIONS = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"
IS_LEADER = "etcd_server_is_leader"
METRICS_PAUSE_S = 0.2  # each look at the metrics costs the server a little CPU time
PROCESS_PAUSE_S = 0.005
LOAD_S = 6 * 3600
# A member whose scrub is turned off checks its whole store at each start instead.
RESTING_SCRUB = ["--scrub-interval=1000h", "--scrub-bytes-per-second=1"]


class Cluster:
    def __init__(self, settings: Settings, program: Program, home: Path) -> None:
        self.settings, self.program, self.home = settings, program, home
        self.members: list[Member] = []  # the voters
        self.learners: list[Member] = []
        self.compacted = 0  # each revision after this one has superseded exactly one record

    @contextlib.contextmanager
    def new_member(self, name: str) -> Iterator[Member]:
        with memory_limit(self.settings.memory_mib) as limit:
            member = Member(Subject([], self.settings.build, self.home), self.home / name, limit)
            try:
                yield member
            finally:
                member.kill()
                shutil.rmtree(member.home)

    def launch(self, member: Member, flags: Sequence[str] = (), is_limited: bool = True) -> None:
        """Starts a member, and does not wait for it. The scrub rests unless `flags` set it."""
        member.cluster = ",".join(f"{each.home.name}={each.peer}"
                                  for each in self.members + self.learners)
        rests = self.program.is_pintle and not any("--scrub-" in flag for flag in flags)
        member.flags = [f"--quota-backend-bytes={self.settings.quota_bytes}",
                        *(RESTING_SCRUB if rests else []), *flags]
        settings = (installed.with_settings(self.settings.build, member.data, member.flags)
                    if self.program.has_settings_of_up else [])
        member.subject.command = [*(member.limit if is_limited else []), *settings,
                                  *self.program.command]
        member.start()

    def start(self, flags: Sequence[str] = ()) -> None:
        """Starts the members that do not run, and waits until all serve."""
        for member in self.members:
            if not member.is_started:
                self.launch(member, flags)
        for member in self.members:
            self.await_service(member)

    def stop(self) -> None:
        """The leader stops last, so that it does not wait to hand over its role."""
        for member in sorted(self.members, key=lambda each: each.reaches(IS_LEADER, 1)):
            member.stop(self.settings.job_seconds)

    def kill(self) -> None:
        for member in self.members:
            member.kill()

    def evict(self) -> None:
        for member in self.members:
            member.evict()

    def until(self, is_done: Callable[[], bool], what: str, pause_s: float = METRICS_PAUSE_S,
              seconds: float | None = None) -> None:
        """Raises Failure if a member dies, or if the time for a job runs out."""
        seconds = seconds or self.settings.job_seconds
        deadline = time.monotonic() + seconds
        while not is_done():
            for member in self.members + self.learners:
                member.check_alive()
            if not any(member.is_started for member in self.members):
                raise Failure(f"gave up on {what}, because no member runs")
            if time.monotonic() > deadline:
                raise Failure(f"gave up on {what} after {seconds} s")
            time.sleep(pause_s)

    @contextlib.contextmanager
    def client(self, program: str, words: str,
               limit: Sequence[str] = ()) -> Iterator["subprocess.Popen[str]"]:
        """Runs one of the build's programs until the block ends, at the latest."""
        with subprocess.Popen([*DIE_WITH_PARENT, *limit, f"{self.settings.build}/bin/{program}",
                               *words.split()], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True) as process:
            try:
                yield process
            finally:
                process.kill()

    def bench(self, member: Member, words: str, seconds: float | None = None) -> Figures:
        with self.client("pintle-bench", f"{words} --endpoint={member.url}") as process:
            self.until(lambda: process.poll() is not None, f"`pintle-bench {words.split()[0]}`",
                       PROCESS_PAUSE_S, seconds)
            return figures_of(process)

    def control(self, members: Sequence[Member], words: str) -> list[str]:
        """Runs pintlectl against all these members at once, and returns the outputs."""
        with contextlib.ExitStack() as stack:
            processes = [stack.enter_context(self.client(
                "pintlectl", f"--endpoints={member.url} --command-timeout=24h {words}"))
                for member in members]
            self.until(lambda: all(each.poll() is not None for each in processes),
                       f"`pintlectl {words}`", PROCESS_PAUSE_S)
            outputs = [each.communicate()[0] for each in processes]
        for process, output in zip(processes, outputs):
            if process.returncode:
                raise Failure(f"`pintlectl {words}` failed: {output}")
        return outputs

    def await_service(self, member: Member) -> None:
        """Waits until a linearizable get returns a value."""
        self.bench(member, "wait --seconds=86400 --keys=1")

    def leader(self) -> Member:
        found: list[Member] = []

        def is_known() -> bool:
            found.extend(each for each in self.members if each.reaches(IS_LEADER, 1))
            return bool(found)

        self.until(is_known, "the election of a leader")
        return found[0]

    def metric(self, member: Member, name: str) -> int:
        """Waits for the member to answer, which etcd may not do during a defragmentation."""
        values: list[float | None] = []

        def has_answered() -> bool:
            values.append(member.metric(name))
            return values[-1] is not None

        self.until(has_answered, f"the metric {name}")
        return int(values[-1] or 0)

    def revision(self) -> int:
        return max(self.metric(member, REVISION) for member in self.members)

    def until_all_reach(self, name: str, least: dict[Member, int], what: str) -> None:
        self.until(lambda: all(member.reaches(name, n) for member, n in least.items()), what)

    def put_objects(self, count: int, flags: str = "") -> Figures:
        """Returns when every member has applied them."""
        figures = self.bench(self.leader(), f"fill --keys={self.settings.objects} "
                             f"--requests={count} --values={self.settings.values} {flags}", LOAD_S)
        self.until_all_reach(REVISION, dict.fromkeys(self.members, self.revision()),
                             "the followers")
        return figures

    def load(self) -> Figures:
        """Nothing is measured here, so the members run without syncs and without a memory limit."""
        for member in self.members:
            self.launch(member, ["--unsafe-no-fsync"], is_limited=False)
        for member in self.members:
            self.bench(member, "wait --seconds=86400 --keys=0")
        self.bench(self.leader(), "put --requests=1")  # the key that await_service reads
        figures = self.put_objects(self.settings.objects)
        self.compacted = self.revision()
        if self.settings.old_versions:
            updates = self.put_objects(self.settings.old_versions, "--spread")
            figures["repeated"] += updates["repeated"]
        self.stop()
        return figures

    def compact(self, revision: int) -> None:
        """Returns when every member has removed the records."""
        counts = {member: self.metric(member, COMPACTIONS) + 1 for member in self.members}
        self.compacted = revision
        self.control([self.leader()], f"compact {revision}")
        self.until_all_reach(COMPACTIONS, counts, "the compaction")


@contextlib.contextmanager
def empty_cluster(settings: Settings, program: Program) -> Iterator[Cluster]:
    """Its processes, its cgroups and its data are gone when the block ends."""
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory("", "housekeeping-",
                                                               settings.directory))
        cluster = Cluster(settings, program, Path(home))
        for i in range(settings.members):
            cluster.members.append(stack.enter_context(cluster.new_member(f"m{i}")))
        yield cluster
