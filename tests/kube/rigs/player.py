"""Plays recorded scripts with tools/play, for replay and replay-controllers."""
import collections
import concurrent.futures
import glob
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from rigs.harness import HERE, ON_UPSTREAM


def find_scripts(folder, patterns):
    scripts = set()
    for pattern in patterns:
        name = os.path.basename(pattern).removesuffix(".jsonl")
        found = glob.glob(f"{HERE}/recorded/{folder}/{name}.jsonl")
        scripts.update(found or sys.exit(f"no script matches {pattern}"))
    return sorted(scripts)


def stale_allowances(scripts, allowed, lines):
    """The allowed steps that did not differ. Each would excuse a later regression."""
    names = {os.path.basename(script).removesuffix(".jsonl") for script in scripts}
    steps = {step for step, name in re.findall(r"(?m)^(([\w-]+):\d+)", allowed) if name in names}
    return sorted(steps - {line.split()[1] for line in lines if line.startswith("ALLOWED")})


def play(plane, scripts, args):
    """Plays scripts one after the other, prints the differences and returns the counts."""
    parts = Path(HERE).glob("recorded/allowed/*.txt")
    allowances = "\n".join(part.read_text(encoding="utf-8") for part in parts)
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as allowed:
        print(allowances, file=allowed, flush=True)
        command = [sys.executable, f"{HERE}/tools/play", f"--server={plane.api.url}"]
        command += [f"--allowed={allowed.name}", f"--show={args.show}", f"--wait={args.wait}"]
        command += ["--update"] if getattr(args, "update", False) else []
        output = subprocess.run(command + scripts, stdout=subprocess.PIPE, text=True,
                                env={**os.environ, "TMPDIR": plane.dir}).stdout
    for process in plane.processes:
        if not process.ended:
            process.check_alive()
    *lines, summary = output.splitlines()
    differences = [line + "\n" for line in lines if not line.startswith("ALLOWED")]
    print("".join(differences), end="", flush=True)
    passed, failed = map(int, re.fullmatch(r"(\d+) passed, (\d+) failed", summary).groups())
    stale = [] if ON_UPSTREAM else stale_allowances(scripts, allowances, lines)
    for step in stale:
        print(f"FAIL {step} is as recorded: remove it from recorded/allowed", flush=True)
    return collections.Counter(same=passed - len(stale), different=failed + len(stale),
                               allowed=len(lines) - len(differences))


def count_in_parallel(function, items, jobs):
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        return sum(pool.map(function, items), collections.Counter())


def play_shares(function, scripts, jobs):
    """Calls function for `jobs` shares of the scripts at once. Returns the exit status."""
    shares = [scripts[i::jobs] for i in range(min(jobs, len(scripts)))]
    steps = count_in_parallel(function, shares, jobs)
    print(f"{steps['same']} steps as recorded, {steps['allowed']} allowed to differ, "
          f"{steps['different']} different")
    return 1 if steps["different"] else 0
