"""Runs one test program for a limited time, which does not depend on the machine's load.

A program's own time is its CPU time plus the time in which all of its threads sleep. So both an
endless loop and a deadlock use it up, but waiting for a core or for the disk does not.
"""
import contextlib
import os
import re
import select
import signal
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

PASSED, FAILED, OUT_OF_TIME = "passed", "failed", "out of time"
POLL_SECONDS = 0.1
CPU_FIELDS, TICKS = slice(11, 15), os.sysconf("SC_CLK_TCK")  # utime, stime, cutime and cstime
TAIL_BYTES = 1_000_000
NO_VERDICT = (126, 127, -signal.SIGKILL, -signal.SIGTERM)  # not started, or ended from outside
REASON = re.compile(r"^.*(?:VIOLATION|assertion failed|SUMMARY|error:|not reached:).*", re.M)


class Outcome(NamedTuple):
    result: str
    seconds: float
    reason: str = ""


def stat_fields(path):
    return path.read_text("utf-8").rpartition(")")[2].split()


def usage(group):
    """The CPU seconds of a group's processes, and whether all of their threads sleep."""
    ticks, states = 0, set()
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
            if os.getpgid(int(pid)) == group:
                ticks += sum(map(int, stat_fields(Path(f"/proc/{pid}/stat"))[CPU_FIELDS]))
                states |= {stat_fields(thread / "stat")[0]
                           for thread in Path(f"/proc/{pid}/task").iterdir()}
    return ticks / TICKS, states - {"Z"} == {"S"}


def watch(pid, seconds_max):
    """Returns whether the process has ended, and its own time."""
    slept = 0
    with open(os.pidfd_open(pid), "rb") as process:
        while True:
            has_ended = bool(select.select([process], [], [], POLL_SECONDS)[0])
            computed, is_asleep = usage(pid)
            slept += POLL_SECONDS * is_asleep
            seconds = round(computed + slept, 2)
            if has_ended or seconds >= seconds_max:
                return has_ended, seconds


def run(command, folder, variables, seconds_max):
    with tempfile.TemporaryFile() as output:
        child = subprocess.Popen(["prlimit", "--core=0", "bash", "-c", command], cwd=folder,
                                 env=os.environ | variables, stdin=subprocess.DEVNULL,
                                 stdout=output, stderr=output, process_group=0)
        try:
            has_ended, seconds = watch(child.pid, seconds_max)
        finally:
            os.killpg(child.pid, signal.SIGKILL)
            child.wait()
        output.seek(max(0, output.tell() - TAIL_BYTES))
        tail = output.read().decode(errors="replace").strip()
    if not has_ended:
        return Outcome(OUT_OF_TIME, seconds)
    if child.returncode in NO_VERDICT:
        raise SystemExit(f"{command} ended with the status {child.returncode}: {tail}")
    if child.returncode == 0:
        return Outcome(PASSED, seconds)
    return Outcome(FAILED, seconds, (REASON.findall(tail) or tail.split("\n")[-1:])[0][:200])
