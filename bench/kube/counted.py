"""A control plane under callgrind, which counts the instructions of all its processes."""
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
    profiles: list[Path]  # the server's comes first

    def program(self, name: str) -> list[object]:
        return ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes",
                "--max-stackframe=200000", f"--callgrind-out-file={self.dir}/profile-%p",
                "--trace-children=yes",
                *super().program(name)]

    def command(self, *words: str) -> None:
        for pid in self.pids():
            output_of(["vgdb", f"--pid={pid}", *words])

    def settle(self) -> None:
        for _ in range(60):
            before = self.cpu_seconds()
            time.sleep(1.5)
            if self.cpu_seconds() - before < 1.5 * IDLE_SHARE:
                return

    def take(self) -> tuple[int, float]:
        """The instructions since the last call, and the time."""
        self.command("dump")
        self.profiles = [max(self.dir.glob(f"profile-{pid}.*"), key=lambda p: int(p.suffix[1:]))
                         for pid in self.pids()]
        totals = [re.findall(r"(?m)^totals: (\d+)", path.read_text())[0] for path in self.profiles]
        return sum(map(int, totals)), time.monotonic()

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
