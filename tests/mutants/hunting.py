"""Decides which tests meet a mutant of a sample, in which order, and what counts as a catch."""
import os
from typing import NamedTuple

from trial import FAILED, OUT_OF_TIME, PASSED

CAUGHT, SURVIVED, NOT_REACHED = "caught", "survived", "not reached"
FIRST, CONTROL, AGAIN = "first", "without the mutant", "again"
HANG_FACTOR, HANG_SECONDS = 5, 10


class Test(NamedTuple):
    """A test that has passed without any mutant."""
    name: str
    seconds: float
    reached: list  # the numbers of the mutants that would have had an effect


def is_simulation(test):
    return test.name.startswith("sim") and "marks" not in test.name  # that also runs unit tests


def cost(test, file):
    """A test of the changed folder is the likelier to fail, and more so one of the same name."""
    folder, name = os.path.split(file)
    subject = name[:-len(".c")].split("_")[0]
    is_near = test.name.startswith(folder) or (folder == "raft/member" and is_simulation(test))
    odds = (4 if is_near else 1) * (4 if subject in test.name else 1)
    return test.seconds / odds


def hunt(number, file, tests, attempt, seconds_max):
    """Returns the verdict and its reason. `attempt(test, step, seconds_max)` gives an Outcome.

    A failure may be due to chance or load. So it counts only if the test then passes without the
    mutant, and fails with it again. The simulator has no threads and no clock, so it needs neither.
    """
    reaching = [test for test in tests if number in test.reached]
    left, n_run = seconds_max, 0
    for test in sorted(reaching, key=lambda test: cost(test, file)):
        if test.seconds > left:
            continue
        hang = HANG_FACTOR * test.seconds + HANG_SECONDS
        outcome = attempt(test, FIRST, min(hang, left))
        if outcome.result == OUT_OF_TIME and outcome.seconds >= hang:
            return CAUGHT, f"{test.name} hangs"
        if outcome.result == FAILED and (is_simulation(test) or (
                attempt(test, CONTROL, hang).result == PASSED
                and attempt(test, AGAIN, hang).result == FAILED)):
            return CAUGHT, f"{test.name}: {outcome.reason}"
        left -= outcome.seconds
        n_run += outcome.result != OUT_OF_TIME
    if not reaching:
        return NOT_REACHED, "no test gets to this statement or boundary"
    return SURVIVED, f"{n_run} of the {len(reaching)} tests that reach it ran"
