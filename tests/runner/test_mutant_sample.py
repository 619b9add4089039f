"""tests/mutants/sample makes the changes that it reports, and counts only real catches."""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/mutants"))
import changes  # noqa: E402
import hunting  # noqa: E402
import trial  # noqa: E402
from hunting import CAUGHT, NOT_REACHED, SURVIVED  # noqa: E402
from trial import FAILED, OUT_OF_TIME, PASSED, Outcome  # noqa: E402

PROGRAM = """#include <stdio.h>
#define ASSERT(x) \\
    (void)((x) == 0)
#define RARE_IF(condition, name)
static const int start[] = {1 - 1};

static int capped(int n, const char *unused)
{
    (void)unused; /* n < 3; */
    if (n > 50) {
        RARE_IF(n > 99, "large");
        return -1;
    }
    return n;
}

int main(void)
{
    int sum = start[0];
    size_t *none = NULL;
    ASSERT(sum + 1 > 0);
    for (int i = 0; !none && i < 2 + 1; i++) {
        switch (i) {
        case 0:
            sum += none ? 0 : 10;
            break;
        default:
            sum++;
        }
    }
    printf("%d", capped(sum, "a == b;"));
    return 0;
}
"""
UNCHANGED = "12"
OUTPUTS = {
    "p.c:10: `n > 50` becomes `n <= 50`": "-1",
    "p.c:10: `n > 50` becomes `n >= 50`": UNCHANGED,
    "p.c:12: `return -1;` is dropped": UNCHANGED,
    "p.c:22: `i < 2 + 1` becomes `i >= 2 + 1`": "0",
    "p.c:22: `i < 2 + 1` becomes `i <= 2 + 1`": "13",
    "p.c:22: `i < 2 + 1` becomes `i < 2 + 0`": "11",
    "p.c:25: `sum += none ? 0 : 10;` is dropped": "2",
    "p.c:26: `break;` is dropped": "13",
    "p.c:28: `sum++;` is dropped": "10",
    'p.c:31: `printf("%d", capped(sum, "a == b;"));` is dropped': "",
}


class Switches(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.program = Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "program"
        cls.mutants = dict(enumerate(changes.changes_in("p.c", PROGRAM), 1))
        subprocess.run(["cc", "-I.", "-o", cls.program, "tests/mutants/switch.c", "-x", "c", "-"],
                       input=changes.switched("p.c", PROGRAM, cls.mutants), text=True, cwd=ROOT,
                       check=True)

    def output(self, **variables):
        return subprocess.check_output([self.program], env=variables, text=True)

    def test_each_switch_makes_its_own_change(self):
        self.assertEqual({str(change): self.output(PINTLE_MUTANT=str(number))
                          for number, change in self.mutants.items()}, OUTPUTS)

    def test_a_run_without_a_mutant_names_those_that_would_have_an_effect(self):
        with tempfile.TemporaryDirectory() as folder:
            self.assertEqual(self.output(PINTLE_REACHED=folder), UNCHANGED)
            self.assertEqual({str(self.mutants[int(name)]) for name in os.listdir(folder)},
                             {change for change, output in OUTPUTS.items() if output != UNCHANGED})


class Trials(unittest.TestCase):
    def test_a_failure_comes_with_its_reason(self):
        self.assertEqual(trial.run("true", ROOT, {}, 60).result, PASSED)
        outcome = trial.run("echo VIOLATION $CLAIM; echo end; false", ROOT, {"CLAIM": "order"}, 60)
        self.assertEqual((outcome.result, outcome.reason), (FAILED, "VIOLATION order"))

    def test_computing_and_sleeping_both_use_the_time_up(self):
        for command in ("while :; do :; done", "sleep 600", "(while :; do :; done) & wait"):
            self.assertEqual(trial.run(command, ROOT, {}, 0.1).result, OUT_OF_TIME)

    def test_a_program_that_is_missing_or_killed_gives_no_verdict(self):
        for command in ("./no-such-program", "kill -KILL $$"):
            self.assertRaises(SystemExit, trial.run, command, ROOT, {}, 60)


class Verdicts(unittest.TestCase):
    TESTS = [hunting.Test("sim/fresh", 30, [1]), hunting.Test("raft/member/test_crash", 1, [1]),
             hunting.Test("wal/test_log", 2, [1, 2]), hunting.Test("wal/test_scan", 1, [])]

    def hunt(self, number, results, seconds=120):
        """Returns the verdict and the tests that ran. Those beyond `results` pass."""
        ran, results = [], iter(results)

        def attempt(test, _, seconds_max):
            ran.append(test.name)
            result = next(results, PASSED)
            return Outcome(result, seconds_max if result == OUT_OF_TIME else test.seconds)

        return hunting.hunt(number, "wal/open.c", self.TESTS, attempt, seconds)[0], ran

    def test_the_tests_that_reach_a_mutant_run_likeliest_first_while_time_is_left(self):
        order = ["wal/test_log", "raft/member/test_crash", "sim/fresh"]
        self.assertEqual(self.hunt(1, []), (SURVIVED, order))
        self.assertEqual(self.hunt(1, [], seconds=32), (SURVIVED, order[:2]))
        self.assertEqual(self.hunt(3, []), (NOT_REACHED, []))

    def test_a_failure_counts_only_if_it_comes_and_goes_with_the_mutant(self):
        self.assertEqual(self.hunt(1, [FAILED, PASSED, FAILED]), (CAUGHT, ["wal/test_log"] * 3))
        self.assertEqual(self.hunt(2, [FAILED, FAILED, FAILED])[0], SURVIVED)
        self.assertEqual(self.hunt(2, [FAILED, PASSED, PASSED])[0], SURVIVED)

    def test_a_hang_counts_but_the_end_of_the_time_does_not(self):
        self.assertEqual(self.hunt(2, [OUT_OF_TIME])[0], CAUGHT)
        self.assertEqual(self.hunt(2, [OUT_OF_TIME], seconds=5)[0], SURVIVED)


if __name__ == "__main__":
    unittest.main()
