"""The figures and verdicts of bench/compare-faults, and one real trial. No time is judged."""
import dataclasses
import math
import sys
import types
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "bench")]
from faults import figures, lab, mild_table, verdicts  # noqa: E402
from faults.callers import encode  # noqa: E402
from faults.figures import ALL_ENDPOINTS, WatchState, Write  # noqa: E402
from faults.mild_trial import count_writes  # noqa: E402
from faults.rows import ROWS  # noqa: E402
from faults.trial import Trial  # noqa: E402
from faults.verdicts import NO_ANSWER, READ, Call, Round, Sample  # noqa: E402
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


def calls(*counts, client="go-all", verb="put", deadline=8, began=1):
    """A round for each count, with so many failed calls and one that succeeds."""
    return [Round([Call(client, verb, "key", deadline, began, began + 1, error)
                   for error in ["failed"] * count + [""]], [], [], []) for count in counts]


def together(*rounds):
    return [Round([call for (one,) in rounds for call in one.calls],
                  [sample for (one,) in rounds for sample in one.samples], [], [])]


def probes(signal, outcomes, reads="", member="m1", phase="alone", processes="1" * 9):
    """One round. A character is a tick: + passes, - fails, and a dot gets no answer."""
    errors = {"+": "", "-": "503", ".": NO_ANSWER}
    return [Round([], [Sample(name, member, phase, tick, int(processes[tick]), errors[outcome])
                       for name, text in ((signal, outcomes), (READ, reads))
                       for tick, outcome in enumerate(text)], [], [])]


class FirstRule(unittest.TestCase):
    def test_behind_means_beyond_the_spread(self):
        self.assertEqual(verdicts.clients_behind(calls(9, 0), calls(0, 0)), [])
        self.assertEqual(verdicts.clients_behind(calls(9, 3), calls(0, 3)), [])
        self.assertEqual(verdicts.clients_behind(calls(9, 1), calls(0, 0)),
                         ["go-all fails 1 puts of 8 s, not 0"])

    def test_only_a_long_outage_has_a_tolerance(self):
        for ours, theirs, is_behind in (10, 9, True), (55, 50, False), (56, 50, True):
            self.assertEqual(bool(verdicts.clients_behind(calls(ours), calls(theirs))), is_behind)

    def test_a_client_that_picks_endpoints_at_random_has_a_wider_tolerance(self):
        for ours, theirs, is_behind in (1, 0, True), (20, 16, False), (21, 16, True):
            rounds = calls(ours, client="rust"), calls(theirs, client="rust")
            self.assertEqual(bool(verdicts.clients_behind(*rounds)), is_behind)

    def test_a_gain_hides_no_loss_of_another_client_or_call(self):
        for other in {"deadline": 90}, {"verb": "get"}, {"client": "go-one@m1"}:
            self.assertEqual(len(verdicts.clients_behind(together(calls(0), calls(1, **other)),
                                                         together(calls(9), calls(0, **other)))), 1)

    def test_a_watch_that_only_we_lose_in_every_round(self):
        def behind(ours, theirs):
            return verdicts.clients_behind(calls(*ours, verb="watch"), calls(*theirs, verb="watch"))
        self.assertEqual(behind([1, 2], [0, 0]), ["go-all loses a watch"])
        self.assertEqual(behind([1, 0], [0, 0]), [])
        self.assertEqual(behind([3, 3], [0, 1]), [])

    def test_promises_that_do_not_depend_on_etcd(self):
        self.assertEqual(verdicts.broken_promises([Round([], [], ["a"], ["b"]), *calls(0)], 10),
                         ["a write was applied twice", "a write was lost"])
        for began, broken in (9, []), (11, ["go-balanced stays at its member"]):
            rounds = calls(0, 1, client="go-balanced", began=began)
            self.assertEqual(verdicts.broken_promises(rounds, 10), broken)

    def test_a_failed_write_may_be_absent_but_not_applied_twice(self):
        stored = {"kvs": [{"key": encode("once"), "version": "1"},
                          {"key": encode("twice"), "version": "2"}]}
        puts = [Call("go-all", "put", key, 8, 0, 1, error) for key, error in (
            ("once", ""), ("twice", "failed"), ("lost", ""), ("absent", "failed"))]
        self.assertEqual(count_writes(types.SimpleNamespace(call=lambda *_, **__: stored), puts),
                         (["twice"], ["lost"]))

    def test_a_cell_adds_up_the_members(self):
        seen = together(calls(2, client="json@m0"), calls(3, client="json@m1"),
                        calls(1, client="json@m1", verb="watch"), calls(0))
        self.assertEqual([mild_table.cell(client, seen) for client in ("json", "go-all", "rust")],
                         ["5w", "0", ""])


class SecondRule(unittest.TestCase):
    def test_liveness_may_not_fail_once(self):
        for outcomes in "++-+", "++.+", "---":
            self.assertEqual(verdicts.wrong_signals(probes("/livez", "++") + probes(
                "/livez", outcomes), probes("/livez", "+++")), ["/livez fails at m1"])

    def test_liveness_of_a_process_that_stops_or_starts_is_not_judged(self):
        ours = probes("/livez", "+-..+", processes="10222")
        self.assertEqual(verdicts.wrong_signals(ours, probes("/livez", "+++++")), [])

    def test_a_local_read_may_fail_only_until_it_has_passed(self):
        signal = "/health?serializable=true"
        for outcomes, wrong in ("--++", []), ("-+-+", [f"{signal} fails at m1"]):
            ours = together(probes("/livez", "++++"), probes(signal, outcomes))
            self.assertEqual(verdicts.wrong_signals(ours, probes(signal, "++++")), wrong)

    def test_only_a_silent_port_of_etcd_excuses_liveness(self):
        def wrong(grpc_health):
            theirs = together(probes("/livez", "+.."), probes("/health?serializable=true", "+.."),
                              probes("gRPC health", grpc_health))
            return verdicts.wrong_signals(probes("/livez", "+--"), theirs)
        self.assertEqual(wrong("+.."), [])
        for grpc_health in "++.", "+--":
            self.assertEqual(wrong(grpc_health), ["/livez fails at m1"])

    def test_a_gate_may_pass_where_the_member_serves(self):
        theirs = probes("Status", "....")
        self.assertEqual(verdicts.wrong_signals(probes("Status", "++++", "+----+"), theirs), [])
        self.assertEqual(verdicts.wrong_signals(probes("Status", "++++", "+-----+"), theirs),
                         ["Status passes at m1"])

    def test_a_gate_may_pass_where_that_of_etcd_does(self):
        for theirs in (probes("Status", "++-"), probes("/readyz", "---"),
                       probes("Status", "---", member="m2"), probes("Status", "---", phase="after"),
                       probes("Status", "---") + probes("Status", "+++")):
            self.assertEqual(verdicts.wrong_signals(probes("Status", "+++", "---"), theirs), [])

    def test_a_survivor_gives_a_snapshot_even_if_etcd_does_not(self):
        self.assertEqual(verdicts.wrong_signals(probes("Snapshot", "+-"), probes("Snapshot", "..")),
                         ["Snapshot fails at m1"])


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
