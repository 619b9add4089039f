"""Installs what is missing, builds, and runs tests. A failed test is never repeated.

  tools/test          the short tier: every program, with the optimized build and Debian's packages
  tools/test all      also the same with sanitizers, upstream's programs, upgrades and the lint
  tools/test rest     what `all` adds to the short tier
  tools/test slow     the slow tests with processes, which are an extended test
  tools/test quick    the lint and the unit tests, with sanitizers
  tools/test FOLDER   the tests of `all` and `slow` in tests/FOLDER, such as wal or kube/node
  tools/test NAME     one of them, such as kube/network/test_dns or sim/gray

tests/runs.txt says what belongs to a tier, and a test file without a row belongs to `all`. Only
what the selection needs is built. If ccache is installed, all checkouts on the machine share its
objects. With FOLDER or NAME, the short tier's tests get the sanitizers. Plain ctest lists the short
tier, or the tiers in PINTLE_TIERS.

A run ends with its skips, its 20 slowest tests and its failures, and fails if every test skipped.
The time of each step and test is added to build/times.tsv.

  PINTLE_SEED               the seed of the random tests; by default it comes from the commit
  PINTLE_TEST_JOBS          how many tests with processes run at once; by default two more than
                            there are cores, and at most 6
  PINTLE_REQUIRE_DOWNLOADS  with 1, a failed download of upstream's programs is an error, as in CI
"""
import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence

from dev.runs import summary, table
from dev.runs.needs import Step
from dev.runs.schedule import Schedule
from dev.runs.table import ROOT, Run

# These tests do not report a skip themselves.
LEFT_OUT = {
    "quick": "the tests with processes and most seeds of the simulators: run tools/test",
    "short": "the sanitizers, comparisons with the originals and upgrades: run tools/test rest",
    **dict.fromkeys(["all", "rest"], "the slow tests with processes: run tools/test slow"),
    **dict.fromkeys(["slow", "kube", "kube/hosts", "kube/network", "kube/access"],
                    "the cases marked @lan.soak: run tools/soak cluster-life"),
}


def select(runs: Sequence[Run], selection: str) -> list[Run]:
    """The short tier runs on the optimized build, and `rest` repeats it with the sanitizers."""
    if selection == "short":
        return [run.on_build("release") for run in table.in_tiers(runs, "short")]
    if selection == "rest":
        return [run for run in runs if "rest" in run.tiers or ("short" in run.tiers and run.build)]
    if selection == "all":  # a larger run replaces the short tier's run with the same title
        return [*{run.title: run for run in select(runs, "short") + select(runs, "rest")}.values()]
    if selection in ("quick", "slow"):
        return table.in_tiers(runs, selection)
    return [run for run in table.in_tiers(runs, "short", "rest", "slow")
            if f"{run.name}/".startswith(f"{selection}/")]


def output_of(command: str) -> str:
    return subprocess.run(command, shell=True, cwd=ROOT, capture_output=True,
                          text=True).stdout.strip()


def conduct(selection: str, runs: Sequence[Run]) -> int:
    heading = [time.strftime("%FT%TZ", time.gmtime()), output_of("git describe --always --dirty"),
               selection]
    folder = ROOT / "build/results" / selection.replace("/", "-")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    seed = output_of("/usr/bin/python3 tests/seed.py")
    os.environ.update(PINTLE_RESULTS=str(folder), PINTLE_SEED=seed)
    print(f"PINTLE_SEED={seed}", flush=True)
    if selection in LEFT_OUT:
        (folder / "skips").write_text(f"{selection}: {LEFT_OUT[selection]}\n", "utf-8")
    schedule = Schedule(folder)
    if schedule.step(Step("packages", "tools/setup")):
        schedule.run(runs)
    schedule.steps.append(summary.Result(time.monotonic() - schedule.began, "the whole run", ""))
    summary.keep_times(ROOT / "build/times.tsv", heading, folder, schedule.steps)
    print(f"\n== done, PINTLE_SEED={seed}")
    return summary.show(folder, schedule.steps)


def main() -> int | str:
    parser = argparse.ArgumentParser(prog="tools/test", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("selection", nargs="?", default="short", help="a tier, folder or name")
    parser.add_argument("--list", action="store_true", help="print the tests, and run nothing")
    options = parser.parse_args()
    selection = options.selection.removeprefix("tests/").removesuffix(".py").removesuffix(".c")
    selection = selection.rstrip("/")
    try:
        runs = select(table.read(), selection)
        if not runs:
            parser.error(f"no tier, folder or test is named {selection}: see {table.TABLE}")
        if options.list:
            print(*(run.title for run in runs), sep="\n")
            return 0
        return conduct(selection, runs)
    except table.BadTable as error:
        return str(error)
    except KeyboardInterrupt:
        return "tools/test: interrupted"


if __name__ == "__main__":
    sys.exit(main())
