"""The libraries of Debian 13 that a release's Debian packages, and so its images, link statically:
LMDB (engine/README.md, "LMDB") and llhttp (docs/internals/libraries.md).

Each has a prefix with the files `copyright` and `debian-version`, which cmake/install.cmake reads.
As a program, it provides them for this machine, and ends by printing a CMAKE_PREFIX_PATH.
"""
import argparse
import shutil
import sys
from pathlib import Path

from dev.dist import catalog, debian, lmdb
from dev.dist.workspace import (ARCHITECTURES, Architecture, Failure, Workspace, add_arguments,
                                copy, run)


def llhttp(space: Workspace, architecture: Architecture) -> Path:
    package = catalog.LLHTTP.packages
    pin, = debian.provide(space, [package], architecture.name)

    def make(prefix: Path) -> None:
        debian.unpack(space, [package], architecture, prefix / "debian")
        for name, target in {"include/llhttp.h": "include/llhttp.h",
                             f"lib/{architecture.triplet}/libllhttp.a": "lib/libllhttp.a",
                             f"share/doc/{package}/copyright": "copyright"}.items():
            copy(prefix / "debian/usr" / name, prefix / target)
        shutil.rmtree(prefix / "debian")
        debian.describe_static_library(prefix, "llhttp", "libllhttp", pin)

    return space.step("native/llhttp", [pin, str(space.cache)], make)


def prefixes(space: Workspace) -> list[Path]:
    """On an architecture that has no pins, the build takes the system's HTTP parser."""
    native = run("dpkg", "--print-architecture").strip()
    return [lmdb.build(space),
            *(llhttp(space, each) for each in ARCHITECTURES if each.name == native)]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    add_arguments(parser)
    args = parser.parse_args()
    try:
        print(*prefixes(Workspace(args.cache.resolve(), Path(), args.jobs)), sep=";")
    except Failure as failure:
        sys.exit(f"cannot provide LMDB and llhttp: {failure}")
