"""Third-party programs for the tests of add-ons, and images that hold them.

Each function returns a path below build/upstream/addons, and does its work only once, also with
parallel callers. Call them at the top of a test file: the tests themselves have no network.
"""
import fcntl
import hashlib
import importlib.util
import os
import pathlib
import re
import shutil
import subprocess
import sys

from rigs.harness import HERE, ROOT, SKIPPED

sys.path.append(f"{ROOT}/tools")
from dev.follow import go_module  # noqa: E402

CACHE = os.path.realpath(os.environ.get("PINTLE_UPSTREAM", f"{ROOT}/build/upstream")) + "/addons"
PYTHON = "/usr/bin/python3"
CONTROLLER_RUNTIME = "sigs.k8s.io/controller-runtime@v0.25.3"


def skip(tool):
    print(f"skipped: {tool} is not installed; see tests/kube/addons/README.md")
    sys.exit(SKIPPED)


def run(folder, *command, **variables):
    """Skips the test program if the tool is not installed. Any other failure is an error."""
    if not shutil.which(command[0]):
        skip(command[0])
    subprocess.run(["nice", *command], cwd=folder, env=os.environ | variables, check=True,
                   stdout=sys.stderr)


def cached(name, inputs, fill):
    """A folder that fill(folder) has completed. Other `inputs` give another folder."""
    name = re.sub(r"[^\w.]+", "-", name)
    folder = f"{CACHE}/{name}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:10]}"
    os.makedirs(CACHE, exist_ok=True)
    with open(f"{folder}.lock", "a", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (os.path.exists(f"{folder}.done") and os.path.exists(folder)):
            pathlib.Path(f"{folder}.done").unlink(missing_ok=True)
            shutil.rmtree(folder, ignore_errors=True)
            os.mkdir(folder)
            fill(folder)
            pathlib.Path(f"{folder}.done").touch()
    return folder


def conda(*packages):
    """An environment with packages of conda-forge, such as "traefik=3.7.1". See its `bin`."""
    return cached(packages[0], ("conda", packages), lambda folder: run(
        folder, "micromamba", "create", "-y", "-q", "-p", f"{folder}/env", "-c", "conda-forge",
        *packages)) + "/env"


def debian(*packages):
    """The files of Debian's packages, without their dependencies. Nothing is installed."""
    def unpack(folder):
        run(folder, "apt-get", "-qq", "download", *packages)
        for archive in pathlib.Path(folder).glob("*.deb"):
            run(folder, "dpkg", "-x", archive, "root")
            archive.unlink()

    return cached(packages[0], ("debian", packages), unpack) + "/root"


def pip(*requirements):
    """A folder for PYTHONPATH, for Debian's Python. Scripts are in its `bin`."""
    def install(folder):
        if not importlib.util.find_spec("pip"):
            skip("python3-pip")
        run(folder, PYTHON, "-m", "pip", "install", "-q", "--target", folder, *requirements)

    return cached(requirements[0], ("pip", requirements, sys.version_info[:2]), install)


def maven(*artifacts):
    """A folder with the jars of GROUP:ARTIFACT:VERSION and of all that those need at run time."""
    def copy(folder):
        form = "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>"
        needs = "".join(f"<dependency>{form.format(*artifact.split(':'))}</dependency>"
                        for artifact in artifacts)
        pathlib.Path(folder, "pom.xml").write_text(
            f"<project><modelVersion>4.0.0</modelVersion>{form.format('test', 'test', 1)}"
            f"<dependencies>{needs}</dependencies></project>", "utf-8")
        run(folder, "mvn", "-B", "-q", "dependency:copy-dependencies", "-DincludeScope=runtime",
            f"-DoutputDirectory={folder}/jars")

    return cached(artifacts[0], ("maven", artifacts), copy) + "/jars"


def go(module, package=".", name=None, ldflags=""):
    """A static program, built with the go.mod and go.sum in the folder `module` beside this file.

    The compiler's flags are those of tools/e2e_programs.py, so both share Go's build cache.
    """
    source, name = pathlib.Path(HERE, "addons", module), name or os.path.basename(package)
    name = source.name if name == "." else name
    texts = [path.read_bytes() for path in sorted([*source.glob("go.*"), *source.rglob("*.go")])]
    return cached(name, ("go", package, ldflags, texts), lambda folder: run(
        source, "go", "build", "-mod=readonly", f"-ldflags=-s -w {ldflags}", "-o",
        f"{folder}/{name}", package, CGO_ENABLED="0")) + f"/{name}"


def go_with_kubernetes(package, *modules):
    """A program on the libraries of the served release, and on `modules` such as PATH@VERSION.

    `package` is an import path, or a folder beside this file that has no go.mod.
    """
    name = os.path.basename(package)
    sources = sorted(pathlib.Path(HERE, "addons", package).glob("*.go"))

    def build(folder):
        if not shutil.which("go"):
            skip("go")
        go_module.create(folder, go_module.RELEASE)
        for source in sources:
            shutil.copy(source, folder)
        for module in modules:
            go_module.run_go(folder, "mod", "edit", f"-require={module}")
        go_module.run_go(folder, "build", "-mod=mod", go_module.stamp(go_module.RELEASE), "-o",
                         name, "." if sources else package)

    inputs = package, modules, go_module.RELEASE, [path.read_bytes() for path in sources]
    return f"{cached(name, inputs, build)}/{name}"


def libraries(paths):
    """What those files load. ldd names no loader for a program that needs nothing else."""
    programs, found = [], set()
    for path in filter(os.path.isfile, paths):
        with open(path, "rb") as file:
            start = file.read(4096)
        if start.startswith(b"\x7fELF"):
            programs.append(path)
            found.update(re.findall(r"/lib\w*/ld-linux[\w.-]+", start.decode("latin-1")))
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout
    if missing := sorted(set(re.findall(r"(\S+) => not found", listed))
                         - {os.path.basename(path) for path in paths}):
        sys.exit(f"an image needs {' '.join(missing)}, which this machine lacks: "
                 "run tools/setup addons")
    return found | set(re.findall(r"(/\S+) \(0x", listed))


def image(name, files, entrypoint="", texts=None):
    """An image of the rig's busybox and more, as a value for `images` of a host.

    `files` maps paths in the image to files or folders, whose shared libraries are added.
    `texts` maps paths to the text of executable files. `name` may end in :USER.
    The hosts pull it from any registry and path that ends in `name`, with a tag such as v1.2.3.
    """
    def fill(root):
        def put(source, target):
            os.makedirs(os.path.dirname(root + target), exist_ok=True)
            if os.path.isdir(source):
                shutil.copytree(source, root + target, dirs_exist_ok=True,
                                ignore=shutil.ignore_patterns("*.a"), ignore_dangling_symlinks=True)
            else:
                shutil.copy2(source, root + target)

        paths = []
        for target, source in files.items():
            put(source, target)
            paths += [source, *pathlib.Path(source).rglob("*")]
        for library in libraries(paths):
            if library.startswith(("/lib", "/usr/lib/")):
                put(library, library)
            elif not any(library.startswith(f"{source}/") for source in files.values()):
                put(library, f"/usr/lib/{os.path.basename(library)}")
        for target, text in (texts or {}).items():
            os.makedirs(os.path.dirname(root + target), exist_ok=True)
            pathlib.Path(root + target).write_text(text, "utf-8")
            os.chmod(root + target, 0o755)

    ages = [os.stat(source).st_mtime_ns for source in files.values()]
    return f"{name}={cached(f'image-{name}', (files, texts, ages), fill)} {entrypoint}"
