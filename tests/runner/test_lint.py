"""tools/lint finds planted faults and lists its skips, in a small tree without git."""
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = (".clang-format", ".clang-tidy", ".flake8", ".shellcheckrc", "api/kube/schema/release.txt",
          "tools/dev/follow/go_module.py", "tools/lint")
CARELESS_SCRIPT = "#!/bin/sh\nrm $1\n"
GO_MOD = "module a\n\ngo 1.20\n"


class Lint(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in COPIED:
            self.write(path, (ROOT / path).read_text())
        self.write("tools/tidy", "")  # test_tidy.py tests the real one
        self.write("tools/dev/lint_exempt.txt", "\n".join([*COPIED, "tools/tidy", "old.sh"]))

    def write(self, path, text):
        (self.dir / path).parent.mkdir(parents=True, exist_ok=True)
        (self.dir / path).write_text(text)

    def require(self, tool, reason=None):
        if not shutil.which(tool):
            self.skipTest(reason or f"no linter {tool}")

    def expect(self, status, text, *arguments):
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith("PINTLE_")}
        done = subprocess.run(["/usr/bin/python3", "tools/lint", *arguments], cwd=self.dir,
                              env={**inherited, "PINTLE_RESULTS": str(self.dir)}, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        self.assertIn(text, done.stdout)

    def test_exempt_files_and_builds_are_checked_only_by_name(self):
        self.require("shellcheck")
        for path in "old.sh", "build/a.sh", "build-other/a.sh":
            self.write(path, CARELESS_SCRIPT)
        self.expect(0, "clean, 0 skipped")
        self.expect(1, "SC2086", "old.sh")
        self.write("tools/build-things/new", CARELESS_SCRIPT)
        self.expect(1, "tools/build-things/new:2")

    def test_a_finding_of_tidy_fails_the_whole_tree(self):
        self.write("tools/tidy", "raise SystemExit('a.c:1: banned')")
        self.write("a.txt", "")
        self.expect(1, "a.c:1: banned")
        self.expect(0, "clean", "a.txt")

    def test_a_misspelt_name_is_an_error(self):
        self.expect(2, "not a file: absent.c", "absent.c")

    def test_c(self):
        self.require("clang-tidy")
        self.write("a.c", "int f(int a)\n{\n    return a == a;\n}\n")
        self.expect(1, "misc-redundant-expression")

    def test_go(self):
        self.require("gofmt", "no Go here")
        self.write("a/go.mod", GO_MOD)
        self.write("a/a.go", "package a\n\nfunc F(n int) { println(n) }\n")
        self.expect(0, "clean, 0 skipped")
        self.write("a/a.go", "package a\n\nfunc  F(n int) { println(n) }\n")
        self.expect(1, "-func  F")
        self.write("a/a.go", "package a\n\nfunc F(n int) { n = n }\n")
        self.expect(1, "self-assignment")

    def test_a_skip_is_listed_and_fails_what_was_named(self):
        self.require("gofmt", "no Go here")
        self.write("a/go.mod", GO_MOD)
        self.write("a/a.go", 'package a\n\nimport _ "k8s.io/api"\n')
        self.expect(0, "clean, 1 skipped")
        self.assertEqual((self.dir / "skips").read_text(),
                         "lint: go vet of a: run tools/lint --all-go\n")
        self.expect(77, "skipped go vet of a", "--all-go")  # go.mod does not require the module


if __name__ == "__main__":
    unittest.main()
