"""tests/kube/soak/run on fake tests."""
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TEST = """import os, unittest
def soak(case):
    return case if "PINTLE_SOAK" in os.environ else None
class Case(unittest.TestCase):
    {mark}
    def test_it(self):
        {body}
unittest.main()
"""


class Run(unittest.TestCase):

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in "kube/soak", "kube/hosts", "system/released":
            (self.root / "tests" / folder).mkdir(parents=True)
        for path in "tools", "tests/runner", "tests/seed.py":
            (self.root / path).symlink_to(ROOT / path)
        (self.root / "tests/system/released/build").symlink_to(shutil.which("true"))
        self.command = shutil.copy(ROOT / "tests/kube/soak/run", self.root / "tests/kube/soak")

    def write(self, name, body, mark=""):
        (self.root / "tests/kube" / name).write_text(TEST.format(mark=mark, body=body))

    def expect(self, status, *words, seed=1):
        done = subprocess.run(["timeout", "90", self.command, *words], capture_output=True,
                              text=True, env={"PATH": os.environ["PATH"], "PINTLE_TEST_JOBS": "2",
                                              "PINTLE_SEED": str(seed)})
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def test_files_run_at_once_and_keep_their_output_together(self):
        os.mkfifo(self.root / "pipe")  # opening one end waits for the other
        body = "os.write(2, b'{0}1 '); open('pipe', '{0}').close(); os.write(2, b'{0}2 ')"
        self.write("soak/test_reader.py", body.format("r"))
        self.write("hosts/test_writer.py", body.format("w"), "@soak")
        self.write("hosts/test_unmarked.py", "self.fail()")
        output = self.expect(0)
        for text in "r1 r2", "w1 w2", "\nRan 1 test", "2 passed, 0 failed, 0 skipped":
            self.assertIn(text, output)

    def test_an_unexpected_skip_fails_the_run_and_an_expected_one_is_no_pass(self):
        self.write("soak/test_expected.py", "self.skipTest('set PINTLE_KILLS')")
        self.write("soak/test_unexpected.py", "self.skipTest('tired')")
        self.assertIn("0 passed, 1 failed, 1 skipped", self.expect(1))
        self.expect(77, "test_expected.py", "Case.test_it")
        self.assertIn("test_absent", self.expect(1, "test_expected.py", "Case.test_absent"))
        self.expect(2, "test_absent.py")

    def test_a_seed_chooses_a_share_and_consecutive_seeds_cover_all_cases(self):
        def share(seed):
            output = self.expect(0, "--share", "3", seed=seed)
            return sorted(re.findall(r"^(test_\w+) .* ok$", output, re.M))

        names = [f"test_it{'s' * length}" for length in range(6)]  # each begins with the last
        self.write("soak/test_many.py",
                   "pass" + "".join(f"\n    def {name}(self): pass" for name in names[1:]))
        self.write("soak/test_one.py", "pass")
        shares = [share(seed) for seed in (30, 31, 32)]
        self.assertCountEqual(sum(shares, []), [*names, "test_it"])
        self.assertEqual(list(map(len, shares)), [3, 2, 2])
        self.assertEqual(share(31), shares[1])
        self.assertNotEqual(share(34), shares[1])
        self.expect(2, "--share", "0")
        self.expect(2, "--share", "3", "test_one.py", seed=31)


if __name__ == "__main__":
    unittest.main()
