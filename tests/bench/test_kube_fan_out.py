"""Which fan-outs and slow turns bench/compare-kube accepts, and which it refuses."""
import argparse
import sys
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bench"))
from kube.api_scenes import measure_rate  # noqa: E402
from kube.figures import TOTAL_UNIT, Figures, Row, used_too_much_cpu  # noqa: E402
from kube.planes import SERVER, UPSTREAM, Failure, Load, Plane  # noqa: E402
from kube.scene import Stage  # noqa: E402

WRITES = 7
EVENTS = 100 * WRITES
RATE = Row("fan-out to 100 watchers", "events/s")
ENDED = Row(f"{RATE.title}: ended by the server", TOTAL_UNIT)


class FanOut(unittest.TestCase):
    def setUp(self):
        self.figures = Figures()

    def measure(self, subject, events=EVENTS, ended=0):
        plane = mock.create_autospec(Plane, instance=True)
        plane.count.return_value = 1 + WRITES  # one object is there before the watches
        plane.load.return_value = Load(events, bytes=0, seconds=2, cpu_seconds=1, resumed=ended)
        stage = Stage(subject, argparse.Namespace(seconds=2, cpu=False), self.figures)
        measure_rate(stage, plane, "watch-100")

    def test_a_complete_fan_out_is_recorded(self):
        self.measure(SERVER)
        self.assertEqual(self.figures.summary(RATE, SERVER), EVENTS / 2)
        self.assertEqual(self.figures.summary(ENDED, SERVER), 0)

    def test_missing_or_extra_events_are_refused(self):
        for subject in SERVER, UPSTREAM:
            for events in EVENTS - 1, EVENTS + 1:
                with self.assertRaisesRegex(Failure, f"{events} events in place of {EVENTS}"):
                    self.measure(subject, events)
        self.assertEqual(self.figures.samples, {})

    def test_pintle_must_not_end_a_watch(self):
        with self.assertRaisesRegex(Failure, "the server ended 3 watches"):
            self.measure(SERVER, ended=3)
        self.assertEqual(self.figures.samples, {})

    def test_watches_that_upstream_ends_in_one_round_of_three_are_counted(self):
        for ended in 0, 3, 0:
            self.measure(UPSTREAM, ended=ended)
        self.assertEqual(self.figures.summary(ENDED, UPSTREAM), 3)


class SlowTurns(unittest.TestCase):
    def test_only_cpu_time_counts(self):
        for form in '"took":"9s","cpu-ms":%d}', '"took": "9s", "cpu-ms": %d}':
            self.assertFalse(used_too_much_cpu(form % 100))
            self.assertTrue(used_too_much_cpu(form % 101))

    def test_a_line_without_cpu_time_is_not_excused(self):
        self.assertTrue(used_too_much_cpu('"took":"101ms"}'))


if __name__ == "__main__":
    unittest.main()
