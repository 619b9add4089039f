"""What the archives' programs are compiled against: glibc 2.28 and static libraries."""
import json
import shlex
import shutil
from dataclasses import dataclass
from pathlib import Path

from dev.dist import catalog, debian, lmdb
from dev.dist.mirror import SOURCE, Pin
from dev.dist.workspace import LIBRARY_FLAGS, Architecture, Failure, Workspace, copy, run

GLIBC = "2.28"
# conda-forge's build of its sysroot, and the package's SHA-256.
GLIBC_PINS = {
    "amd64": ("h4ee821c_9", "c47299fe37aebb0fcf674b3be588e67e4afb86225be4b0d452c7eb75c086b851"),
    "arm64": ("h585391f_9", "1bd2db6b2e451247bab103e4a0128cf6c7595dd72cb26d70f7fadd9edd1d1bc3"),
}
# Debian's name of a static library, and the one that the build looks for.
RENAMED = {"libuv_a.a": "libuv.a", "libjemalloc_pic.a": "libjemalloc.a"}
# The certificate authorities are set by glue.c.
CURL_OPTIONS = """BUILD_SHARED_LIBS=OFF BUILD_CURL_EXE=OFF BUILD_TESTING=OFF HTTP_ONLY=ON
    CURL_USE_OPENSSL=ON ENABLE_THREADED_RESOLVER=ON ENABLE_IPV6=ON ENABLE_UNIX_SOCKETS=ON
    CURL_CA_BUNDLE=none CURL_CA_PATH=none CURL_ZLIB=OFF USE_LIBIDN2=OFF CURL_USE_LIBPSL=OFF
    CURL_USE_LIBSSH2=OFF CURL_DISABLE_ALTSVC=ON CURL_DISABLE_COOKIES=ON CURL_DISABLE_DOH=ON
    CURL_DISABLE_HSTS=ON CURL_DISABLE_NETRC=ON CURL_DISABLE_NTLM=ON ENABLE_MANUAL=OFF
    HAVE_POLL_FINE=1 HAVE_POLL_FINE_EXITCODE=0""".split()
CURL_OTHER_TLS = "90_gnutls.patch", "99_nss.patch"
COMPILED: dict[str, list[str]] = {"curl": CURL_OPTIONS, "wslay": []}
PACKAGES = [*catalog.packages(*catalog.STORE, *catalog.KUBE), *catalog.HEADERS]


def glibc(space: Workspace, architecture: Architecture) -> Path:
    """A root with glibc 2.28 alone."""
    name = f"sysroot_{architecture.conda}"
    build, digest = GLIBC_PINS[architecture.name]

    def make(folder: Path) -> None:
        prefix = folder / "conda"
        run("micromamba", "create", "--yes", "--no-deps", "--prefix", prefix, "--override-channels",
            "--channel", "conda-forge", f"{name}={GLIBC}={build}")
        record = json.loads((prefix / f"conda-meta/{name}-{GLIBC}-{build}.json").read_bytes())
        if record["sha256"] != digest:
            raise Failure(f"{name} does not have the checksum that sysroot.py pins")
        root = prefix / f"{architecture.machine}-conda-linux-gnu/sysroot"
        shutil.copytree(root, folder, symlinks=True, dirs_exist_ok=True)
        shutil.rmtree(prefix)

    return space.step(f"{architecture.name}/glibc", [build, digest], make)


@dataclass(frozen=True)
class Sysroot:
    architecture: Architecture
    root: Path
    compiled: tuple[Path, ...] = ()  # prefixes of the libraries that we compile

    @property
    def libraries(self) -> Path:
        return self.root / "usr/lib" / self.architecture.triplet

    @property
    def compiler(self) -> str:
        return self.architecture.tool("gcc")

    def flags(self) -> list[str]:
        """Debian's gcc would otherwise prefer the headers and start files of its own glibc."""
        headers = [run(self.compiler, "-print-file-name=include").strip(),
                   f"{self.root}/usr/include",
                   f"{self.root}/usr/include/{self.architecture.triplet}"]
        return [f"--sysroot={self.root}", "-nostdinc", *(f"-isystem{path}" for path in headers),
                *(f"-isystem{prefix}/include" for prefix in self.compiled),
                f"-B{self.root}/usr/lib64", f"-L{self.libraries}",
                f"-Wl,-rpath-link,{self.root}/lib64", "-static-libgcc"]

    def cmake_options(self, flags: str) -> list[str]:
        settings = {
            "SYSTEM_NAME": "Linux", "SYSTEM_PROCESSOR": self.architecture.machine,
            "BUILD_TYPE": "None", "C_COMPILER": self.compiler,
            "C_COMPILER_LAUNCHER": shutil.which("ccache") or "",
            "C_FLAGS": f"{shlex.join(self.flags())} {flags}",
            "FIND_ROOT_PATH": ";".join(map(str, (self.root, *self.compiled))),
            "FIND_ROOT_PATH_MODE_PROGRAM": "NEVER",
            **{f"FIND_ROOT_PATH_MODE_{kind}": "ONLY" for kind in ("LIBRARY", "INCLUDE", "PACKAGE")},
        }
        return ["-GNinja", *(f"-DCMAKE_{name}={value}" for name, value in settings.items())]

    def environment(self) -> dict[str, str]:
        folders = self.libraries, *(prefix / "lib" for prefix in self.compiled)
        return {"PKG_CONFIG_LIBDIR": ":".join(f"{folder}/pkgconfig" for folder in folders),
                "PKG_CONFIG_PATH": "", "CFLAGS": "", "LDFLAGS": ""}


def prebuilt(space: Workspace, architecture: Architecture) -> Sysroot:
    """glibc 2.28 with Debian's static libraries."""
    base = glibc(space, architecture)

    def make(root: Path) -> None:
        shutil.copytree(base, root, symlinks=True, dirs_exist_ok=True)
        debian.unpack(space, PACKAGES, architecture, root / "debian")
        libraries = Sysroot(architecture, root).libraries
        for path in (root / "debian").glob("**/*.so*"):
            if not path.name.startswith(("libisal.", "libmnl.")):  # Debian has no static ones
                path.unlink()
        for path in (root / "debian").glob("**/*.pc"):
            path.write_text(path.read_text().replace("=/usr", f"={root}/usr").replace(
                "=/lib", f"={root}/usr/lib"))
        for folder in "usr/include", f"usr/lib/{architecture.triplet}":
            copy(root / "debian" / folder, root / folder)
        for old, new in RENAMED.items():
            (libraries / old).replace(libraries / new)

    pins = debian.provide(space, PACKAGES, architecture.name)
    inputs = [base, RENAMED, str(space.cache), *pins]
    return Sysroot(architecture, space.step(f"{architecture.name}/sysroot", inputs, make))


def compile_library(space: Workspace, sysroot: Sysroot, name: str, options: list[str]) -> Path:
    """The prefix of a static library that is built from Debian's source package."""
    def make(prefix: Path) -> None:
        source, build = prefix / "source", prefix / "build"
        debian.unpack_source(space, name, source, skip=CURL_OTHER_TLS)
        flags = f"{LIBRARY_FLAGS} -pthread -ffile-prefix-map={source}={name}"
        run("cmake", "-S", source, "-B", build, *sysroot.cmake_options(flags),
            f"-DCMAKE_INSTALL_PREFIX={prefix}", "-DCMAKE_INSTALL_LIBDIR=lib",
            *(f"-D{option}" for option in options), env=sysroot.environment())
        run("cmake", "--build", build, "--target", "install", "-j", str(space.jobs))
        copy(source / "COPYING", prefix / "copyright")
        shutil.rmtree(source)
        shutil.rmtree(build)

    inputs = [sysroot.root, *debian.provide(space, [name], SOURCE), options, LIBRARY_FLAGS]
    return space.step(f"{sysroot.architecture.name}/{name}", inputs, make)


def download(space: Workspace, architecture: Architecture) -> list[Pin]:
    """Gets all that complete() needs, and returns the versions of Debian's packages."""
    glibc(space, architecture)
    return [*debian.provide(space, PACKAGES, architecture.name),
            *debian.provide(space, COMPILED, SOURCE), lmdb.download(space)]


def complete(space: Workspace, architecture: Architecture) -> Sysroot:
    base = prebuilt(space, architecture)
    compiled = [compile_library(space, base, name, options) for name, options in COMPILED.items()]
    compiler = base.compiler, *base.flags()
    compiled.append(lmdb.build(space, architecture.name, compiler, [base.root]))
    return Sysroot(architecture, base.root, tuple(compiled))
