"""A member with the settings of `pintle up`, and with its own network, clock and backup disk."""
import calendar
import contextlib
import json
import math
import os
import re
import signal
import subprocess
import time

import fixtures
from fixtures import PINTLE
from fixtures.installed import DATA_DIR
from fixtures.up import run
from seeded.clock import DAY_S, Clock
from seeded.machines import INJECT
from seeded.polling import wait_for

from .model import TOLERANCE_S

DISK = "size=130m"  # its budget ends a log at about 33 MiB
SNAPSHOT, LOG = ".db.zst", ".log.zst"
TIME_FORMAT = "%Y-%m-%dT%H:%M:%SZ"


def seconds_of(text):
    return calendar.timegm(time.strptime(text, TIME_FORMAT))


class Member(fixtures.Member):
    def __init__(self, root, number, network, settings, skew_s):
        self.home, self.address = root / f"m{number}", f"10.97.{number + 1}.2"
        super().__init__(self.home / "data", self.home.name, host=self.address, ports=(2379, 2380))
        self.log_path, self.installed, self.network = f"{self.home}.log", False, network
        self.backups, self.namespace, self.marker = (
            self.home / name for name in ("data-backups", "net", "hangs"))
        self.backups.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", DISK, "backups", self.backups], check=True)
        self.prefix = ["nsenter", f"--net={self.namespace}"]
        network.connect(self)
        self.clock = Clock(self.home, f"{root.parent}/clock.so")
        self.clock.advance(skew_s / DAY_S)
        self.variables = self.clock.environment | {
            name: value.replace(DATA_DIR, str(self.data_dir)) for name, value in settings.items()}
        self.can_hang = False  # the injector slows every write, so only some members run under it
        self.absent_since, self.absences = time.time(), []
        self.first_backup = None
        self.offers = []  # all spans that `status` has offered, in seconds
        self.is_damaged = self.had_bad_disk = False

    def __repr__(self):
        return self.name

    # The process and its network.

    def start(self):
        self.come_back()
        injector = [INJECT, "pause", "lasting", "1", str(self.backups), str(self.marker)]
        self.launch(prefix=self.prefix + injector * self.can_hang, environment=self.variables)

    def end(self, how):
        pid = self.process.pid
        if self.can_hang:
            pid = int(wait_for(lambda: re.match(r"(\d+)\n", self.said()), "the injector")[1])
        self.process.check_alive()
        os.kill(pid, how)
        self.process.wait_exit((0, -how, 128 + how))
        self.absent_since = self.absent_since or time.time()

    def kill(self):
        self.end(signal.SIGKILL)

    def stop(self):
        self.end(signal.SIGTERM)

    def cut_off(self):
        self.network.isolate(self)
        self.absent_since = time.time()

    def come_back(self):
        self.absences.append((self.absent_since, time.time()))
        self.network.reconnect(self)
        self.absent_since = None

    def leads(self):
        with contextlib.suppress(fixtures.Refused):
            status = self.call("maintenance/status")
            return status.get("leader") == status["header"]["member_id"]

    # The backups.

    def resize_disk(self, size):
        subprocess.run(["mount", "-o", f"remount,{size}", self.backups], check=True)

    def files(self, suffix):
        return sorted(self.backups.glob(f"*{suffix}"))

    def has_removed_backups(self):
        return not all(os.path.exists(self.first_backup + suffix) for suffix in (SNAPSHOT, LOG))

    def kept_since(self):
        """The time, by the member's clock, from which nothing has aged out of its directory."""
        if not self.has_removed_backups():
            return 0
        return self.clock.ahead_s + min(
            (path.stat().st_mtime for path in self.files(SNAPSHOT)
             if os.path.exists(str(path).removesuffix(SNAPSHOT) + LOG)), default=math.inf)

    def binding_offers(self):
        """The offers whose files have neither aged out nor been damaged. The proof of a log's first
        moments may rest on a confirmation in the log before it."""
        since = math.inf if self.is_damaged else self.kept_since() + TOLERANCE_S
        return [(max(a, math.ceil(since)), b) for a, b in self.offers if b >= since]

    def report(self):
        """What `pintlectl status` says of the member's directory; empty if that is not known."""
        done = run([f"{PINTLE}ctl", f"--endpoints={self.url}", "status", "-w", "json"], None,
                   self.clock.environment)
        views = json.loads(done.stdout)["members"]
        return next((view["backups"] for view in views if view["name"] == self.name), None) or {}

    def spans(self):
        return [(span["from_s"], span["to_s"]) for span in self.report().get("spans", [])]
