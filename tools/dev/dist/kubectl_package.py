"""The Debian package pintle-kubectl. It is apart from the others, whose build needs no Go."""
import tempfile
from pathlib import Path

from dev.dist import components, go_programs, sysroot
from dev.dist.go_programs import KUBECTL
from dev.dist.version import version
from dev.dist.workspace import ROOT, Architecture, Workspace, copy, run

NAME = "pintle-kubectl"
CONTROL = """\
Package: {name}
Version: {version}
Architecture: {architecture}
Maintainer: Pintle maintainers
Section: admin
Priority: optional
Installed-Size: {kilobytes}
Description: kubectl {release}, of the Kubernetes release that pintle-kube serves
 The unchanged client. It becomes /usr/bin/kubectl unless the host has one there.
"""


def download(space: Workspace, architecture: Architecture) -> None:
    go_programs.download(KUBECTL, sysroot.prebuilt(space, architecture))


def pack(space: Workspace, architecture: Architecture) -> None:
    go_programs.check_kubectl_matches()
    built, modules = go_programs.build(space, KUBECTL, sysroot.prebuilt(space, architecture))
    target = space.output / f"{NAME}_{version()}_{architecture.name}.deb"
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch, "root")
        copy(built / "kubectl", root / "usr/lib" / NAME / "kubectl")
        copy(ROOT / "tools/install/debian/kubectl", root / "DEBIAN")
        (root / "DEBIAN/control").write_text(CONTROL.format(
            name=NAME, version=version(), architecture=architecture.name,
            kilobytes=(built / "kubectl").stat().st_size // 1024,
            release=go_programs.version_of(KUBECTL)))
        documents = root / "usr/share/doc" / NAME
        documents.mkdir(parents=True)
        (documents / "copyright").write_text(components.texts(modules), "utf-8")
        run("chmod", "-R", "u=rwX,go=rX,a-s", root)
        run("dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", root, target)
    print(target)
