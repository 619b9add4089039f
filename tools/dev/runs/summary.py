"""The end of a run of tools/test, and the record of its times.

The folder of results has ctest's JUnit files, and the files `skips` and `cpu` of run_one.py.
"""
import collections
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

N_SLOWEST = 20
N_FAILURES_QUOTED, N_LINES_QUOTED = 3, 25
PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"
COLUMNS = "began\tcommit\tselection\tkind\tname\tseconds\tcpu seconds\toutcome\n"


class Result(NamedTuple):
    seconds: float
    name: str
    outcome: str
    output: str = ""


def outcome(case: ElementTree.Element) -> str:
    """ctest also calls a test skipped when its program is missing."""
    if case.get("status") == "run":
        return PASSED
    skip = case.find("skipped")
    return SKIPPED if skip is not None and "SKIP_RETURN_CODE" in skip.attrib["message"] else FAILED


def read_report(path: Path) -> list[Result]:
    return [Result(float(case.attrib["time"]), case.attrib["name"], outcome(case),
                   case.findtext("system-out", ""))
            for case in (ElementTree.parse(path).iter("testcase") if path.exists() else ())]


def read_tests(folder: Path) -> list[Result]:
    return [result for path in sorted(folder.glob("*.xml")) for result in read_report(path)]


def read_lines(path: Path) -> list[str]:
    return path.read_text(encoding="utf-8").splitlines() if path.exists() else []


def section(title: str, lines: Sequence[str]) -> None:
    if lines:
        print(f"\n{title}:", *lines, sep="\n  ")


def keep_times(path: Path, heading: Sequence[str], folder: Path, steps: Sequence[Result]) -> None:
    """Appends a line for each step and test. Each line begins with the fields of `heading`."""
    cpu = dict(line.split("\t") for line in read_lines(folder / "cpu"))
    with path.open("a", encoding="utf-8") as file:
        file.write("" if file.tell() else COLUMNS)
        for kind, results in ("step", steps), ("test", read_tests(folder)):
            for result in results:
                print(*heading, kind, result.name, f"{result.seconds:.1f}",
                      cpu.get(result.name, ""), result.outcome, sep="\t", file=file)


def show(folder: Path, steps: Sequence[Result]) -> int:
    """The status is 1 if anything failed or no test passed."""
    tests = read_tests(folder)
    counts = collections.Counter(test.outcome for test in tests)
    failed = [result.name for result in (*tests, *steps) if result.outcome == FAILED]
    if not counts[PASSED] and not failed:
        failed = ["every test skipped" if tests else "no test ran"]
    section("Skipped", sorted(set(read_lines(folder / "skips"))))
    section("Steps", [f"{step.seconds:6.1f} s  {step.name}" for step in steps])
    section("Slowest", [f"{test.seconds:6.1f} s  {test.name}"
                        for test in sorted(tests, reverse=True)[:N_SLOWEST]])
    for test in [test for test in tests if test.outcome == FAILED][:N_FAILURES_QUOTED]:
        section(f"The last lines of {test.name}", test.output.splitlines()[-N_LINES_QUOTED:])
    section("Failed", failed)
    print(f"\n{counts[PASSED]} passed, {len(failed)} failed, {counts[SKIPPED]} skipped")
    return 1 if failed else 0
