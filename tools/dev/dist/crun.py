"""Compiles crun, unchanged, from Debian 13's source package (cluster/README.md, "Light hosts")."""
import re
import shlex
import shutil
from pathlib import Path

from dev.dist import catalog, components, debian, elf, pins
from dev.dist.components import Component
from dev.dist.go_programs import BUNDLE
from dev.dist.mirror import SOURCE, Pin
from dev.dist.sysroot import Sysroot
from dev.dist.workspace import LIBRARY_FLAGS, Architecture, Failure, Workspace, copy, run

HOST_LIBRARY = "libsystemd.so.0"  # a host without it uses runc
OPTIONS = "--enable-embedded-yajl", "--disable-criu", "--disable-dl", "--disable-shared"
FEATURES = "+SYSTEMD", "+CAP", "+SECCOMP", "+EBPF"  # configure silently omits what it cannot find
# libsystemd's own libraries are not in the sysroot.
LINKER_FLAGS = "-s -pie -Wl,-z,relro,-z,now,--gc-sections,--allow-shlib-undefined"
PACKAGES = [*catalog.packages(catalog.CAP), catalog.SYSTEMD]
# Other projects that crun's source has copies of: licence, CPE, and the file with the version.
COPIES = {"blake3": ("CC0-1.0 OR Apache-2.0", "", "src/libcrun/blake3/blake3.h"),
          "yajl": ("ISC", "yajl_project:yajl", "libocispec/yajl/configure.ac")}


def download(space: Workspace, architecture: Architecture) -> list[Pin]:
    return [*debian.provide(space, ["crun"], SOURCE),
            *debian.provide(space, PACKAGES, architecture.name)]


def build(space: Workspace, sysroot: Sysroot) -> Path:
    """A folder with `crun`, its `copyright`, and the unpacked packages in `debian`."""
    architecture = sysroot.architecture

    def make(folder: Path) -> None:
        source, root = folder / "source", folder / "debian"
        debian.unpack_source(space, "crun", source)
        debian.unpack(space, PACKAGES, architecture, root)
        for name, target in {"libcap.a": "libcap.a", HOST_LIBRARY: "libsystemd.so"}.items():
            copy(next(root.glob(f"**/{name}")), folder / "lib" / target)
        env = sysroot.environment() | {
            "CC": shlex.join([sysroot.compiler, *sysroot.flags(), f"-isystem{root}/usr/include"]),
            "CFLAGS": LIBRARY_FLAGS, "LDFLAGS": f"-L{folder}/lib {LINKER_FLAGS}",
            "GIT_CEILING_DIRECTORIES": str(folder)}
        run("./configure", *OPTIONS, cwd=source, env=env)
        for goals in (["-C", "libocispec/yajl"], ["-C", "libocispec", "libocispec.la"],
                      ["git-version.h"], ["crun"]):
            run("make", f"-j{space.jobs}", *goals, cwd=source, env=env)
        banner = run(source / "crun", "--version")
        faults = [f"lacks {feature}" for feature in FEATURES if feature not in banner]
        if faults := faults + elf.faults(source / "crun", {HOST_LIBRARY}):
            raise Failure(f"crun {', '.join(faults)}")
        copy(source / "crun", folder / "crun")
        copy(source / "debian/copyright", folder / "copyright")
        for name, (_, _, path) in COPIES.items():
            copy(source / path, folder / f"{name}.version")
        shutil.rmtree(source)

    inputs = [sysroot.root, OPTIONS, LIBRARY_FLAGS, LINKER_FLAGS, COPIES,
              *download(space, architecture)]
    return space.step(f"{architecture.name}/crun", inputs, make)


def copies(folder: Path, crun: Component) -> list[Component]:
    found = []
    for name, (licence, cpe, path) in COPIES.items():
        text = (folder / f"{name}.version").read_text("utf-8")
        if not (version := re.search(r"(?:AC_INIT|VERSION_STRING)\D*(\d+\.[\d.]+)", text)):
            raise Failure(f"crun's {path} no longer has the version of {name}")
        found.append(Component(name, version[1], licence, "the source of crun", "part of crun",
                               crun.text, components.purl(f"pkg:generic/{name}", version[1]),
                               components.cpe(cpe, version[1])))
    return found


def add(space: Workspace, sysroot: Sysroot, tree: Path) -> list[Component]:
    folder = build(space, sysroot)
    copy(folder / "crun", tree / BUNDLE / "bin/crun")
    crun = components.of_catalog(catalog.CRUN, pins.used(space, "crun", SOURCE).version,
                                 (folder / "copyright").read_text("utf-8"))
    return [crun, *copies(folder, crun),
            components.of_library(space, catalog.CAP, sysroot, folder / "debian")]
