"""Writes outcomes as rows of a Markdown table."""
from collections.abc import Iterable, Mapping, Sequence

from costly.outcome import CALLS, LOOPS, Outcome
from costly.verdicts import NOISE_MS

COLUMNS = ("scene", "count", "server", "seconds", "CPU, ms", "CPU to that at N", "extra MiB",
           f"longest turn, ms: {', '.join(LOOPS)}", f"longest wait, ms: {', '.join(CALLS)}",
           "failed calls, elections, lost leases, dead members", "request")


def line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cell.replace('|', '/') for cell in cells)} |"


def head() -> str:
    return line(COLUMNS) + "\n" + line(["---"] * len(COLUMNS))


def listed(figures: Mapping[str, float], names: Sequence[str]) -> str:
    return " / ".join(f"{figures[name]:,.0f}" if name in figures else "-" for name in names)


def growth(outcome: Outcome, at_n: Outcome | None) -> str:
    if at_n is None or not at_n.measured:
        return ""
    return "noise" if at_n.cpu_ms < NOISE_MS else f"{outcome.cpu_ms / at_n.cpu_ms:.1f}x"


def row(scene: str, things: str, server: str, outcome: Outcome, at_n: Outcome | None = None) -> str:
    figures = [f"{outcome.seconds:.2f}", f"{outcome.cpu_ms:,.0f}", growth(outcome, at_n),
               f"{outcome.extra_mib:,.0f}", listed(outcome.turn_ms, LOOPS),
               listed(outcome.wait_ms, CALLS)]
    mishaps = (outcome.bystander_failures, outcome.elections, outcome.lost_leases,
               outcome.dead_members)
    complaint = f" ({outcome.complaint})" if outcome.complaint else ""
    return line([scene, f"{outcome.count:,} {things}", server,
                 *(figure if outcome.measured else "-" for figure in figures),
                 " / ".join(map(str, mishaps)) + complaint,
                 f"**failed**: {outcome.failure}" if outcome.failure else "ok"])
