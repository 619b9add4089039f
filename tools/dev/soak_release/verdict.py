"""Judges a part by what it has left, and a release by its records. Nothing here has an effect."""
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from dev.soak_release.plan import Part

PASS, FAIL, SKIP, UNFINISHED = "pass", "fail", "skip", "unfinished"
SKIPPED_STATUS = 77
# A case of `unittest -v`, of cmocka or of Go, and the message of one of our runners.
SKIP_LINE = re.compile(r"""\bskipped (['"]).*\1$|^\[  SKIPPED \] |^ *--- SKIP: |^skipped\b"""
                       r"|\d+ (specs|Go tests) skipped| is skipped, since ")
SELECTION = re.compile(r"^running \d+ of \d+ listed tests.*", re.M)  # from tools/conformance
SKIP_COUNT = re.compile(r"^(?:OK|FAILED) \(.*skipped=(\d+)", re.M)


@dataclass(frozen=True)
class Entry:
    """What the table of the release run says of a part. Its commits may be abbreviated."""
    part: str
    result: str
    commit: str
    programs: str  # the commit that was built
    remark: str = field(default="", kw_only=True)  # written by hand


@dataclass(frozen=True)
class Record(Entry):
    """A part that has run in this tree."""
    seed: int
    began: str
    seconds: int
    log: str
    notes: list[str] = field(default_factory=list)
    machine: str = "an unknown machine"


@dataclass(frozen=True)
class Outcome:
    statuses: Sequence[int | None]  # of the commands; None for one that ran out of time
    log: str
    released: Collection[str]  # the names of the released programs that were seen running
    unreleased: Collection[str]  # the same for those of the ordinary build


def judge(part: Part, outcome: Outcome) -> tuple[str, list[str]]:
    """The result, and the notes that explain it."""
    failures = [f"{'out of time' if status is None else f'status {status}'}: {command}"
                for command, status in zip(part.commands, outcome.statuses, strict=True)
                if status not in (0, SKIPPED_STATUS)]
    skips = [f"skipped: {command}" for command, status in zip(part.commands, outcome.statuses)
             if status == SKIPPED_STATUS]
    lines = [line for line in outcome.log.splitlines() if SKIP_LINE.search(line)]
    allowed = [line for line in lines if any(re.search(each, line) for each in part.may_skip)]
    skips += [line for line in lines if line not in allowed]
    n_named = sum(line[-1] in "'\"" for line in lines)
    if (n_unnamed := sum(map(int, SKIP_COUNT.findall(outcome.log))) - n_named) > 0:
        skips.append(f"{n_unnamed} cases were skipped without a reason")
    if re.search(r"^Ran 0 tests", outcome.log, re.M):
        skips.append("a test file ran no case")
    if not skips:
        failures += [f"the released {name} was never seen running" for name in part.uses
                     if name not in outcome.released]
    if part.uses:
        failures += [f"{name} of the ordinary build ran" for name in sorted(outcome.unreleased)]
    result = FAIL if failures else SKIP if skips else PASS
    return result, [*failures, *skips, *(f"unavoidable: {line}" for line in allowed),
                    *SELECTION.findall(outcome.log)]


def due(parts: Sequence[Part], last: Mapping[str, Entry], commits: Collection[str]) -> list[Part]:
    """The parts whose last result is no pass at one of these commits.

    An optional part counts once it has run there. Those without a result come first, so that a
    failure does not use up every run.
    """
    results = {name: entry.result for name, entry in last.items()
               if any(commit.startswith(entry.commit) for commit in commits)}
    found = [part for part in parts
             if results.get(part.name, PASS if part.optional else "") != PASS]
    return sorted(found, key=lambda part: results.get(part.name) in (FAIL, SKIP))
