"""Prints medians and their ratios as a Markdown table."""
import math
import statistics

Samples = dict[tuple[str, str], list[float]]  # by server and row
RANDOM_VALUES = "The values are random bytes.\n"


def show(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def better_by(unit: str, theirs: float, ours: float) -> float:
    """More is better if the unit has a slash."""
    above, below = (ours, theirs) if "/" in unit else (theirs, ours)
    return above / below if below else math.inf


def print_table(labels: dict[str, tuple[str, str]], samples: Samples) -> None:
    """`labels` has the label and unit of each row."""
    print(RANDOM_VALUES)
    print("| measure | unit | etcd | Pintle | better by | in single rounds |\n"
          "| --- | --- | ---: | ---: | ---: | ---: |")
    for row, (label, unit) in labels.items():
        if ("etcd", row) in samples and ("pintle", row) in samples:
            sides = samples["etcd", row], samples["pintle", row]
            theirs, ours = (statistics.median(side) for side in sides)
            rounds = [better_by(unit, *pair) for pair in zip(*sides)]
            print(f"| {label} | {unit} | {show(theirs)} | {show(ours)} "
                  f"| {show(better_by(unit, theirs, ours))}x "
                  f"| {show(min(rounds))} to {show(max(rounds))}, "
                  f"median {show(statistics.median(rounds))} |", flush=True)
