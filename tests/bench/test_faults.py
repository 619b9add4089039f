"""The figures and verdicts of bench/compare-faults, and one real trial. No time is judged."""
import dataclasses
import math
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from faults import figures, lab  # noqa: E402
from faults.figures import ALL_ENDPOINTS, WatchState, Write  # noqa: E402
from faults.rows import ROWS  # noqa: E402
from faults.trial import Trial  # noqa: E402
from fixtures import BINARY_DIR, PINTLE  # noqa: E402

END = 20
CLIENTS = ALL_ENDPOINTS, 0, 1, 2


def load(fails=lambda client, second: False, ends=lambda second: second + 0.25):
    """Each client writes once a second. The revision is the second plus one."""
    return [Write(client, second, ends(second), 0 if fails(client, second) else second + 1)
            for second in range(END) for client in CLIENTS]


def measure(writes, touched=(), states=()):
    return figures.figures_of(writes, list(states), 3, set(touched), 0, END)


def misses(writes, touched=(), row="link"):
    return figures.missed_promises(ROWS[row], [measure(load()), measure(writes, touched)])


class Verdicts(unittest.TestCase):
    def test_early_failures_are_counted_but_no_miss(self):
        writes = load(lambda _, second: second < 4)
        found = measure(writes)
        self.assertEqual((found.failed, found.pause_s, found.resumed_s), (16, 4.25, 4.25))
        self.assertEqual(misses(writes), [])

    def test_one_late_failure_is_a_miss(self):
        self.assertEqual(misses(load(lambda *write: write == (2, 15))), ["resumes late"])
        self.assertEqual(misses(load(lambda *write: write == (ALL_ENDPOINTS, 6))), ["fails late"])

    def test_a_long_stall_without_a_failure_is_a_miss(self):
        for ends in (lambda s: max(s + 0.25, 6), lambda s: 15 if 8 < s < 15 else s + 0.25):
            self.assertEqual(misses(load(ends=ends)), ["resumes late"])

    def test_only_a_touched_minority_may_fail(self):
        self.assertEqual(misses(load(lambda client, _: client == 0), touched=[0, 1]), [])
        self.assertEqual(misses(load(lambda client, _: client == 2), touched=[0, 1]),
                         ["resumes late"])
        self.assertEqual(misses(load(lambda client, _: client in (0, 1)), touched=[0, 1]),
                         ["resumes late"])

    def test_an_outage_to_the_end(self):
        writes = load(lambda *_: True)
        self.assertEqual((measure(writes).pause_s, measure(writes).resumed_s), (END, math.inf))
        self.assertEqual(misses(writes, row="loss"), [])
        self.assertEqual(misses(writes, row="leader-frozen"), ["resumes late"])

    def test_behind_means_beyond_the_spread(self):
        def rounds(*values):
            return [dataclasses.replace(measure(load()), failed=n, pause_s=n) for n in values]
        self.assertEqual(figures.behind(rounds(3, 9), rounds(1, 3)), [])
        self.assertEqual(figures.behind(rounds(4, 9), rounds(1, 3)),
                         ["more failures", "longer pause"])

    def test_a_closed_watch_is_stale_only_with_all_endpoints(self):
        states = [WatchState(client, *state) for client in (ALL_ENDPOINTS, 1) for state in (
            (-1, True, 0), (1, True, 2), (5, False, 2), (12, True, 2), (13, True, END))]
        found = measure(load(), states=states)
        self.assertEqual((found.stale_member_s, found.stale_balanced_s), (2.75, 10.75))


class RealTrial(unittest.TestCase):
    def test_a_hung_disk_costs_the_leader_its_place(self):
        if obstacle := lab.obstacle():
            self.skipTest(obstacle)
        client = str(lab.build_client(Path(BINARY_DIR)))
        found = Trial("disk-leader-hung", 3, PINTLE, client, 6).run(Path(BINARY_DIR), None)
        self.assertGreater(found.elections, 0)
        self.assertGreater(found.writes, found.failed)


if __name__ == "__main__":
    unittest.main()
