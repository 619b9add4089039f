"""The source code that the GPL and the LGPL demand beside an archive."""
import shutil
import tarfile
from pathlib import Path

from dev.dist import catalog, debian, pins
from dev.dist.archives import normalized, sources_path
from dev.dist.workspace import ROOT, Failure, Workspace, run

LIBRARIES = {"pintle": catalog.STORE, "pintle-kube": (*catalog.KUBE, *catalog.NFT, catalog.CRUN)}


def pack(space: Workspace, product: str) -> None:
    if run("git", "status", "--porcelain", cwd=ROOT):
        raise Failure("commit your changes first: the sources must be those of the programs")
    files: dict[str, Path] = {}
    missing = {}
    for library in (each for each in LIBRARIES[product] if each.is_copyleft):
        try:
            for pin in pins.used_sources(space, library):
                files |= {f"{library.source}/{path.name}": path
                          for path in debian.download(space, pin).parent.iterdir()}
        except Failure as failure:
            missing[library.source] = str(failure)
    if missing:
        raise Failure("\n".join([*missing.values(), f"Do not publish the archives of {product} "
                                 f"without the sources of {', '.join(missing)}. If Debian has "
                                 "replaced one, run `tools/release pin` and start again."]))
    target, work = sources_path(space, product), ROOT / "build/archives"
    work.mkdir(parents=True, exist_ok=True)
    run("git", "archive", "--prefix=pintle/", "-o", work / "pintle.tar.gz", "HEAD", cwd=ROOT)
    with tarfile.open(work / target.name, "w", format=tarfile.GNU_FORMAT) as archive:
        for name, path in ("pintle.tar.gz", work / "pintle.tar.gz"), *sorted(files.items()):
            archive.add(path, f"{target.stem}/{name}", filter=normalized)
    shutil.move(work / target.name, target)
    print(target)
