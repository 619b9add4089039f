"""What makes a test run fail: the runner, and the checks of the CMake functions."""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SOAK = "set PINTLE_SOAK=1"
PASSES = "def test_passes(self): pass"
SKIPS = f"def test_skips(self): self.skipTest('{SOAK}')"
FAULTY = """
#include <stdlib.h>
int main(int argc, char **argv) {
    volatile int big = 2147483647;
    char *volatile bytes = malloc(1);
    if (argv[1][0] == 'o') bytes[1] = 0;
    if (argv[1][0] == 'u') big += argc;
    if (argv[1][0] == 'a') abort();
    if (argv[1][0] != 'l') free(bytes);
    bytes = NULL;
    return 0;
}
"""


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(self, *command, **variables):
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith("PINTLE_") and not name.endswith("SAN_OPTIONS")}
        done = subprocess.run(command, cwd=self.dir, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT,
                              env={**inherited, "PINTLE_RESULTS": str(self.dir), **variables})
        return done.returncode, done.stdout

    def expect(self, result, status, text):
        self.assertEqual(result[0], status, result[1])
        self.assertIn(text, result[1])


class Runner(Case):
    def run_one(self, *command, **variables):
        return self.call(sys.executable, HERE / "run_one.py", "x/y", *command, **variables)

    def run_methods(self, *methods, **variables):
        (self.dir / "t.py").write_text("\n".join([
            "import os, subprocess, sys, unittest", "class T(unittest.TestCase):",
            *(f"    {method}" for method in methods), "unittest.main()"]))
        return self.run_one(sys.executable, "t.py", "-v", **variables)

    def test_a_skipped_case_is_listed_and_the_file_passes(self):
        self.expect(self.run_methods(PASSES, SKIPS), 0, "Ran 2")
        self.assertEqual((self.dir / "skips").read_text(), f"x/y: T.test_skips: {SOAK}\n")

    def test_a_file_that_skips_every_case_is_skipped(self):
        self.expect(self.run_methods(SKIPS), 77, SOAK)
        self.expect(self.run_methods(
            PASSES, f"def setUpClass(): raise unittest.SkipTest('{SOAK}')"), 77, SOAK)
        self.expect(self.run_one("sh", "-c", f"echo {SOAK}; exit 77"), 77, SOAK)

    def test_an_unexpected_skip_fails(self):
        self.expect(self.run_methods(PASSES, "def test_b(self): self.skipTest('tired')"),
                    1, "unexpected skip of T.test_b: tired")
        self.expect(self.run_one("sh", "-c", "echo tired; exit 77"), 1, "unexpected skip")
        self.expect(self.run_one("echo", "[  SKIPPED ] tired"), 1, "unexpected skip of tired")

    def test_a_failed_download_is_an_error_only_in_ci(self):
        skip = "def test_a(self): self.skipTest('no etcd 3.4 here')"
        (self.dir / "apt-get").touch(0o755)
        self.expect(self.run_methods(skip), 77, "no etcd")
        self.expect(self.run_methods(skip, PINTLE_REQUIRE_DOWNLOADS="1", PATH=str(self.dir)),
                    1, "unexpected skip")

    def test_a_failure_and_a_file_without_cases_fail(self):
        self.expect(self.run_methods(SKIPS, "def test_b(self): self.fail()"), 1, "status is 1")
        self.expect(self.run_methods("pass"), 1, "x/y failed")
        self.expect(self.run_one("true"), 1, "no case ran")

    def test_a_crash_that_the_test_ignores_fails(self):
        method = "def test_a(self): subprocess.run('ulimit -c 0; kill -%s $$', shell=True)"
        self.expect(self.run_methods(method % "SEGV"), 1, "crash by SIGSEGV")
        self.expect(self.run_methods(method % "KILL"), 0, "Ran 1")

    def test_a_sanitizer_report_that_the_test_ignores_fails(self):
        (self.dir / "faulty.c").write_text(FAULTY)
        self.expect(self.call("cc", "-fsanitize=address,undefined", "-fno-sanitize-recover=all",
                              "faulty.c", "-o", "faulty"), 0, "")
        for fault, status, text in [("overflow", 1, "heap-buffer-overflow"), ("leak", 1, "leak"),
                                    ("undefined", 1, "overflow"), ("abort", 1, "ABRT"),
                                    ("none", 0, "done")]:
            with self.subTest(fault):
                self.expect(self.run_one("sh", "-c", f"./faulty {fault} 2>/dev/null; echo done"),
                            status, text)

    def test_the_seed_repeats_random_numbers(self):
        def draw(**variables):
            return self.run_one(sys.executable, "-c", "import seed, random; print(random.random())",
                                PYTHONPATH=str(HERE.parent), **variables)

        self.assertEqual(draw(), draw())
        self.expect(draw(PINTLE_SEED="5"), 0, "PINTLE_SEED=5\n0.6229016948897019")


class Build(Case):
    def test_what_vanished_is_an_error(self):
        for path in "tests/here/test_a.c", "tests/fuzz/fuzz_a.c":
            (self.dir / path).parent.mkdir(parents=True)
            (self.dir / path).touch()
        for line, text in [("pintle_library(a DIR gone)", "no sources in gone"),
                           ("pintle_program(a DIR gone)", "no sources in gone"),
                           ("pintle_protos(a DIR gone)", "no sources in gone"),
                           ("pintle_tests(DIR gone)", "no sources in tests/gone"),
                           ("pintle_tests(DIR here DEPS pintle_gone)", "no target pintle_gone"),
                           ("pintle_simulator(a DIR gone)", "no sources in tests/gone"),
                           ("pintle_fuzz(gone)", "no sources in tests/fuzz"),
                           ("pintle_fuzz(a DEPS pintle_gone)", "no target pintle_gone"),
                           ("pintle_check_all_tests_are_built()", "builds tests/here/test_a.c")]:
            with self.subTest(line):
                (self.dir / "CMakeLists.txt").write_text(
                    "cmake_minimum_required(VERSION 3.25)\nproject(a NONE)\n"
                    f"include({ROOT}/cmake/pintle.cmake)\n{line}\n")
                self.expect(self.call("cmake", "-G", "Ninja", "-B", "build"), 1, text)


if __name__ == "__main__":
    unittest.main()
