"""Benchmarks and upstream's tests write their own results."""
import json
import os
import re
import runpy
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [f"{ROOT}/tools", f"{ROOT}/bench"]
import excerpts  # noqa: E402
from dev.runs import table  # noqa: E402

BENCH = runpy.run_path(f"{ROOT}/bench/record")
LISTS = runpy.run_path(f"{ROOT}/tests/kube/tools/record-results")
HEAD = "verdict\tseconds\tneeds\tname\n"
ROWS = ("pass\t9\t\tstays\n" "pass\t9\t\tbreaks\n" "new\t10\t\tis new\n" "fail\t9\tSCTP\tknown\n"
        "pass\t9\thostpathplugin\tdriven\n")
E2E_TEST = """#!/usr/bin/python3
import json, sys
path = next(word for word in sys.argv if "json-report" in word).partition("=")[2]
json.dump([{"SpecReports": [
    {"LeafNodeType": "It", "ContainerHierarchyTexts": [], "LeafNodeText": name, "RunTime": 2e9,
     "State": "failed" if name == "breaks" else "passed"}
    for name in ("stays", "breaks", "is new")]}], open(path, "w"))
"""


class Tables(unittest.TestCase):

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def file(self, name, text):
        path = self.folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)
        return path

    def test_each_benchmark_has_its_place_in_the_results(self):
        for name, (line, _) in BENCH["TABLES"].items():
            BENCH["page_of"](name, ROOT / "bench/results")
            self.assertTrue(os.access(ROOT / "bench" / line.split()[0], os.X_OK), line)

    def test_each_place_in_the_results_has_one_writer(self):
        runs = table.read()
        for excerpt in excerpts.EXCERPTS.values():
            rows = table.in_tiers(runs, f"extended:{excerpt.part}")
            self.assertRegex("\n".join(row.command() for row in rows), excerpt.commands)
        pages = "".join(page.read_text("utf-8") for page in ROOT.glob("bench/results/*.md"))
        self.assertCountEqual(re.findall(r"<!-- bench/record (\S+)", pages),
                              [*BENCH["TABLES"], *excerpts.EXCERPTS, "release"])

    def test_etcds_results_are_never_taken_for_ours(self):
        head = "| damage | runs | result | longest repair |\n| --- | --- | --- | --- |\n"
        self.file("log", f"\n== log_damage.py\n{head}| cut | 2 | 2 healed | 0.5 s |\n"
                  f"\n== log_damage.py --program e || true\n{head}| cut | 1 | 1 lost | 0.0 s |\n")
        self.file("record.json", json.dumps(
            {"part": "damage", "result": "pass", "commit": "12ab", "seed": 7, "machine": "one"}))
        texts = BENCH["kept_tables"](self.folder)
        self.assertEqual({name: text.splitlines()[4:] for name, text in texts.items()}, {
            "log-damage": ["| `log_damage.py` | cut | 2 | 2 healed | 0.5 s |"],
            "etcd-damage": ["| `log_damage.py --program e` | cut | 1 | 1 lost |"]})

    def test_only_the_place_of_the_table_changes(self):
        form = ("a\n<!-- bench/record store -->\n{}<!-- end -->\n"
                "<!-- bench/record hosts -->\nb\n<!-- bench/record nodes -->\nc\n<!-- end -->\n")
        page = self.file("page.md", form.format("old\n"))
        BENCH["write"]("store", "new \\1\n", self.folder)
        self.assertEqual(page.read_text(), form.format("\nnew \\1\n\n"))
        for name in "hosts", "absent":
            self.assertRaises(SystemExit, BENCH["write"], name, "new\n", self.folder)

    def test_a_table_tells_its_origin_and_its_failure(self):
        self.file("bin/pintle", "#!/bin/sh\necho Git SHA: 12ab")
        self.file("bench/hosts", "#!/bin/sh\nprintf '| a |\\n| --- |\\nmissed\\n'; exit 1")
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.folder)
        status, text = BENCH["measure"]("hosts", ".", ["-x"])
        self.assertEqual(status, 1)
        self.assertRegex(text, r"^Measured with `bench/hosts .* -x` at commit 12ab, on \d+ cores"
                         r".*failed.*\n\n\| a \|\n\| --- \|\n\nmissed\n$")

    def conformance(self, *words):
        self.file("e2e.test", E2E_TEST)
        return subprocess.run(
            [sys.executable, ROOT / "tests/kube/tools/conformance", "--programs", self.folder,
             "--list", self.file("list.tsv", HEAD + ROWS), *words], capture_output=True, text=True,
            env=os.environ | {"KUBECONFIG": "none", "TMPDIR": str(self.folder)})

    def test_a_run_shows_what_it_leaves_out(self):
        done = self.conformance("--only", "stays|known|driven")
        self.assertEqual(done.returncode, 77, done.stderr)
        for line in "verdict is fail\tknown", "no hostpathplugin\tdriven":
            self.assertIn(f"left out: {line}\n", done.stdout)
        done = self.conformance("--only", "stays|driven", "--without", "hostpathplugin")
        self.assertEqual(done.returncode, 0)
        self.assertIn("left out: needs hostpathplugin\tdriven\n", done.stdout)
        self.assertEqual(self.conformance("--only", "nothing").returncode, 1)

    def test_a_failure_keeps_its_row(self):
        results, listed, runs = (self.folder / name for name in ("results", "list.tsv", "runs"))
        self.assertEqual(self.conformance("--results", results).returncode, 1)
        for _ in range(2):
            LISTS["record"](results, listed, runs)
        self.assertEqual(listed.read_text().splitlines()[1:], [
            "pass\t2\t\tstays", "fail\t9\t\tbreaks", "pass\t2\t\tis new", *ROWS.splitlines()[3:]])
        run = json.loads(Path(f"{results}.origin").read_text())
        self.assertEqual([row.split("\t") for row in runs.read_text().splitlines()[1:]], [
            ["list.tsv", run["command"], run["commit"], run["machine"], "2", "1", "2"]])


if __name__ == "__main__":
    unittest.main(buffer=True)
