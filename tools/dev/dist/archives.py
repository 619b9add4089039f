"""Lays out and packs the two kinds of archive."""
import calendar
import shutil
import sys
import tarfile
import time
from pathlib import Path

from dev.dist import (bom, catalog, components, crun, debian, debian_runtime, debug_files, elf,
                      go_programs, nft, pins, programs, sysroot)
from dev.dist.components import Component
from dev.dist.go_programs import BUNDLE
from dev.dist.mirror import Pin
from dev.dist.sysroot import Sysroot
from dev.dist.version import version
from dev.dist.workspace import AMD64, ROOT, Architecture, Failure, Workspace, copy, run

STORE_PROGRAMS = {"pintle": "etcd", "pintlectl": "etcdctl", "pintleutl": "etcdutl"}
MEGABYTES_MAX = {"pintle": 12, "pintle-kube": 72}
GZIP_LEVEL = {"pintle": 12, "pintle-kube": 6}  # of libdeflate, whose highest is 12


def archive_path(space: Workspace, product: str, architecture: Architecture) -> Path:
    return space.output / f"{product}-{version()}-linux-{architecture.name}.tar.gz"


def sources_path(space: Workspace, product: str) -> Path:
    return space.output / f"{product}-{version()}-sources.tar"


def tree_path(product: str, architecture: Architecture) -> Path:
    return ROOT / f"build/archives/{product}-{architecture.name}"


def add_own_programs(space: Workspace, root: Sysroot, names: list[str], tree: Path) -> None:
    built = programs.build(space, root, names)
    shutil.rmtree(tree, ignore_errors=True)
    runner = [] if root.architecture == AMD64 else [f"qemu-{root.architecture.machine}"]
    runner += [f"{root.root}/lib64/{root.architecture.loader}", "--library-path",
               f"{root.root}/lib64:{root.libraries}"]
    for name in names:
        copy(built / name, tree / "bin" / name)
        debug_files.strip(tree / "bin" / name, root.architecture)
        debug_file = space.output / f"{name}-{version()}-linux-{root.architecture.name}.debug"
        debug_files.extract(built / name, debug_file, root.architecture)
        run(sys.executable, ROOT / "tools/install/describe.py", built / name, version(),
            tree / "share", *runner)


def store(space: Workspace, architecture: Architecture) -> None:
    root, tree = sysroot.complete(space, architecture), tree_path("pintle", architecture)
    add_own_programs(space, root, list(STORE_PROGRAMS), tree)
    (tree / "lib/pintle/bin").mkdir(parents=True)
    for name, original in STORE_PROGRAMS.items():
        (tree / "lib/pintle/bin" / original).symlink_to(f"../../../bin/{name}")
    for name, target in {"service": "lib/systemd/system/pintle.service",
                         "sysusers": "lib/sysusers.d/pintle.conf",
                         "default": "share/doc/pintle/pintle.default"}.items():
        copy(ROOT / f"tools/systemd/pintle.{name}", tree / target)
    check_programs(tree)
    found = [components.of_library(space, each, root, root.root / "debian")
             for each in catalog.STORE]
    finish(space, "pintle", root, found, sysroot.download(space, architecture))


def download_kube(space: Workspace, architecture: Architecture) -> list[Pin]:
    """Gets all that kube() needs, and returns the versions of Debian's packages."""
    used, projects = sysroot.download(space, architecture), [go_programs.KUBECTL]
    used += debian.provide(space, catalog.packages(*catalog.NFT), architecture.name)
    if architecture in debian_runtime.ARCHITECTURES:
        used += debian.provide(space, catalog.packages(*catalog.RUNTIME), architecture.name)
    else:
        used += crun.download(space, architecture)
        projects += go_programs.RUNTIME
    for project in projects:
        go_programs.download(project, sysroot.prebuilt(space, architecture))
    return used


def kube(space: Workspace, architecture: Architecture) -> None:
    go_programs.check_kubectl_matches()
    root, tree = sysroot.complete(space, architecture), tree_path("pintle-kube", architecture)
    add_own_programs(space, root, ["pintle-kube"], tree)
    for name in "libisal.so.2", "libmnl.so.0":
        copy(root.libraries / name, tree / BUNDLE / "lib" / name)
    builds_runtime = architecture not in debian_runtime.ARCHITECTURES
    found = [components.of_library(space, each, root, root.root / "debian")
             for each in catalog.KUBE]
    folder = nft.build(space, root)
    copy(folder / "bundle", tree / BUNDLE)
    found += [components.of_library(space, each, root, folder / "debian") for each in catalog.NFT]
    for project in *(go_programs.RUNTIME if builds_runtime else ()), go_programs.KUBECTL:
        folder, modules = go_programs.build(space, project, root)
        copy(folder, tree / project.folder)
        found += modules
    check_programs(tree)
    if builds_runtime:
        found += crun.add(space, root, tree)
    else:
        found += debian_runtime.add(space, root, tree)
    finish(space, "pintle-kube", root, found, download_kube(space, architecture))


def check_programs(tree: Path) -> None:
    bundled = list(tree.glob(f"{BUNDLE}/lib/*"))
    paths = [*tree.glob("bin/*"), *tree.glob(f"{BUNDLE}/bin/*"), *tree.glob(f"{BUNDLE}/cni/*")]
    faults = [f"{path.relative_to(tree)} {fault}" for path in paths + bundled
              for fault in elf.faults(path, {library.name for library in bundled})]
    if faults:
        raise Failure("\n".join(faults))


def finish(space: Workspace, product: str, root: Sysroot, found: list[Component],
           used: list[Pin]) -> None:
    architecture = root.architecture
    tree, target = tree_path(product, architecture), archive_path(space, product, architecture)
    documents = tree / "share/doc" / product
    copy(ROOT / "docs/install.md", documents / "install.md")
    (documents / "components.tsv").write_text(components.table(found), "utf-8")
    (documents / "licenses.txt").write_text(
        components.licences(found, sources_path(space, product).name), "utf-8")
    entries = map(bom.entry, components.merged([*found, components.of_libgcc(root)]))
    (documents / bom.FILE).write_text(bom.document(
        f"{product}-linux-{architecture.name}", version(), components.RELEASE, entries))
    name = target.name.removesuffix(".tar.gz")
    plain, packed = tree.with_suffix(".tar"), tree.with_suffix(".tar.gz")
    with tarfile.open(plain, "w", format=tarfile.GNU_FORMAT) as archive:
        archive.add(tree, name, filter=normalized)
    run("libdeflate-gzip", "-f", f"-{GZIP_LEVEL[product]}", plain)
    megabytes = packed.stat().st_size / 1e6
    if megabytes >= MEGABYTES_MAX[product]:
        raise Failure(f"{packed} has {megabytes:.1f} MB, and the limit is {MEGABYTES_MAX[product]}")
    shutil.move(packed, target)
    copy(documents / "components.tsv", space.output / f"{name}.components.tsv")
    copy(documents / bom.FILE, space.output / f"{name}.cdx.json")
    pins.write(space.output / f"{name}.pins.tsv", "What the build took from Debian", used)
    print(f"{target}: {megabytes:.1f} MB")


def normalized(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """An entry says nothing of who has built it, or when."""
    day_and_time = "".join(version().split(".")[2:4])
    entry.mtime = calendar.timegm(time.strptime(day_and_time, "%Y%m%d%H%M%S"))
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    entry.mode = 0o755 if entry.mode & 0o100 else 0o644
    return entry
