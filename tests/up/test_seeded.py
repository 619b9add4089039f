#!/usr/bin/python3
"""Seeded runs that interrupt `up`, joins, renewals and restores at a random step.

README.md says what a run does, and what it checks. To repeat one, with its trace:

    tests/up/test_seeded.py --first SEED --seeds 1 --verbose --keep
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

from seeded import clock, story

from fixtures import SEED, SKIPPED, tied  # isort: skip (importing seeded finds this package)

NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
LARGE_RUN = 150  # seeds; with fewer, a rare event may be missing by chance
STAGES = "command", "starting", "serving"


def play(seed, root, episodes):
    """One run, in namespaces of its own. Their end removes its processes, mounts and links."""
    run = story.Story(seed, root, f"{root.parent}/clock.so")
    try:
        run.play(episodes)
    finally:
        run.note(f"CPU seconds: {sum(os.times()[:4]):.1f}")
        (root / "counts.json").write_text(json.dumps([run.counts, run.steps]))


def run_seed(seed, folder, options):
    """Returns whether it has passed, its counts of events, and those of steps."""
    root = folder / str(seed)
    root.mkdir()
    with open(root / "trace", "wb") as trace:
        status = tied([*NAMESPACES, sys.executable, __file__, f"--first={seed}", f"--in={root}",
                       *(f"--episode={name}" for name in options.episode)],
                      stdin=subprocess.DEVNULL, stdout=trace, stderr=trace).wait()
    counts = root / "counts.json"
    counts = json.loads(counts.read_text()) if counts.exists() else ({}, {})
    told = (root / "trace").read_text() if status or options.verbose else ""
    print(f"{told}seed {seed} {'FAILED' if status else 'passed'}", flush=True)
    if not (options.keep and (status or options.seeds == 1)):
        shutil.rmtree(root)
    return status == 0, *counts


def print_counts(events, steps):
    for event in sorted({*events, *story.EVENTS}):
        print(f"{events[event]:7} {event}")
    print(f"\nFaults by the stage of the program:\n{'':14}" + "".join(f"{s:>10}" for s in STAGES)
          + "  different steps")
    for name in (*story.STEPS, "renewal"):
        own = {step: n for step, n in steps.items() if step.startswith(f"{name}|")}
        print(f"{name:14}" + "".join(
            f"{sum(n for step, n in own.items() if f'|{stage}|' in step):10}" for stage in STAGES)
            + f"{len(own):17}")
    calls = collections.Counter()
    for step, n in steps.items():
        calls[step.split("|")[2].split()[0]] += n
    print("Faults by the call:", ", ".join(f"{call} {n}" for call, n in calls.most_common()))


def find_missing(events, steps):
    """The events that never happened, and the stages and calls that no fault has met."""
    wanted = [f"{name}|{stage}|" for name in story.STEPS for stage in STAGES[:2]]
    wanted += [f"|{call}" for call in ("write", "fsync", "rename", "mkdir", "connect", "send")]
    return ([event for event in story.EVENTS if not events[event]]
            + [part for part in wanted if not any(part in step for step in steps)])


def skip_unless_able():
    for command, reason in [
            ("unshare --net --mount true && losetup --find", "needs root and loop devices"),
            ("unshare --net nft list tables", "nft does not work"),
            ("grep -q user_notif /proc/sys/kernel/seccomp/actions_avail",
             "no seccomp notifications")]:
        if subprocess.run(command, shell=True, capture_output=True).returncode:
            print(f"skipped: {reason}")
            sys.exit(SKIPPED)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--first", type=int, default=SEED, help="the first seed")
    parser.add_argument("--seeds", type=int, default=3, help="how many runs")
    parser.add_argument("--jobs", type=int, default=4 * len(os.sched_getaffinity(0)),
                        help="how many run side by side; they mostly wait")
    parser.add_argument("--episode", action="append", default=[],
                        choices=story.EPISODES | story.ALONE, metavar="NAME",
                        help="play this episode, in place of random ones; may be repeated")
    parser.add_argument("--until-failure", action="store_true",
                        help="begin no more runs once one has failed")
    parser.add_argument("--verbose", action="store_true", help="print each trace, and each step")
    parser.add_argument("--keep", action="store_true",
                        help="keep the logs and disks of failed runs, or of a single run")
    parser.add_argument("--in", dest="root", type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.root:
        return play(options.first, options.root, options.episode)
    skip_unless_able()
    folder = pathlib.Path(tempfile.mkdtemp(prefix="pintle-seeded-")).resolve()
    seeds = range(options.first, options.first + options.seeds)
    results, pool = {}, concurrent.futures.ThreadPoolExecutor(options.jobs)
    try:
        clock.build_library(folder)
        runs = {pool.submit(run_seed, seed, folder, options): seed for seed in seeds}
        for run in concurrent.futures.as_completed(runs):
            results[runs[run]] = run.result()
            if options.until_failure and not run.result()[0]:
                break
    except KeyboardInterrupt:
        print("Interrupted. The counts are those of the runs that had ended.")
    finally:
        pool.shutdown(cancel_futures=True)
        if options.keep:
            print(f"The files are in {folder}.")
        else:
            shutil.rmtree(folder)
    events, steps = (sum((collections.Counter(result[i]) for result in results.values()),
                         collections.Counter()) for i in (1, 2))
    print_counts(events, steps)
    for step in sorted(steps) if options.verbose else ():
        print(f"{steps[step]:7} {step.replace('|', ', ')}")
    failed = sorted(seed for seed, result in results.items() if not result[0])
    missing = find_missing(events, steps) if options.seeds >= LARGE_RUN else []
    print(f"{len(results) - len(failed)} of {len(seeds)} seeds passed."
          + (f" These failed: {failed}." if failed else "")
          + (f" These never happened: {missing}." if missing else ""))
    return 1 if failed or missing or len(results) < len(seeds) else 0


if __name__ == "__main__":
    sys.exit(main())
