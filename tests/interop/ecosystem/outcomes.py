"""Reads the results of a Go test program as pairs of name and outcome, and judges them."""
import json
import re

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"


def of_go_test(output):
    """`output` is that of -test.v. A test counts beside its subtests, and fails if one does.

    After a panic the program prints no last verdict, and its results do not count.
    """
    words = {"PASS": PASSED, "FAIL": FAILED, "SKIP": SKIPPED}
    found = re.findall(r"(?m)^ *--- (PASS|FAIL|SKIP): (\S+)", output)
    is_complete = re.search(r"(?m)^(PASS|FAIL)$", output)
    return [(name, words[word]) for word, name in found] if is_complete else []


def of_ginkgo(report):
    """`report` is that of -ginkgo.json-report. A step such as AfterSuite counts if it fails."""
    return [(" ".join([*(spec["ContainerHierarchyTexts"] or []),
                       spec["LeafNodeText"] or spec["LeafNodeType"]]), spec["State"])
            for suite in json.loads(report) for spec in suite["SpecReports"] or []
            if spec["LeafNodeType"] == "It" or spec["State"] != PASSED]


def faults(found, status, n_tests, failures):
    """Yields what is wrong, unless exactly the tests in `failures` failed and all others passed."""
    for name, outcome in found:
        if name in failures and outcome != FAILED:
            yield f"{outcome}, but is listed as failing: {name}"
        elif name not in failures and outcome != PASSED:
            yield f"{outcome}: {name}"
    for name in sorted(set(failures) - {name for name, _ in found}):
        yield f"did not run, but is listed as failing: {name}"
    if len(found) < n_tests:
        yield f"only {len(found)} of {n_tests} tests ran"
    if status != int(any(outcome == FAILED for _, outcome in found)):
        yield f"the suite exited with status {status}"
