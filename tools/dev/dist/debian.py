"""Downloads the pinned packages of Debian 12 with apt, which keeps its state in the cache."""
import csv
import functools
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from dataclasses import astuple, dataclass
from pathlib import Path

from dev.dist import catalog
from dev.dist.workspace import ARCHITECTURES, HERE, Architecture, Failure, Workspace, run, sha256

PINS = HERE / "pins.tsv"
RELEASE = "bookworm"
NEWER_SOURCES = {"crun": "trixie"}
SUITES = {"Debian": "", "Debian-Security": "-security"}  # the ends of their names
SOURCE = "source"  # in place of an architecture
UPSTREAM_ONLY = ("wslay",)  # compiled from upstream's tar file, without Debian's packaging


@dataclass(frozen=True, order=True)
class Pin:
    package: str
    architecture: str
    version: str
    source_version: str
    sha256: str  # of the .deb; of a source's .dsc, which has those of its other files


@functools.cache
def pins() -> dict[tuple[str, str], Pin]:
    with PINS.open(encoding="utf-8") as file:
        rows = csv.reader((line for line in file if not line.startswith("#")), delimiter="\t")
        return {(row[0], row[1]): Pin(*row) for row in rows}


def pin_of(package: str, architecture: str) -> Pin:
    if (package, architecture) not in pins():
        raise Failure(f"{PINS.name} lacks {package} for {architecture}: run `tools/release pin`")
    return pins()[package, architecture]


@functools.cache
def apt_options(space: Workspace, release: str) -> list[str]:
    """Updates the lists, from the mirrors that this machine uses."""
    targets = run("apt-get", "indextargets", "--format", "$(LABEL) $(REPO_URI)")
    mirrors = dict(line.partition(" ")[::2] for line in targets.splitlines())
    if not mirrors.keys() >= SUITES.keys():
        raise Failure("apt knows no mirror of Debian with security updates: run apt-get update")
    state = space.cache / f"apt-{release}"
    for folder in "lists/partial", "archives/partial":
        (state / folder).mkdir(parents=True, exist_ok=True)
    (state / "status").touch()
    kinds = ("deb", "deb-src") if release == RELEASE else ("deb-src",)
    (state / "sources.list").write_text("".join(
        f"{kind} {mirrors[label]} {release}{suite} main\n"
        for label, suite in SUITES.items() for kind in kinds))
    settings = {
        "Dir::Etc::SourceList": state / "sources.list", "Dir::Etc::SourceParts": "-",
        "Dir::State": state, "Dir::State::status": state / "status",
        "Dir::Cache": state, "Dir::Cache::pkgcache": "pkgcache.bin",
        "APT::Architectures": ",".join(architecture.name for architecture in ARCHITECTURES),
    }
    options = [f"-o{name}={value}" for name, value in settings.items()]
    run("apt-get", *options, "update")
    return options


def download(space: Workspace, pin: Pin) -> Path:
    """The .deb or .dsc. A source's other files are beside it."""
    target = space.cache / "downloads" / pin.sha256
    pattern = "*.dsc" if pin.architecture == SOURCE else "*.deb"
    if not target.is_dir():
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
            folder = Path(scratch, "files")
            folder.mkdir()
            ask_apt(space, pin, folder)
            verify(next(folder.glob(pattern)), pin)
            folder.rename(target)
    file = next(target.glob(pattern))
    verify(file, pin)
    return file


def ask_apt(space: Workspace, pin: Pin, folder: Path) -> None:
    commands = [["download", f"{pin.package}:{pin.architecture}={pin.version}"]]
    if pin.architecture == SOURCE:
        parts = [["--dsc-only"], ["--tar-only"]] if pin.package in UPSTREAM_ONLY else [[]]
        commands = [["source", "--only-source", "--download-only", *part,
                     f"{pin.package}={pin.version}"] for part in parts]
    options = apt_options(space, NEWER_SOURCES.get(pin.package, RELEASE))
    try:
        for command in commands:
            run("apt-get", *options, *command, cwd=folder)
    except Failure as failure:
        raise Failure(f"{failure}\nIf Debian has replaced {pin.package} {pin.version}, "
                      "`tools/release pin` takes the new version.") from None


def verify(file: Path, pin: Pin) -> None:
    expected = {file.name: pin.sha256}
    if pin.architecture == SOURCE:
        listed = re.findall(r"^ ([0-9a-f]{64}) \d+ (\S+)$", file.read_text("utf-8"), re.M)
        expected |= {name: digest for digest, name in listed}
    for other in file.parent.iterdir():
        if sha256(other) != expected.get(other.name):
            raise Failure(f"{other} does not have the checksum that {PINS.name} pins")


def unpack(space: Workspace, names: Iterable[str], architecture: Architecture, root: Path) -> None:
    for name in names:
        run("dpkg-deb", "-x", download(space, pin_of(name, architecture.name)), root)


def unpack_source(space: Workspace, name: str, folder: Path, skip: Iterable[str] = ()) -> None:
    """With Debian's patches, except those in `skip`."""
    description = download(space, pin_of(name, SOURCE))
    if name in UPSTREAM_ONLY:
        folder.mkdir()
        run("tar", "-xf", *description.parent.glob("*.orig.tar.gz"), "--strip-components=1",
            "-C", folder)
        return
    run("dpkg-source", "--no-check", "--no-copy", "--skip-patches", "-x", description, folder)
    patches = folder / "debian/patches"
    if not patches.is_dir():
        return
    for patch in re.findall(r"^[^#\s]+", (patches / "series").read_text("utf-8"), re.M):
        if patch not in skip:
            run("patch", "-p1", "--fuzz=0", "-i", patches / patch, cwd=folder)
    shutil.rmtree(patches)


def paragraphs(text: str) -> list[dict[str, str]]:
    return [dict(re.findall(r"^(\S+): ?(.*(?:\n .*)*)", paragraph, re.M))
            for paragraph in text.strip().split("\n\n")]


def write_pins(space: Workspace) -> None:
    """Pins the versions that Debian 12 has today."""
    options = apt_options(space, RELEASE)
    found = set()
    for architecture in ARCHITECTURES:
        names = [f"{name}:{architecture.name}"
                 for name in (*catalog.packages(*catalog.ALL), *catalog.HEADERS, catalog.SYSTEMD)]
        for fields in paragraphs(run("apt-cache", *options, "show", "--no-all-versions", *names)):
            differing = re.search(r"\((.*)\)", fields.get("Source", ""))
            found.add(Pin(fields["Package"], architecture.name, fields["Version"],
                          differing[1] if differing else fields["Version"], fields["SHA256"]))
    built_from = {pin.package: pin.source_version for pin in found}
    for library in catalog.ALL:
        if library.is_copyleft or not library.packages:
            wanted = [built_from[name] for name in library.packages.split()]
            found.add(source_pin(space, library.source, wanted))
    rows = ["\t".join(astuple(pin)) for pin in sorted(found)]
    head = "# Written by `tools/release pin`: package, architecture, version, source's, SHA-256"
    PINS.write_text("\n".join([head, *rows, ""]))
    pins.cache_clear()


def compare_versions(one: str, other: str) -> int:
    return 1 if subprocess.call(["dpkg", "--compare-versions", one, "gt", other]) == 0 else -1


def source_pin(space: Workspace, name: str, versions: list[str]) -> Pin:
    """The source of the first of these versions, or else the newest."""
    options = apt_options(space, NEWER_SOURCES.get(name, RELEASE))
    listing = run("apt-cache", *options, "showsrc", "--only-source", name)
    offers = {fields["Version"]: fields["Checksums-Sha256"] for fields in paragraphs(listing)}
    version = versions[0] if versions else max(offers, key=functools.cmp_to_key(compare_versions))
    digest = re.findall(r"(\w+) \d+ \S+\.dsc", offers[version])[0]
    return Pin(name, SOURCE, version, version, digest)
