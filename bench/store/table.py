"""Prints medians and their ratios as a Markdown table."""
import statistics

Samples = dict[tuple[str, str], list[float]]  # by server and row


def print_table(labels: dict[str, tuple[str, str]], samples: Samples) -> None:
    """`labels` has the label and unit of each row. More is better if the unit has a slash."""
    def show(value: float) -> str:
        return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"

    print("| measure | unit | etcd | Pintle | better by |\n| --- | --- | ---: | ---: | ---: |")
    for row, (label, unit) in labels.items():
        if ("etcd", row) in samples and ("pintle", row) in samples:
            theirs, ours = (statistics.median(samples[side, row]) for side in ("etcd", "pintle"))
            above, below = (ours, theirs) if "/" in unit else (theirs, ours)
            ratio = show(above / below) + "x" if below else "-"
            print(f"| {label} | {unit} | {show(theirs)} | {show(ours)} | {ratio} |", flush=True)
