"""The rows of the comparison, and the limits that compression must keep."""
import dataclasses
import math
import statistics

from store.table import Samples, show

ETCD, PLAIN, COMPRESSED = "etcd", "Pintle, plain", "Pintle, compressed"
HISTORIES = {"pintle": "Pintle's history", "upstream": "upstream's history"}
SHARE = "x values"


@dataclasses.dataclass(frozen=True)
class Row:
    label: str
    unit: str
    base: str  # the compressed store's figure is divided by this subject's
    most: float = math.inf
    least: float = 0


def history_rows(name: str, label: str) -> dict[str, Row]:
    return {f"{name}-file": Row(f"{label}: file", "MB", ETCD, most=1 / 3),
            f"{name}-share": Row(f"{label}: file", SHARE, PLAIN),
            f"{name}-live": Row(f"{label}: file of the live objects alone", "MB", ETCD),
            f"{name}-device": Row(f"{label}: written to the device", "MB", ETCD, most=0.75),
            f"{name}-calls": Row(f"{label}: in write calls", "MB", ETCD)}


ROWS = {
    **{key: row for each in HISTORIES.items() for key, row in history_rows(*each).items()},
    "objects-share": Row("generated objects of 4 to 20 kB: file", SHARE, PLAIN),
    "objects-cpu": Row("generated objects of 4 to 20 kB: CPU of the load", "ms", PLAIN),
    "random-share": Row("random values of 4 to 20 kB: file", SHARE, PLAIN, most=1.02),
    "random-cpu": Row("random values of 4 to 20 kB: CPU of the load", "ms", PLAIN, most=1.1),
    "small-share": Row("random values of 1 kB: file", SHARE, PLAIN, most=1.02),
    "small-cpu": Row("random values of 1 kB: CPU of the load", "ms", PLAIN, most=1.1),
    "instructions-put": Row("put of 256 random bytes", "instructions", PLAIN, most=1.03),
    "instructions-get": Row("get of 256 random bytes", "instructions", PLAIN, most=1.03),
    "puts": Row("puts of recorded pods, 10x10", "puts/s", PLAIN, least=0.75),
    "puts-cpu": Row("puts of recorded pods: CPU for each", "us", PLAIN),
    "list": Row("list of 3,000 recorded pods: CPU of store and API server", "ms", PLAIN, most=1.6),
    "list-store": Row("list of 3,000 recorded pods: CPU of the store alone", "ms", PLAIN),
}


def judge(samples: Samples) -> tuple[list[str], list[str]]:
    """Returns the lines of the table, and a sentence for each limit that was missed."""
    medians = {key: statistics.median(values) for key, values in samples.items()}
    lines = [f"| measure | unit | {ETCD} | {PLAIN} | {COMPRESSED} | ratio | limit |",
             "| --- | --- | ---: | ---: | ---: | ---: | ---: |"]
    misses = []
    for name, row in ROWS.items():
        if (COMPRESSED, name) not in medians:
            continue
        base = medians[row.base, name]
        ratio = medians[COMPRESSED, name] / base if base else math.nan
        limit = (f"at least {row.least:.3g}" if row.least else
                 f"at most {row.most:.3g}" if row.most < math.inf else "")
        cells = (show(medians[each, name]) if (each, name) in medians else "-"
                 for each in (ETCD, PLAIN, COMPRESSED))
        lines.append(f"| {row.label} | {row.unit} | {' | '.join(cells)} "
                     f"| {ratio:.3g} of {row.base} | {limit} |")
        if limit and not row.least <= ratio <= row.most:
            misses.append(f"{row.label}: {ratio:.3g} of {row.base}, and the limit is {limit}.")
    for name, label in HISTORIES.items():
        real = medians.get((COMPRESSED, f"{name}-share"), 0)
        if medians.get((COMPRESSED, "objects-share"), math.inf) < real:
            misses.append(f"the generated objects compress better than {label}.")
    return lines, misses
