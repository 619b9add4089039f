"""Links programs with a changed copy of one source, beside a finished build.

The copy's object comes first on the build's own link command, so the linker never takes the
original from its library. The product has no hooks, and nothing else is compiled again.
"""
import fcntl
import functools
import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tools"))
from dev.runs import needs  # noqa: E402


class Misfit(Exception):
    """A mutant that has not followed the code."""


def mutated(mutant):
    text = (ROOT / mutant["file"]).read_text("utf-8")
    if text.count(mutant["what"]) != mutant.get("places", 1):
        raise Misfit(f"{mutant['what']!r} no longer fits {mutant['file']}")
    return text.replace(mutant["what"], mutant["instead"])


def provide(build, targets):
    """Several hunts may run at once, but only one of them may use ninja in a folder."""
    build.mkdir(parents=True, exist_ok=True)
    with open(build / "mutants.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (build / "build.ninja").exists():
            subprocess.run(f"{needs.CONFIGURE} {build.name}", shell=True,
                           cwd=build.parents[1], check=True)
        if subprocess.call(["tools/quiet", "ninja", "-C", build, *targets], cwd=ROOT):
            raise SystemExit(1)


def ninja_tool(build, *words):
    return subprocess.check_output(["ninja", "-C", build, "-t", *words], text=True).splitlines()


@functools.cache
def compile_commands(build):
    return json.loads((build / "compile_commands.json").read_bytes())


def compiler_of(build, file, is_tiny=False):
    """Returns the compiler with its flags for that source, and the object that it makes."""
    command = next(entry["command"] for entry in compile_commands(build)
                   if entry["file"] == str(build.parents[1] / file)
                   and ("-DPINTLE_TINY" in entry["command"]) == is_tiny)
    *compiler, _, made, _, _ = shlex.split(command)  # it ends with -o OBJECT -c SOURCE
    return compiler, made


def check_syntax(mutant, build):
    """The quoted text may still fit when a name in its replacement has changed."""
    compiler, _ = compiler_of(build, mutant["file"])
    if subprocess.run([*compiler, "-w", "-fsyntax-only", "-x", "c", "-"], cwd=build,
                      input=mutated(mutant).encode()).returncode:
        raise Misfit(f"{mutant['instead']!r} no longer compiles in {mutant['file']}")


def compile_copy(mutant, build, folder):
    """Returns the copy's object, and the original's as the link commands name it."""
    is_tiny = mutant.get("simulator", "").startswith("sim-tiny")
    compiler, original = compiler_of(build, mutant["file"], is_tiny)
    (folder / "copy.c").write_text(mutated(mutant), "utf-8")
    subprocess.run([*compiler, "-w", "-o", folder / "copy.o", "-c", folder / "copy.c"], cwd=build,
                   check=True)
    return folder / "copy.o", original


def mirror(build, folder, program):
    """Fills the folders above `program` with links to the build, so that tests find the rest."""
    for parent in reversed(Path(program).parents):
        if (folder / parent).is_symlink():
            (folder / parent).unlink()
        (folder / parent).mkdir(exist_ok=True)
        for path in (build / parent).iterdir():
            if not os.path.lexists(link := folder / parent / path.name):
                link.symlink_to(path)
    (folder / program).unlink()


def plant(mutant, build, programs, folder):
    """Makes `folder` a build in which `programs`, paths below `build`, have the bug."""
    copy, original = compile_copy(mutant, build, folder)
    library = re.sub(r".*CMakeFiles/(.*?)\.dir/.*", r"lib\1.a", original)
    links = {program: link for program in programs
             for link in ninja_tool(build, "commands", "-s", program)
             if original in link or library in link}
    if not links:
        raise Misfit(f"{' and '.join(programs)} do not link {mutant['file']}")
    for program, link in links.items():
        mirror(build, folder, program)
        words = [word for word in shlex.split(re.sub(r"^: && | && :$", "", link))
                 if word != original and "--dependency-file" not in word]
        words[words.index("-o") + 1] = folder / program
        subprocess.run([words[0], copy, *words[1:]], cwd=build, check=True)
