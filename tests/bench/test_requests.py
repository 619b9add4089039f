"""The scenes of bench/compare-requests at a tiny size, and its verdicts. No time is judged."""
import dataclasses
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from costly import gauges, scenes, verdicts, wire  # noqa: E402
from costly.outcome import CALLS, LOOPS, Outcome, median_round  # noqa: E402
from costly.trial import Trial  # noqa: E402
from fixtures import BINARY_DIR, PINTLE  # noqa: E402
from store.servers import Subject  # noqa: E402

SIZE = 3000


class Scenes(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.trial = Trial(Subject([PINTLE], Path(BINARY_DIR), self.folder), awaits_commits=False)

    def play(self, data):
        return dict(self.trial.run(data, SIZE, [scene.name for scene in data.scenes()]))

    def test_each_scene_gets_its_replies_and_all_figures(self):
        with ThreadPoolExecutor(3) as pool:
            played = list(pool.map(self.play, scenes.DATA_SETS))
        for data, outcomes in zip(scenes.DATA_SETS, played):
            self.assertEqual(list(outcomes), [scene.name for scene in data.scenes()])
            for name, outcome in outcomes.items():
                with self.subTest(name):
                    self.assertEqual((outcome.failure, outcome.dead_members), ("", 0))
                    self.assertEqual((set(outcome.turn_ms), set(outcome.wait_ms)),
                                     (set(LOOPS), set(CALLS)))
                    self.assertGreaterEqual(outcome.bystander_calls, len(CALLS))

    def test_mishaps_are_reported_and_later_scenes_still_run(self):
        def lose_lease(stage):
            def action():
                bystander = stage.launch("bystander")
                stage.send("Lease/LeaseRevoke", wire.in_order(int(bystander.first_line()["lease"])))
                bystander.interrupt()
                lost.append(bystander.finish()["lost"])
            return action

        lost = []
        found = self.play(scenes.DataSet("mishaps", 1, scenes.load_nothing, [
            scenes.Scene("refused", lambda s: scenes.call(s, "KV/Put", wire.put(b""))),
            scenes.Scene("wrong", scenes.read_all),
            scenes.Scene("killed", lambda s: s.leader.kill),
            scenes.Scene("lost", lose_lease)]))
        self.assertIn("key is not provided", found["refused"].failure)
        self.assertEqual(found["wrong"].failure, "0 in field2 of the replies instead of 1")
        self.assertEqual(found["killed"].dead_members, 1)
        self.assertGreater(found["killed"].elections, 0)
        self.assertGreater(found["killed"].bystander_failures, 0)
        self.assertEqual((found["lost"].failure, found["lost"].dead_members), ("", 0))
        self.assertGreater(lost[0], 0)

    def test_a_server_that_does_not_start_fails_the_command(self):
        done = subprocess.run(
            [sys.executable, ROOT / "bench/compare-requests", BINARY_DIR, "--subject=false",
             "--subjects=pintle", "--only=delete", "--size=1", "--rounds=1",
             f"--directory={self.folder}"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("the quiet run has failed: no data", done.stderr)


def outcome(count=1_000_000, io_ms=25, wait_ms=50, **changes):
    return Outcome(count, turn_ms={"io": io_ms, "peer": 0, "member": 0},
                   wait_ms={"read": 1, "write": wait_ms, "renew": 1}, **changes)


class Verdicts(unittest.TestCase):
    def test_each_bar_holds_at_its_limit_and_is_missed_beyond_it(self):
        """True stands for a miss, and False for a bar that could not be applied."""
        slow = {"etcd": outcome(wait_ms=100)}
        for claim, small_ms, ours, others, wanted in [
            ("all is at its limit", 100, outcome(cpu_ms=2000), {}, []),
            ("the cost grows too fast", 100, outcome(cpu_ms=2001), {}, [True]),
            ("a ratio of tiny costs is noise", 1, outcome(cpu_ms=400), {}, [False]),
            ("noise does not excuse a large cost", 1, outcome(cpu_ms=401), {}, [True]),
            ("a turn is too long", 0, outcome(io_ms=26), {}, [True]),
            ("turns are not reported", 0, dataclasses.replace(outcome(), turn_ms={}), {},
             [True] * len(LOOPS)),
            ("a short wait needs no comparison", 0, outcome(), {"etcd": outcome(wait_ms=1)}, []),
            ("a wait is twice etcd's", 0, outcome(wait_ms=200), slow, []),
            ("a wait is longer", 0, outcome(wait_ms=201), slow, [True]),
            ("a long wait has no comparison", 0, outcome(wait_ms=51), {}, [False]),
            ("an election", 0, outcome(elections=1), {}, [True]),
            ("a lost lease", 0, outcome(lost_leases=1), {}, [True]),
            ("a dead member", 0, outcome(dead_members=1), {}, [True]),
            ("the bystander is refused", 0, outcome(bystander_failures=1), {}, [True]),
            ("nothing was measured", 0, Outcome(1, measured=False, failure="no"), {}, [True]),
            ("etcd's mishaps are not ours", 0, outcome(), {"etcd": outcome(elections=1)}, []),
        ]:
            with self.subTest(claim):
                findings = verdicts.judge({"pintle": outcome(cpu_ms=small_ms)},
                                          {"pintle": ours, **others})
                self.assertEqual([finding.missed for finding in findings], wanted)

    def test_the_median_round_drops_an_outlier_but_no_mishap(self):
        middle = median_round([outcome(io_ms=900, elections=1), outcome(io_ms=3), outcome(io_ms=5),
                               Outcome(1, measured=False, failure="refused")])
        self.assertEqual((middle.turn_ms["io"], middle.elections, middle.failure),
                         (5, 1, "refused"))

    def test_two_scrapes_bound_the_longest_turn_between_them(self):
        def page(*turns_s):
            lines = [f'_bucket{{loop="io",le="{bound}"}} {sum(s <= float(bound) for s in turns_s)}'
                     for bound in ("0.0125", "0.025", "0.05", "+Inf")]
            lines += [f'_sum{{loop="io"}} {sum(turns_s)}', f'_count{{loop="io"}} {len(turns_s)}']
            return "".join(f"{gauges.TURNS}{line}\n" for line in lines)

        for later_s, wanted_ms in ([], 0), ([0.02], 20), ([0.01, 0.02], 25), ([0.01, 9], 9010):
            found = gauges.longest_turns_ms(page(0.04), page(0.04, *later_s))
            self.assertAlmostEqual(found["io"], wanted_ms)
        self.assertEqual(gauges.longest_turns_ms("", "etcd_server_is_leader 1\n"), {})


if __name__ == "__main__":
    unittest.main()
