"""Runs the parts of a stage side by side."""
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from dev.soak import programs
from dev.soak.plan import Part
from dev.soak.processes import Family, Sightings
from dev.soak.verdict import Outcome

LOOK_S_MIN, LOOK_S_MAX = 0.02, 1.0  # the pause between two looks at the processes grows
OVERRUN_MINUTES_MAX = 60  # beyond its estimate; then a part counts as hung, and is ended
# A session has a share of the CPU of its own, whatever the priority of its processes.
AT_IDLE_PRIORITY = "echo 19 >/proc/self/autogroup; chrt --idle --pid 0 $$ || exit; "


class Job:
    """A running part. A new folder in `parent` gets its log and results."""

    def __init__(self, root: Path, part: Part, parent: Path, env: Mapping[str, str]):
        self.root, self.part = root, part
        self.folder = Path(tempfile.mkdtemp("", time.strftime(f"{part.name}-%m%d-%H%M-"), parent))
        self.folder.chmod(0o755)
        self.env = {**env, "SOAK_TABLES": str(self.folder), "PYTHONUNBUFFERED": "1"}
        if part.compresses:
            self.env.setdefault("PINTLE_COMPRESS", "1")
        self.family, self.began = Family(f"{self.folder}/"), time.monotonic()
        self.bins = Path(env["PINTLE_BINARY_DIR"], "bin"), root / "build/release/bin"
        self.sightings = Sightings([each / name for each in self.bins for name in programs.NAMES
                                    if part.uses and (each / name).exists()])
        self.statuses: list[int | None] = []
        self.child: subprocess.Popen[bytes] | None = None

    def step(self) -> bool:
        """Looks at the running command, starts the next one, and tells whether all have ended."""
        if self.child:
            self.sightings.look(self.family.members())
            status = self.child.poll()
            if status is None and self.minutes() < self.part.minutes + OVERRUN_MINUTES_MAX:
                return False
            self.statuses.append(status)
            self.family.end()
            self.child.wait()
        if len(self.statuses) == len(self.part.rows):
            return True
        command = self.part.commands[len(self.statuses)]
        with (self.folder / "log").open("ab", buffering=0) as log:
            self.child = self.family.start(
                command, self.root, self.env, log, AT_IDLE_PRIORITY * self.part.at_idle_priority)
        return False

    def minutes(self) -> float:
        return (time.monotonic() - self.began) / 60

    def outcome(self) -> Outcome:
        return Outcome(self.statuses, (self.folder / "log").read_text(errors="replace"),
                       *map(self.sightings.names_in, self.bins))


def side_by_side(jobs: Sequence[Job]) -> Iterator[Job]:
    """Yields each job when it has ended."""
    running, pause = list(jobs), LOOK_S_MIN
    while running:
        time.sleep(pause := min(pause * 1.1, LOOK_S_MAX))
        for job in [job for job in running if job.step()]:
            running.remove(job)
            yield job
