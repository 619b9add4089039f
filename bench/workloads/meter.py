"""Measures the time and the CPU time of a part of a row, and can profile that part."""
import contextlib
import os
import re
import resource
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from store.servers import Failure

from .clusters import Cluster, cpu_seconds

COMMIT_S = 1.1  # Pintle commits its store within a second
QUIET_BYTES = 4 << 20  # one small commit writes less


def children_seconds() -> float:
    """The CPU time of all programs that have ended and were waited for."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def written_bytes(cluster: Cluster) -> int:
    """In write calls, which include replies. `write_bytes` would count whole folios."""
    return sum(int(re.findall(r"wchar: (\d+)", Path(f"/proc/{pid}/io").read_text("ascii"))[0])
               for pid in cluster.pids())


def written_in_the_end(cluster: Cluster) -> int:
    """Waits until the members have stopped writing."""
    before, now = -QUIET_BYTES, written_bytes(cluster)
    while now - before >= QUIET_BYTES:
        time.sleep(COMMIT_S)
        before, now = now, written_bytes(cluster)
    return now


@contextlib.contextmanager
def profiled(pids: list[int], file: Path) -> Iterator[None]:
    """Records these processes, and those that they start meanwhile."""
    with subprocess.Popen(["perf", "record", "-g", "--quiet", f"--output={file}", "--delay=-1",
                           "--control=fd:0,1", f"--pid={','.join(map(str, pids))}"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as perf:
        assert perf.stdin and perf.stdout
        try:
            perf.stdin.write(b"enable\n")
            if b"ack" not in perf.stdout.readline():
                raise Failure("perf does not record")
            yield
        finally:
            perf.send_signal(signal.SIGINT)
            perf.wait()


@dataclass
class Meter:
    """Its figures are the sums of all measured parts."""
    cluster: Cluster
    profile: Path | None = None
    seconds: float = 0
    server_s: float = 0  # the CPU time of all members and the proxy
    others_s: float = 0  # of the client, or of the programs that have ended

    def profiling(self, with_new_programs: bool = False) -> contextlib.AbstractContextManager[None]:
        if self.profile is None:
            return contextlib.nullcontext()
        return profiled(self.cluster.pids() + [os.getpid()] * with_new_programs, self.profile)

    @contextlib.contextmanager
    def measuring(self, client_pid: int | None = None) -> Iterator[None]:
        def clocks() -> tuple[float, float, float]:
            return (self.cluster.cpu_seconds(),
                    cpu_seconds(client_pid) if client_pid else children_seconds(), time.monotonic())

        before = clocks()
        yield
        server_s, others_s, seconds = (now - then for now, then in zip(clocks(), before))
        self.server_s += server_s
        self.others_s += others_s
        self.seconds += seconds
