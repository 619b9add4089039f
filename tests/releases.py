"""The releases, as the table in docs/release-notes.md lists them, and the last one's programs.

As a script, it prints the last release's number and commit.
"""
import re
import subprocess
import unittest
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
ROW = re.compile(r"^\| (\d+\.\d+) \| ([0-9a-f]{7,}) \| `.*\(pintle ([\d.]+)\)` \|", re.M)
SKIPPED = 77


class Release(NamedTuple):
    number: str
    commit: str
    version: str  # as its programs print it


ROWS = ROW.findall((ROOT / "docs/release-notes.md").read_text("utf-8"))
LAST = Release(*ROWS[0])


def since(number: str) -> list[str]:
    """That number and the later ones, for the samples in tests/system/released."""
    numbers = [row[0] for row in reversed(ROWS)]
    return numbers[numbers.index(number):]


def program(name: str) -> str:
    """The path of the last release's program. The first call builds it, or skips without git's
    history."""
    built = subprocess.run([ROOT / "tests/system/released/build", name])
    if built.returncode == SKIPPED:
        raise unittest.SkipTest(f"this clone lacks the commit of release {LAST.number}")
    built.check_returncode()
    return f"{ROOT}/build/released/{LAST.number}/{name}"


if __name__ == "__main__":
    print(LAST.number, LAST.commit)
