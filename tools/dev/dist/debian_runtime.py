"""Debian's containerd, runc and network plugins, for arm64 (docs/internals/releases.md)."""
from pathlib import Path

from dev.dist import catalog, components, debian, elf, go_programs, mirror
from dev.dist.components import Component
from dev.dist.sysroot import Sysroot
from dev.dist.workspace import ARM64, Failure, Workspace, copy, run

ARCHITECTURES = (ARM64,)
# What these programs need from the host. runc starts itself again through /proc/self/exe, so it
# cannot bring a loader as nft does.
GLIBC = 2, 34
HOST_LIBRARY = "libseccomp.so.2"
FOLDERS = "usr/bin", "usr/sbin", "usr/lib/cni"


def linked_into(package: Path, name: str) -> list[Component]:
    """A package names the Go libraries in its programs, but does not have their licences."""
    fields, = mirror.paragraphs(run("dpkg-deb", "--field", package))
    return [components.of_debian_source(source, version, components.RELEASE, name)
            for source, version in debian.built_using(fields)]


def add(space: Workspace, sysroot: Sysroot, tree: Path) -> list[Component]:
    """Gives the archive the programs that go_programs.RUNTIME names."""
    architecture, names = sysroot.architecture, catalog.packages(*catalog.RUNTIME)
    pins = debian.provide(space, names, architecture.name)
    root = space.step(f"{architecture.name}/debian-runtime", pins,
                      lambda folder: debian.unpack(space, names, architecture, folder))
    offered = {path.name: path for folder in FOLDERS for path in (root / folder).iterdir()
               if not path.is_symlink()}
    for project in go_programs.RUNTIME:
        for package in project.programs:
            name = Path(project.module + package).name
            if faults := elf.excess_needs(elf.describe(offered[name]), {HOST_LIBRARY}, GLIBC):
                raise Failure(f"Debian's {name} {', '.join(faults)}")
            copy(offered[name], tree / project.folder / name)
    found = [components.of_library(space, each, sysroot, root) for each in catalog.RUNTIME]
    for pin in pins:
        found += linked_into(debian.download(space, pin), pin.package)
    return found
