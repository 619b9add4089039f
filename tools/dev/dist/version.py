"""The version of the checkout, as the build computes it."""
import functools
import re
import tempfile
from pathlib import Path

from dev.dist.workspace import ROOT, Failure, run


@functools.cache
def version() -> str:
    with tempfile.TemporaryDirectory() as folder:
        run("cmake", f"-DSOURCE_DIR={ROOT}", f"-DOUTPUT={folder}/commit.c", "-P",
            ROOT / "cmake/commit.cmake")
        found = Path(folder, "version").read_text()
    if not re.fullmatch(r"\d+\.\d+\.\d{8}\.[\d.]+", found):
        raise Failure("the commit is unknown: make a release in a clone, or from `git archive`")
    return found
