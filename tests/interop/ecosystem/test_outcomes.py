"""A suite of another project passes only with exactly its expected results."""
import json
import unittest

import outcomes


class Outcomes(unittest.TestCase):

    def test_each_deviation_is_a_fault(self):
        good = "--- PASS: A (0s)\n    --- PASS: A/b (0s)\n--- FAIL: Listed (0s)\nFAIL\n"
        for old, new, status, pattern in (
                ("", "", 1, "^$"),
                ("PASS: A/b", "FAIL: A/b", 1, "^failed: A/b$"),
                ("PASS: A/b", "SKIP: A/b", 1, "^skipped: A/b$"),
                ("FAIL", "PASS", 0, "^passed, but .*: Listed$"),
                ("FAIL: Listed", "PASS: Renamed", 0, "^did not run, .*: Listed$"),
                ("--- PASS: A/b", "", 1, "^only 2 of 3"),
                ("\nFAIL\n", "\npanic\n", 1, "only 0 of 3"),
                ("", "", 125, "^the suite exited with status 125$")):
            with self.subTest(pattern):
                found = outcomes.of_go_test(good.replace(old, new))
                self.assertRegex("\n".join(outcomes.faults(found, status, 3, {"Listed"})), pattern)

    def test_a_step_of_ginkgo_counts_only_if_it_fails(self):
        keys = "ContainerHierarchyTexts", "LeafNodeType", "LeafNodeText", "State"
        rows = ((None, "BeforeSuite", "", "passed"), (["A", "b"], "It", "works", "passed"),
                (None, "AfterSuite", "", "panicked"))
        report = json.dumps([{"SpecReports": [dict(zip(keys, row)) for row in rows]}])
        self.assertEqual(outcomes.of_ginkgo(report),
                         [("A b works", "passed"), ("AfterSuite", "panicked")])


if __name__ == "__main__":
    unittest.main()
