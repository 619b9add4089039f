"""Chooses the version of each Debian package: the one in pins.tsv, or its successor."""
import functools
import subprocess
from collections.abc import Iterable
from dataclasses import astuple
from pathlib import Path

from dev.dist import catalog, mirror
from dev.dist.mirror import SOURCE, Pin
from dev.dist.workspace import ARCHITECTURES, HERE, Failure, Workspace

TABLE = HERE / "pins.tsv"


def read(path: Path) -> list[Pin]:
    return [Pin(*line.split("\t")) for line in path.read_text("utf-8").splitlines()
            if not line.startswith("#")]


def write(path: Path, title: str, pins: Iterable[Pin]) -> None:
    head = f"# {title}: package, architecture, version, source's, SHA-256"
    rows = ["\t".join(astuple(pin)) for pin in sorted(set(pins))]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("\n".join([head, *rows, ""]), "utf-8")


def pinned(package: str, architecture: str) -> Pin:
    for pin in read(TABLE):
        if (pin.package, pin.architecture) == (package, architecture):
            return pin
    raise Failure(f"{TABLE.name} lacks {package} for {architecture}: run `tools/release pin`")


def download_folder(space: Workspace, pin: Pin) -> Path:
    return space.cache / "downloads" / pin.sha256


def newer(one: Pin, other: Pin) -> Pin:
    command = ["dpkg", "--compare-versions", other.version, "gt", one.version]
    return other if subprocess.call(command) == 0 else one


def choose(pin: Pin, offers: list[Pin], is_exact: bool) -> Pin:
    """While the pinned version is on offer, it must have the pinned checksum."""
    if any(offer.version == pin.version for offer in offers):
        return pin
    newest = functools.reduce(newer, offers)
    if newer(pin, newest) == pin:
        raise Failure(f"the mirror has only {pin.package} {newest.version}, which is older than "
                      f"the pinned {pin.version}: use a mirror that is up to date")
    if is_exact:
        raise Failure(f"Debian has replaced {pin.package} {pin.version} with {newest.version}: "
                      "run `tools/release pin`, or leave out --exact-pins")
    return newest


@functools.cache
def used(space: Workspace, package: str, architecture: str) -> Pin:
    """A version that has been downloaded stays in use. A later run therefore needs no network, and
    packs the sources of the same version."""
    pin = pinned(package, architecture)
    record = space.cache / "successors" / f"{pin.sha256}.tsv"
    earlier = read(record) if record.exists() and not space.needs_exact_pins else []
    if cached := [each for each in (pin, *earlier) if download_folder(space, each).is_dir()]:
        choice = cached[0]
    else:
        choice = choose(pin, mirror.offers(space, package, architecture), space.needs_exact_pins)
    if choice != pin:
        write(record, f"The successor of {pin.version}", [choice])
        print(f"using {package} {choice.version} for {architecture}, because Debian no longer has "
              f"{pin.version}", flush=True)
    return choice


def offered_source(space: Workspace, name: str, version: str) -> Pin:
    for offer in mirror.offers(space, name, SOURCE):
        if offer.version == version:
            return offer
    raise Failure(f"Debian no longer has the source of {name} {version}")


def used_sources(space: Workspace, library: catalog.Library) -> set[Pin]:
    """The sources must be those of the binary packages in use, so they have no successors."""
    if not library.packages:
        return {used(space, library.source, SOURCE)}
    pin = pinned(library.source, SOURCE)
    versions = {used(space, name, architecture.name).source_version
                for name in catalog.packages(library) for architecture in ARCHITECTURES}
    return {pin if version == pin.version else offered_source(space, library.source, version)
            for version in versions}


def update(space: Workspace) -> None:
    """Pins the versions that Debian has today."""
    def newest(package: str, architecture: str) -> Pin:
        return functools.reduce(newer, mirror.offers(space, package, architecture))

    found = [newest(name, architecture.name) for architecture in ARCHITECTURES
             for name in (*catalog.packages(*catalog.ALL), *catalog.HEADERS, catalog.SYSTEMD)]
    built_from = {pin.package: pin.source_version for pin in found}
    for library in set(catalog.ALL):
        if not library.packages:
            found.append(newest(library.source, SOURCE))
        elif library.is_copyleft:
            version = built_from[library.packages.split()[0]]
            found.append(offered_source(space, library.source, version))
    write(TABLE, "Written by `tools/release pin`", found)
    used.cache_clear()
