"""Builds and runs a selection of the table, so that no core stays idle.

Tests with processes mostly wait, so they come first. Meanwhile a second lane, at the lowest
priority, builds the other tests and runs those that only compute. Unit tests depend on real time,
so they follow the tests with processes in the first lane.
"""
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from dev.runs import ctest, needs, summary
from dev.runs.needs import CPU, PROCESSES, Step
from dev.runs.summary import FAILED, PASSED, Result
from dev.runs.table import ROOT, Run

CORES = len(os.sched_getaffinity(0))
PROCESS_JOBS = int(os.environ.get("PINTLE_TEST_JOBS") or min(CORES + 2, 6))
PROGRESS_S = 30
BUILT = re.compile(r"  built \d+ of \d+$")  # from tools/quiet


def follow(child: "subprocess.Popen[bytes]", title: str, log: int) -> int:
    """Returns its status. Until then, the last line of its log is shown from time to time."""
    while True:
        try:
            return child.wait(PROGRESS_S)
        except subprocess.TimeoutExpired:
            end = os.pread(log, 200, max(os.fstat(log).st_size - 200, 0)).decode(errors="replace")
            line = end.strip().rpartition("\n")[2].strip()
            print(f"-- {title}: {'running' if title in line else line}", flush=True)


class Schedule:
    def __init__(self, folder: Path):
        self.folder = folder  # of the results
        self.began = time.monotonic()
        self.steps: list[Result] = []
        self.broken: set[str] = set()  # the builds that have failed
        self.interrupted = False

    def step(self, step: Step, beside: bool = False, nice: int = 0,
             is_judged: Callable[[], bool] = lambda: False) -> bool:
        """Whether it passed. A step that runs beside another shows its output at its end."""
        if step.build in self.broken or self.interrupted:
            return False
        began = time.monotonic()
        heading = f"\n== {step.title} ({began - self.began:.0f} s)"
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            print(heading, file=log if beside else sys.stdout, flush=True)
            with subprocess.Popen(["nice", f"-n{nice}", "bash", "-c", step.command], cwd=ROOT,
                                  stdin=subprocess.DEVNULL, stdout=log if beside else None,
                                  stderr=subprocess.STDOUT) as child:
                status = follow(child, step.title, log.fileno()) if beside else child.wait()
            log.seek(0)
            print(*(line for line in log if not BUILT.match(line)), sep="", end="", flush=True)
        failed = status != 0 and not is_judged()
        self.steps.append(Result(time.monotonic() - began, step.title,
                                 FAILED if failed else PASSED))
        if failed and step.build:
            self.broken.add(step.build)
        return not failed

    def test(self, what: str, runs: Sequence[Run], jobs: int, nice: int = 0) -> None:
        """A failed test does not fail the step: the summary finds it in ctest's results."""
        runs = [run for run in runs if run.build not in self.broken]
        if not runs:
            return
        place = self.folder / what.replace(" ", "-")
        place.mkdir()
        (place / "CTestTestfile.cmake").write_text(ctest.on_their_builds(runs), "utf-8")
        report = place.with_suffix(".xml")
        command = ["ctest", "--test-dir", str(place), "--output-on-failure", "--no-label-summary",
                   "--no-tests=error", "--output-junit", str(report), "-j", str(jobs),
                   "--test-output-truncation", "head"]
        self.step(Step(what, shlex.join(command)), beside=nice > 0, nice=nice,
                  is_judged=lambda: any(test.outcome == FAILED
                                        for test in summary.read_report(report)))

    def run(self, runs: Sequence[Run]) -> None:
        computing = [run for run in runs if CPU in run.needs]
        waiting = [run for run in runs if PROCESSES in run.needs and CPU not in run.needs]
        units = [run for run in runs if {CPU, PROCESSES}.isdisjoint(run.needs)]
        lane = ThreadPoolExecutor(1)

        def queue(steps: Sequence[Step], nice: int) -> list[Future[bool]]:
            return [lane.submit(self.step, step, beside=True, nice=nice) for step in steps]

        def finish(queued: Sequence[Future[bool]]) -> None:
            for each in queued:
                each.result()

        def interrupt(*_: object) -> None:
            """The second lane would start its next step, which has not got the signal."""
            self.interrupted = True
            raise KeyboardInterrupt

        signal.signal(signal.SIGINT, interrupt)
        try:
            provided = queue(needs.provisions(runs), nice=0)
            for step in needs.builds(waiting, "programs"):
                self.step(step)
            finish(provided)
            built = queue(needs.builds(units, "unit tests", waiting), nice=19)
            rest = queue(needs.builds(computing, "simulators", waiting + units), nice=19)
            last = lane.submit(self.test, "simulators and checks", computing, CORES, nice=19)
            self.test("tests with processes", waiting, PROCESS_JOBS)
            finish(built)
            self.test("unit tests", units, CORES + 1)
            finish(rest)
            last.result()
        finally:
            lane.shutdown(cancel_futures=True)
