"""Judges a part by its exit statuses and its log. Nothing here has an effect."""
import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from dev.soak.plan import Part

PASS, FAIL, SKIP = "pass", "fail", "skip"
SKIPPED_STATUS = 77
# A case of `unittest -v`, of cmocka or of Go, and the message of one of our runners.
SKIP_LINE = re.compile(r"""\bskipped (['"]).*\1$|^\[  SKIPPED \] |^ *--- SKIP: |^skipped\b"""
                       r"|\d+ (specs|Go tests) skipped| is skipped, since ")
SELECTION = re.compile(r"^running \d+ of \d+ listed tests.*", re.M)  # from tools/conformance
SKIP_COUNT = re.compile(r"^(?:OK|FAILED) \(.*skipped=(\d+)", re.M)


@dataclass(frozen=True)
class Record:
    """The result of one run of a part."""
    part: str
    result: str
    commit: str  # of the tests
    seed: int
    machine: str
    minutes: float
    folder: str  # with the log, and the results that the commands have left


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
