"""Writes runs as tests for ctest, which schedules them and ends those that hang.

As a program, it lists the tests of one build: python3 -m dev.runs.ctest FOLDER [EMULATOR...]
These are the short tier's, unless PINTLE_TIERS names others, such as "short rest slow".
"""
import os
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

from dev.runs import table
from dev.runs.needs import CPU, PROCESSES
from dev.runs.table import ROOT, Run

TIMEOUT_S, IDLE_TIMEOUT_S = 1800, 3600  # a run at idle priority may get no CPU for long
SKIPPED = 77


def quoted(*words: object) -> str:
    return " ".join(f"[=[{word}]=]" for word in words)


def label(run: Run) -> str:
    if run.name.startswith("mutants/") or run.name == "lint":
        return "system;soak"
    if PROCESSES in run.needs:
        return "system"
    return "sim" if CPU in run.needs else "unit"


def entry(run: Run, title: str, build: Path, command: str, cost: int) -> str:
    """ctest starts the test with the highest cost first."""
    words = quoted(title, "/usr/bin/python3", ROOT / "tests/runner/run_one.py", run.name,
                   "bash", "-c", command)
    variables = quoted(f"PINTLE_SOURCE_DIR={ROOT};PINTLE_BINARY_DIR={build};PINTLE_TITLE={title}")
    return (f"add_test({words})\nset_tests_properties({quoted(title)} PROPERTIES COST {cost}"
            f" TIMEOUT {IDLE_TIMEOUT_S if CPU in run.needs else TIMEOUT_S}"
            f" SKIP_RETURN_CODE {SKIPPED} LABELS {quoted(label(run))}"
            f" WORKING_DIRECTORY {quoted(ROOT)} ENVIRONMENT {variables})\n")


def on_their_builds(runs: Sequence[Run]) -> str:
    """The runs start in the order given."""
    return "".join(entry(run, run.title, ROOT / "build" / (run.build or "debug"), run.command(),
                         len(runs) - index) for index, run in enumerate(runs))


def on_one_build(runs: Sequence[Run], build: Path, emulator: Sequence[str]) -> str:
    """Each name once: with its row for that build, or else with its first."""
    chosen: dict[str, Run] = {}
    for run in runs:
        if run.name not in chosen or run.build == build.name:
            chosen[run.name] = run
    program = f"{table.BUILD}/tests/"
    return "".join(entry(run, run.name, build,
                         run.command().replace(program, f"{shlex.join(emulator)} {program}"),
                         len(chosen) - index) for index, run in enumerate(chosen.values()))


if __name__ == "__main__":
    tiers = os.environ.get("PINTLE_TIERS", "short").split()
    print(on_one_build(table.in_tiers(table.read(), *tiers), Path(sys.argv[1]), sys.argv[2:]))
