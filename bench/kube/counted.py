"""A control plane under callgrind, which counts the instructions of all its threads."""
import contextlib
import re
import time
from collections.abc import Iterator
from pathlib import Path

from kube.hollow import HollowPlane
from kube.planes import output_of

IDLE_S = 10
IDLE_SHARE = 0.05  # of a core


class CountedPlane(HollowPlane):
    idle_per_s = 0.0
    instructions = 0.0  # of the last `counting`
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

    def take(self) -> tuple[int, float]:
        """The instructions since the last call, and the time."""
        self.command("dump")
        self.profile = max(self.dir.glob("profile.*"), key=lambda path: int(path.suffix[1:]))
        return int(re.findall(r"(?m)^totals: (\d+)", self.profile.read_text())[0]), time.monotonic()

    @contextlib.contextmanager
    def counting(self) -> Iterator[None]:
        """Leaves out what an idle server does meanwhile, since valgrind stretches that time."""
        if not self.idle_per_s:
            self.command("instrumentation", "on")
            began = self.take()[1]
            time.sleep(IDLE_S)
            idle, ended = self.take()
            self.idle_per_s = idle / (ended - began)
        began = self.take()[1]
        yield
        total, ended = self.take()
        self.instructions = total - self.idle_per_s * (ended - began)
