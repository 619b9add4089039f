"""Runs one test for ctest: run_one.py NAME COMMAND...

The test fails if any of its processes crashed or had a sanitizer's report, or if it skipped a
case that expected_skips.py does not list. The status is 77 if it skipped every case.
The skips are read from the output of cmocka and of `unittest -v`, and are appended to the file
`skips` in the folder PINTLE_RESULTS. The CPU time of its processes goes to the file `cpu` there.
"""
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import expected_skips

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent))
from seed import SEED  # noqa: E402

SKIPPED = 77
WHOLE = "every case"
REPORT_CHARACTERS_MAX = 20000
# The last is a warning that every process would write: see switch_sides in base/stack.c.
FAULTS = r"^crash by |SUMMARY: |ERROR: |runtime error: |CHECK failed|support makecontext"


def environment(name, reports):
    def extended(variable, text):
        return {variable: ":".join(filter(None, [os.environ.get(variable), text]))}

    log = f"log_path={reports}/sanitizer"
    # Beside the address sanitizer, GCC's undefined-behaviour sanitizer ignores log_path. So it
    # aborts, and the former reports that. In the fault tests the server has to handle the aborts
    # that a damaged store causes.
    aborts = int(not name.startswith("fault/"))
    return {**os.environ, "PINTLE_SEED": str(SEED), "PINTLE_REPORTS": reports,
            **extended("PYTHONPATH", f"{HERE}/hooks"),
            **extended("ASAN_OPTIONS",
                       f"{log}:handle_abort={aborts}:detect_stack_use_after_return=1"),
            **extended("UBSAN_OPTIONS", f"{log}:abort_on_error=1:print_stacktrace=1"),
            **extended("TSAN_OPTIONS", f"{log}:suppressions={HERE}/races.supp")}


def run(command, env, output):
    """Returns the status. The output is shown at once, because ctest kills us at its time-out."""
    with open(output, "ab") as sink, open(output, "rb") as source:
        # A file, unlike a pipe, does not make us wait for a process that the test left behind.
        child = subprocess.Popen(command, env=env, stdout=sink, stderr=sink)
        while child.returncode is None:
            try:
                child.wait(1)
            except subprocess.TimeoutExpired:
                pass
            sys.stdout.buffer.write(source.read())
            sys.stdout.flush()
    return child.returncode


def skipped_cases(text):
    """Pairs of case and reason. cmocka has no reasons, so the case's name stands for one."""
    skips, case = [], WHOLE
    for line in text.splitlines():
        if started := re.search(r"\b(test\w*|setUp\w+) \((?:__main__\.?)?([\w.]*)\)", line):
            case = started[2] if started[1].startswith("test") else f"{WHOLE} of {started[2]}"
        if skip := re.search(r"\bskipped (['\"])(.*)\1$", line):
            skips.append((case, skip[2]))
        elif skip := re.fullmatch(r"\[  SKIPPED \] (\w+)", line):
            skips.append((skip[1], skip[1]))
    return list(dict.fromkeys(skips))


def count_cases(text):
    """How many cases began, or None if the test does not say."""
    counts = re.findall(r"^(?:Ran|\[=+\](?: \w+:)?) (\d+) test(?:s? in |\(s\) run)", text, re.M)
    return sum(map(int, counts)) if counts else None


def judge(name, status, text):
    """Returns the skips, whether they cover the whole test, and the reasons to fail it."""
    skips, problems = skipped_cases(text), []
    n_cases = count_cases(text)
    # The cases of a class that skips in setUpClass never begin.
    n_skipped = len({case for case, _ in skips if not case.startswith(WHOLE)})
    whole = status == SKIPPED or (bool(skips) and n_cases == n_skipped)
    if status == SKIPPED:
        skips.append((WHOLE, text.strip().rpartition("\n")[2]))
    elif status != 0:
        problems.append(f"the exit status is {status}")
    elif not skips and (n_cases == 0 or not text.strip()):
        problems.append("no case ran")
    problems += [f"unexpected skip of {case}: {why}" for case, why in skips
                 if not expected_skips.is_expected(name, why)]
    return skips, whole, problems


def main(name, *command):
    print(f"PINTLE_SEED={SEED}", flush=True)
    with tempfile.TemporaryDirectory(prefix="pintle-reports-") as reports, \
            tempfile.NamedTemporaryFile(prefix="pintle-output-") as output:
        os.chmod(reports, 0o1777)  # some tests run a server as another user
        status = run(command, environment(name, reports), output.name)
        skips, whole, problems = judge(name, status, output.read().decode(errors="replace"))
        for report in sorted(Path(reports).iterdir()):
            text = report.read_text(errors="replace")
            # A process that is killed during its check for leaks leaves only warnings.
            if re.search(FAULTS, text, re.M):
                problems.append(f"{report.name}:\n{text[:REPORT_CHARACTERS_MAX]}")
    if results := os.environ.get("PINTLE_RESULTS"):
        with open(f"{results}/skips", "a", encoding="utf-8") as file:
            file.writelines(f"{name}: {case}{'' if why == case else ': ' + why}\n"
                            for case, why in skips)
        with open(f"{results}/cpu", "a", encoding="utf-8") as file:
            file.write(f"{os.environ.get('PINTLE_TITLE', name)}\t{sum(os.times()[:4]):.1f}\n")
    for problem in problems:
        print(f"{name} failed: {problem}")
    return 1 if problems else SKIPPED if whole else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
