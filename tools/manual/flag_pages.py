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
            yield "\n| flag | meaning |\n| --- | --- |"
        name = flag[1].replace("|", " or ")
        yield f"| `{name}` | {plain((flag[2] or '') + flag[3])} |"
        end = flag.end()
    yield from prose(text[end:])


def program_page(program: Path) -> Iterator[str]:
    yield f"# Commands and flags of {program.name}"
    for title, text in DESCRIBE["all_pages"](program):
        if title:
            yield f"\n## {program.name} {title}"
        yield from command(text)


def index() -> Iterator[str]:
    yield "# Commands and flags\n"
    yield from (f"- [{name}](flags/{name}.md): {SUMMARIES[name]}" for name in PROGRAMS)
    yield "\n`pintle-node` has the commands `kubelet`, `proxy` and `dns` of `pintle-kube`."


def pages(directory: Path) -> dict[str, Iterator[str]]:
    return {"flags.md": index(),
            **{f"flags/{name}.md": program_page(directory / name) for name in PROGRAMS}}
