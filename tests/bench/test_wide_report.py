"""The parts of bench/wide that need no server: ratios, medians, order, verdicts and sizes."""
import re
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "bench"))
from store.servers import Failure  # noqa: E402
from workloads import jobs, loads, report, rows  # noqa: E402
from workloads.report import CPU, DELAY, ETCD, PINTLE, RATE, Result, Sample  # noqa: E402
from workloads.sizes import Sizes  # noqa: E402


def sample(rate, cpu_us, **more):
    return Sample(1_000_000, rate, cpu_us, **more)


def result(name, rate_ratio, cpu_ratio, other=ETCD):
    """A rate ratio of None makes a paced row."""
    return Result(name, "gets", {PINTLE: [sample(rate_ratio, 1)],
                                 other: [sample(rate_ratio and 1, cpu_ratio)]})


class Ratios(unittest.TestCase):
    def test_a_higher_rate_and_lower_costs_are_better(self):
        found = Result("a", "", {ETCD: [sample(100, 40, figures={DELAY: 2})],
                                 PINTLE: [sample(300, 10, figures={DELAY: 4})]})
        self.assertEqual(found.ratios(ETCD), {RATE: 3, CPU: 4, DELAY: 0.5})

    def test_cpu_time_counts_for_each_operation(self):
        found = Result("a", "", {ETCD: [Sample(10, None, 2)], PINTLE: [Sample(30, None, 2)]})
        self.assertAlmostEqual(found.ratios(ETCD).pop(CPU), 3)
        self.assertNotIn(RATE, found.ratios(ETCD))

    def test_rounds_give_medians_and_all_their_failures(self):
        ours = [sample(200, 5), sample(9000, 1, failed=2), sample(100, 90), Sample(failed=1)]
        found = Result("a", "", {ETCD: [sample(100, 20)], PINTLE: ours})
        self.assertEqual(found.ratios(ETCD), {RATE: 2, CPU: 4})
        self.assertEqual((found.failed(PINTLE), found.failed(ETCD)), (3, 0))

    def test_a_median_leaves_out_the_rows_without_that_ratio(self):
        results = [result("a", 1, 2), result("b", 3, 4), result("paced", None, 9),
                   result("other", 50, 50, "old")]
        self.assertEqual(report.median_ratio(results, ETCD, RATE), 2)
        self.assertEqual(report.median_ratio(results, ETCD, CPU), 4)
        self.assertIsNone(report.median_ratio(results, "absent", CPU))


class Verdicts(unittest.TestCase):
    def test_failures_come_first_and_then_the_lowest_ratio(self):
        failed = result("failed", 9, 9)
        failed.samples[ETCD].append(Sample(failed=1))
        results = [result("good", 3, 5), result("costly", 8, 2), failed, result("slow", 1.5, 20)]
        self.assertEqual([each.name for each in report.worst_first(results)],
                         ["failed", "slow", "costly", "good"])

    def test_only_a_further_subject_may_be_a_tenth_ahead(self):
        ratios = [("even", 1, 1), ("near", 0.95, 2), ("far", 2, 0.85)]
        self.assertEqual(report.behind([result(*each) for each in ratios], ETCD),
                         [("far", CPU, 0.85), ("near", RATE, 0.95)])
        self.assertEqual(report.behind([result(*each, "old") for each in ratios], "old"),
                         [("far", CPU, 0.85)])

    def test_the_page_has_each_figure_in_its_column(self):
        good = Result("one/a", "gets", {
            ETCD: [sample(100, 30, client_s=10, figures={DELAY: 2})],
            PINTLE: [sample(250, 10, client_s=10, figures={DELAY: 4})], "old": [sample(200, 5)]})
        broken = Result("one/b", "puts", {ETCD: [sample(1, 1)],
                                          PINTLE: [Sample(failed=3, error="no\nleader")]})
        lines = report.markdown([good, broken], ["old"]).splitlines()
        self.assertEqual(lines[2:4], [
            "| `one/b` | puts | - | - | - | - | 1 | - | 1 | - | -, - | 0, 3, 0 |",
            "| `one/a` | gets | 2.50 | 3.00 | 1.25 | 0.50 | 100 | 250 | 30 | 10 | 25%, 50% "
            "| 0, 0, 0 |"])
        self.assertEqual({line.count("|") for line in lines[:4]}, {13})
        for line in (f"| `one/a` | {DELAY} | 2 | 4 | - | 0.50 | - |",
                     "- The median ratios to etcd are 2.50 for rates and 3.00 for CPU time.",
                     f"- Behind etcd: `one/a` ({DELAY}: 0.50).",
                     "- More than a tenth behind old: `one/a` (CPU: 0.50).",
                     "- **Failed:** `one/b` on Pintle: no leader"):
            self.assertIn(line, lines)

    def test_the_tools_report_gives_its_last_rate_and_all_errors(self):
        output = ("Summary:\n  Requests/sec:\t5.5\n  0.0001 [7]\t|\nSummary:\n"
                  "  Requests/sec:\t70.25\nError distribution:\n  [3]\tno space\n  [4]\ttimeout\n")
        self.assertEqual(loads.read_tool_report(output), (70.25, 7, "no space"))
        self.assertRaises(Failure, loads.read_tool_report, "panic")


class Rows(unittest.TestCase):
    def test_sizes_follow_from_the_seed_and_the_row(self):
        def drawn(seed, name):
            draw = Sizes(seed, 1, 0.5).of(name)
            return draw.size(1000), draw.count(1000), draw.prefix()

        self.assertEqual(drawn(1, "a"), drawn(1, "a"))
        self.assertEqual(len({drawn(1, "a"), drawn(2, "a"), drawn(1, "b")}), 3)
        for seed in range(100):
            size, count, _ = drawn(seed, "a")
            self.assertIn(size, range(900, 1101))
            self.assertIn(count, range(450, 551))

    def test_a_small_scale_neither_adds_nor_removes_a_kind_of_data(self):
        draw = Sizes(1, 1, 0.001).of("a")
        self.assertEqual((draw.count(0), draw.count(10)), (0, 1))

    def test_each_row_has_its_own_name_and_each_load_a_row(self):
        names = [rows.full_name(shape, row) for shape, some in rows.ROWS.items() for row in some]
        self.assertEqual(len(names), len(set(names)))
        works = [row.work for some in rows.ROWS.values() for row in some]
        source = (ROOT / "bench/goclient/main.go").read_text()
        self.assertEqual({"fill", *(work.name for work in works if isinstance(work, rows.Load))},
                         set(re.findall(r'(?m)^\t"([\w-]+)":', source)))
        self.assertEqual({work for work in works if isinstance(work, rows.Job)}, set(jobs.JOBS))

    def test_the_clients_have_the_release_of_the_server(self):
        texts = ((ROOT / folder / "go.mod").read_text()
                 for folder in ("bench/goclient", "tests/interop"))
        self.assertEqual(len(set(re.findall(r"go\.etcd\.io/etcd/\S+ (v\S+)", "".join(texts)))), 1)


if __name__ == "__main__":
    unittest.main()
