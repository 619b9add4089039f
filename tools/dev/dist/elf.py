"""What a program demands of the host, and how it is hardened."""
import re
from pathlib import Path

from dev.dist.workspace import run

GLIBC = 2, 28
GLIBC_LIBRARY = re.compile(r"(lib(c|m|dl|rt|pthread|resolv)\.so|ld-linux-[\w-]+\.so)\.\d+")


def describe(path: Path) -> str:
    return run("readelf", "--wide", "--file-header", "--segments", "--dynamic", "--dyn-syms", path)


def needed(path: Path) -> set[str]:
    return needed_in(describe(path))


def needed_in(description: str) -> set[str]:
    return set(re.findall(r"\(NEEDED\).*\[(.*)\]", description))


def excess_needs(text: str, libraries: set[str], glibc: tuple[int, int]) -> list[str]:
    """What the described program needs beyond these libraries and this release of glibc."""
    found = [f"needs {name}" for name in sorted(needed_in(text) - libraries)
             if not GLIBC_LIBRARY.fullmatch(name)]
    found += [f"needs {symbol} of glibc {major}.{minor}"
              for symbol, major, minor in re.findall(r"(\S+)@GLIBC_(\d+)\.(\d+)", text)
              if (int(major), int(minor)) > glibc]
    if "(RELR)" in text:
        found.append("has packed relocations, which need glibc 2.36")
    return found


def faults(path: Path, bundled: set[str]) -> list[str]:
    """A program without a loader is one of Go's, which are neither PIE nor need to be."""
    text = describe(path)
    found = excess_needs(text, bundled, GLIBC)
    if not re.search(r"GNU_STACK.* RW +0", text):
        found.append("has an executable stack")
    if "INTERP" in text:
        if not re.search(r"Type: +DYN", text):
            found.append("is not position-independent")
        if "GNU_RELRO" not in text or not re.search(r"BIND_NOW|Flags:.* NOW", text):
            found.append("lacks full RELRO")
    return found
