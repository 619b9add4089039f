"""What one run has measured, and the throughput that follows from it for a larger host."""
import collections
import dataclasses
import statistics

from scaling.probes import Lock, Thread

# Assumed, not measured: taking and releasing a lock each fetch its cache line from another core.
LOCK_TRANSFER_US = 0.1
QUEUE_WORKERS = "passwords"  # they share one queue, so any of them can take over another's work


@dataclasses.dataclass
class Sample:
    """All but the rate is for one operation."""
    rate: float
    cpu_us: float
    threads: list[Thread]
    locks: list[Lock] = dataclasses.field(default_factory=list)  # shared ones, the busiest first
    lock_name: str = ""  # of the busiest


def serial_us(lock: Lock) -> float:
    return lock.held_us + lock.taken * LOCK_TRANSFER_US


def by_kind(threads: list[Thread]) -> dict[str, list[float]]:
    """Threads such as api-1 and api-2 are of one kind."""
    kinds = collections.defaultdict(list)
    for thread in threads:
        kinds[thread.name.rstrip("-0123456789")].append(thread.cpu_us)
    return kinds


def bottleneck(sample: Sample, locks: list[Lock], cores: int) -> tuple[float, str]:
    """The least time from one operation to the next, and what sets it."""
    return max((sample.cpu_us / cores, "all cores"),
               *((serial_us(lock), "the lock") for lock in locks),
               *((statistics.mean(times) if kind == QUEUE_WORKERS else max(times), f"`{kind}`")
                 for kind, times in by_kind(sample.threads).items()))


def expected_ratio(original: Sample, ours: Sample, locks: list[Lock], cores: int) -> float:
    """The original is taken to use all cores without any loss."""
    return original.cpu_us / cores / bottleneck(ours, locks, cores)[0]
