"""Turns samples into ratios, verdicts and Markdown. All functions are pure.

Each ratio is above 1 if Pintle is better than the subject that it is compared with.
"""
import dataclasses
import math
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from store.table import show

ETCD, PINTLE = "etcd", "Pintle"
RATE, CPU = "rate", "CPU"
DELAY, WRITTEN = "p99 delay of an event, ms", "bytes written for each byte put"
LEAST_TO_ETCD, LEAST_TO_OTHERS = 1.0, 0.9  # a lower ratio is behind


@dataclass(frozen=True)
class Sample:
    """One row on one subject in one round."""
    operations: float = 0
    rate: float | None = None  # a paced row has none
    cpu_s: float = 0
    client_s: float | None = None
    failed: int = 0
    error: str = ""
    figures: dict[str, float] = dataclasses.field(default_factory=dict)  # less is better

    def measures(self) -> dict[str, float]:
        if not self.operations:
            return {}
        rate = {} if self.rate is None else {RATE: self.rate}
        return {**rate, CPU: 1e6 * self.cpu_s / self.operations, **self.figures}


@dataclass(frozen=True)
class Result:
    name: str
    label: str
    samples: dict[str, list[Sample]]  # by subject

    def medians(self, subject: str) -> dict[str, float]:
        rounds = [sample.measures() for sample in self.samples.get(subject, [])]
        return {measure: statistics.median(each[measure] for each in rounds if measure in each)
                for measure in dict.fromkeys(name for each in rounds for name in each)}

    def ratios(self, other: str) -> dict[str, float]:
        ours, theirs = self.medians(PINTLE), self.medians(other)
        return {measure: better_by(measure, ours[measure], theirs[measure])
                for measure in ours if measure in theirs}

    def client_share(self, subject: str) -> float | None:
        return median(sample.client_s / (sample.client_s + sample.cpu_s)
                      for sample in self.samples.get(subject, []) if sample.client_s)

    def failed(self, subject: str) -> int:
        return sum(sample.failed for sample in self.samples.get(subject, []))

    def has_failed(self) -> bool:
        return any(map(self.failed, self.samples))


def median(values: Iterable[float]) -> float | None:
    listed = list(values)
    return statistics.median(listed) if listed else None


def better_by(measure: str, ours: float, theirs: float) -> float:
    above, below = (ours, theirs) if measure == RATE else (theirs, ours)
    return above / below if below else math.inf


def worst_first(results: Iterable[Result]) -> list[Result]:
    """Rows with failures come first, and the others by their lowest ratio to etcd."""
    return sorted(results, key=lambda result: (
        not result.has_failed(), min(result.ratios(ETCD).values(), default=0)))


def median_ratio(results: Sequence[Result], other: str, measure: str) -> float | None:
    ratios = (result.ratios(other) for result in results)
    return median(each[measure] for each in ratios if measure in each)


def behind(results: Sequence[Result], other: str) -> list[tuple[str, str, float]]:
    """The row, the measure and the ratio, worst first."""
    least = LEAST_TO_ETCD if other == ETCD else LEAST_TO_OTHERS
    return sorted(((result.name, measure, ratio) for result in results
                   for measure, ratio in result.ratios(other).items() if ratio < least),
                  key=lambda found: found[2])


def cell(value: float | None, form: str | None = None) -> str:
    return "-" if value is None else format(value, form) if form else show(value)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    """The first two columns are text."""
    rule = ["---", "---", *["---:"] * (len(head) - 2)]
    return [*(f"| {' | '.join(cells)} |" for cells in (head, rule, *rows)), ""]


def main_table(results: Sequence[Result], further: Sequence[str]) -> list[str]:
    def cells(result: Result) -> list[str]:
        return [f"`{result.name}`", result.label,
                *(cell(result.ratios(other).get(measure), ".2f")
                  for other in (ETCD, *further) for measure in (RATE, CPU)),
                *(cell(result.medians(subject).get(measure))
                  for measure in (RATE, CPU) for subject in (ETCD, PINTLE)),
                ", ".join(cell(result.client_share(subject), ".0%") for subject in (ETCD, PINTLE)),
                ", ".join(str(result.failed(subject)) for subject in (ETCD, PINTLE, *further))]

    return table(["row", "operations",
                  *(f"{measure} ratio to {other}"
                    for other in (ETCD, *further) for measure in (RATE, CPU)),
                  "etcd, a second", "Pintle, a second", "etcd, CPU us each", "Pintle, CPU us each",
                  "the client's share of CPU time: etcd, Pintle",
                  f"failed: {', '.join((ETCD, PINTLE, *further))}"], map(cells, results))


def figures_table(results: Sequence[Result], further: Sequence[str]) -> list[str]:
    subjects, others = (ETCD, PINTLE, *further), (ETCD, *further)
    rows = [[f"`{result.name}`", measure,
             *(cell(result.medians(subject).get(measure)) for subject in subjects),
             *(cell(result.ratios(other).get(measure), ".2f") for other in others)]
            for result in results for measure in result.medians(PINTLE)
            if measure not in (RATE, CPU)]
    head = ["row", "figure", *subjects, *(f"ratio to {other}" for other in others)]
    return table(head, rows) if rows else []


def verdicts(results: Sequence[Result], further: Sequence[str]) -> list[str]:
    lines = []
    for other in ETCD, *further:
        if not any(result.ratios(other) for result in results):
            continue
        rate, cpu = (cell(median_ratio(results, other, measure), ".2f") for measure in (RATE, CPU))
        found = "; ".join(f"`{name}` ({measure}: {ratio:.2f})"
                          for name, measure, ratio in behind(results, other))
        lines += [f"- The median ratios to {other} are {rate} for rates and {cpu} for CPU time.",
                  f"- {'Behind' if other == ETCD else 'More than a tenth behind'} {other}: "
                  f"{found or 'no row'}."]
    return lines + [f"- **Failed:** `{result.name}` on {subject}: {' '.join(sample.error.split())}"
                    for result in results for subject, samples in result.samples.items()
                    for sample in samples if sample.failed]


def markdown(results: Iterable[Result], further: Sequence[str]) -> str:
    """`further` names the subjects besides etcd and Pintle."""
    ordered = worst_first(results)
    return "\n".join([*main_table(ordered, further), *figures_table(ordered, further),
                      *verdicts(ordered, further)])
