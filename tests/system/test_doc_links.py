"""Every relative link of a Markdown page leads to a file, and its anchor to a heading.

The manual stands alone: no user's page links to a page for contributors.
"""
import re
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FENCED_CODE = re.compile(r"^ *```.*?^ *```", re.M | re.S)
INTERNALS = ["docs/internals", "docs/decisions", "docs/architecture.md", "docs/data-format.md",
             "docs/kubernetes/architecture.md"]
# These sections of two users' pages lead contributors to their own pages.
ENTRY_POINTS = {"README.md": "Documentation", "docs/README.md": "Internals"}


def prose(page):
    return FENCED_CODE.sub("", page.read_text("utf-8"))


def anchors(page):
    """The anchors of a page's headings. A repeated heading gets a number, as on GitHub."""
    seen = []
    for heading in re.findall(r"^#+ +(.*)", prose(page), re.M):
        name = re.sub(r"[^\w -]", "", heading.strip().lower()).replace(" ", "-")
        yield f"{name}-{seen.count(name)}" if name in seen else name
        seen.append(name)


def relative_links(text):
    return re.findall(r"\]\((?![a-z]+:)([^)\s]+)", re.sub(r"`[^`]*`", "", text))


def broken_links(page):
    for link in relative_links(prose(page)):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists():
            yield link
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield link


def is_internal(path):
    """Whether a page is among the internals, or is the README of a folder of the sources."""
    if path.is_relative_to(ROOT / "docs"):
        return any(path.is_relative_to(ROOT / name) for name in INTERNALS)
    return path.name == "README.md" and path.parent != ROOT


def internal_links(name, text):
    """The links to internal pages in a user's page, apart from those of its entry point."""
    if name in ENTRY_POINTS:
        text = re.sub(rf"(?ms)^## {ENTRY_POINTS[name]}\n.*?(?=^## |\Z)", "", text)
    return [link for link in relative_links(text)
            if is_internal(((ROOT / name).parent / link.partition("#")[0]).resolve())]


class Manual(unittest.TestCase):
    def test_no_users_page_links_to_an_internal_one(self):
        pages = {str(page.relative_to(ROOT)): prose(page)
                 for page in [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
                 if not is_internal(page)}
        for name in "SECURITY.md", "docs/operations.md", "docs/reference/kubernetes/README.md":
            self.assertIn(name, pages)
        self.assertEqual([f"{name}: {link}" for name, text in pages.items()
                          for link in internal_links(name, text)], [])

    def test_each_kind_of_internal_link_is_found_outside_an_entry_point(self):
        internal = ["internals/a.md#b", "decisions/a.md", "architecture.md", "../raft/README.md"]
        others = ["#a", "../README.md", "reference/kubernetes/README.md", "../bench/results/a.md"]
        links = "".join(f"[a]({link})\n" for link in internal + others)
        text = f"## Internals\n{links}## More\n{links}"
        self.assertEqual(internal_links("docs/README.md", text), internal)
        self.assertEqual(internal_links("docs/use.md", text), internal * 2)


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
