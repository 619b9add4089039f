"""A control plane under callgrind, which counts the instructions of all its threads."""
import contextlib
import re
import time
from collections.abc import Iterator
from pathlib import Path

from kube.hollow import HollowPlane
from kube.planes import output_of

IDLE_SHARE = 0.05  # of a core


class CountedPlane(HollowPlane):
    instructions = 0  # of the last `counting`
    profile: Path

    def program(self, name: str) -> list[object]:
        return ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes",
                "--max-stackframe=200000", f"--callgrind-out-file={self.dir}/profile",
                *super().program(name)]

    def command(self, *words: str) -> None:
        output_of(["vgdb", f"--pid={self.processes[0].pid}", *words])

    def settle(self) -> None:
        for _ in range(60):
            before = self.cpu_seconds()
            time.sleep(1.5)
            if self.cpu_seconds() - before < 1.5 * IDLE_SHARE:
                return

    @contextlib.contextmanager
    def counting(self) -> Iterator[None]:
        self.command("instrumentation", "on")
        self.command("zero")
        yield
        self.command("dump")
        self.profile = max(self.dir.glob("profile.*"), key=lambda path: int(path.suffix[1:]))
        self.instructions = int(re.findall(r"(?m)^totals: (\d+)", self.profile.read_text())[0])
