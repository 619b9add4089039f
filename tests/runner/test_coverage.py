"""The counters of tools/coverage in a small project, and its report."""
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(f"{ROOT}/tools")
from dev.runs import counts, coverage, table  # noqa: E402

PROJECT = {
    "CMakeLists.txt": f"""cmake_minimum_required(VERSION 3.25)
        project(a C)
        include("{ROOT}/cmake/flags.cmake")
        set(CMAKE_RUNTIME_OUTPUT_DIRECTORY bin)
        add_executable(pintle engine/apply.c raft/member/apply.c)""",
    "engine/apply.c": """#include <signal.h>
        static int step(void) { return SIGKILL; }
        int main(int argc, char **argv) {
            if (argc > 1) {
                return 1;
            }
            return raise(step());
        }""",
    "raft/member/apply.c": "static int step(void) { return 9; }\nint idle(void) { return step(); }",
}


class Coverage(unittest.TestCase):
    def test_a_killed_process_counts_and_namesakes_stay_apart(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        build = root / "build/coverage"
        for name, text in PROJECT.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        shutil.copy(ROOT / "CMakePresets.json", root)
        subprocess.run("cmake --preset coverage && cmake --build --preset coverage", shell=True,
                       cwd=root, check=True)
        self.assertEqual(subprocess.call(build / "bin/pintle", env={}), -signal.SIGKILL)
        with mock.patch.multiple(coverage, ROOT=root, BUILD=build, COUNTS=build / "counts"):
            sources = coverage.read_counts()
        report = [" ".join(line.split()) for line in counts.report(sources, [])]
        self.assertEqual(report[1:], [
            "engine 7 71.4% 2 50.0%", "raft 2 0.0% 0 -", "raft/member 2 0.0% 0 -",
            "all 9 55.6% 2 50.0%", "never ran in raft/member/apply.c: idle step"])
        self.assertIn("    not reached: 5-6", list(counts.report(sources, ["engine"])))

    def test_each_test_is_measured_once_at_its_smallest_size(self):
        runs = table.parse("sim rest release,x 9 $SIZE\n^ short debug,x 2 ^\nlint rest debug - a\n"
                           "long slow release,processes - b")
        self.assertEqual([(run.needs, run.command())
                          for run in coverage.measured(runs, ["all", "slow"])],
                         [(("coverage", "x"), "2"), (("coverage", "processes"), "b")])


if __name__ == "__main__":
    unittest.main()
