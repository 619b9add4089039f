"""Every relative link of a Markdown page leads to a file, and its anchor to a heading."""
import re
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FENCED_CODE = re.compile(r"^ *```.*?^ *```", re.M | re.S)


def prose(page):
    return FENCED_CODE.sub("", page.read_text("utf-8"))


def anchors(page):
    """The anchors of a page's headings. A repeated heading gets a number, as on GitHub."""
    seen = []
    for heading in re.findall(r"^#+ +(.*)", prose(page), re.M):
        name = re.sub(r"[^\w -]", "", heading.strip().lower()).replace(" ", "-")
        yield f"{name}-{seen.count(name)}" if name in seen else name
        seen.append(name)


def broken_links(page):
    text = re.sub(r"`[^`]*`", "", prose(page))
    for link in re.findall(r"\]\((?![a-z]+:)([^)\s]+)", text):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists():
            yield link
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield link


class Links(unittest.TestCase):
    def test_all_links_resolve(self):
        pages = list(ROOT.glob("*.md"))
        for folder in ROOT.iterdir():
            if folder.is_dir() and not folder.name.startswith((".", "build")):
                pages += folder.rglob("*.md")
        for name in "docs/operations.md", "engine/README.md", "raft/README.md", "wal/README.md":
            self.assertIn(ROOT / name, pages)
        broken = [f"{page}: {link}" for page in pages for link in broken_links(page)]
        self.assertFalse(broken)

    def test_a_missing_file_or_heading_is_found(self):
        with tempfile.TemporaryDirectory() as folder:
            page = Path(folder, "a.md")
            page.write_text(
                "# Use `x` 3.4\n## Use x 3.4\n```\n# comment\n[a](code.md)\n```\n"
                "[a](a.md#use-x-34) [a](#use-x-34-1) [a](https://example.com) `f[0](x)`\n"
                "[`a`](b.md) [a](a.md#comment)\n", "utf-8")
            self.assertEqual(list(broken_links(page)), ["b.md", "a.md#comment"])


if __name__ == "__main__":
    unittest.main()
