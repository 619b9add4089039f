"""The READMEs that map a folder name all of its entries, and only those."""
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def is_source(path):
    """A folder that git has removed may stay behind with Python's cache."""
    if path.name.startswith((".", "__pycache__")):
        return False
    return path.is_file() or any(map(is_source, path.iterdir()))


class Maps(unittest.TestCase):

    def test_each_entry_has_one_row(self):
        for folder in ROOT / "tests", ROOT / "bench":
            with self.subTest(f"{folder}/README.md"):
                cells = re.findall(r"(?m)^\|(.*?)\|", (folder / "README.md").read_text("utf-8"))
                named = [path.name for pattern in re.findall(r"[`(](\S+?)[`)]", " ".join(cells))
                         for path in list(folder.glob(pattern)) or [Path(pattern)]]
                self.assertCountEqual([*named, "README.md"],
                                      [path.name for path in folder.iterdir() if is_source(path)])

    def test_the_tables_of_the_map_of_the_sources_are_complete(self):
        page = (ROOT / "docs/internals/map.md").read_text("utf-8")
        tops = re.findall(r"(?m)^## `(.*)`$", page)
        self.assertIn("engine", tops)
        rows = re.findall(r"`(\S+)`", " ".join(re.findall(r"(?m)^\|(.*?)\|", page)))
        self.assertEqual([row for row in tops + rows if not (ROOT / row).is_dir()], [])
        parents = {(ROOT / row).parent for row in rows}
        for folder in parents:
            missing = [path for path in folder.iterdir() if path.is_dir() and is_source(path)
                       and str(path.relative_to(ROOT)) not in rows]
            self.assertEqual(missing, [])


if __name__ == "__main__":
    unittest.main()
