"""Compiles LMDB, unchanged, from Debian 13's source package (engine/README.md, "LMDB")."""
import shutil
from collections.abc import Sequence
from pathlib import Path

from dev.dist import debian
from dev.dist.mirror import SOURCE, Pin
from dev.dist.workspace import LIBRARY_FLAGS, Workspace, copy, run


def download(space: Workspace) -> Pin:
    return debian.provide(space, ["lmdb"], SOURCE)[0]


def build(space: Workspace, target: str = "native", compiler: Sequence[str] = ("gcc",),
          inputs: Sequence[Path] = ()) -> Path:
    """The prefix of the static library, in the cache's folder `target`."""
    pin = download(space)

    def make(prefix: Path) -> None:
        debian.unpack_source(space, "lmdb", prefix / "source")
        source = prefix / "source/libraries/liblmdb"
        (prefix / "lib").mkdir()
        run(*compiler, *LIBRARY_FLAGS.split(), "-pthread", "-c", "mdb.c", "midl.c", cwd=source)
        archiver = run(*compiler, "-print-prog-name=ar").strip()
        run(archiver, "rcsD", prefix / "lib/liblmdb.a", "mdb.o", "midl.o", cwd=source)
        debian.describe_static_library(prefix, "lmdb", "lmdb", pin)
        copy(source / "lmdb.h", prefix / "include/lmdb.h")
        copy(prefix / "source/debian/copyright", prefix / "copyright")
        shutil.rmtree(prefix / "source")

    return space.step(f"{target}/lmdb", [pin, *compiler, LIBRARY_FLAGS, debian.PKG_CONFIG,
                                         str(space.cache), *inputs], make)
