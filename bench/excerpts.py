"""The tables of bench/results that quote the log of a long test, for bench/record --from."""
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Excerpt:
    """A table that quotes a log. Each row begins with the command that printed it."""
    part: str  # the extended test, or the part of the gate with the same name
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


def as_typed(command: str, seed: object) -> str:
    return (command.replace('"$PINTLE_BINARY_DIR"', "build/release")
            .replace("${PINTLE_SEED}", str(seed))
            .replace("/usr/bin/python3", "python3").removesuffix(" || true"))


def quoted_lines(excerpt: Excerpt, output: str) -> list[str]:
    counts = Counter(" ".join(found.groups()) for line in output.splitlines()
                     for pattern in excerpt.lines if (found := re.search(pattern, line)))
    return [text if count == 1 else f"{text} ({count} times)" for text, count in counts.items()]


def sections_for(excerpt: Excerpt, log: str) -> list[tuple[str, str]]:
    """The commands that the excerpt quotes, with their output. In the log, `== ` precedes each
    command. The list can be empty, because the gate leaves out some of an extended test's."""
    sections = (section.partition("\n") for section in log.split("\n== ")[1:])
    return [(command, output) for command, _, output in sections
            if re.search(excerpt.commands, command)]


def of_log(excerpt: Excerpt, record: Mapping[str, object], log: str) -> str:
    """`record` is what tools/soak has noted of the run."""
    rows = [["command", *excerpt.columns], ["---"] * (1 + len(excerpt.columns))]
    for command, output in sections_for(excerpt, log):
        first, *others = quoted_lines(excerpt, output) or ["**no result**"]
        rows += [[f"`{as_typed(command, record['seed'])}`", first],
                 *(["", line] for line in others)]
    head = ("Recorded by the part `{part}` of `tools/soak` at commit {commit:.8}, with the seed "
            "{seed}, on {machine}.").format_map(record)
    if record["result"] != "pass":
        head += f" **The test did not pass: {record['result']}.**"
    return f"{head}\n\n" + "".join(f"| {' | '.join(cells)} |\n" for cells in rows)
