"""Reads the counts of a coverage run in lcov's format, and words the report."""
import dataclasses
import itertools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import PurePath

# The folders whose functions are listed if they never ran.
STORE = ("engine", "wal", "raft", "api/etcd", "api/peer", "api/grpc", "tools/pintle",
         "recovery/backup", "recovery/migrate")


@dataclasses.dataclass
class Source:
    """Each value says whether a test reached it."""
    lines: dict[int, bool] = dataclasses.field(default_factory=dict)
    functions: dict[str, bool] = dataclasses.field(default_factory=dict)
    branches: list[bool] = dataclasses.field(default_factory=list)


def was_reached(count: str) -> bool:
    """A fork or a longjmp can make a derived count negative, which shows as a huge one."""
    return count != "-" and 0 < int(count) < 2**63


def parse(records: Iterable[str]) -> dict[str, Source]:
    sources: dict[str, Source] = {}
    source = Source()
    for record in records:
        kind, _, text = record.partition(":")
        fields = text.split(",")
        if kind == "SF":
            source = sources[text] = Source()
        elif kind == "DA":
            source.lines[int(fields[0])] = was_reached(fields[1])
        elif kind == "BRDA":
            source.branches.append(was_reached(fields[3]))
        elif kind == "FNDA":  # a static function has its file in front
            name = fields[1].replace(";", ":").rpartition(":")[2]
            source.functions[name] = source.functions.get(name) or was_reached(fields[0])
    return sources


def below(sources: Mapping[str, Source], *folders: str) -> dict[str, Source]:
    return {path: source for path, source in sorted(sources.items())
            if any(PurePath(path).is_relative_to(folder) for folder in folders)}


def row(name: str, sources: Mapping[str, Source]) -> str:
    def share(reached: Sequence[bool]) -> str:
        return f"{len(reached):9} " + (f"{sum(reached) / len(reached):8.1%}" if reached else "-")

    return (f"{name:40}"
            + share([each for source in sources.values() for each in source.lines.values()])
            + share([each for source in sources.values() for each in source.branches]))


def missed_lines(source: Source) -> Iterator[str]:
    for reached, group in itertools.groupby(sorted(source.lines), source.lines.get):
        first, *others = group
        if not reached:
            yield f"{first}-{others[-1]}" if others else str(first)


def report(sources: Mapping[str, Source], detailed: Sequence[str]) -> Iterator[str]:
    yield f"{'folder':40}{'lines':>9} {'reached':>8}{'branches':>9} {'taken':>8}"
    for folder in sorted({folder for path in sources for folder in PurePath(path).parents[:-1]}):
        yield row("  " * (len(folder.parts) - 1) + str(folder), below(sources, str(folder)))
    yield row("all", sources)
    for path, source in below(sources, *detailed).items():
        yield row(path, {path: source})
        if missed := " ".join(missed_lines(source)):
            yield f"    not reached: {missed}"
    for path, source in below(sources, *(detailed or STORE)).items():
        if names := sorted(name for name, ran in source.functions.items() if not ran):
            yield f"never ran in {path}: {' '.join(names)}"
