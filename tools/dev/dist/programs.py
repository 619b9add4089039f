"""Compiles Pintle's programs against the sysroot, with their profile, into
build/portable-PROGRAM-ARCHITECTURE. Without a profile, they share build/portable-ARCHITECTURE."""
import re
import shlex
from collections.abc import Sequence
from pathlib import Path

from dev.dist import optimized
from dev.dist.sysroot import GLIBC, Sysroot
from dev.dist.workspace import HERE, LIBRARY_FLAGS, ROOT, Failure, Workspace, run

FLAGS = "-ffunction-sections -fdata-sections -Werror=implicit-function-declaration"
WRAPPED = "X509_get_default_cert_file", "X509_get_default_cert_dir", "curl_easy_init"
LINK_FLAGS = "-Wl,--gc-sections,--as-needed" + "".join(f",--wrap={name}" for name in WRAPPED)
# What the static libraries need themselves.
LAST_LIBRARIES = "-lssl -lcrypto -lpthread -ldl -lm -lrt"


def compile_alone(sysroot: Sysroot, source: Path, output: Path, *flags: str) -> None:
    run(sysroot.compiler, *sysroot.flags(), *LIBRARY_FLAGS.split(), "-D_GNU_SOURCE", "-Wall",
        "-Werror", *flags, source, "-o", output)


def glue(space: Workspace, sysroot: Sysroot) -> Path:
    source = HERE / "glue.c"
    folder = space.step(f"{sysroot.architecture.name}/glue", [source, *sysroot.compiled],
                        lambda folder: compile_alone(sysroot, source, folder / "glue.o", "-c"))
    return folder / "glue.o"


def configure(space: Workspace, sysroot: Sysroot, names: Sequence[str]) -> Path:
    """Returns the build folder."""
    architecture = sysroot.architecture
    flags = optimized.flags(architecture) if space.uses_profile else optimized.COMMON_FLAGS
    glue_object = glue(space, sysroot)
    libraries = shlex.join([str(glue_object), *(f"-L{prefix}/lib" for prefix in sysroot.compiled)])
    options = [*sysroot.cmake_options(f"{flags} {FLAGS}"),
               *optimized.archiver_options(architecture), f"-DCMAKE_EXE_LINKER_FLAGS={LINK_FLAGS}",
               f"-DPINTLE_LAST_LIBRARIES={libraries} -lcurl {LAST_LIBRARIES}",
               f"-DCMAKE_PROJECT_INCLUDE={HERE}/portable.cmake"]
    # Packages keep the dates of their files, so ninja would not notice a new version.
    inputs, env = sysroot.compiled, sysroot.environment()
    if space.uses_profile:
        folder = ROOT / f"build/portable-{names[0]}-{architecture.name}"
        optimized.configure_with(optimized.profile(space, names), folder, options, inputs, env)
    else:
        folder = ROOT / f"build/portable-{architecture.name}"
        optimized.configure(folder, options, inputs, env)
    return folder


def build(space: Workspace, sysroot: Sysroot, names: Sequence[str]) -> Path:
    """Returns the folder with the programs."""
    folder = configure(space, sysroot, names)
    for name in names:  # ninja would not notice a new glue.o
        (folder / "bin" / name).unlink(missing_ok=True)
    print(f"compiling {', '.join(names)} for {sysroot.architecture.name}", flush=True)
    try:
        run("ninja", "-C", folder, "--quiet", "-k0", f"-j{space.jobs}", *names,
            env=sysroot.environment())
    except Failure as failure:
        if not re.search("implicit declaration|undefined reference|undeclared", str(failure)):
            raise
        raise Failure(f"{failure}\nThe archives are built against glibc {GLIBC}. A newer function "
                      "needs a fallback in base/old_glibc.h, and a new library a row in "
                      "tools/dev/dist/catalog.py.") from None
    return folder / "bin"
