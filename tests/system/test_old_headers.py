"""The product compiles with the headers of the glibc that the archives are built against."""
import collections
import json
import os
import platform
import shlex
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

from harness import BINARY_DIR, ROOT

sys.path.append(f"{ROOT}/tools")
from dev.dist import sysroot, workspace  # noqa: E402


def sources_by_options():
    found = collections.defaultdict(list)
    for unit in json.loads(Path(BINARY_DIR, "compile_commands.json").read_text()):
        words = shlex.split(unit["command"].replace("-isystem ", "-isystem"))
        options = tuple(word for word in words if word.startswith(("-D", "-I", "-isystem", "-std")))
        if not os.path.relpath(unit["file"], ROOT).startswith(("tests/", "bench/", "build/")):
            found[options].append(unit["file"])
    return found


class OldHeaders(unittest.TestCase):

    @unittest.skipUnless(shutil.which("micromamba"), "glibc 2.28 needs micromamba")
    def test_no_source_needs_a_later_glibc(self):
        machine = workspace.AMD64 if platform.machine() == "x86_64" else workspace.ARM64
        space = workspace.Workspace(Path(ROOT, "build/release-cache").resolve(), Path(), 1)
        headers = sysroot.glibc(space, machine) / "usr/include"
        groups = sources_by_options()
        self.assertTrue(groups)
        for options, files in groups.items():
            done = subprocess.run(
                ["gcc", "-fsyntax-only", "-Werror=implicit-function-declaration", "-D_GNU_SOURCE",
                 f"-isystem{headers}", f"-include{ROOT}/base/old_glibc.h", *options, *files],
                capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main()
