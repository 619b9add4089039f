"""`tools/soak` on fake tests, and `release` in a repository of its own with a fake release."""
import contextlib
import hashlib
import io
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path += [f"{ROOT}/tools", f"{ROOT}/tests"]
from fixtures.waiting import wait_for  # noqa: E402
from dev.runs import table  # noqa: E402
from dev.soak_release import command, plan, programs, tables, verdict  # noqa: E402
from dev.soak_release.plan import KUBE, Part  # noqa: E402
from dev.soak_release.processes import Sightings  # noqa: E402
from dev.soak_release.run import Run  # noqa: E402

SLEEP = Path(shutil.which("sleep")).read_bytes()
GOOD, BAD = Part("good", 1, ["echo good >>build/ran"]), Part("bad", 1, ["test -e build/mended"])


class Verdicts(unittest.TestCase):

    def test_parts(self):
        part = Part("x", 1, ["one", "two"], [KUBE], may_skip=["upstream is slow"])
        sound = {"statuses": [0, 0], "log": "", "released": {KUBE}, "unreleased": set()}
        for result, change in [
            ("pass", {}),
            ("pass", {"log": "add-ons: failed: none; skipped: none\nleft out: fail\tA test"}),
            ("pass", {"log": "test_a (A) ... skipped 'upstream is slow'\nOK (skipped=1)"}),
            ("skip", {"log": "test_a (A) ... skipped 'upstream is slow'\nOK (skipped=2)"}),
            ("skip", {"log": "test_a (A) ... skipped 'no helm'\nOK (skipped=1)"}),
            ("skip", {"log": "s.\nOK (skipped=1)"}),
            ("skip", {"log": "skipped: 142 tests need a driver"}),
            ("skip", {"log": "[  SKIPPED ] a_case"}),
            ("skip", {"log": "Ran 0 tests in 0.000s\n\nOK"}),
            ("skip", {"statuses": [0, 77], "released": set()}),
            ("fail", {"statuses": [1, 77]}),
            ("fail", {"statuses": [0, None]}),
            ("fail", {"released": {"pintle"}}),
            ("fail", {"unreleased": {"pintlectl"}}),
        ]:
            with self.subTest(change):
                self.assertEqual(verdict.judge(part, verdict.Outcome(**sound | change))[0], result)

    def test_a_harness_stands_for_the_modules_that_it_calls(self):
        text = '#include <zstd.h>\n#include "base/mem.h"\n#include "wal/record.h"\n'
        self.assertEqual(plan.sources_of("tests/fuzz/fuzz_wal.c", text),
                         {"tests/fuzz/fuzz_wal.c", "wal/record.c"})

    def test_each_long_test_is_in_a_required_part(self):
        runs = table.read()
        required = [f"release:{part.name}" for part in plan.PARTS if not part.optional]
        self.assertEqual({run.name for run in table.in_tiers(runs, "soak")}
                         - {run.name for run in table.in_tiers(runs, *required)},
                         {"archives",  # it precedes the run
                          "kube-costs", "kube-sandbox", "kube-idle", "sim-planted",  # measurements
                          "e2e-upstream", "kube-prometheus"})  # see the plan

    def test_each_file_with_long_cases_is_run_with_them(self):
        commands = "\n".join(run.command() for run in table.read()
                             if any(tier.startswith("release:") for tier in run.tiers))
        for file in table.test_files(ROOT):
            text = (ROOT / "tests" / file).read_text("utf-8")
            in_cluster_life = re.search(r"^ *@(lan\.)?soak$", text, re.M)
            if "PINTLE_SOAK" in text and not in_cluster_life and not file.startswith("runner/"):
                self.assertRegex(commands, rf"(?m)PINTLE_SOAK=1 \S+ tests/{file}( -v)?$", file)

    def test_the_plan_names_what_exists(self):
        runs = table.read()
        parts = plan.with_fuzzers(plan.with_commands(plan.PARTS, runs), ["wal"] * 25, 87)
        self.assertLessEqual(max(part.minutes for part in parts), plan.PART_MINUTES_MAX)
        self.assertEqual([part.name for part in parts
                          if part.idle_cores and "bench/" in str(part.commands)], [])
        self.assertEqual({f"release:{part.name}" for part in parts if part.name != plan.FUZZERS},
                         {tier for run in runs for tier in run.tiers if ":" in tier})
        for pattern in " ".join(plan.PREPARATION.values()).split():
            self.assertTrue(plan.steps_for(parts, {"step": pattern}), pattern)
        for line in [*plan.PREPARATION, *(run.command() for run in runs)]:
            for word in line.split():
                if word.startswith(("tests/", "tools/", "bench/")):
                    self.assertTrue(os.access(ROOT / word, os.R_OK if "." in word else os.X_OK),
                                    word)


class Named(unittest.TestCase):

    def test_skipped_cases_are_seen_although_unittest_exits_with_0(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "tools/dev", root / "tools/dev")
        shutil.copy(ROOT / "tools/soak", root / "tools")
        (root / "tests").mkdir()
        (root / table.TABLE).write_text("kills soak - - $PYTHON kills.py\n")
        skip = "self.skipTest('no')"
        for first, second, status, end in [("pass", "pass", 0, "nothing failed"),
                                           ("pass", skip, 0, "incomplete: kills"),
                                           (skip, skip, 1, "failed: kills"),
                                           ("self.fail()", skip, 1, "failed: kills")]:
            (root / "kills.py").write_text(
                f"import unittest\nclass A(unittest.TestCase):\n def test_a(self): {first}\n"
                f" def test_b(self): {second}\nunittest.main()\n")
            done = subprocess.run([root / "tools/soak", "kills"], capture_output=True, text=True)
            self.assertEqual((done.returncode, done.stdout.splitlines()[-1]),
                             (status, f"== soak: {end}"))


@unittest.skipUnless(shutil.which("git") and shutil.which("dpkg-deb"), "needs git and dpkg-deb")
class Runs(unittest.TestCase):

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        programs.git(self.root, "init")
        self.write("build/release/bin/pintle-kube", SLEEP + b"ordinary")
        self.commit(".gitignore", "/build/\n")
        self.release()

    def write(self, name, content):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_bytes(content)
        (self.root / name).chmod(0o755)

    def commit(self, name, text="new"):
        self.write(name, text.encode())
        programs.git(self.root, "add", name)
        programs.git(self.root, "-c", "user.name=T", "-c", "user.email=t@example.com",
                     "-c", "commit.gpgsign=false", "commit", "-m", name)

    def release(self, suffix=""):
        said = f"#!/bin/sh\necho Git SHA: {programs.git(self.root, 'rev-parse', 'HEAD')}{suffix}"
        tree, dist = self.root / "build/tree", self.root / "build/dist"
        for name in programs.NAMES:
            start = SLEEP if name == KUBE else said.encode()
            self.write(tree / "bin" / name, start + f" {name}".encode())
        self.write(tree / "DEBIAN/control", b"Package: fake\nVersion: 1\nArchitecture: amd64\n")
        (tree / "DEBIAN").chmod(0o755)
        dist.mkdir(exist_ok=True)
        subprocess.run(["dpkg-deb", "-Znone", "-b", tree, dist / "pintle-kube_1_amd64.deb"],
                       check=True, capture_output=True)
        for product in programs.ARCHIVES:
            with tarfile.open(dist / f"{product}-1-linux-amd64.tar.gz", "w:gz") as archive:
                archive.add(tree, product)
        (dist / "SHA256SUMS").write_text("".join(
            f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n"
            for path in dist.glob("pintle*")))

    def soak(self, parts, words="", beside=(), seconds_max=200, preparation=None):
        run = Run(self.root, 7, beside)
        run.seconds_max = seconds_max
        with contextlib.redirect_stdout(io.StringIO()) as output:
            status = command.conduct(words.split(), run, parts, preparation or {})
        self.said, self.records = output.getvalue(), run.journal.read()
        return status

    def times_run(self):
        return (self.root / "build/ran").read_text().count("good")

    def test_only_what_has_not_passed_is_repeated(self):
        self.assertEqual(self.soak([BAD, GOOD]), 1)
        self.assertIn("has not passed: bad\n", self.said)
        self.write("build/mended", b"")
        self.assertEqual((self.soak([BAD, GOOD]), self.times_run()), (0, 1))
        self.assertEqual((self.soak([BAD, GOOD], "good"), self.times_run()), (0, 2))
        self.assertIn("== echo good", (self.root / self.records[-1].log).read_text())

    def test_only_the_parts_that_will_run_are_prepared(self):
        steps = {"touch build/mended": "other b*"}
        self.assertEqual(self.soak([BAD, GOOD], "good", preparation=steps), 0)
        self.assertFalse((self.root / "build/mended").exists())
        self.assertEqual(self.soak([BAD, GOOD], preparation=steps), 0)

    def test_a_part_finds_the_packages_beside_the_programs(self):
        part = Part("a", 1, ['test -f "$PINTLE_BINARY_DIR"/dist/pintle-kube_1_amd64.deb'])
        self.assertEqual(self.soak([part]), 0)

    def test_a_fuzzer_is_new_if_its_harness_or_parser_is(self):
        for name in "changed", "rewritten":
            self.commit(f"tests/fuzz/fuzz_{name}.c", f'#include "wal/{name}.h"')
        self.commit("wal/changed.c", "old")
        released = programs.clean_commit(self.root)
        for path in "wal/changed.c", "wal/rewritten.c", "tests/fuzz/fuzz_added.c":
            self.commit(path)
        with mock.patch.object(plan, "LAST_RELEASE", released):
            self.assertEqual(command.new_harnesses(self.root), ["added", "rewritten"])

    def test_a_pass_at_another_commit_counts_only_on_request(self):
        self.soak([GOOD])
        self.commit("docs/page.md")
        self.assertEqual((self.soak([GOOD], "--keep"), self.times_run()), (0, 1))
        self.assertEqual((self.soak([GOOD]), self.times_run()), (0, 2))
        self.assertEqual(self.records[-1].programs, self.records[0].commit)
        self.assertNotEqual(self.records[-1].commit, self.records[0].commit)

    def test_a_part_with_its_own_build_needs_no_release(self):
        shutil.rmtree(self.root / "build/dist")
        part = Part("a", 1, ['test "$PINTLE_BINARY_DIR" = "$PWD/build/release"'], own_build=True)
        self.assertEqual(self.soak([part]), 0)
        self.assertEqual(self.records[-1].programs, self.records[-1].commit)
        self.assertRaisesRegex(programs.Refusal, "has no release", self.soak, [part, GOOD])

    def test_the_page_keeps_the_results_of_another_tree(self):
        released = programs.clean_commit(self.root)
        self.enterContext(mock.patch.object(plan, "LAST_RELEASE", released))
        self.commit("bench/record", "#!/bin/sh\n")
        here = programs.clean_commit(self.root)[:8]
        rows = (f"| `good` | {here}, programs of {released[:8]} | pass: after a fix |\n"
                f"| `bad` | {here} | fail |\n")
        self.commit(tables.RELEASE_PAGE, f"{rows}| `stale` | {released[:8]} | pass |\n")
        parts = [GOOD, BAD, Part("stale", 1, ["true"])]
        self.assertEqual(self.soak(parts, "--keep --list"), 0)
        self.assertIn("has not passed: stale bad\n", self.said)
        self.assertEqual(self.soak(parts, "stale"), 0)
        self.assertIn("has not passed: good bad\n", self.said)
        self.assertEqual(self.soak(parts, "--write-tables"), 0)
        self.assertIn(f"{rows}| `stale` | {self.records[-1].commit[:8]}, ",
                      (self.root / "build/soak/tables/release.md").read_text())
        self.write("build/mended", b"")
        self.assertEqual(self.soak(parts, "--keep"), 0)
        self.assertEqual({record.part for record in self.records}, {"bad", "stale"})

    def test_a_part_that_did_not_run_is_no_pass(self):
        for part, words in [(Part("a", 1, ["exit 77"]), ""),
                            (Part("b", 9, ["true"]), "--minutes 5"),
                            (Part("c", 1, ["echo 'OK (skipped=1)'"], optional=True), "c")]:
            self.assertEqual(self.soak([part], words), 1)
        self.assertEqual(self.soak([Part("d", 1, ["sleep 600"])], seconds_max=0.2), 1)
        self.assertEqual(self.records[-1].notes, ["out of time: sleep 600"])

    def test_refusals(self):
        for message, cause in [
            ("not made from a clean tree", lambda: self.release("-dirty")),
            ("is not what", lambda: self.write("build/dist/pintle-kube_1_amd64.deb", b"")),
            ("main.c has changed", lambda: self.commit("main.c")),
            ("not committed", lambda: self.write("new.c", b"")),
        ]:
            self.release()
            cause()
            self.assertRaisesRegex(programs.Refusal, message, self.soak, [GOOD])

    def test_a_part_that_changes_the_tree_fails(self):
        self.assertEqual(self.soak([Part("x", 1, ["touch new.c"])]), 1)

    def test_a_list_takes_only_the_results_of_a_pass(self):
        self.commit("bench/record", "#!/bin/sh\n")
        self.commit("tests/kube/tools/record-results", '#!/bin/sh\ntouch "$1.recorded"\n')
        parts = [Part("x", 1, ["touch $SOAK_TABLES/e2e.results", *BAD.commands])]
        for status in 1, 0:
            self.assertEqual(self.soak(parts), status)
            self.assertEqual(self.soak(parts, "--write-tables"), status)
            self.assertEqual((self.root / "build/soak/tables/e2e.results.recorded").exists(),
                             not status)
            self.write("build/mended", b"")

    def test_the_journal_and_the_last_logs_become_tables(self):
        for name in "bench/record", "tests/origin.py":
            self.commit(name, (ROOT / name).read_text())
        self.commit("bench/results/page.md", "".join(
            f"<!-- bench/record {name} -->\nold {name}\n<!-- end -->\n"
            for name in ("release", "mutants", "endurance")))
        self.commit("tests/mutants/run", "#!/bin/sh\ncat build/said")
        self.enterContext(mock.patch.dict(os.environ, PYTHONDONTWRITEBYTECODE="1"))
        parts = [Part("mutants", 1, ["tests/mutants/run"]), BAD, Part("more", 1, optional=True)]
        self.assertRaisesRegex(programs.Refusal, "no part has", self.soak, parts, "--write-tables")
        self.soak(parts)
        self.assertEqual(self.soak(parts, "--write-tables"), 1)
        page = self.root / "bench/results/page.md"
        self.assertRegex(page.read_text(), r"(?s)did not pass: fail.*no result")
        self.commit(str(page), page.read_text())
        self.write("build/said", b"noise\nmutants: 3 caught, 0 failed\n")
        self.soak(parts, "mutants")
        self.assertEqual(self.soak(parts, "--write-tables"), 0)
        first, second = (f"{self.records[i].commit[:8]}, programs of {self.records[i].programs[:8]}"
                         for i in (0, -1))
        for text in (f"| `mutants` | {second} | pass |\n| `bad` | {first} | fail |\n"
                     "| `more`, optional |  | not run |\n",
                     f"{second}, with the seed 7, on {plan.MACHINE}.\n",
                     "| --- |\n| `tests/mutants/run` | 3 caught, 0 failed |\n\n", "old endurance"):
            self.assertIn(text, page.read_text())

    def test_the_programs_are_recognized(self):
        def look(sightings, pids, real=Sightings.look):
            real(sightings, pids)
            if sightings.seen:
                (self.root / "build/seen").touch()  # in one step: the child removes it at once

        def notes(line):
            line += " 600 & until rm build/seen; do sleep 0.1; done; kill $!"
            (self.root / "build/seen").unlink(missing_ok=True)
            with mock.patch.object(Sightings, "look", look):
                self.soak([Part("x", 1, [line], [KUBE])], "x")
            return self.records[-1].notes

        self.assertEqual(notes(f"cp $PINTLE_BINARY_DIR/bin/{KUBE} build/c; env -i build/c"), [])
        self.assertEqual(notes(f"build/release/bin/{KUBE}"), [
            f"the released {KUBE} was never seen running", f"{KUBE} of the ordinary build ran"])

    def test_commands_run_beside_waiting_parts_only(self):
        beside = ["chrt -p $$ | grep SCHED_IDLE && touch build/beside", "sleep 600"]
        parts = [Part("waits", 1, ["until rm build/beside; do sleep 0.1; done"], idle_cores=1),
                 Part("alone", 1, ["sleep 0.3; ! test -e build/beside"])]
        self.assertEqual(self.soak(parts, beside=beside), 0)
        self.assertEqual(Run(self.root, 7).background.members(), set())

    def test_a_killed_run_resumes(self):
        parts = [GOOD, Part("long", 1, ["! mkdir build/began || sleep 600"])]
        if not (child := os.fork()):
            try:
                self.soak(parts)
            finally:
                os._exit(1)
        wait_for((self.root / "build/began").exists)
        self.assertRaisesRegex(programs.Refusal, "another run", self.soak, parts)
        os.kill(child, 9)
        os.waitpid(child, 0)
        self.soak(parts, "--list")
        self.assertRegex(self.said, "long +1 min  unfinished")
        self.assertTrue(Run(self.root, 7).family.members())
        self.assertEqual((self.soak(parts), self.times_run()), (0, 1))
        self.assertEqual(Run(self.root, 7).family.members(), set())


if __name__ == "__main__":
    unittest.main()
