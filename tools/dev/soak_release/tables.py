"""Makes tables for bench/results from the journal and the logs. Nothing here has an effect.

Tests print their results anyway, so none has to run a second time for its table.
"""
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dev.runs import table
from dev.soak_release.plan import PARTS, Part
from dev.soak_release.verdict import PASS, Entry, Record

RELEASE = "release"  # the name of the table of all parts
RELEASE_PAGE = "bench/results/release.md"
RELEASE_ROW = re.compile(r"^\| `(?P<part>[\w-]+)`(?:, optional)? "
                         r"\| (?P<commit>\w+)(?:, programs of (?P<programs>\w+))? "
                         r"\| (?P<result>\w+)(?:: (?P<remark>.*))? \|$", re.M)


@dataclass(frozen=True)
class Excerpt:
    """A table that quotes a part's log. Each row begins with the command that printed it."""
    part: str
    commands: str  # a pattern
    lines: Sequence[str]  # patterns; a row has the groups of a match, joined by spaces
    columns: Sequence[str] = ("result",)


def damage(commands: str) -> Excerpt:
    return Excerpt("damage", commands, [r"^\| (.* \d+\.\d s) \|$"],
                   ["damage", "runs", "result", "longest repair"])


EXCERPTS = {
    "log-damage": damage(r"log_damage\.py(?!.*--program)"),
    "store-damage": damage(r"store_damage\.py(?!.*--program)"),
    "etcd-damage": Excerpt("damage", r"_damage\.py.*--program", [r"^\| (.*) \| \d+\.\d s \|$"],
                           ["damage", "runs", "etcd's result"]),
    "disks": Excerpt("disks", r"test_(each_call|full_disk|stalls)\.py", [
        r"EachCall\.test_(\w+: \d+ faults) \{.*\}: (\{.*\})",
        r"(writable \S+ s after space returned)", r"(/member/\w+: new leader after \S+ s)",
        r"(\d+ pauses, .*)"]),
    "store-faults": Excerpt("store-faults", r"tests/cluster/|test_kills\.py", [
        r"^(\d+ of \d+ runs good.*)", r"^(\d+ new terms; .*)", r"\b(\d+ kills\b.*)"]),
    "robustness": Excerpt("robustness", "robustness/run", [r"^(\d+ passed, \d+ failed)$"]),
    "simulator": Excerpt("simulators", r"sim/sim .*--(long|mistakes)", [
        r"^(\d+ worlds,).* (\d+ faults),", r"^(\d+ losses of data healed.*)", r"^(VIOLATION .*)"]),
    "endurance": Excerpt("endurance", r"endurance\.py", [
        r"(\d+ faults, and none of .*)", r"^[\d:]{8} (.* KiB: \S+, then \S+)$"]),
    "lost-writes": Excerpt("lost-writes", "cuts/run", [r"(\d+ of \d+ power cuts were survived)"]),
    "mutants": Excerpt("mutants", "mutants/run", [r"^mutants: (\d+ caught, \d+ failed)$"]),
}


def markdown(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    return "".join(f"| {' | '.join(cells)} |\n"
                   for cells in [columns, ["---"] * len(columns), *rows])


def commits_of(entry: Entry) -> str:
    built = f", programs of {entry.programs[:8]}" if entry.programs != entry.commit else ""
    return entry.commit[:8] + built


def of_release(parts: Sequence[Part], last: Mapping[str, Entry]) -> str:
    def cells(entry: Entry) -> list[str]:
        return [commits_of(entry), ": ".join(filter(None, [entry.result, entry.remark]))]

    return markdown(["part", "commit", "result"], [
        [f"`{part.name}`{', optional' * part.optional}",
         *(cells(last[part.name]) if part.name in last else ["", "not run"])] for part in parts])


def entries_of(page: str) -> list[Entry]:
    """Reads what of_release has written."""
    return [Entry(row["part"], row["result"], row["commit"], row["programs"] or row["commit"],
                  remark=row["remark"] or "") for row in RELEASE_ROW.finditer(page)]


def as_typed(command: str, record: Record) -> str:
    is_own = any(part.own_build for part in PARTS if part.name == record.part)
    return (command.replace(table.BUILD, "build/release" if is_own else "build/soak-programs")
            .replace("${PINTLE_SEED}", str(record.seed))
            .replace("/usr/bin/python3", "python3").removesuffix(" || true"))


def quoted_lines(excerpt: Excerpt, output: str) -> list[str]:
    counts = Counter(" ".join(found.groups()) for line in output.splitlines()
                     for pattern in excerpt.lines if (found := re.search(pattern, line)))
    return [text if count == 1 else f"{text} ({count} times)" for text, count in counts.items()]


def of_log(excerpt: Excerpt, record: Record, log: str) -> tuple[str, bool]:
    """The table with its origin, and whether each of its commands has printed a result."""
    rows, is_whole = [], True
    for section in log.split("\n== ")[1:]:  # see Family.start
        command, _, output = section.partition("\n")
        if re.search(excerpt.commands, command):
            lines = quoted_lines(excerpt, output)
            is_whole &= bool(lines)
            first, *others = lines or ["**no result**"]
            rows += [[f"`{as_typed(command, record)}`", first],
                     *(["", line] for line in others)]
    head = (f"Recorded by `tools/soak release {record.part}` at commit {commits_of(record)}, "
            f"with the seed {record.seed}, on {record.machine}.")
    if record.result != PASS:
        head += f" **The part did not pass: {record.result}.**"
    return f"{head}\n\n{markdown(['command', *excerpt.columns], rows)}", is_whole and bool(rows)
