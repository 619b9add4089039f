"""Each command of the README belongs to a part, and a long test runs each part."""
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
README = (ROOT / "README.md").read_text("utf-8")
BLOCK = "```sh\npintlectl new\n```\n"


def commands(text, *part):
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as page:
        page.write(text)
        page.flush()
        return subprocess.run([ROOT / "tests/install/readme-commands", page.name, *part],
                              text=True, capture_output=True, check=False)


def before(heading, addition):
    assert README.count(f"\n## {heading}\n") == 1
    return README.replace(f"\n## {heading}\n", f"\n{addition}\n## {heading}\n")


class Readme(unittest.TestCase):

    def printed(self, text, *part):
        done = commands(text, *part)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_the_parts_have_each_line_of_each_block_in_order(self):
        parts = [part for part in self.printed(README).split() if part != "dashboard"]  # in a text
        self.assertEqual("".join(self.printed(README, part) for part in parts),
                         "".join(re.findall(r"^```sh\n(.*?)^```", README, re.M | re.S)))

    def test_the_stock_host_runs_in_order_what_follows_the_builds(self):
        fresh = (ROOT / "tests/install/fresh-debian").read_text("utf-8")
        stock = (ROOT / "tests/kube/stock/readme.sh").read_text("utf-8")
        self.assertIn("$(readme try && readme sandbox && readme build && readme install)", fresh)
        self.assertIn(". ./readme-build.sh", fresh)
        followed = re.findall(r'^(?:follow |as_reader "\$\(commands )(\w+)', stock, re.M)
        self.assertIn('"README.md", "sandbox"',
                      (ROOT / "tests/kube/server/test_sandbox.py").read_text("utf-8"))
        self.assertIn('"README.md", "chart"',
                      (ROOT / "tests/kube/addons/chart_guide.py").read_text("utf-8"))
        self.assertEqual(["try", "found", "adopt", "sandbox", "build", *followed, "chart"],
                         self.printed(README).split())

    def test_the_first_screen_repeats_commands_of_the_manual(self):
        for part, page in ("found", "operations.md"), ("adopt", "adopt.md"):
            lines = (ROOT / "docs" / page).read_text("utf-8").splitlines()
            for command in self.printed(README, part).splitlines():
                self.assertIn(command.partition("#")[0].strip(), list(map(str.strip, lines)))

    def test_a_new_line_of_a_block_is_run(self):
        text = README.replace("sudo pintlectl snapshot", "pintlectl new\nsudo pintlectl snapshot")
        self.assertIn("\npintlectl new\n", self.printed(text, "store"))

    def test_commands_that_no_test_would_run_are_refused(self):
        for name, text in {
            "a second block": before("Limits", BLOCK),
            "a block before the first heading": before("Try", BLOCK),
            "a new section": before("Limits", "## More\n\n" + BLOCK),
            "a repeated heading": before("Limits", "## Try\n\n" + BLOCK),
            "no language": before("Limits", BLOCK.replace("```sh", "```")),
            "tildes": before("Limits", BLOCK.replace("`", "~")),
            "an indented block": before("Limits", "    pintlectl new\n"),
            "a command in the text": before("Limits", "Run `pintlectl new`.\n"),
            "a renamed section": README.replace("## Install\n", "## Set up\n"),
            "a build after the installation": README.replace("*.deb\n", "*.deb\ntools/new\n"),
        }.items():
            with self.subTest(name):
                done = commands(text, "store")
                self.assertEqual((done.returncode, done.stdout), (1, ""))
                self.assertIn("Name new commands in", done.stderr)


if __name__ == "__main__":
    unittest.main()
