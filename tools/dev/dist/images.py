"""The two images of the Containerfile, from finished Debian packages, and the Helm chart."""
import datetime
import gzip
import io
import re
import shutil
import tarfile
import tempfile
from pathlib import Path

from dev.dist import bom
from dev.dist.archives import normalized
from dev.dist.image_bom import PACKAGES
from dev.dist.version import version
from dev.dist.workspace import HERE, ROOT, Failure, Workspace, copy, run

SOURCES = ("Containerfile", "tools/install/entrypoint", "tools/dev/__init__.py",
           *(str(path.relative_to(ROOT)) for path in sorted(HERE.glob("*.py"))))


def etcd_tag() -> str:
    """etcd's operator takes the version of a member from the tag of its image."""
    header = (ROOT / "api/etcd/server.h").read_text("utf-8")
    return "v" + str(re.findall(r'#define ETCD_VERSION +"(.*?)"', header)[0])


def debian_root(space: Workspace) -> Path:
    """It is made from this machine's mirrors, and anew each day for their security updates."""
    def make(folder: Path) -> None:
        sources = {line for label in ("Debian", "Debian-Security") for line in run(
            "apt-get", "indextargets", "--format", "deb $(REPO_URI) $(RELEASE) main",
            f"Label: {label}").splitlines()}
        run("unshare", "--mount", "mmdebstrap", "--variant=apt", "--include=passwd",
            "--dpkgopt=force-unsafe-io", '--aptopt=Acquire::Languages "none"',
            "bookworm", folder / "root", *sorted(sources))
        shutil.rmtree(folder / "root/usr/share/locale")
        for name in "hostname", "resolv.conf":  # copies of this machine's
            (folder / "root/etc" / name).write_text("")

    return space.step("image-base", [datetime.date.today()], make) / "root"


def build(space: Workspace, packages: list[Path], tag: str, folder: Path) -> None:
    """Writes pintle.tar and pintle-etcd.tar, as `docker save` would, and bom.FILE."""
    base = debian_root(space)
    with tempfile.TemporaryDirectory(dir=space.cache) as scratch:
        def buildah(*words: str | Path) -> str:
            return run("buildah", "--root", f"{scratch}/images", "--runroot", f"{scratch}/run",
                       "--storage-driver", "overlay", *words).strip()

        context = Path(scratch, "context")
        for name in SOURCES:
            copy(ROOT / name, context / name)
        for package in packages:
            copy(package, context / "build/packages" / package.name)
        copy(Path("/bin/true"), context / "tools/build-packages")  # the packages are built already
        container = buildah("from", "scratch")
        buildah("add", container, base, "/")
        buildah("commit", "--rm", container, "localhost/debian")
        for target, name, its_tag in ("etcd", "pintle-etcd", etcd_tag()), ("pintle", "pintle", tag):
            image = f"localhost/{name}:{its_tag}"
            buildah("build", "--isolation=chroot", "--pull-never", "--layers", f"--target={target}",
                    "--build-arg=BASE=localhost/debian", f"--tag={image}", context)
            buildah("push", image, f"docker-archive:{folder}/{name}.tar:{image}")
        root = Path(buildah("mount", container := buildah("from", "--pull-never", image)))
        copy(root / "usr/share/doc/pintle" / bom.FILE, folder / bom.FILE)
        buildah("rm", container)


def pack_images(space: Workspace) -> None:
    packages = [path for name in PACKAGES for path in space.output.glob(f"{name}_*_amd64.deb")]
    if len(packages) != len(PACKAGES):
        raise Failure("the images need the Debian packages: run tools/release deb images")
    inputs = [*packages, *(ROOT / name for name in SOURCES), debian_root(space).parent]
    made = space.step("images", inputs, lambda folder: build(space, packages, version(), folder))
    copy(made / bom.FILE, space.output / f"pintle-image-{version()}-amd64.cdx.json")
    for archive in sorted(made.glob("*.tar")):
        target = space.output / f"{archive.stem}-image-{version()}-amd64.tar.gz"
        with archive.open("rb") as plain, gzip.GzipFile(target, "wb", 6, mtime=0) as packed:
            shutil.copyfileobj(plain, packed)
        print(target)


def write_chart(target: Path, release: str) -> None:
    """A chart's version has three numbers, so the day and the time become one."""
    major, minor, day, time = release.split(".")[:4]
    with tempfile.TemporaryDirectory() as scratch:
        copy(ROOT / "tools/chart", Path(scratch))
        Path(scratch, "README.md").unlink()  # Helm would show these design notes as the guide
        head = Path(scratch, "Chart.yaml")
        text = re.sub(r"(?m)^(version|appVersion):.*\n", "", head.read_text("utf-8"))
        head.write_text(f'{text}version: {major}.{minor}.{day}{time}\nappVersion: "{release}"\n')
        with tarfile.open(fileobj=(plain := io.BytesIO()), mode="w") as archive:
            archive.add(scratch, "pintle", filter=normalized)
    target.write_bytes(gzip.compress(plain.getvalue(), mtime=0))


def pack_chart(space: Workspace) -> None:
    target = space.output / f"pintle-chart-{version()}-all.tgz"
    write_chart(target, version())
    print(target)
