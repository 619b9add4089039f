"""A page for each program, from the help of all its commands."""
import re
import runpy
from collections.abc import Iterator
from pathlib import Path

DESCRIBE = runpy.run_path(str(Path(__file__).resolve().parents[1] / "install/describe.py"))
SUMMARIES = DESCRIBE["SUMMARIES"]

# A flag with its text, beside it or on the deeper lines below it.
FLAG = re.compile(r"(?m)^ {2,6}((?:-\w, )?--\S(?:(?! --).)*?)(?: {2,}(\S.*))?\n"
                  r"((?: {4,}[^\s-].*\n)*)")
TABLE, ROW = "\n| flag | meaning |\n| --- | --- |", "| `"
PROGRAMS = [name for name in SUMMARIES if name != "pintle-node"]


def plain(text: str) -> str:
    """Keeps Markdown from interpreting what stands outside of backquotes."""
    return re.sub(r"`[^`]*`|[<|*\[]",
                  lambda found: found[0] if len(found[0]) > 1 else f"&#{ord(found[0])};",
                  " ".join(text.split()))


def prose(text: str) -> Iterator[str]:
    """Indented lines, such as usage and examples, keep their layout."""
    for block in re.findall(r"(?m)(?:^ .*\n+)+|(?:^\S.*\n)+", text):
        if block[0] == " ":
            yield f"\n```text\n{re.sub(r'(?m)^  ', '', block).rstrip()}\n```"
        elif not block.startswith(('Use "', "Flags:")):
            yield f"\n{plain(block)}"


def command(text: str) -> Iterator[str]:
    end = 0
    for flag in FLAG.finditer(text):
        if not flag[2] and not flag[3]:
            continue  # A name without a text belongs to a wrapped list of flags.
        if flag.start() > end:
            yield from prose(text[end:flag.start()])
            yield TABLE
        name = flag[1].replace("|", " or ")
        yield f"| `{name}` | {plain((flag[2] or '') + flag[3])} |"
        end = flag.end()
    yield from prose(text[end:])


def shared_rows(commands: dict[str, list[str]]) -> dict[tuple[str, ...], list[str]]:
    """The rows that several commands have, grouped by those commands.

    A command's short table of common flags stays whole."""
    commands = {title: re.sub(r"Common flags:\n\n(\|.*\n)+", "", "\n".join(lines)).splitlines()
                for title, lines in commands.items()}
    groups: dict[tuple[str, ...], list[str]] = {}
    for row in dict.fromkeys(line for lines in commands.values() for line in lines):
        users = tuple(title for title, lines in commands.items() if row in lines)
        if row.startswith(ROW) and len(users) > 1:
            groups.setdefault(users, []).append(row)
    return groups


def program_page(program: Path) -> Iterator[str]:
    yield f"# Commands and flags of {program.name}"
    commands = {title: list(command(text)) for title, text in DESCRIBE["all_pages"](program)}
    groups = shared_rows(commands) if program.name == "pintle-kube" else {}
    for title, lines in commands.items():
        if title:
            yield f"\n## {program.name} {title}"
        own = [users for users in groups if title in users]
        lines = [line for line in lines if not any(line in groups[users] for users in own)]
        yield from (line for line, following in zip(lines, [*lines[1:], ""])
                    if line != TABLE or following.startswith(ROW))
        if own:
            yield "\nIt also takes these shared flags:\n"
        for users in own:
            names = re.findall(r"(?m)^\| `.*?(--[\w-]+)", "\n".join(groups[users]))
            more = f" and {len(names) - 3} more" if len(names) > 3 else ""
            text = ", ".join(f"`{name}`" for name in names[:3]) + more
            yield f"- [{text}](#flags-of-{'-'.join(users).replace(' ', '-')})"
    if groups:
        yield "\n## Shared flags"
    for users, rows in groups.items():
        yield from (f"\n### Flags of {', '.join(users)}", TABLE, *rows)


def index() -> Iterator[str]:
    yield "# Commands and flags\n"
    yield from (f"- [{name}](flags/{name}.md): {SUMMARIES[name]}" for name in PROGRAMS)
    yield "\n`pintle-node` has the commands `kubelet`, `proxy` and `dns` of `pintle-kube`."


def pages(directory: Path) -> dict[str, Iterator[str]]:
    return {"flags.md": index(),
            **{f"flags/{name}.md": program_page(directory / name) for name in PROGRAMS}}
