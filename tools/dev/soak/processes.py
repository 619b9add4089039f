"""Starts commands, sees which programs they run, and ends all that they leave behind."""
import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import BinaryIO

from dev.soak.programs import sha256

MARK = "SOAK_FAMILY"
GRACE_S = 30  # in which a test takes down its hosts and cgroups


class Family:
    """The processes whose variable MARK begins with `name`, and their descendants.

    So a run finds the processes of all its parts, and those of an earlier run that was killed.
    """

    def __init__(self, name: str):
        self.name = name

    def start(self, command: str, root: Path, env: Mapping[str, str], log: BinaryIO,
              prefix: str = "") -> "subprocess.Popen[bytes]":
        log.write(f"\n== {command}\n".encode())
        return subprocess.Popen(["bash", "-c", prefix + command], cwd=root,
                                env={**env, MARK: self.name}, stdin=subprocess.DEVNULL,
                                stdout=log, stderr=log, start_new_session=True)

    def members(self) -> set[int]:
        parents, found = {}, set()
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                state, parent = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split(
                    maxsplit=2)[:2]
                if state == b"Z":
                    continue
                parents[pid] = int(parent)
                variables = b"\0" + Path(f"/proc/{pid}/environ").read_bytes()
                if f"\0{MARK}={self.name}".encode() in variables:
                    found.add(pid)
        while more := {pid for pid, parent in parents.items() if parent in found} - found:
            found |= more
        return found

    def end(self) -> None:
        for number in signal.SIGTERM, signal.SIGKILL:
            for pid in self.members():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)
            deadline = time.monotonic() + GRACE_S
            while self.members() and time.monotonic() < deadline:
                time.sleep(0.1)


class Sightings:
    """Recognizes running programs by their content, so also as copies in other namespaces."""

    def __init__(self, programs: list[Path]):
        self.known = {sha256(path): path for path in programs}
        self.sizes = {path.stat().st_size for path in programs}
        self.looked_at: set[tuple[int, int, int]] = set()
        self.seen: set[Path] = set()

    def look(self, pids: set[int]) -> None:
        for program in (Path(f"/proc/{pid}/exe") for pid in pids):
            with contextlib.suppress(OSError):
                status = program.stat()
                identity = status.st_dev, status.st_ino, status.st_ctime_ns
                if status.st_size in self.sizes and identity not in self.looked_at:
                    if path := self.known.get(sha256(program)):
                        self.seen.add(path)
                    self.looked_at.add(identity)

    def names_in(self, folder: Path) -> set[str]:
        return {path.name for path in self.seen if path.parent == folder}
