"""Every script in tools answers --help, and refuses unknown words, before it does anything.

The scripts run in a copy of the tree. In their PATH, nearly every program is a stub that records
its call and fails. A script has done nothing if it has called no stub and changed no file.
"""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# What the scripts import, and where they look up their arguments.
COPIED = ("tools", "tests", "cmake", "api/kube/schema", "CMakeLists.txt", "CMakePresets.json")
# These are real. A file of mktemp is noticed like any other.
HARMLESS = {"python3": sys.executable,
            **{name: shutil.which(name) for name in ("bash", "dirname", "grep", "mktemp", "sleep")}}
UNKNOWN = "no-such-word"
# The image's entry point has no words of its own: it passes them to the server, or runs them.
ENTRYPOINT = "tools/install/entrypoint"
# The actions that dpkg passes to a package's scripts. A refused one would break an installation.
PACKAGE_ACTIONS = {
    "postinst": "configure triggered abort-upgrade abort-remove abort-deconfigure",
    "prerm": "remove upgrade deconfigure failed-upgrade",
    "postrm": "remove purge upgrade disappear failed-upgrade abort-install abort-upgrade",
}


def is_script(path):
    with path.open("rb") as file:
        return file.read(2) == b"#!"


class Usage(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.top = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.tree, cls.calls = cls.top / "tree", cls.top / "calls"
        for name in COPIED:
            if (ROOT / name).is_dir():
                shutil.copytree(ROOT / name, cls.tree / name, ignore=shutil.ignore_patterns(
                    "__pycache__", "corpus", "recorded", "released", "target", "node_modules"))
            else:
                shutil.copy(ROOT / name, cls.tree / name)
        cls.scripts = sorted(str(path.relative_to(cls.tree)) for path in cls.tree.glob("tools/**/*")
                             if path.is_file() and is_script(path))
        for script in cls.scripts:
            (cls.tree / script).chmod(0o755)  # the chart's get that mode in their pods

        stubs = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        recorder = stubs / ".recorder"
        recorder.write_text(f'#!/bin/sh\necho "${{0##*/}}" "$@" >>"{cls.calls}"\nexit 1\n')
        recorder.chmod(0o755)
        installed = {path.name for folder in [*os.get_exec_path(), "/usr/sbin", "/sbin"]
                     for path in Path(folder).glob("*")}
        for name in {*installed, *HARMLESS, "apt-get", "dpkg-query", "cmake", "ctr", "pintle"}:
            (stubs / name).symlink_to(HARMLESS.get(name, recorder))
        cls.env = {"PATH": str(stubs), "HOME": str(cls.top), "TMPDIR": str(cls.top),
                   "DPKG_ROOT": str(cls.top), "PYTHONDONTWRITEBYTECODE": "1"}

    def files(self):
        return {(path, os.lstat(path).st_mtime_ns) for folder, _, names in os.walk(self.top)
                for path in (folder, *(f"{folder}/{name}" for name in names))}

    def call(self, *command):
        """The finished process, and a list of what it has called and changed."""
        self.calls.write_text("")
        before = self.files()
        done = subprocess.run(command, cwd=self.tree, env=self.env, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=60)
        changed = {path for path, _ in before ^ self.files()} - {str(self.calls)}
        return done, self.calls.read_text().splitlines() + sorted(changed)

    def expect_help(self, *command):
        with self.subTest(command=" ".join(command)):
            done, effects = self.call(*command)
            self.assertEqual((done.returncode, done.stderr, effects), (0, "", []))
            self.assertRegex(done.stdout, r"(?m)^usage: ")

    def expect_refusal(self, *command):
        with self.subTest(command=" ".join(command)):
            done, effects = self.call(*command)
            self.assertEqual(effects, [])
            self.assertNotEqual(done.returncode, 0)
            self.assertNotIn("Traceback", done.stderr)
            self.assertRegex(done.stderr, f"{UNKNOWN}|arguments are required")

    def test_each_script_answers_help(self):
        self.assertLessEqual({"tools/setup", "tools/dev/runs/configure", ENTRYPOINT},
                             {*self.scripts})
        for script in self.scripts:
            if script != ENTRYPOINT:
                self.expect_help(script, "--help")
                self.expect_help(script, "-h")

    def test_each_script_refuses_an_unknown_word_or_option(self):
        for script in self.scripts:
            if script != ENTRYPOINT:
                self.expect_refusal(script, UNKNOWN)
                self.expect_refusal(script, f"--{UNKNOWN}")

    def test_a_known_word_does_not_hide_what_follows_it(self):
        for start in ("setup build", "setup-elsewhere build", "setup-upstream --basic",
                      "quickstart --once", "build-packages arm64",
                      "dev/runs/configure release", "optimize pintle", "coverage tools"):
            command = f"tools/{start}".split()
            self.expect_help(*command, "--help")
            self.expect_refusal(*command, UNKNOWN)
        self.expect_refusal("tools/coverage", "--tests", f"wal,{UNKNOWN}")

    def test_known_words_let_a_script_begin_its_work(self):
        for line in ("setup", "setup build arm64", "setup emulator-arm64", "build-packages image",
                     "quickstart --once --secure",
                     "dev/runs/configure release -DPINTLE_WERROR=OFF"):
            with self.subTest(line):
                done, effects = self.call(*f"tools/{line}".split())
                self.assertNotIn("--help", done.stderr)
                self.assertTrue(effects)

    def test_a_wrapper_leaves_the_arguments_of_its_command_alone(self):
        for wrapper in "tools/quiet", "tools/dev/runs/cached-compiler", ENTRYPOINT:
            self.assertIn("cmake --help", "\n".join(self.call(wrapper, "cmake", "--help")[1]))
        self.assertEqual(self.call(ENTRYPOINT, "--help")[1], ["pintle --help"])

    def test_the_scripts_of_the_packages_accept_each_action_of_dpkg(self):
        for script in self.scripts:
            for action in PACKAGE_ACTIONS.get(Path(script).name, "").split():
                self.assertNotIn("unknown action", self.call(script, action)[0].stderr, script)

    def test_a_call_and_a_written_file_are_noticed(self):
        self.assertEqual(self.call("bash", "-c", "apt-get update")[1], ["apt-get update"])
        self.assertIn(f"{self.tree}/tools/new", self.call("bash", "-c", ": >tools/new")[1])


if __name__ == "__main__":
    unittest.main()
