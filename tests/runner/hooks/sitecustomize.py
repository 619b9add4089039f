"""Writes a report when a child of a Python test crashes, whether or not the test looks.

run_one.py puts this folder on PYTHONPATH, so the hook also holds after a test has restarted
itself in a namespace. It watches from the parent: a signal handler in the child would displace
the server's own. A program with a planted bug may crash, if it lies in a folder `planted-*`.
"""
import os
import signal
import subprocess

CRASHES = {-number: number.name for number in (
    signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT, signal.SIGFPE, signal.SIGILL)}
REPORTS = os.environ.get("PINTLE_REPORTS")


def set_attribute(child, name, value):
    object.__setattr__(child, name, value)
    if name == "returncode" and value in CRASHES and "/planted-" not in str(child.args):
        with open(f"{REPORTS}/crash.{child.pid}", "a", encoding="utf-8") as report:
            print(f"crash by {CRASHES[value]}: {child.args}", file=report)


if REPORTS:
    subprocess.Popen.__setattr__ = set_attribute
