"""`tools/soak` on fake tests, and its two sets in a repository of its own with a fake release."""
import contextlib
import fnmatch
import hashlib
import io
import json
import os
import re
import shutil
import signal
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
from dev.soak import command, plan, programs, run, verdict  # noqa: E402
from dev.soak.plan import KUBE, Part  # noqa: E402
from dev.soak.processes import Family, Sightings  # noqa: E402

SLEEP = Path(shutil.which("sleep")).read_bytes()


def fake(name, *commands, minutes=1, **how):
    """A part whose first command notes that it ran."""
    first, *others = commands or ["true"]
    return Part(name, minutes, [table.Run(name, (), (), 0, each)
                                for each in (f"echo {name} >>build/ran; {first}", *others)], **how)


GOOD, BAD = fake("good"), fake("bad", "test -e build/mended")


class Verdicts(unittest.TestCase):

    def test_parts(self):
        part = fake("x", "one", "two", uses=[KUBE], may_skip=["upstream is slow"])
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


class Plan(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.runs = table.read()
        cls.gate = plan.parts_of(plan.with_rows(plan.GATE, "release", cls.runs))
        cls.extended = plan.parts_of(plan.with_rows(plan.EXTENDED, "extended", cls.runs))
        cls.rows = [row for part in cls.extended for row in part.rows]
        cls.files = [str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/*")]

    def repeated_after(self, path):
        return [part.name for part in self.gate if plan.depends_on(part, path)]

    def test_the_gate_is_planned_with_room_below_two_hours(self):
        self.assertLessEqual(plan.minutes_of(plan.GATE), 110)

    def test_each_long_test_is_in_an_extended_test(self):
        self.assertEqual({row.name for row in table.in_tiers(self.runs, "soak")}
                         - {row.name for row in self.rows},
                         {"archives",  # it precedes the gate
                          "sim-planted", "e2e-upstream",  # these only measure
                          "kube-prometheus", "e2e-csi"})  # no package has what these need
        self.assertLessEqual({row.name for part in self.gate for row in part.rows},
                             {row.name for row in self.rows})

    def test_each_file_with_long_cases_is_run_with_them(self):
        commands = "\n".join(row.command() for row in self.rows)
        for file in table.test_files(ROOT):
            text = (ROOT / "tests" / file).read_text("utf-8")
            in_cluster_life = re.search(r"^ *@(lan\.)?soak$", text, re.M)
            if in_cluster_life or file.startswith("kube/soak/"):
                self.assertIn("cluster-life", self.repeated_after(f"tests/{file}"), file)
            elif "PINTLE_SOAK" in text and not file.startswith("runner/"):
                self.assertRegex(commands, rf"(?m)PINTLE_SOAK=1 \S+ tests/{file}( -v)?$", file)

    def test_the_plan_names_what_exists(self):
        self.assertEqual({*(f"release:{part.name}" for part in self.gate),
                          *(f"extended:{part.name}" for part in self.extended)},
                         {tier for row in self.runs for tier in row.tiers if ":" in tier})
        parts = [Part(part.name, 1) for part in self.gate + self.extended]
        for pattern in " ".join(plan.PREPARATION.values()).split():
            self.assertTrue(plan.steps_for(parts, {"step": pattern}), pattern)
        for line in [*plan.PREPARATION, *(row.command() for row in self.runs)]:
            for word in line.split():
                if word.startswith(("tests/", "tools/", "bench/")):
                    self.assertTrue(os.access(ROOT / word, os.R_OK if "." in word else os.X_OK),
                                    word)
        for pattern in " ".join([plan.COMMON_SOURCES, *(p.sources for p in self.gate)]).split():
            self.assertTrue(fnmatch.filter(self.files, f"tests/{pattern}"), pattern)

    def test_a_changed_test_repeats_only_its_parts(self):
        for path, names in [("system/test_upgrade.py", ["upgrades"]),
                            ("system/test_takeover.py", ["etcd"]),
                            ("kube/hosts/test_status.py", ["cluster-life"]),
                            ("kube/cuts/life.py", ["lost-writes"]),
                            ("kube/rigs/lan.py", ["upgrades", "lost-writes", "cluster-life"]),
                            ("cluster/hosts/sim/main.c", ["simulators"]),
                            ("system/test_auth.py", []), ("README.md", [])]:
            self.assertEqual(self.repeated_after(f"tests/{path}"), names, path)

    def test_a_part_depends_on_the_test_files_that_its_own_import(self):
        for part in self.gate:
            own = [path for path in self.files if plan.depends_on(part, path)]
            for path in [path for path in own if path.endswith((".py", "/run"))]:
                for name in re.findall(r"^(?:from|import) [\w.]*?\b(test_\w+)",
                                       (ROOT / path).read_text("utf-8"), re.M):
                    with self.subTest(part=part.name, file=path):
                        self.assertTrue(fnmatch.filter(own, f"*/{name}.py"), name)

    def test_the_workflow_has_a_job_for_each_extended_test(self):
        text = (ROOT / ".github/workflows/test.yml").read_text()
        names, = re.findall(r"name: \[(.*?)\]", text, re.S)
        self.assertCountEqual(re.findall(r"[\w-]+", names), [part.name for part in self.extended])


class Named(unittest.TestCase):

    def test_skipped_cases_are_seen_although_unittest_exits_with_0(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "tools/dev", root / "tools/dev")
        shutil.copy(ROOT / "tools/soak", root / "tools")
        (root / "tests").mkdir()
        shutil.copy(ROOT / "tests/origin.py", root / "tests")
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
        for output, end in [("Ran 0 tests in 0.000s", "failed: kills"),
                            ("[  SKIPPED ] a_case", "incomplete: kills"),
                            ("--- SKIP: TestCase (0.00s)", "incomplete: kills")]:
            (root / "kills.py").write_text(f"print({output!r})\n")
            done = subprocess.run([root / "tools/soak", "kills"], capture_output=True, text=True)
            self.assertEqual(done.stdout.splitlines()[-1], f"== soak: {end}")


@unittest.skipUnless(shutil.which("git") and shutil.which("dpkg-deb"), "needs git and dpkg-deb")
class Runs(unittest.TestCase):

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        programs.git(self.root, "init")
        self.write("build/release/bin/pintle-kube", SLEEP + b"ordinary")
        for name in "bench/record", "bench/excerpts.py", "tests/origin.py":
            self.write(name, (ROOT / name).read_bytes())
        self.write("bench/results/page.md", "".join(
            f"<!-- bench/record {name} -->\nold {name}\n<!-- end -->\n"
            for name in ("release", "mutants")).encode())
        self.commit(".gitignore", "/build/\n__pycache__\n")
        self.enterContext(mock.patch.dict(plan.PREPARATION, clear=True))
        self.release()

    def write(self, name, content):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_bytes(content)
        (self.root / name).chmod(0o755)

    def commit(self, name, text="new"):
        self.write(name, text.encode())
        programs.git(self.root, "add", "-A")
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

    def soak(self, parts, words="", word="release"):
        """The exit status, and the parts that have run. A list among `parts` is one stage."""
        self.write("build/ran", b"")
        stages = [each if isinstance(each, list) else [each] for each in parts]
        with contextlib.redirect_stdout(io.StringIO()) as output:
            status = command.conduct(self.root, word, stages, words.split())
        self.said = output.getvalue()
        return status, " ".join((self.root / "build/ran").read_text().split())

    def page(self):
        return (self.root / "bench/results/page.md").read_text()

    def processes(self):
        return Family(f"{self.root}/build/soak/").members()

    def test_only_what_has_not_passed_is_repeated(self):
        self.assertEqual(self.soak([BAD, GOOD]), (1, "bad good"))
        self.assertIn("Not passed: bad\n", self.said)
        self.assertEqual(self.soak([BAD, GOOD], "good"), (0, "good"))
        self.assertIn("old release", self.page())
        self.write("build/mended", b"")
        self.assertEqual(self.soak([BAD, GOOD]), (0, "bad"))
        self.assertEqual(self.soak([BAD, GOOD]), (0, ""))

    def test_a_later_failure_takes_a_pass_back(self):
        self.write("build/mended", b"")
        self.soak([BAD])
        (self.root / "build/mended").unlink()
        self.assertEqual([self.soak([BAD], "bad"), self.soak([BAD])], [(1, "bad")] * 2)

    def test_a_changed_test_repeats_its_part_with_the_same_programs_and_seed(self):
        self.commit("tests/a/test_a.py")
        self.release()
        built = programs.clean_commit(self.root)[:8]
        parts = [fake("a", "cat tests/a/test_a.py", "echo $PINTLE_SEED >>build/seeds"),
                 fake("b", sources="b/*")]
        self.assertEqual(self.soak(parts), (0, "a b"))
        for path, repeated in [("tests/a/test_a.py", "a"), ("tests/b/helper.py", "b"),
                               ("tests/b/test_other.py", ""), ("docs/page.md", ""),
                               ("tests/fixtures/member.py", "a b")]:
            self.commit(path, "changed")
            self.assertEqual(self.soak(parts), (0, repeated), path)
        self.assertEqual(self.soak([parts[0], fake("b", "true larger", sources="b/*")]), (0, "b"))
        seed, = set((self.root / "build/seeds").read_text().split())
        tested = programs.clean_commit(self.root)[:8]
        self.assertIn(f"the programs of commit {built}, on ", self.page())
        self.assertIn(f"| `a` | {tested} | {seed} | 0 | pass |\n| `b` |", self.page())

    def test_a_changed_product_needs_new_programs_which_have_no_pass(self):
        self.soak([GOOD])
        for path in "wal/main.c", "bench/bench.c", "tools/systemd/unit", "tools/testify":
            self.commit(path)
            self.assertRaisesRegex(programs.Refusal, f"{path} has changed", self.soak, [GOOD])
            self.soak([GOOD], "--list")
            self.assertIn("good, about 1 min\n", self.said)
            self.release()
            self.assertEqual(self.soak([GOOD]), (0, "good"))
        programs.git(self.root, "mv", "wal/main.c", "tests")
        self.commit("tests/main.c")
        self.assertRaisesRegex(programs.Refusal, "wal/main.c has changed", self.soak, [GOOD])

    def test_the_parts_of_a_stage_run_side_by_side_and_are_judged_apart(self):
        os.mkfifo(self.root / "build/pipe")  # opening one end waits for the other
        reader = fake("reader", "cat build/pipe; chrt -p $$ | grep SCHED_IDLE", "sleep 0.5",
                      "touch build/read", at_idle_priority=True)
        writer = fake("writer", "echo >build/pipe; sleep 600 & exit 1")
        parts = [[reader, writer], fake("later", "test -e build/read")]
        self.assertEqual(self.soak(parts)[0], 1)
        self.assertIn("Not passed: writer\n", self.said)
        self.assertEqual(self.processes(), set())

    def test_only_the_parts_that_will_run_are_prepared(self):
        plan.PREPARATION["touch build/mended"] = "other b*"
        for word in "release", "extended":
            self.assertEqual(self.soak([BAD, GOOD], "good", word), (0, "good"))
            self.assertFalse((self.root / "build/mended").exists())
            self.assertEqual(self.soak([BAD, GOOD], "--prepare", word), (0, ""))
            (self.root / "build/mended").unlink()
        plan.PREPARATION["false"] = "*"
        self.assertRaisesRegex(programs.Refusal, "has failed", self.soak, [BAD])

    def test_help_a_list_and_unknown_words_do_nothing(self):
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        for word in "release", "extended":
            self.assertEqual(self.soak([GOOD], "--list", word), (0, ""))
            for words, status in ("--help", 0), ("other", 2), ("--keep", 2):
                with self.assertRaises(SystemExit) as end:
                    self.soak([GOOD], words, word)
                self.assertEqual(end.exception.code, status)
        self.assertFalse((self.root / "build/soak").exists())

    def test_a_part_gets_the_packages_but_not_the_callers_variables(self):
        self.enterContext(mock.patch.dict(os.environ, PINTLE_KILLS="1"))
        part = fake("a", 'test -f "$PINTLE_BINARY_DIR"/dist/pintle-kube_1_amd64.deb',
                    'test -z "$PINTLE_KILLS"')
        self.assertEqual(self.soak([part]), (0, "a"))

    def test_a_skip_or_a_hang_is_no_pass(self):
        self.enterContext(mock.patch.object(run, "OVERRUN_MINUTES_MAX", 0))
        for part, note in [(fake("a", "exit 77"), "a: skip"),
                           (fake("a", "echo 'OK (skipped=1)'"), "a: skip"),
                           (fake("a", "sleep 600", minutes=0.01), "out of time")]:
            for word in "release", "extended":
                self.assertEqual(self.soak([part], word=word)[0], 1)
                self.assertIn(note, self.said)

    def test_refusals(self):
        for message, cause in [
            ("has no release", lambda: shutil.rmtree(self.root / "build/dist")),
            ("not made from a clean tree", lambda: self.release("-dirty")),
            ("is not what", lambda: self.write("build/dist/pintle-kube_1_amd64.deb", b"")),
            ("not committed", lambda: self.write("new.c", b"")),
        ]:
            self.release()
            cause()
            self.assertRaisesRegex(programs.Refusal, message, self.soak, [GOOD])

    def test_a_part_that_changes_the_tree_gets_no_pass(self):
        for _ in range(2):
            self.assertRaisesRegex(programs.Refusal, "new.c", self.soak, [fake("x", "touch new.c")])
            (self.root / "new.c").unlink()

    def test_the_programs_are_recognized(self):
        def look(sightings, pids, real=Sightings.look):
            real(sightings, pids)
            if sightings.seen:
                (self.root / "build/seen").touch()  # in one step: the child removes it at once

        def status(line):
            line += " 600 & until rm build/seen; do sleep 0.1; done; kill $!"
            (self.root / "build/seen").unlink(missing_ok=True)
            with mock.patch.object(Sightings, "look", look):
                return self.soak([fake("x", line, uses=[KUBE])], "x")[0]

        self.assertEqual(status(f"cp $PINTLE_BINARY_DIR/bin/{KUBE} build/c; env -i build/c"), 0)
        self.assertEqual(status(f"build/release/bin/{KUBE}"), 1)
        self.assertIn(f"{KUBE} was never seen running\n    {KUBE} of the ordinary", self.said)

    def test_an_interrupted_or_killed_run_resumes(self):
        parts = [GOOD, [fake("short"), fake("long", "! mkdir build/began || sleep 600")]]
        for number in signal.SIGINT, signal.SIGKILL:
            if not (child := os.fork()):
                try:
                    signal.signal(signal.SIGINT, signal.default_int_handler)
                    self.soak(parts, "good short long")
                finally:
                    os._exit(1)
            wait_for(lambda: (self.root / "build/began").exists()
                     and len(list(self.root.glob("build/soak/passes/*"))) == 2)
            self.assertRaisesRegex(programs.Refusal, "another run", self.soak, parts)
            os.kill(child, number)
            os.waitpid(child, 0)
            self.assertEqual(bool(self.processes()), number == signal.SIGKILL)
            self.soak(parts, "--list")
            self.assertRegex(self.said, r"short, about 1 min: pass.*\n.*\nlong, .* beside short\n")
            self.assertEqual(self.soak(parts), (0, "long"))
            self.assertEqual(self.processes(), set())
            (self.root / "build/began").rmdir()

    def test_extended_tests_always_run_and_need_neither_a_release_nor_a_commit(self):
        shutil.rmtree(self.root / "build/dist")
        self.write("new.c", b"")
        parts = [BAD, fake("a", 'test "$PINTLE_BINARY_DIR" = "$PWD/build/release"')]
        self.assertEqual(self.soak(parts, word="extended"), (1, "bad a"))
        self.assertEqual(self.soak(parts, "a", "extended"), (0, "a"))

    def test_an_extended_test_of_the_archives_has_them_made_only_for_another_product(self):
        parts = [fake("hosts", needs_release=True)]
        self.commit("tools/setup", "#!/bin/sh\n")
        self.commit("tools/release", "#!/bin/sh\necho release >>build/ran")
        self.assertEqual(self.soak(parts, word="extended"), (0, "release hosts"))
        self.release()
        self.commit("tests/mended.py")
        self.assertEqual(self.soak(parts, word="extended"), (0, "hosts"))

    def test_the_log_of_an_extended_test_becomes_its_table(self):
        self.enterContext(mock.patch.dict(os.environ, PINTLE_SEED="7"))
        self.write("tests/mutants/run", b"#!/bin/sh\necho 'mutants: 3 caught, 1 failed'; exit 1")
        self.soak([fake("mutants", "true", "tests/mutants/run")], word="extended")
        record, = self.root.glob("build/soak/mutants-*/record.json")
        self.assertIn(f" {record.parent}\n", self.said)
        subprocess.run([self.root / "bench/record", "--from", record.parent], check=True)
        # git shortens a commit to more than eight digits once a repository has enough objects.
        for text in (f"commit {json.loads(record.read_text())['commit']:.8}, with the seed 7, on ",
                     "did not pass: fail", "| `tests/mutants/run` | 3 caught, 1 failed |\n\n",
                     "old release"):
            self.assertIn(text, self.page())


if __name__ == "__main__":
    unittest.main()
