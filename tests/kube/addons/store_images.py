"""The release's two images, made from the programs under test, as archives for a host to import."""
import os
import pathlib
import shutil
import sys

import programs
from rigs.harness import BINARY_DIR, ROOT

sys.path.append(f"{ROOT}/tools")
from dev.dist import images, workspace  # noqa: E402

RELEASE = "0.0.20000101.000000"
ETCD_IMAGE = f"localhost/pintle-etcd:{images.etcd_tag()}"


def packages(folder):
    """The gate has its packages already, and no build to make them from."""
    if (dist := pathlib.Path(BINARY_DIR, "dist")).exists():
        return [path for name in images.PACKAGES for path in dist.glob(f"{name}_*_amd64.deb")]
    workspace.run("cpack", "--config", f"{BINARY_DIR}/CPackConfig.cmake", "-B", "packages",
                  "-D", "CPACK_COMPONENTS_ALL=server;client", cwd=folder)
    return list(folder.glob("packages/*.deb"))


def build(folder):
    for tool in "buildah", "mmdebstrap":
        if not shutil.which(tool):
            programs.skip(tool)
    folder = pathlib.Path(folder)
    space = workspace.Workspace(pathlib.Path(programs.CACHE), folder, 1)
    images.build(space, packages(folder), RELEASE, folder)


FOLDER = programs.cached("store-images", [workspace.sha256(pathlib.Path(path)) for path in (
    *(f"{BINARY_DIR}/bin/{name}" for name in ("pintle", "pintlectl", "pintleutl")),
    *(f"{ROOT}/{name}" for name in images.SOURCES))], build)


def give(host, name):
    os.makedirs(f"{host.disk}/images", exist_ok=True)
    shutil.copy(f"{FOLDER}/{name}.tar", f"{host.disk}/images")


def write_chart(path):
    images.write_chart(pathlib.Path(path), RELEASE)
    return path
