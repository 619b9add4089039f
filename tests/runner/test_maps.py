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
        for folder in ROOT / "tests", ROOT / "bench", ROOT / "docs/decisions":
            with self.subTest(f"{folder}/README.md"):
                cells = re.findall(r"(?m)^\|(.*?)\|", (folder / "README.md").read_text("utf-8"))
                named = [path.name for pattern in re.findall(r"[`(](\S+?)[`)]", " ".join(cells))
                         for path in list(folder.glob(pattern)) or [Path(pattern)]]
                self.assertCountEqual([*named, "README.md"],
                                      [path.name for path in folder.iterdir() if is_source(path)])


if __name__ == "__main__":
    unittest.main()
