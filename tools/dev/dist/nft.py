"""Debian's nft with its own loader and libraries."""
from pathlib import Path

from dev.dist import catalog, debian, elf, programs
from dev.dist.sysroot import Sysroot
from dev.dist.workspace import HERE, Failure, Workspace, copy


def build(space: Workspace, sysroot: Sysroot) -> Path:
    """A folder with `bundle`, for lib/pintle-kube, and the unpacked packages in `debian`."""
    architecture, names = sysroot.architecture, catalog.packages(*catalog.NFT)
    launcher = HERE / "nft_launcher.c"

    def make(folder: Path) -> None:
        root, target = folder / "debian", folder / "bundle/nft"
        debian.unpack(space, names, architecture, root)
        libraries = {path.name: path for path in root.glob(f"**/{architecture.triplet}/*")}
        copy(root / "usr/sbin/nft", target / "nft")
        copy(libraries[architecture.loader], target / "ld.so")
        wanted = elf.needed(target / "nft")
        while wanted := {name for name in wanted - {architecture.loader}
                         if not (target / name).exists()}:
            name = wanted.pop()
            if name not in libraries:
                raise Failure(f"nft needs {name}: add its package to catalog.py")
            copy(libraries[name], target / name)
            wanted |= elf.needed(target / name)
        (folder / "bundle/bin").mkdir()
        programs.compile_alone(sysroot, launcher, folder / "bundle/bin/nft", "-s", "-pie",
                               "-Wl,-z,relro,-z,now")

    inputs = [sysroot.root, launcher, *debian.provide(space, names, architecture.name)]
    return space.step(f"{architecture.name}/nft", inputs, make)
