"""The releases, as the table in docs/release-notes.md lists them, and the last one's programs.

As a script, it prints the last release's number and commit.
"""
import os
import re
import subprocess
import tempfile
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


def packages() -> str:
    """The folder with the last release's own packages of the store, unoptimized. The first call
    builds them."""
    folder = ROOT / "build/released" / LAST.number / "packages"
    if not list(folder.glob("pintle_*.deb")):
        with tempfile.TemporaryDirectory() as work:
            subprocess.run([f"{ROOT}/tools/quiet", "sh", "-ec", f"""
                git -C "$0" archive {LAST.commit} | tar -x
                cmake -B build -G Ninja -DCMAKE_BUILD_TYPE=None -DCMAKE_C_FLAGS='-O0 -w -pipe' \\
                  -DCMAKE_C_COMPILER_LAUNCHER="$(command -v ccache)" -DPINTLE_TESTS=OFF -DMKDOCS=
                cmake --build build --target pintle pintlectl pintleutl pintle-bench
                cpack --config build/CPackConfig.cmake -D 'CPACK_COMPONENTS_ALL=server;client'
                install -D -m 644 -t "$1" *.deb""", ROOT, folder], cwd=work, check=True,
                           env=os.environ | {"CCACHE_BASEDIR": work, "CCACHE_DEPEND": "1"})
    return str(folder)


if __name__ == "__main__":
    print(LAST.number, LAST.commit)
