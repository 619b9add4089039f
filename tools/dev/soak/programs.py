"""The programs of tools/release, in a folder that the tests take for a build."""
import hashlib
import io
import re
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import NamedTuple

from dev.soak.plan import KUBE, NODE, STORE

ARCHIVES = {STORE: [STORE, "pintlectl", "pintleutl"], KUBE: [KUBE]}
NAMES = [*ARCHIVES[STORE], KUBE, NODE]
# What the tests and benchmarks need beside the programs. `bin` also has their load tools.
SHARED = "tests", "oracle", "generated", "install"
# A change to one of these needs no new programs. The C files in bench itself are pintle-bench.
NOT_IN_PROGRAMS = (r"(docs|tests|\.ci|\.github|tools/dev/(soak|runs))/|bench/(?![^/]*\.[ch]$)"
                   r"|tools/(soak|fuzz|test)$|.*\.md$")


class Refusal(Exception):
    """Ends the run with a message for the user."""


class Release(NamedTuple):
    commit: str
    checksum: str  # of all programs; each contains its commit


def git(root: Path, *words: str) -> str:
    done = subprocess.run(["git", *words], cwd=root, capture_output=True, text=True)
    if done.returncode:
        raise Refusal(f"this needs a clone with its history: {done.stderr.strip()}")
    return done.stdout.strip()


def clean_commit(root: Path) -> str:
    """The pages of results may have changes, because the gate writes one of them."""
    if changes := git(root, "status", "--porcelain", "--untracked-files=normal", ":!bench/results"):
        raise Refusal(f"the tree has changes that are not committed:\n{changes}")
    return git(root, "rev-parse", "HEAD")


def sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def released_files(dist: Path) -> list[Path]:
    """Those that SHA256SUMS lists. They all have one version."""
    if not (dist / "SHA256SUMS").exists():
        raise Refusal(f"{dist} has no release: run tools/release")
    rows = [line.split() for line in (dist / "SHA256SUMS").read_text().splitlines()]
    for digest, name in rows:
        if not (dist / name).exists() or sha256(dist / name) != digest:
            raise Refusal(f"{dist / name} is not what tools/release has made")
    return [dist / name for _, name in rows]


def extract(archive: tarfile.TarFile, names: list[str], folder: Path) -> None:
    for member in archive:
        name = Path(member.name).name
        if member.isfile() and name in names and member.name.endswith(f"/bin/{name}"):
            content = archive.extractfile(member)
            assert content
            (folder / name).write_bytes(content.read())
            (folder / name).chmod(0o755)


def unpack(dist: Path, folder: Path) -> None:
    """Leaves out the Kubernetes archive's bundle, with which `up` would install itself."""
    for path in released_files(dist):
        if found := re.fullmatch(r"(pintle|pintle-kube)-\d.*-linux-amd64\.tar\.gz", path.name):
            with tarfile.open(path) as archive:
                extract(archive, ARCHIVES[found[1]], folder)
        elif path.name.endswith("_amd64.deb"):  # no archive has pintle-node
            content = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", path])
            with tarfile.open(fileobj=io.BytesIO(content)) as archive:
                extract(archive, [NODE], folder)
    if missing := [name for name in NAMES if not (folder / name).exists()]:
        raise Refusal(f"{dist} lacks {', '.join(missing)}: run tools/release")


def commit_of(root: Path, store: Path) -> str:
    """The programs' commit. It must have the same sources as the tree."""
    said = subprocess.check_output([store, "--version"], text=True)
    described = re.search(r"Git SHA: (\S+)", said)
    if not described:
        raise Refusal(f"{store} does not tell its commit")
    dirty = f"{described[1].removesuffix('-dirty')}-dirty".encode()  # with the same version
    if any(dirty in path.read_bytes() for path in store.parent.iterdir()):
        raise Refusal("the release was not made from a clean tree: run tools/release")
    commit = git(root, "rev-parse", f"{described[1]}^{{commit}}")
    for path in git(root, "diff", "--name-only", "--no-renames", commit, "HEAD").splitlines():
        if not re.match(NOT_IN_PROGRAMS, path):
            raise Refusal(f"{path} has changed since the release was made: run tools/release")
    return commit


def install(root: Path, folder: Path) -> Release:
    """Fills `folder` from build/dist, and refuses files that are not of this tree's product."""
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "bin").mkdir(parents=True)
    unpack(root / "build/dist", folder / "bin")
    (folder / "dist").symlink_to(root / "build/dist")  # for tests that need the packages
    checksums = " ".join(sha256(folder / "bin" / name) for name in NAMES)
    return Release(commit_of(root, folder / "bin" / STORE),
                   hashlib.sha256(checksums.encode()).hexdigest())


def add_test_tools(build: Path, folder: Path) -> None:
    for name in SHARED:
        (build / name).mkdir(parents=True, exist_ok=True)
        (folder / name).symlink_to(build / name)
    for path in build.glob("bin/*"):
        if path.name not in NAMES:
            shutil.copy(path, folder / "bin")
