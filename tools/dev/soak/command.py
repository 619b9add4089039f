"""Parses `tools/soak release` and `tools/soak extended`, and prints their plans."""
import argparse
import fcntl
import signal
import tempfile
from collections.abc import Sequence
from pathlib import Path

from dev.runs import table
from dev.soak import plan, programs, sets
from dev.soak.plan import Stages
from dev.soak.processes import Family
from dev.soak.programs import Refusal

GATE_HELP = """\
The gate: what a release has to pass. It tests the programs that tools/release has put into
build/dist, and takes at most 120 minutes on two cores once it is prepared.

It runs the named parts, or else those without a pass, so the same command resumes after an
interruption. A part passes if nothing in it failed or skipped, the tree stayed clean, and no
program of the ordinary build ran in place of a released one. When all parts have passed, it writes
bench/results/release.md.

A pass is kept in build/soak, under the checksums of the programs and of the part's own tests:

  After a fix to the product   run tools/release, and the whole gate again.
  After a fix to a test        commit it, and run the gate again, but not tools/release. Only the
                               parts with that test are repeated.

The seed follows from the programs, so a repeated part meets the same cases. Variables that begin
with PINTLE_ are ignored, apart from PINTLE_RELEASE_CACHE.
"""
EXTENDED_HELP = """\
The extended tests: the named ones, or else all, one after the other. Run one when you change its
subject. They do not gate a release, and their passes are not kept.

They build and test the working tree. Only stock-hosts and arm64-host need a clean commit, for
which tools/release is run unless build/dist has that product already. A skip is no pass, apart
from the few that tools/dev/soak/plan.py explains. Each run draws a new PINTLE_SEED unless that is
set.

Each test prints the FOLDER that gets its log and results. These commands publish them:

  bench/record --from FOLDER
      writes the test's tables in bench/results, if it has any.
  tests/kube/tools/record-results FOLDER/NAME.results LIST
      writes the verdicts of conformance and e2e* into the list NAME.tsv below tests/kube.
      Later runs leave out a test that is listed as failed, so record only a pass.
"""
COMMON_HELP = """
It needs root, a clone with its history, Go, micromamba, and an otherwise idle Debian 12. The
extended tests `clients` and `gray-failures` also need Cargo. Logs are in build/soak. What runs an
hour longer than its estimate is ended, and fails. Benchmarks run through bench/record.
"""


def show(root: Path, stages: Stages, is_gate: bool) -> None:
    records = {}
    if is_gate:
        with tempfile.TemporaryDirectory() as folder:
            try:
                records = sets.passes(root, programs.install(root, Path(folder)), stages)
            except Refusal as refusal:
                print(f"No part has a pass, because {refusal}")
    for stage in stages:
        for part in stage:
            beside = f", beside {stage[0].name}" * (part is not stage[0])
            record = records.get(part.name)
            print(f"{part.name}, about {part.minutes} min{beside}"
                  f"{f': {record.result}, {record.folder}' if record else ''}",
                  *part.commands, sep="\n    $ ")
    print(f"In all about {plan.minutes_of(stages)} min on two cores.")


def conduct(root: Path, word: str, stages: Stages, words: Sequence[str]) -> int:
    is_gate, known = word == "release", [part.name for part in plan.parts_of(stages)]
    parser = argparse.ArgumentParser(
        prog=f"tools/soak {word}", formatter_class=argparse.RawDescriptionHelpFormatter,
        description=(GATE_HELP if is_gate else EXTENDED_HELP) + COMMON_HELP, allow_abbrev=False)
    add = parser.add_argument
    add("names", nargs="*", metavar="PART" if is_gate else "NAME", help=", ".join(known))
    add("--list", action="store_true", help="only show the estimates, commands and kept passes")
    add("--prepare", action="store_true", help="only build and download what would be needed")
    options = parser.parse_args(words)
    if unknown := set(options.names) - set(known):
        parser.error(f"there is no {min(unknown)}; there are {', '.join(known)}")
    if options.list:
        show(root, [stage for stage in stages if not options.names
                    or any(part.name in options.names for part in stage)], is_gate)
        return 0
    (root / sets.FOLDER).mkdir(parents=True, exist_ok=True)
    with (root / sets.FOLDER / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refusal("another run uses this tree") from None
        everything = Family(f"{root / sets.FOLDER}/")
        everything.end()
        try:
            run = sets.gate if is_gate else sets.extended
            failed = run(root, stages, options.names, options.prepare)
        finally:
            everything.end()
    if failed:
        print(f"Not passed: {' '.join(failed)}")
    return 1 if failed else 0


def main(root: Path, word: str, words: Sequence[str]) -> int | str:
    for number in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    stages = plan.GATE if word == "release" else plan.EXTENDED
    try:
        return conduct(root, word, plan.with_rows(stages, word, table.read(root)), words)
    except Refusal as refusal:
        return f"tools/soak {word}: {refusal}"
    except KeyboardInterrupt:
        return f"tools/soak {word}: interrupted"
