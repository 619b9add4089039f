"""The steps that provide what runs need: builds, packages and downloads."""
import os
import shutil
from collections.abc import Iterable
from typing import NamedTuple

from dev.runs.table import BUILDS, Run

PROCESSES, CPU = "processes", "cpu"
PROGRAMS_TARGET = "test-programs"
CONFIGURE = "tools/quiet tools/dev/runs/configure"
# Where `true` hides a failure, the tests report what is missing.
PROVISIONS = {
    "runtime": "tools/setup runtime",
    "browser": "tools/setup browser || true",
    "upstream": "tools/setup-upstream --basic",
    "extras": "tools/setup-upstream",
    "releases": "tests/system/released/build pintle || true",
}


class Step(NamedTuple):
    title: str
    command: str  # for bash
    build: str = ""  # the preset that is unusable if it fails


def may_install_runtime() -> bool:
    """Debian's containerd would replace the one that Docker brings."""
    return os.geteuid() == 0 and bool(shutil.which("apt-get")) and not shutil.which("containerd")


def provisions(runs: Iterable[Run]) -> list[Step]:
    words = {word for run in runs for word in run.needs}
    if not may_install_runtime():
        words.discard("runtime")
    return [Step(f"provide {word}", command) for word, command in PROVISIONS.items()
            if word in words]


def targets(runs: Iterable[Run], build: str) -> set[str]:
    words = {word for run in runs if run.build == build for word in run.needs}
    return {PROGRAMS_TARGET if word == PROCESSES else word
            for word in words - {CPU, *BUILDS, *PROVISIONS}}


def builds(runs: list[Run], what: str, built_for: Iterable[Run] = ()) -> list[Step]:
    """What `built_for` needs is left out, so that no program is linked again while it runs."""
    earlier, steps = list(built_for), []
    for build in BUILDS:
        if missing := sorted(targets(runs, build) - targets(earlier, build)):
            command = f"tools/quiet cmake --build --preset {build} --target {' '.join(missing)}"
            if not targets(earlier, build):
                command = f"{CONFIGURE} {build} && {command}"
            steps.append(Step(f"build {what} ({build})", command, build))
    return steps
