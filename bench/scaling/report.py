"""Prints the tables of bench/cores."""
import statistics
from collections.abc import Iterable
from typing import NamedTuple

from scaling import estimate
from scaling.estimate import Sample
from store.table import show

LARGER_HOSTS = 8, 16
SHARE_MIN = 0.01  # of the CPU time; kinds of threads with less are not named


class Setup(NamedTuple):
    is_original: bool
    cores: int  # with more than two, the server only believes that it has them
    times_locks: bool = False


LOCKS = Setup(False, LARGER_HOSTS[-1], True)
Rounds = dict[Setup, list[Sample]]


def spread(values: Iterable[float]) -> str:
    ratios = sorted(values)
    return f"{show(statistics.median(ratios))}x ({show(ratios[0])} to {show(ratios[-1])})"


def typical(samples: list[Sample]) -> Sample:
    return sorted(samples, key=lambda sample: sample.cpu_us)[len(samples) // 2]


def measured(rounds: Rounds) -> list[str]:
    sides = [(rounds[Setup(side, 1)], rounds[Setup(side, 2)]) for side in (True, False)]
    return [*(", ".join(show(typical(each).cpu_us) for each in side) for side in sides),
            spread(a.cpu_us / b.cpu_us for a, b in zip(sides[0][1], sides[1][1])),
            *(spread(two.rate / one.rate for one, two in zip(*side)) for side in sides)]


def shares(sample: Sample) -> str:
    kinds = sorted(estimate.by_kind(sample.threads).items(), key=lambda kind: -sum(kind[1]))
    return ", ".join(
        f"`{kind}` {sum(times) / sample.cpu_us:.0%}"
        + f" ({len(times)} threads, at most {max(times) / sample.cpu_us:.0%})" * (len(times) > 1)
        for kind, times in kinds if sum(times) >= SHARE_MIN * sample.cpu_us)


def threads_and_locks(rounds: Rounds) -> list[str]:
    sample, probed = typical(rounds[Setup(False, LOCKS.cores)]), rounds[LOCKS][0]
    busiest = [cell for lock in probed.locks[:1]
               for cell in (f"`{probed.lock_name}`", show(lock.taken), show(lock.held_us))]
    return [show(sample.cpu_us), shares(sample), show(sum(lock.held_us for lock in probed.locks)),
            *(busiest or ["none", "-", "-"])]


def estimated(rounds: Rounds) -> list[str]:
    cells, locks = [], rounds[LOCKS][0].locks
    for cores in LARGER_HOSTS:
        ours = rounds[Setup(False, cores)]
        cells += [spread(estimate.expected_ratio(*pair, locks, cores)
                         for pair in zip(rounds[Setup(True, 2)], ours)),
                  estimate.bottleneck(typical(ours), locks, cores)[1]]
    return cells


TABLES = {
    measured: ["measured", "original: CPU us on 1 core, on 2", "Pintle: the same",
               "cheaper on 2 by", "original: rate on 2 cores over 1", "Pintle: the same"],
    threads_and_locks: [f"Pintle with its threads for {LOCKS.cores} cores", "CPU us",
                        "shares of the threads", "us under all shared locks", "busiest lock",
                        "times taken", "us held"],
    estimated: ["estimate, not measured", *(head for cores in LARGER_HOSTS for head in (
        f"ratio of throughput on {cores} cores", "limited by"))],
}


def print_tables(results: dict[str, Rounds]) -> None:
    for cells_of, heads in TABLES.items():
        rows = ([label, *cells_of(rounds)] for label, rounds in results.items())
        for cells in heads, ["---"] * len(heads), *rows:
            print("|", " | ".join(cells), "|")
        print()
    print("The estimate lets the original use all cores without loss. Pintle is limited by its "
          "CPU time over all cores, its busiest thread, or its busiest lock with "
          f"{estimate.LOCK_TRANSFER_US} us added each time that it is taken.")
