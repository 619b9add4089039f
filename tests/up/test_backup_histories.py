#!/usr/bin/python3
"""Seeded histories with faults, whose restores to random times are compared with a model.

README.md says what a history does, and what it checks. To repeat one, with its trace:

    tests/up/test_backup_histories.py --first SEED --seeds 1 --verbose --keep
"""
import argparse
import collections
import concurrent.futures
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from histories import story
from seeded import clock
from test_seeded import NAMESPACES, skip_unless_able

from fixtures import SEED, installed, tied  # isort: skip (importing seeded finds this package)

# The least that each history has to contribute on average, so that the checks are not vacuous.
FLOORS = {"answers": 7, "refusals": 2, "offered times": 4, "contents compared": 0.7,
          "acknowledged writes": 5, "acknowledged users": 0.5}
SMALL_RUN, LARGE_RUN = 8, 150  # seeds, from which on the floors and all events are required


def play(seed, root):
    """One history, in namespaces of its own. Their end removes its processes, mounts and links."""
    history = story.Story(seed, root, json.loads((root.parent / "settings.json").read_text()))
    try:
        history.play()
    except Exception:
        for member in history.members:  # their disks vanish with the namespace
            subprocess.run(["cp", "-a", member.backups, root / f"{member.name}-backups"])
        raise
    finally:
        (root / "counts.json").write_text(json.dumps(history.counts))


def run_seed(seed, folder, options):
    """Returns whether it has passed, and its counts."""
    root = folder / str(seed)
    root.mkdir()
    with open(root / "trace", "wb") as trace:
        status = tied([*NAMESPACES, sys.executable, __file__, f"--first={seed}", f"--in={root}"],
                      stdin=subprocess.DEVNULL, stdout=trace, stderr=trace).wait()
    counts = root / "counts.json"
    counts = json.loads(counts.read_text()) if counts.exists() else {}
    told = (root / "trace").read_text() if status or options.verbose else ""
    print(f"{told}seed {seed} {'FAILED' if status else 'passed'}", flush=True)
    if not (options.keep and (status or options.seeds == 1)):
        shutil.rmtree(root)
    return status == 0, collections.Counter(counts)


def run_seeds(seeds, options):
    folder = pathlib.Path(tempfile.mkdtemp(prefix="pintle-histories-")).resolve()
    pool = concurrent.futures.ThreadPoolExecutor(options.jobs)
    try:
        clock.build_library(folder)
        (folder / "settings.json").write_text(json.dumps(installed.settings_of_up()))
        return list(pool.map(lambda seed: run_seed(seed, folder, options), seeds))
    finally:
        pool.shutdown(cancel_futures=True)
        if options.keep:
            print(f"The files are in {folder}.")
        else:
            shutil.rmtree(folder)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--first", type=int, default=SEED, help="the first seed")
    parser.add_argument("--seeds", type=int, default=SMALL_RUN, help="how many histories")
    parser.add_argument("--jobs", type=int, default=12 * len(os.sched_getaffinity(0)),
                        help="how many run side by side; they mostly wait")
    parser.add_argument("--verbose", action="store_true", help="print each trace")
    parser.add_argument("--keep", action="store_true",
                        help="keep the logs and backups of failed histories, or of a single one")
    parser.add_argument("--in", dest="root", type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.root:
        return play(options.first, options.root)
    skip_unless_able()
    seeds = range(options.first, options.first + options.seeds)
    results = run_seeds(seeds, options)
    counts = sum((counts for _, counts in results), collections.Counter())
    for name in sorted({*counts, *story.EVENTS, *FLOORS}):
        print(f"{counts[name]:7} {name}")
    floors = {name: 1 for name in story.EVENTS if len(seeds) >= LARGE_RUN}
    floors |= {name: n * len(seeds) for name, n in FLOORS.items() if len(seeds) >= SMALL_RUN}
    scarce = [name for name, floor in floors.items() if counts[name] < floor]
    failed = [seed for seed, (has_passed, _) in zip(seeds, results) if not has_passed]
    print(f"{len(seeds) - len(failed)} of {len(seeds)} seeds passed."
          + (f" These failed: {failed}." if failed else "")
          + (f" There were too few of these: {scarce}." if scarce else ""))
    return 1 if failed or scarce else 0


if __name__ == "__main__":
    sys.exit(main())
