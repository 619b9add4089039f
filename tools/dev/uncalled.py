"""Finds the functions that no program calls, for tools/tidy.

The objects say which functions a build defines, and which another file imports. They do not show a
call within one file, or behind an #if. So a function counts as called, too, if the sources name it
more often than in its definition and its prototype. The compiler reports unused static functions.

It misses an inline function of a header, one that only calls itself, and one whose name is also
that of a type, field or variable.
"""
import json
import os
import re
import subprocess
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

LIST = "tools/dev/uncalled.txt"
Problem = tuple[str, int, str]


def objects(build: str, root: str) -> dict[str, str]:
    """The source of each object outside tests/. The folder may also hold those of deleted files."""
    found = {}
    for entry in json.loads(Path(build, "compile_commands.json").read_bytes()):
        output = re.findall(r" -o (\S+)", entry["command"])[0]
        if not output.startswith("tests/"):
            source = os.path.relpath(os.path.realpath(entry["file"]), os.path.realpath(root))
            found[os.path.join(entry["directory"], output)] = source
    return found


def not_imported(sources: dict[str, str]) -> dict[str, str]:
    """The source of each global function that none of these objects imports."""
    defined, imported = {}, {"main", "__asan_default_options"}  # the runtimes call these
    for line in subprocess.check_output(["nm", "-A", "-g", "-P", *sources], text=True).splitlines():
        path, _, symbol = line.rpartition(": ")
        name, kind = symbol.split()[:2]
        if kind == "T":
            defined[name] = sources[path]
        elif kind == "U":
            imported.add(name)
    return {name: source for name, source in defined.items() if name not in imported}


def count_names(texts: Iterable[str]) -> Counter[str]:
    return Counter(re.findall(r"\w+", "\n".join(texts)))


def problems(build: str, root: str, code: dict[str, str]) -> Iterator[Problem]:
    """`code` has the text of each C file, without comments and strings."""
    sources = objects(build, root)
    missing = [source for path, source in sources.items() if not os.path.exists(path)]
    if missing:
        yield missing[0], 1, f"not built in {build}, so calls cannot be checked"
        return
    in_product = count_names(text for path, text in code.items() if not path.startswith("tests/"))
    in_tests = count_names(text for path, text in code.items() if path.startswith("tests/"))
    uncalled = {name: source for name, source in not_imported(sources).items()
                if source in code and in_product[name] <= 2}
    for number, line in enumerate(Path(root, LIST).read_text("utf-8").splitlines(), 1):
        names, _, reason = line.partition("#")
        for name in names.split():
            if not reason.strip():
                yield LIST, number, f"{name} needs a reason"
            if uncalled.pop(name, None) is None:
                yield LIST, number, f"{name} is called by a program, or is gone"
    for name, source in sorted(uncalled.items()):
        number = re.split(rf"\b{name}\(", code[source])[0].count("\n") + 1
        yield source, number, (f"only tests call {name}: move it there, or list it in {LIST}"
                               if in_tests[name] else f"nothing calls {name}")
