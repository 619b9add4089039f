"""A false wall clock that all hosts of a test share, from tests/kube/rigs/clock.c."""
import os
import struct
import subprocess
import time

from . import TESTS

DAY_S = 86400


def build_library(folder):
    library = f"{folder}/clock.so"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library,
                    f"{TESTS}/kube/rigs/clock.c"], check=True)
    return library


class Clock:
    """A program sees this clock if it has the variables of `environment`."""

    def __init__(self, folder, library):
        self.path, self.ahead_s = folder / "clock", 0
        self.path.write_bytes(struct.pack("q", 0))
        self.environment = {
            "LD_PRELOAD": library, "PINTLE_TEST_CLOCK": str(self.path),
            "ASAN_OPTIONS": f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"}

    def now_s(self):
        return time.time() + self.ahead_s

    def advance(self, days):
        self.ahead_s += round(days * DAY_S)
        with open(self.path, "r+b") as file:  # the programs have mapped it, so it must not shrink
            file.write(struct.pack("q", self.ahead_s))
