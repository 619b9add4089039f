"""Runs `pintle restore` on a blank host, from a member's directory."""
import base64
import dataclasses
import re
import shutil
import time

from fixtures.up import Host, run
from seeded.clock import DAY_S, Clock

from .members import TIME_FORMAT


@dataclasses.dataclass
class Plan:
    said: str
    revision: int = None  # None: the command has refused
    users: set = None


def to_time(second):
    return f"--to-time={time.strftime(TIME_FORMAT, time.gmtime(second))}"


class Restorer:
    def __init__(self, root, members, skew_s):
        self.host = Host(root, "new", ports=(2379, 2380))
        self.gone = f"--gone={','.join(member.name for member in members)}"
        clock = Clock(root, f"{root.parent}/clock.so")
        clock.advance(skew_s / DAY_S)
        self.host.environment = clock.environment

    def plan(self, member, flag):
        """While old members answer, the command fails, but only after it has printed its plan."""
        done = run(self.host.command("restore", member.backups, flag, self.gone), None,
                   self.host.environment)
        said = done.stdout + done.stderr
        found = re.search(r"Restore revision (\d+) .*The users are: ([^.]*)\.", said, re.S)
        assert done.returncode == int(not found or "still answer" in said), said
        if not found:
            return Plan(said)
        return Plan(said, int(found[1]), set(found[2].split(", ")) - {"root"})

    def carry_out(self, member, flag):
        """Returns the new cluster's value and revision of each key, and its users."""
        self.host.launch("restore", member.backups, flag, self.gone, "--apply").wait_ready()
        pairs = self.host.json("get", "", "--prefix").get("kvs", [])
        users = set(self.host.ctl("user", "list").split()) - {"root"}
        self.host.kill()
        shutil.rmtree(self.host.home)
        self.host.home.mkdir()
        return {decode(kv["key"]): (decode(kv["value"]), kv["mod_revision"]) for kv in pairs}, users


def decode(text):
    return base64.b64decode(text).decode()
