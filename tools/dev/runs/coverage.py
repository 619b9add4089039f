"""Runs the tests, also those with real processes, and prints which code they reach.

It prints the lines and branches of each folder with those below it, and the store's functions that
never ran: test or delete each. The failing side of an ASSERT counts as a branch. No figure makes
the command fail. The hosts' simulator is not measured. A process counts even if a test kills it.
If it dies within a function, some of the lines that it would have reached count too.

  tools/coverage                       the tiers all and slow: a line for each folder
  tools/coverage --tests wal,sim wal   some tests, and the lines of wal that they miss
  tools/coverage --keep engine         the same details from the last counts
"""
import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence

from dev.runs import counts, needs, table, tiers
from dev.runs.table import ROOT, Run

BUILD = ROOT / "build/coverage"
COUNTS = BUILD / "counts"  # see cmake/coverage.cmake
# These examine the sources or one particular build. The last one replaces the functions of the C
# library with which the counts are saved.
NOT_MEASURED = ("lint", "tidy", "mutants/", "system/test_install", "system/test_instructions",
                "system/test_valgrind", "cluster/hosts/sim/")
# A program's first start creates its file of counts, which servers without root have to write too.
PREPARATION = f"""tools/setup
{needs.CONFIGURE} coverage
tools/quiet cmake --build --preset coverage --target programs
for program in build/coverage/bin/pintle{{,ctl,utl,-kube,-node}}; do $program --version; done
chmod a+w build/coverage/counts/*
mkdir -p build/release/oracle && ln -sfn ../release/oracle build/coverage/oracle"""


def measured(runs: Sequence[Run], selections: Sequence[str]) -> list[Run]:
    """Each name once, at its smallest size."""
    chosen: dict[str, Run] = {}
    for run in (run for selection in selections for run in tiers.select(runs, selection)):
        if run.build and not run.name.startswith(NOT_MEASURED):
            chosen[run.name] = min(chosen.get(run.name, run), run, key=lambda each: each.size)
    return [run.on_build(BUILD.name) for run in chosen.values()]


def read_counts() -> dict[str, counts.Source]:
    """The programs say what code there is, so a file that no test links counts too."""
    merged = BUILD / "counts.profdata"
    subprocess.run(["llvm-profdata", "merge", "--failure-mode=all", "-o", merged, COUNTS],
                   check=True)
    text = subprocess.check_output(
        ["llvm-cov", "export", "--format=lcov", f"--instr-profile={merged}",
         f"--compilation-dir={ROOT}",
         *(f"--object={program}" for program in sorted(BUILD.glob("bin/pintle*")))], text=True)
    sources = {os.path.relpath(path, ROOT): source
               for path, source in counts.parse(text.splitlines()).items()}
    return {path: source for path, source in sources.items()
            if path.endswith(".c") and not path.startswith(("build/", "tests/", "../"))}


def main() -> int | str:
    parser = argparse.ArgumentParser(prog="tools/coverage", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folders", nargs="*", metavar="FOLDER",
                        help="also print the lines and functions there that no test reached")
    parser.add_argument("--tests", metavar="NAME,...",
                        help="tiers, folders or names, as for tools/test (default: all,slow)")
    parser.add_argument("--keep", action="store_true",
                        help="keep the counts of earlier runs, and run only what --tests names")
    options = parser.parse_args()
    if absent := [folder for folder in options.folders if not (ROOT / folder).exists()]:
        parser.error(f"the tree has no folder {absent[0]}")
    status = 0
    if options.tests or not options.keep:
        rows, selections = table.read(), (options.tests or "all,slow").split(",")
        if unknown := [name for name in selections if not measured(rows, [name])]:
            parser.error(f"no measured test is named {unknown[0]}: see {table.TABLE}")
        runs = measured(rows, selections)
        if not options.keep:
            shutil.rmtree(COUNTS, ignore_errors=True)
        if subprocess.call(["bash", "-ec", PREPARATION], cwd=ROOT):
            return 1
        status = tiers.conduct("coverage", runs)
    if not any(COUNTS.glob("*")):
        return "tools/coverage: there are no counts"
    print(*counts.report(read_counts(), options.folders), sep="\n")
    return status


if __name__ == "__main__":
    sys.exit(main())
