"""The table of the mild rows: a line for each fault, and a column for each client."""
import statistics

from . import verdicts
from .mild_rows import MildRow
from .verdicts import Round


def head(servers: list[str], clients: list[str]) -> str:
    return (f"\nMild and passing faults. Each cell has the failed calls of {' / '.join(servers)}, "
            "with a w if a watch was lost.\n\n"
            f"| fault | calls | {' | '.join(clients)} | verdict |\n"
            f"| --- |{' ---: |' * (len(clients) + 1)} --- |")


def cell(client: str, rounds: list[Round]) -> str:
    """The median of the rounds, or the worse of two. It is empty if the row lacks the client."""
    calls = [[call for call in one.calls if call.client.partition("@")[0] == client]
             for one in rounds]
    failed = [[call.verb == "watch" for call in each if call.error] for each in calls]
    count = statistics.median_high(each.count(False) for each in failed)
    return f"{count}{'w' * statistics.median_high(map(any, failed))}" if any(calls) else ""


def misses(row: MildRow, ours: list[Round], theirs: list[Round]) -> list[str]:
    return [*verdicts.clients_behind(ours, theirs), *verdicts.wrong_signals(ours, theirs),
            *verdicts.broken_promises(ours, row.balanced_by_s)]


def line(row: MildRow, clients: list[str], servers: list[list[Round]], verdict: str) -> str:
    calls = [str(statistics.median_high(len(one.calls) for one in rounds)) for rounds in servers]
    cells = [" / ".join(filter(None, (cell(client, rounds) for rounds in servers)))
             for client in clients]
    return f"| {' | '.join([row.label, ' / '.join(calls), *cells, verdict])} |"
