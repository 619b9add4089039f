"""Runs parts, and keeps their records."""
import contextlib
import dataclasses
import json
import os
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO

from dev.soak_release import programs, verdict
from dev.soak_release.plan import MACHINE, PART_MINUTES_MAX, Part
from dev.soak_release.processes import Family, Sightings
from dev.soak_release.verdict import Outcome, Record

LOOK_S_MIN, LOOK_S_MAX = 0.05, 2.0  # the pause grows, so that a benchmark is not disturbed
# Other variables of the tests would choose other programs or smaller sizes.
KEPT_VARIABLES = {"PINTLE_RELEASE_CACHE", "PINTLE_KUBE_PROMETHEUS"}
# A session has a share of the CPU of its own, whatever the priority of its processes.
AT_IDLE_PRIORITY = "echo 19 >/proc/self/autogroup; chrt --idle --pid 0 $$ || exit"


class Journal:
    """A line for the start of each part and one for its end. The last one counts."""

    def __init__(self, path: Path):
        self.path = path

    def read(self) -> list[Record]:
        records = []
        for line in self.path.read_text().splitlines() if self.path.exists() else ():
            with contextlib.suppress(json.JSONDecodeError):  # torn by a crash
                records.append(Record(**json.loads(line)))
        return records

    def add(self, record: Record) -> None:
        with self.path.open("a") as file:
            file.write(f"\n{json.dumps(dataclasses.asdict(record))}")
            file.flush()
            os.fsync(file.fileno())


class Run:
    """`beside` are the commands that use the time in which a part waits."""

    def __init__(self, root: Path, seed: int, beside: Sequence[str] = ()):
        self.root, self.seed, self.beside = root, seed, beside
        self.folder = root / "build/soak"
        self.build, self.released = root / "build/release", root / "build/soak-programs"
        self.tables = self.folder / "tables"
        self.journal = Journal(self.folder / "journal")
        self.family, self.background = Family(str(self.folder)), Family(f"{self.folder}/beside")
        self.seconds_max = PART_MINUTES_MAX * 60.0
        self.commit = self.programs_commit = ""
        self.env = {name: value for name, value in os.environ.items()
                    if not name.startswith("PINTLE_") or name in KEPT_VARIABLES}
        self.env |= {"PINTLE_SEED": str(seed), "PYTHONUNBUFFERED": "1"}

    def end_processes(self) -> None:
        self.family.end()
        self.background.end()

    def prepare(self, commands: Sequence[str], with_release: bool) -> None:
        self.commit = programs.clean_commit(self.root)
        self.tables.mkdir(parents=True, exist_ok=True)
        self.end_processes()
        if with_release:
            self.programs_commit = programs.install(self.root, self.released)
        path = self.folder / "preparation.log"
        with path.open("wb", buffering=0) as log:
            for command in commands:
                print(f"preparing: {command}", flush=True)
                if self.family.start(command, self.root, self.env, log).wait():
                    raise programs.Refusal(f"that has failed: see {path}")
        if with_release:
            programs.add_test_tools(self.build, self.released)

    def watch(self, command: str, build: Path, log: BinaryIO, sightings: Sightings,
              deadline: float) -> int | None:
        env = self.env | {"PINTLE_BINARY_DIR": str(build), "SOAK_TABLES": str(self.tables)}
        child, pause = self.family.start(command, self.root, env, log), LOOK_S_MIN
        while child.returncode is None and time.monotonic() < deadline:
            sightings.look(self.family.members())
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(pause)
            pause = min(pause * 1.1, LOOK_S_MAX)
        status = child.returncode
        self.family.end()
        child.wait()
        return status

    def execute(self, part: Part, path: Path) -> Outcome:
        folders = self.build / "bin", self.released / "bin"
        sightings = Sightings([folder / name for folder in folders for name in programs.NAMES
                               if (folder / name).exists()])
        deadline = time.monotonic() + self.seconds_max
        with contextlib.ExitStack() as stack:
            log = stack.enter_context(path.open("ab", buffering=0))
            if part.idle_cores and self.beside:
                stack.callback(self.background.start(
                    "; ".join([AT_IDLE_PRIORITY, *self.beside]), self.root, self.env,
                    stack.enter_context((self.folder / "beside.log").open("ab", buffering=0))).wait)
            stack.callback(self.end_processes)
            build = self.build if part.own_build else self.released
            statuses = [self.watch(command, build, log, sightings, deadline)
                        for command in part.commands]
        return Outcome(statuses, path.read_text(errors="replace"), sightings.names_in(folders[1]),
                       sightings.names_in(folders[0]))

    def change_of_tree(self) -> str:
        try:
            return "" if programs.clean_commit(self.root) == self.commit else "HEAD has moved"
        except programs.Refusal as refusal:
            return str(refusal)

    def run(self, part: Part) -> Record:
        if change := self.change_of_tree():
            raise programs.Refusal(change)
        log = self.folder / f"{part.name}-{len(self.journal.read())}.log"
        built_at = self.commit if part.own_build else self.programs_commit
        record = Record(part.name, verdict.UNFINISHED, self.commit, built_at, self.seed,
                        time.strftime("%F %T", time.gmtime()), 0, str(log.relative_to(self.root)),
                        machine=MACHINE)
        self.journal.add(record)
        print(f"{record.began} {part.name}, about {part.minutes} min: {record.log}", flush=True)
        start = time.monotonic()
        result, notes = verdict.judge(part, self.execute(part, log))
        if change := self.change_of_tree():
            result, notes = verdict.FAIL, [change, *notes]
        record = dataclasses.replace(record, result=result, notes=notes,
                                     seconds=round(time.monotonic() - start))
        self.journal.add(record)
        return record
