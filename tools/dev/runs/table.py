"""Reads tests/runs.txt, whose first lines explain its columns."""
import dataclasses
import fnmatch
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TABLE = "tests/runs.txt"
BUILDS = ("debug", "release", "tsan", "coverage")
TIER = r"quick|short|rest|slow|soak|(?:release|extended):[\w-]+|none"
DITTO, NOTHING = "^", "-"
BUILD = '"$PINTLE_BINARY_DIR"'


class BadTable(Exception):
    """Ends the command with a message for the developer."""


@dataclasses.dataclass(frozen=True)
class Run:
    name: str
    tiers: tuple[str, ...]
    needs: tuple[str, ...]
    size: int
    template: str

    @property
    def build(self) -> str:
        """The preset whose programs it tests, or "" if it needs none."""
        return next((word for word in self.needs if word in BUILDS), "")

    @property
    def title(self) -> str:
        return f"{self.name} ({self.build})" if self.build else self.name

    def on_build(self, build: str) -> "Run":
        return dataclasses.replace(self, needs=tuple(build if word in BUILDS else word
                                                     for word in self.needs))

    def command(self, scale: int = 1) -> str:
        """For bash, in the top folder, with PINTLE_BINARY_DIR and PINTLE_SEED set."""
        return (self.template.replace("$SIZE", str(self.size * scale)).replace("$BUILD", BUILD)
                .replace("$FROM", "${PINTLE_SEED}000000").replace("$PYTHON", "/usr/bin/python3"))


def parse(text: str) -> list[Run]:
    """The rows as they stand, with their dittos filled in."""
    rows: list[Run] = []
    whole_command = ""
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        fields = line.split(maxsplit=4)
        if len(fields) != 5 or not re.fullmatch(rf"({TIER})(,({TIER}))*", fields[1]) \
                or not re.fullmatch(r"\d+|-", fields[3]) or (DITTO in fields and not rows):
            raise BadTable(f"{TABLE}:{number}: expected a name, tiers, needs, a size and a command")
        name, tiers, needs, size, command = fields
        if command.startswith(DITTO):
            command = whole_command + command.removeprefix(DITTO)
        else:
            whole_command = command
        if (size != NOTHING) != ("$SIZE" in command):
            raise BadTable(f"{TABLE}:{number}: a size and $SIZE go together")
        rows.append(Run(rows[-1].name if name == DITTO else name, tuple(tiers.split(",")),
                        () if needs == NOTHING else tuple(needs.split(",")),
                        0 if size == NOTHING else int(size), command))
    return rows


def names_files(row: Run) -> bool:
    return row.name.endswith((".c", ".py"))


def test_files(root: Path) -> list[str]:
    return sorted(str(path.relative_to(root / "tests"))
                  for pattern in ("**/test_*.c", "**/test_*.py", "fuzz/fuzz_*.c")
                  for path in (root / "tests").glob(pattern))


def run_of_file(row: Run, file: str) -> Run:
    """A C file becomes the program that cmake/pintle.cmake names after its path."""
    name, _, suffix = file.rpartition(".")
    needs = row.needs
    if suffix == "py":
        command = f"$PYTHON tests/{file} -v"
    elif name.startswith("fuzz/fuzz_"):
        harness = name.removeprefix("fuzz/fuzz_")
        name, needs = f"fuzz/{harness}", (*needs, f"fuzz_{harness}")
        command = f"$BUILD/tests/fuzz_{harness} tests/fuzz/corpus/{harness}"
    else:
        needs = (*needs, name.replace("/", "_"))
        command = f"$BUILD/tests/{needs[-1]}"
    return dataclasses.replace(row, name=name, needs=needs,
                               template=row.template.replace("$TEST", command))


def expand(rows: Sequence[Run], files: Sequence[str]) -> Iterator[Run]:
    """Each file belongs to the first name that matches it, and gets every row of that name."""
    patterns = [row.name for row in rows if names_files(row)]
    owners = {file: next((each for each in patterns if fnmatch.fnmatchcase(file, each)), "")
              for file in files}
    if left := [file for file, owner in owners.items() if not owner]:
        raise BadTable(f"{TABLE} has no row for tests/{left[0]}")
    for row in rows:
        if not names_files(row):
            yield row
        elif owned := [file for file in files if owners[file] == row.name]:
            yield from (run_of_file(row, file) for file in owned)
        else:
            raise BadTable(f"{TABLE}: no test is left for {row.name}")


def read(root: Path = ROOT) -> list[Run]:
    return list(expand(parse((root / TABLE).read_text("utf-8")), test_files(root)))


def in_tiers(runs: Sequence[Run], *tiers: str) -> list[Run]:
    return [run for run in runs if not set(tiers).isdisjoint(run.tiers)]
