"""Samples of a benchmark, and their medians or totals as a Markdown table."""
import re
import statistics
import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

TOTAL_UNIT = "watches"  # rows with it add up their rounds: a median would hide one bad round
FLOOR = ": floor"  # ends the title of a row that measures the machine, and not the subject
TURN_CPU_MS_MAX = 100


class Row(NamedTuple):
    title: str
    unit: str  # more is better if it ends with "/s", else less


def number(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def advantage(row: Row, value: float | None, base: float | None) -> str:
    if not value or not base or row.title.endswith(FLOOR):
        return "-"
    return f"{value / base if row.unit.endswith('/s') else base / value:.3g}x"


def line(cells: Sequence[str]) -> str:
    return f"| {' | '.join(cells)} |"


def used_too_much_cpu(slow_turn: str) -> bool:
    """Judges a line of the log. Before 0.6 it had no CPU time, and then the clock counts."""
    found = re.search(r"cpu-ms\W+(\d+)", slow_turn)
    return not found or int(found[1]) > TURN_CPU_MS_MAX


class Figures:
    def __init__(self) -> None:
        self.samples: dict[tuple[Row, str], list[float]] = defaultdict(list)
        self.slow_turns: list[str] = []  # as Pintle's programs log them

    def add(self, row: Row, subject: str, value: float) -> None:
        self.samples[row, subject].append(value)
        print(f"{subject}: {row.title}: {number(value)} {row.unit}", file=sys.stderr)

    def summary(self, row: Row, subject: str) -> float | None:
        if not (samples := self.samples.get((row, subject))):
            return None
        return sum(samples) if row.unit == TOTAL_UNIT else statistics.median(samples)

    def behind(self, first: str) -> list[str]:
        """The rows in which another subject is worse than `first`."""
        found = []
        for row, subject in self.samples:
            value, base = self.summary(row, subject), self.summary(row, first)
            if value is not None and base is not None and not row.title.endswith(FLOOR) and (
                    value < base if row.unit.endswith("/s") else value > base):
                found.append(f"{subject}: {row.title}: {number(value)} against {number(base)}")
        return found

    def table(self, titles: Mapping[str, str]) -> str:
        """One column for each subject. A ratio says how much better it is than the first."""
        first, *others = titles
        head = ["measure", "unit", titles[first]]
        head += [cell for subject in others for cell in (titles[subject], "ratio")]
        lines = [line(head), line(["---"] * 2 + ["---:"] * (len(head) - 2))]
        for row in dict.fromkeys(row for row, _ in self.samples):
            base = self.summary(row, first)
            cells = [row.title, row.unit, number(base)]
            for subject in others:
                value = self.summary(row, subject)
                cells += [number(value), advantage(row, value, base)]
            lines.append(line(cells))
        return "\n".join(lines)
