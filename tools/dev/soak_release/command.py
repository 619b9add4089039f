"""Runs all that a release has to pass, on the programs that tools/release has made.

Without PART, it runs those that have not passed at this commit, so the same command resumes after
an interruption. A skip is no pass. It needs root, a clean clone with its history, Go, micromamba
and a machine with nothing else to do. Records and logs are in build/soak. --write-tables adds the
results to bench/results/release.md, from which --keep resumes on any machine.
"""
import argparse
import fcntl
import os
import secrets
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from dev.runs import table
from dev.soak_release import plan, tables, verdict
from dev.soak_release.plan import Part
from dev.soak_release.programs import Refusal, git
from dev.soak_release.run import Run
from dev.soak_release.verdict import Entry, Record


def parse(words: Sequence[str], parts: Sequence[Part]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/soak release", description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", metavar="PART", help="run these, also if they have passed")
    add("--list", action="store_true", help="show the plan and the state, and run nothing")
    add("--prepare", action="store_true", help="only build and download what the parts need")
    add("--minutes", type=float, default=float("inf"), metavar="N",
        help="start no part that is expected to end more than N minutes from now")
    add("--keep", action="store_true", help="after a fix: passes at earlier commits still count")
    add("--write-tables", action="store_true",
        help="write the results of the parts that have run into bench/results and the test lists")
    options = parser.parse_args(words)
    if unknown := set(options.names) - {part.name for part in parts}:
        parser.error(f"no part {min(unknown)}; there are {', '.join(each.name for each in parts)}")
    return options


def last_entries(run: Run) -> dict[str, Entry]:
    """The journal overrides the page, which keeps the results of other trees. Rows from before the
    last release are left out."""
    page = run.root / tables.RELEASE_PAGE
    entries = tables.entries_of(page.read_text("utf-8")) if page.exists() else []
    since = git(run.root, "rev-list", f"{plan.LAST_RELEASE}..HEAD").split() if entries else []
    current = [entry for entry in entries if any(each.startswith(entry.commit) for each in since)]
    return {entry.part: entry for entry in [*current, *run.journal.read()]}


def describe(entry: Entry) -> str:
    head = f"{entry.result} at {tables.commits_of(entry)}"
    if not isinstance(entry, Record):
        return f"{head}, {tables.RELEASE_PAGE}"
    return "\n      ".join([f"{head}, {entry.seconds / 60:.0f} min, {entry.log}", *entry.notes])


def show(parts: Sequence[Part], last: Mapping[str, Entry], with_commands: bool) -> None:
    for optional, title in (False, "Required"), (True, "Optional, run only by name"):
        chosen = [part for part in parts if part.optional == optional]
        print(f"\n{title}: about {sum(part.minutes for part in chosen)} min on {plan.CORES} cores")
        for part in chosen:
            state = describe(last[part.name]) if part.name in last else "not run"
            print(f"  {part.name:17}{part.minutes:3} min  {state}")
            for command in part.commands if with_commands else ():
                print(f"      $ {command}")


def quote_logs(run: Run, last: Mapping[str, Record]) -> int:
    status = 0
    for name, excerpt in tables.EXCERPTS.items():
        if record := last.get(excerpt.part):
            log = run.root / record.log
            text, is_whole = tables.of_log(
                excerpt, record, log.read_text("utf-8", "replace") if log.exists() else "")
            (run.tables / f"{name}.md").write_text(text, "utf-8")
            if not is_whole:
                print(f"{record.log} lacks results for the table {name}")
                status = 1
    return status


def write_tables(run: Run, parts: Sequence[Part]) -> int:
    """The runners have written into run.tables, because the tree has to stay clean.

    A list takes only the results of a pass. Later runs leave out a row with another verdict, so the
    part would pass the next time without the test that has failed.
    """
    last = {record.part: record for record in run.journal.read()}
    if not last:
        raise Refusal("no part has run in this tree, so there is nothing to write")
    passed = " ".join(command for part in parts for command in part.commands
                      if part.name in last and last[part.name].result == verdict.PASS)
    (run.tables / f"{tables.RELEASE}.md").write_text(
        tables.of_release(parts, last_entries(run)), "utf-8")
    status = quote_logs(run, last)
    status |= subprocess.call([run.root / "bench/record", "--from", run.tables])
    for path in sorted(run.tables.glob("*.results")):
        if f"/{path.name}" in passed:
            status |= subprocess.call([run.root / "tests/kube/tools/record-results", path,
                                       run.root / "tests/kube" / plan.LISTS[path.stem]])
        else:
            print(f"{path} is not recorded, because its part has not passed")
            status = 1
    return status


def run_parts(run: Run, parts: Sequence[Part], deadline: float) -> bool:
    """Whether all of them ran and passed."""
    n_passed = 0
    for part in parts:
        if time.monotonic() + part.minutes * 60 > deadline:
            print(f"no time is left for {part.name}", flush=True)
            continue
        record = run.run(part)
        print(f"{part.name}: {describe(record)}", flush=True)
        n_passed += record.result == verdict.PASS
    return n_passed == len(parts)


def conduct(words: Sequence[str], run: Run, parts: Sequence[Part],
            preparation: Mapping[str, str]) -> int:
    options = parse(words, parts)
    deadline = time.monotonic() + options.minutes * 60
    commits = set(git(run.root, "rev-list", "HEAD", *([] if options.keep else ["-1"])).split())
    if options.write_tables:
        return write_tables(run, parts)
    passed = True
    if not options.list:
        run.folder.mkdir(parents=True, exist_ok=True)
        with (run.folder / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise Refusal("another run uses this tree") from None
            chosen = ([part for part in parts if part.name in options.names]
                      or verdict.due(parts, last_entries(run), commits))
            try:
                run.prepare(plan.steps_for(chosen, preparation),
                            with_release=not all(part.own_build for part in chosen))
                if options.prepare:
                    return 0
                passed = run_parts(run, chosen, deadline)
            finally:
                run.end_processes()
    last = last_entries(run)
    show(parts, last, options.list)
    left = [part.name for part in verdict.due(parts, last, commits)]
    print(f"\nThe release has not passed: {' '.join(left)}" if left else
          "\nAll required parts have passed.")
    return 0 if options.list or (passed if options.names else not left) else 1


def new_harnesses(root: Path) -> list[str]:
    paths = set(git(root, "diff", "--name-only", "--find-renames", "--diff-filter=A",
                    plan.LAST_RELEASE, "HEAD").splitlines())
    return [path.stem.removeprefix("fuzz_") for path in sorted(root.glob("tests/fuzz/fuzz_*.c"))
            if paths & plan.sources_of(str(path.relative_to(root)), path.read_text())]


def main(root: Path, words: Sequence[str]) -> int | str:
    for number in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    try:
        parts = plan.with_fuzzers(plan.with_commands(plan.PARTS, table.read(root)),
                                  new_harnesses(root),
                                  len(list(root.glob("tests/fuzz/fuzz_*.c"))))
        fuzzers, = (part for part in parts if part.name == plan.FUZZERS)
        seed = int(os.environ.get("PINTLE_SEED") or secrets.randbits(32))
        return conduct(words, Run(root, seed, fuzzers.commands), parts, plan.PREPARATION)
    except Refusal as refusal:
        return f"tools/soak release: {refusal}"
    except KeyboardInterrupt:
        return "tools/soak release: interrupted; the same command resumes"
