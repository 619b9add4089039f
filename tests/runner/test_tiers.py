"""The table of runs, its tiers, and tools/test in a small tree with fake builds."""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(f"{ROOT}/tools")
from dev.runs import needs, table, tiers  # noqa: E402

SOAK_SKIP = "echo set PINTLE_SOAK=1; exit 77"


def expanded(text, *files):
    return list(table.expand(table.parse(text), files))


class Table(unittest.TestCase):

    def test_a_ditto_repeats_the_name_or_the_last_whole_command(self):
        runs = expanded("a short debug 2 run $SIZE\n^ rest - 3 ^ --x\n# b\n\nb soak - 4 ^ --y\n")
        self.assertEqual([(run.title, run.command(10)) for run in runs], [
            ("a (debug)", "run 20"), ("a", "run 30 --x"), ("b", "run 40 --y")])

    def test_a_file_gets_each_row_of_the_first_name_that_matches(self):
        runs = expanded("w/test_a*.c short debug - X=1 $TEST\n^ rest tsan - $TEST\n"
                        "*.c short debug - $TEST\n*.py rest release - $TEST",
                        "w/test_a.c", "w/test_b.c", "fuzz/fuzz_f.c", "s/test_c.py")
        self.assertEqual([(run.title, run.needs[1:], run.command().replace(table.BUILD, "B"))
                          for run in runs], [
            ("w/test_a (debug)", ("w_test_a",), "X=1 B/tests/w_test_a"),
            ("w/test_a (tsan)", ("w_test_a",), "B/tests/w_test_a"),
            ("w/test_b (debug)", ("w_test_b",), "B/tests/w_test_b"),
            ("fuzz/f (debug)", ("fuzz_f",), "B/tests/fuzz_f tests/fuzz/corpus/f"),
            ("s/test_c (release)", (), "/usr/bin/python3 tests/s/test_c.py -v")])

    def test_mistakes_are_named(self):
        for text, message in [("a short - -", ":1: expected"), ("a shrot - - x", ":1: expected"),
                              ("\n^ rest - - x", ":2: expected"), ("a rest - 3 x", "go together"),
                              ("a rest - - $SIZE", "go together"), ("", "no row for tests/test_a"),
                              ("*.c rest - - x\ngone.c rest - - x", "no test is left for gone.c")]:
            with self.subTest(text):
                self.assertRaisesRegex(table.BadTable, message, expanded, text, "test_a.c")

    def test_a_new_test_without_a_row_belongs_to_all(self):
        new = ["kube/api/test_new.py", "elsewhere/test_new.py"]
        runs = expanded((ROOT / table.TABLE).read_text(), *table.test_files(ROOT), *new)
        self.assertEqual([run.tiers for run in runs if run.name.endswith("/test_new")],
                         [("rest",), ("rest",)])

    def test_each_folder_with_slow_tests_keeps_one_with_processes_in_ci(self):
        def folders(selection):
            return {os.path.dirname(run.name) for run in tiers.select(table.read(), selection)
                    if needs.PROCESSES in run.needs}

        self.assertLessEqual(folders("slow"), folders("all"))

    def test_the_short_tier_has_one_build_and_only_debians_packages(self):
        runs = tiers.select(table.read(), "short")
        self.assertEqual({run.build for run in runs}, {"", "release"})
        self.assertLessEqual({word for run in runs for word in run.needs} & {*needs.PROVISIONS},
                             {"runtime"})

    def test_a_row_that_names_targets_names_its_build(self):
        self.assertEqual([run.name for run in table.read() if not run.build
                          and {*run.needs} - {needs.CPU, *needs.PROVISIONS}], [])

    def test_ci_runs_each_test_and_the_short_tier_also_with_sanitizers(self):
        def titles(*selections):
            return sorted(run.title for selection in selections
                          for run in tiers.select(table.read(), selection))

        asked = re.findall(r"^tools/test ?(\w*)", (ROOT / ".ci/run").read_text(), re.M)
        self.assertEqual(sorted({*titles(*(word or "short" for word in asked))}), titles("all"))
        self.assertLessEqual({title.replace("(release)", "(debug)") for title in titles("short")},
                             {*titles("all")})


class Command(unittest.TestCase):
    """A fake tools/quiet notes each build in place of making it."""

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(" with spaces")))
        shutil.copytree(ROOT / "tools/dev", self.root / "tools/dev")
        shutil.copytree(ROOT / "tests/runner", self.root / "tests/runner",
                        ignore=shutil.ignore_patterns("test_*"))
        for path in "tools/test", "tests/seed.py":
            shutil.copy(ROOT / path, self.root / path)
        self.script("tools/setup", "true")
        self.script("tools/quiet", 'echo "$*" >>builds; ! echo "$*" | grep -q broken')

    def script(self, path, text):
        (self.root / path).write_text(f"#!/bin/sh\n{text}\n")
        (self.root / path).chmod(0o755)

    def expect(self, rows, words, status, text):
        (self.root / table.TABLE).write_text("\n".join(rows))
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith("PINTLE_")}
        done = subprocess.run([self.root / "tools/test", *words.split()], env=inherited, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        self.assertIn(text, done.stdout)

    def test_a_failure_in_any_lane_fails_the_run_and_stops_no_other_test(self):
        for lane in "processes", "cpu", "unit":
            rows = [f"{each} short debug,{each} - echo ran; {str(each != lane).lower()}"
                    for each in ("processes", "cpu", "unit")]
            self.expect(rows, "", 1, f"Failed:\n  {lane} (release)\n\n2 passed, 1 failed, 0 skip")

    def test_a_run_in_which_every_test_skips_fails(self):
        rows = [f"a short - - {SOAK_SKIP}", "b rest - - echo ran"]
        self.expect(rows, "", 1, "every test skipped")
        self.expect(rows, "all", 0, "1 passed, 0 failed, 1 skipped")

    def test_a_failed_build_or_installation_fails_the_run(self):
        rows = ["a short debug,broken - echo ran", "b short - - echo ran"]
        self.expect(rows, "", 1, "build unit tests (release)\n\n1 passed, 1 failed")
        self.script("tools/setup", "false")
        self.expect(rows, "", 1, "packages\n\n0 passed, 1 failed")

    def test_a_folder_builds_and_runs_only_its_own(self):
        rows = ["a/one short debug,x - echo ran", "a/two rest tsan,y - echo ran",
                "a/long soak release,z - false", "ab/one short debug,z - false"]
        self.expect(rows, "tests/a/", 0, "2 passed")
        self.assertEqual(re.findall(r"(\w+) --target (.*)", (self.root / "builds").read_text()),
                         [("debug", "x"), ("tsan", "y")])
        self.expect(rows, "a/two", 0, "1 passed")
        self.expect(rows, "b", 2, "no tier, folder or test is named b")

    def test_the_times_of_each_run_are_kept(self):
        for _ in range(2):
            self.expect(['a short debug,x - test $BUILD = "$PWD/build/release" && echo ran'], "",
                        0, "1 passed")
        times = (self.root / "build/times.tsv").read_text()
        lines = [line.split("\t") for line in times.splitlines()]
        tests = [line[2:] for line in lines if line[3:4] == ["test"]]
        self.assertEqual(len(tests), 2)
        self.assertRegex(" ".join(tests[1]), r"^short test a \(release\) [\d.]+ [\d.]+ passed$")
        self.assertEqual(sum(line[4:5] == ["build unit tests (release)"] for line in lines), 2)


if __name__ == "__main__":
    unittest.main()
