"""Where a release is built, and how a step is skipped when its inputs have not changed."""
import argparse
import fcntl
import hashlib
import os
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
OUTPUT_LINES_MAX = 60
LIBRARY_FLAGS = ("-O2 -fPIE -fstack-protector-strong -fstack-clash-protection -D_FORTIFY_SOURCE=2 "
                 "-ffunction-sections -fdata-sections")


class Failure(Exception):
    """Ends the release with a message for the user."""


@dataclass(frozen=True)
class Architecture:
    name: str  # as Debian and Go have it
    machine: str
    conda: str
    loader: str

    @property
    def triplet(self) -> str:
        return f"{self.machine}-linux-gnu"

    def tool(self, name: str) -> str:
        return f"{self.triplet}-{name}"


AMD64 = Architecture("amd64", "x86_64", "linux-64", "ld-linux-x86-64.so.2")
ARM64 = Architecture("arm64", "aarch64", "linux-aarch64", "ld-linux-aarch64.so.1")
ARCHITECTURES = AMD64, ARM64


def run(*words: str | Path, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> str:
    """Returns the command's standard output."""
    command = [str(word) for word in words]
    try:
        result = subprocess.run(command, cwd=cwd, env={**os.environ, "LC_ALL": "C", **(env or {})},
                                stdin=subprocess.DEVNULL, capture_output=True, text=True)
    except FileNotFoundError:
        raise Failure(f"{command[0]} is missing: see docs/internals/releases.md") from None
    if result.returncode:
        lines = (result.stdout + result.stderr).splitlines()[-OUTPUT_LINES_MAX:]
        raise Failure("\n".join([*lines, f"failed: {shlex.join(command)}"]))
    return result.stdout


def sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def copy(source: Path, target: Path) -> None:
    """Copies a file or a folder, with the content of links in their place."""
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, target, dirs_exist_ok=True)
    else:
        shutil.copy(source, target)


@dataclass(frozen=True)
class Workspace:
    cache: Path
    output: Path
    jobs: int
    uses_profile: bool = True  # for the programs of the archives
    needs_exact_pins: bool = False  # otherwise a package that Debian has replaced is no error

    def step(self, name: str, inputs: Iterable[object], make: Callable[[Path], None]) -> Path:
        """A folder of the cache that `make` has filled. A path among the inputs stands for its
        content, or for the inputs of the step that made it."""
        folder = self.cache / name
        wanted = fingerprint(inputs)
        folder.parent.mkdir(parents=True, exist_ok=True)
        with open(f"{folder}.stamp", "a+", encoding="utf-8") as stamp:
            fcntl.flock(stamp, fcntl.LOCK_EX)
            stamp.seek(0)
            if stamp.read() != wanted or not folder.is_dir():
                print(f"making {name}", flush=True)
                stamp.truncate(0)
                shutil.rmtree(folder, ignore_errors=True)
                folder.mkdir()
                make(folder)
                stamp.write(wanted)
        return folder


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Adds the options that a Workspace is made from."""
    cache = os.environ.get("PINTLE_RELEASE_CACHE", ROOT / "build/release-cache")
    parser.add_argument("--cache", type=Path, metavar="FOLDER", default=cache,
                        help="for downloads, other projects' programs and profiles "
                             "(default: $PINTLE_RELEASE_CACHE, or build/release-cache)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="N")


def fingerprint(inputs: Iterable[object]) -> str:
    def identify(item: object) -> str:
        if isinstance(item, Path):
            return sha256(Path(f"{item}.stamp") if item.is_dir() else item)
        return repr(item)

    return hashlib.sha256("\n".join(map(identify, inputs)).encode()).hexdigest()
