"""Link-time and profile-guided optimization (docs/internals/releases.md, "Optimized builds").

Programs with counters are built in build/training, and run under bench/train. Their profile serves
every optimized build, also one for another processor: gcc ignores it for a function whose control
flow differs there.
"""
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from dev.dist.workspace import AMD64, HERE, ROOT, Architecture, Failure, Workspace, fingerprint, run

TRAINING = ROOT / "build/training"
NATIVE = ROOT / "build/optimized"
# Each server, and the tool that loads it.
LOAD_TOOLS = {"pintle": "pintle-bench", "pintle-kube": "pintle-bench-kube"}
# Both builds need these, or their functions would differ. The linker sees through calls, and so
# would exploit aliasing rules where no test build does.
COMMON_FLAGS = "-O2 -g1 -fno-omit-frame-pointer -fno-strict-aliasing"
# Code that the training has not run is optimized as usual, and not for size. Threads lose counts.
USE_FLAGS = ("-flto=auto -fprofile-use -fprofile-partial-training -fprofile-correction "
             "--param=hot-bb-count-ws-permille=999 -Wno-missing-profile -Wno-coverage-mismatch "
             "-fno-plt")
# The build clears local arrays, for which `rep stos` is slower than memset.
AMD64_FLAGS = "-mstringop-strategy=libcall"
# ccache rewrites the names of the sources, by which gcc finds a static function's counts.
NO_CCACHE = "-DCMAKE_C_COMPILER_LAUNCHER="


def flags(architecture: Architecture) -> str:
    return f"{COMMON_FLAGS} {USE_FLAGS} {AMD64_FLAGS if architecture == AMD64 else ''}"


def archiver_options(architecture: Architecture) -> list[str]:
    return [f"-DCMAKE_{name.upper()}={shutil.which(architecture.tool(f'gcc-{name}'))}"
            for name in ("ar", "ranlib")]


def configure(folder: Path, options: Sequence[str], inputs: Sequence[Path],
              env: Mapping[str, str] | None = None) -> bool:
    """Starts afresh if the options or one of the inputs, which ninja cannot see, have changed."""
    stamp, wanted = folder / "inputs", fingerprint([*inputs, *options])
    if stamp.exists() and stamp.read_text() == wanted:
        return False
    shutil.rmtree(folder, ignore_errors=True)
    run("cmake", "-S", ROOT, "-B", folder, *options, env=env)
    stamp.write_text(wanted)
    return True


def configure_with(counts: Path, folder: Path, options: Sequence[str], inputs: Sequence[Path],
                   env: Mapping[str, str] | None = None) -> None:
    """gcc looks for the counts of each object file beside it."""
    if configure(folder, [*options, NO_CCACHE], [counts, *inputs], env):
        shutil.copytree(counts, folder, dirs_exist_ok=True)


def native_options(c_flags: str) -> list[str]:
    return ["-GNinja", "-DCMAKE_BUILD_TYPE=None", "-DPINTLE_TESTS=OFF",
            f"-DCMAKE_C_COMPILER={AMD64.tool('gcc')}", f"-DCMAKE_C_FLAGS={c_flags}"]


def build_for_training(space: Workspace, servers: Sequence[str]) -> None:
    source, dump = HERE / "dump_counters.c", TRAINING / "dump_counters.o"
    options = [*native_options(f"{COMMON_FLAGS} -fprofile-generate"), NO_CCACHE,
               f"-DCMAKE_C_STANDARD_LIBRARIES={dump} -Wl,--wrap=_exit,--wrap=raise,-u,__gcov_dump"]
    configure(TRAINING, options, [source])
    if not dump.exists():
        run(AMD64.tool("gcc"), "-O2", "-fPIE", "-Wall", "-Werror", "-c", source, "-o", dump)
    print(f"compiling {', '.join(servers)} for training", flush=True)
    run("ninja", "-C", TRAINING, "--quiet", f"-j{space.jobs}", *servers,
        *(LOAD_TOOLS[server] for server in servers))


def profile(space: Workspace, programs: Sequence[str]) -> Path:
    """A folder with the counts of the servers among these programs."""
    servers = [name for name in LOAD_TOOLS if name in programs]
    if not servers:
        raise Failure(f"only {' and '.join(LOAD_TOOLS)} can be trained: name one of them")
    build_for_training(space, servers)
    script = ROOT / "bench/train"

    def make(folder: Path) -> None:
        run(sys.executable, script, TRAINING, "--counts", folder, "--servers", ",".join(servers))
        for server in servers:
            if not any(folder.glob(f"CMakeFiles/{server}.dir/**/*.gcda")):
                raise Failure(f"the training of {server} has left no counts")

    loads = ROOT / "bench/kube/training.py"
    inputs = [script, loads, *(TRAINING / "bin" / server for server in servers)]
    return space.step(f"profile/{'+'.join(servers)}", inputs, make)


def native(space: Workspace, programs: Sequence[str], prefixes: Sequence[Path] = ()) -> Path:
    """Builds the programs against the libraries in `prefixes`, or else this machine's. Returns the
    build folder."""
    options = [*native_options(flags(AMD64)), *archiver_options(AMD64),
               f"-DCMAKE_PREFIX_PATH={';'.join(map(str, prefixes))}"]
    configure_with(profile(space, programs), NATIVE, options, prefixes)
    print(f"compiling {', '.join(programs)} with their profile", flush=True)
    run("ninja", "-C", NATIVE, "--quiet", f"-j{space.jobs}", *programs)
    return NATIVE
