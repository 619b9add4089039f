"""Compiles LMDB, unchanged, from Debian 13's source package (docs/decisions/0001-lmdb.md).

As a program, it does so for this machine, and ends by printing the library's prefix.
"""
import argparse
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from dev.dist import debian
from dev.dist.mirror import SOURCE, Pin
from dev.dist.workspace import LIBRARY_FLAGS, Failure, Workspace, add_arguments, copy, run

PKG_CONFIG = """\
prefix={prefix}
Name: lmdb
Description: LMDB as a static library
Version: {version}
Cflags: -I${{prefix}}/include
Libs: -L${{prefix}}/lib -llmdb
"""


def download(space: Workspace) -> Pin:
    return debian.provide(space, ["lmdb"], SOURCE)[0]


def build(space: Workspace, target: str = "native", compiler: Sequence[str] = ("gcc",),
          inputs: Sequence[Path] = ()) -> Path:
    """The prefix of the static library, in the cache's folder `target`."""
    pin = download(space)

    def make(prefix: Path) -> None:
        debian.unpack_source(space, "lmdb", prefix / "source")
        source = prefix / "source/libraries/liblmdb"
        (prefix / "lib/pkgconfig").mkdir(parents=True)
        run(*compiler, *LIBRARY_FLAGS.split(), "-pthread", "-c", "mdb.c", "midl.c", cwd=source)
        archiver = run(*compiler, "-print-prog-name=ar").strip()
        run(archiver, "rcsD", prefix / "lib/liblmdb.a", "mdb.o", "midl.o", cwd=source)
        (prefix / "lib/pkgconfig/lmdb.pc").write_text(
            PKG_CONFIG.format(prefix=prefix, version=pin.version.partition("-")[0]))
        copy(source / "lmdb.h", prefix / "include/lmdb.h")
        copy(prefix / "source/debian/copyright", prefix / "copyright")
        shutil.rmtree(prefix / "source")

    return space.step(f"{target}/lmdb", [pin, *compiler, LIBRARY_FLAGS, str(space.cache), *inputs],
                      make)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    add_arguments(parser)
    args = parser.parse_args()
    try:
        print(build(Workspace(args.cache.resolve(), Path(), args.jobs)))
    except Failure as failure:
        sys.exit(f"cannot compile LMDB: {failure}")
