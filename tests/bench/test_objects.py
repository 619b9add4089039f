"""The scenes of bench/compare-objects at a tiny size, and its verdicts. No time is judged."""
import argparse
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from costly import object_trial  # noqa: E402
from costly.object_scenes import SCENES  # noqa: E402
from costly.outcome import Outcome  # noqa: E402
from fixtures import BINARY_DIR  # noqa: E402

SIZE = 20


class Scenes(unittest.TestCase):
    def test_each_scene_gets_its_result_and_all_figures(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        arguments = argparse.Namespace(build=Path(BINARY_DIR), directory=folder)
        for name in SCENES:
            with self.subTest(name):
                outcome = object_trial.play(arguments, name, SIZE, rests=False)
                self.assertEqual(outcome.failure, "")
                self.assertLessEqual({"apiserver", "controllers"}, set(outcome.turn_ms))


class Verdicts(unittest.TestCase):
    def test_a_product_a_long_turn_and_a_failure_each_miss_a_bar(self):
        small = Outcome(500, cpu_ms=50, extra_mib=10)
        for large, misses in (
                (Outcome(5000, cpu_ms=900, extra_mib=150, turn_ms={"controllers": 200}), 0),
                (Outcome(5000, cpu_ms=5000), 1),
                (Outcome(5000, extra_mib=1000), 1),
                (Outcome(5000, turn_ms={"controllers": 300}), 1),
                (Outcome(5000, measured=False, failure="403"), 1)):
            with self.subTest(large):
                self.assertEqual(sum(each.missed for each in object_trial.judge(small, large)),
                                 misses)


if __name__ == "__main__":
    unittest.main()
