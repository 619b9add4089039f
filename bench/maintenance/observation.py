"""What runs beside one job: the clients, the periodic compactions and the meters."""
import contextlib
import dataclasses
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from store.servers import Failure

from .cluster import Cluster
from .member import Member, Usage
from .rows import Calls, Costs, Row

SAMPLE_S = 0.05
DRAIN_S = 60


def device_written_bytes(folder: Path) -> int | None:
    """What all processes have written to the folder's device. Not every file system has one."""
    device = folder.stat().st_dev
    counts = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return 512 * int(counts.read_text().split()[6]) if counts.exists() else None


class Meter:
    """What one member uses from now on. One that does not run yet counts from its start."""

    def __init__(self, member: Member, file_bytes: int) -> None:
        self.member = member
        self.first = self.last = member.usage() or Usage()
        self.first_disk_bytes, self.first_file_bytes = member.disk_bytes(), member.file_bytes()
        self.costs = Costs(file_bytes=self.first_file_bytes or file_bytes,
                           log_bytes=member.log_bytes())

    def sample(self) -> None:
        costs = self.costs
        self.last = self.member.usage() or self.last
        costs.cpu_s = self.last.cpu_s - self.first.cpu_s
        costs.read_bytes = self.last.read_bytes - self.first.read_bytes
        costs.written_bytes = self.last.written_bytes - self.first.written_bytes
        costs.write_call_bytes = self.last.write_call_bytes - self.first.write_call_bytes
        costs.extra_disk_bytes = max(costs.extra_disk_bytes,
                                     self.member.disk_bytes() - self.first_disk_bytes)
        costs.growth_bytes = max(costs.growth_bytes,
                                 self.member.file_bytes() - self.first_file_bytes)


def highest(meters: list[Meter]) -> Costs:
    return Costs(**{field.name: max(getattr(meter.costs, field.name) for meter in meters)
                    for field in dataclasses.fields(Costs)})


class Observation:
    """A job starts the clients, calls `begin`, and returns when it is done. `end` follows."""

    def __init__(self, cluster: Cluster, job: str, afterwards: contextlib.ExitStack) -> None:
        """`afterwards` undoes the job's preparations, once the rows are complete."""
        self.cluster, self.job, self.afterwards = cluster, job, afterwards
        self.notes: list[str] = []
        self.failures: list[str] = []
        self.clients: subprocess.Popen[str] | None = None
        self.calls: Calls | None = None
        self.meters: dict[str, list[Meter]] = {}
        self.began: float | None = None
        self.ended: float | None = None  # a job sets it if it ended before it returned
        self.first_device_bytes: int | None = None
        self.first_file_bytes = cluster.members[0].file_bytes()
        self.compactions = 0
        self.is_over = threading.Event()
        self.sampler = threading.Thread(target=self.keep_sampling, daemon=True)
        self.compactor = threading.Thread(target=self.keep_compacting, daemon=True)
        afterwards.callback(self.is_over.set)

    def start_clients(self, members: Sequence[Member]) -> None:
        settings = self.cluster.settings
        self.clients = self.afterwards.enter_context(self.cluster.client(
            "pintle-bench", f"churn --endpoint={','.join(member.url for member in members)} "
            f"--keys={settings.objects} --rate={settings.puts_per_second} "
            f"--values={settings.values}"))
        assert self.clients.stdout is not None
        if not (line := self.clients.stdout.readline()).startswith("endpoints="):
            self.clients = None
            raise Failure(f"the clients did not start: {line}")

    def stop_clients(self) -> None:
        """Waits for the calls in flight."""
        if self.clients is None:
            return
        process, self.clients = self.clients, None
        process.send_signal(signal.SIGINT)
        output = process.communicate(timeout=DRAIN_S)[0]
        figures = {name: float(n) for name, n in re.findall(r"(\w+)=([\d.]+)", output)}
        if "failed" not in figures:
            self.failures.append(f"the clients gave no result: {output}")
            return
        self.notes += re.findall(r"pintle-bench: (.*)", output)
        self.calls = Calls(int(figures["calls"]), int(figures["failed"]),
                           figures["put_p99_us"] / 1000, figures["get_p99_us"] / 1000,
                           max(figures["put_max_us"], figures["get_max_us"]) / 1000)

    def abandon_clients(self) -> None:
        if self.clients is not None:
            self.clients.kill()
            self.clients = None

    def begin(self, sides: dict[str, list[Member]], compacts: bool = True) -> None:
        """Each side gets a row. The first has no name, and is the one that does the job."""
        file_bytes = max(member.file_bytes() for member in self.cluster.members)
        file_bytes = file_bytes or self.first_file_bytes  # a restore begins without a store
        self.meters = {side: [Meter(member, file_bytes) for member in members]
                       for side, members in sides.items() if members}
        self.first_device_bytes = device_written_bytes(self.cluster.home)
        self.sampler.start()
        if compacts:
            self.compactor.start()
        self.began = time.monotonic()

    def sample(self) -> None:
        for meters in self.meters.values():
            for meter in meters:
                meter.sample()

    def keep_sampling(self) -> None:
        while not self.is_over.wait(SAMPLE_S):
            self.sample()

    def keep_compacting(self) -> None:
        """Each period ends with a compaction to the revision at which it began, less the history
        that the store keeps. The periods count from the job's beginning, so that every subject
        meets the same compactions."""
        try:
            began, previous = time.monotonic(), self.cluster.revision()
            while not self.is_over.wait(began + self.cluster.settings.compaction_seconds
                                        - time.monotonic()):
                began, current = time.monotonic(), self.cluster.revision()
                target = previous - self.cluster.settings.old_versions
                if target > self.cluster.compacted:
                    self.compactions += 1
                    self.cluster.compact(target)
                previous = current
        except Failure as error:
            self.failures.append(f"a periodic compaction: {error}")

    def await_compactor(self) -> None:
        if self.compactor.is_alive():
            self.compactor.join()

    def end(self) -> list[Row]:
        seconds = None if self.began is None else (self.ended or time.monotonic()) - self.began
        first, last = self.first_device_bytes, device_written_bytes(self.cluster.home)
        device_bytes = None if first is None or last is None else last - first
        self.is_over.set()
        if self.began is not None:
            self.sampler.join()
            self.sample()
        try:
            self.stop_clients()
        except (Failure, subprocess.SubprocessError) as error:
            self.failures.append(str(error))
        if not self.failures:
            self.await_compactor()  # or the next job would pay for the rest of a compaction
        if self.compactions:
            self.notes.append(f"periodic compactions: {self.compactions}")
        subject = self.cluster.program.name
        costs = {side: highest(meters) for side, meters in self.meters.items()}
        return [Row(self.job, subject, seconds, costs.pop("", None), device_bytes, self.calls,
                    "; ".join(self.failures), "; ".join(self.notes)),
                *(Row(f"{self.job}, {side}", subject, costs=each) for side, each in costs.items())]
