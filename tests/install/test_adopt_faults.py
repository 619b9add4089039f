#!/usr/bin/python3
"""Kills `pintle up --adopt`, or cuts its host's power, at a step that a seed chooses.

A step is a rename, unlink, mkdir or sync of the command or of the converting server, or a run of
systemctl that changes something (steps.c). The command is then repeated or reversed, and that may
be interrupted too. Each run starts from saved files, so `--first N --seeds 1` replays it.

- The two units never run at once. Each start of one looks for processes of the other.
- No empty or open store serves. A client without a password keeps trying. No write is lost.
- A boot brings the member up, unless the run makes Pintle fail.
- The last command has its usual result, and one unit is enabled.
- The operator's files stay as they are.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import ctypes
import dataclasses
import http.client
import os
import pathlib
import queue
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from fixtures import SEED, SKIPPED, Failure, Process, tied, wait_for  # noqa: E402
from install import etcd_hosts  # noqa: E402
from install.etcd_hosts import Company, Debian, at_once, variables  # noqa: E402
from install.workload import Workload, require  # noqa: E402

PRELOAD = "LD_PRELOAD=/usr/local/steps.so"
# The steps. Questions, trials, the preflight and the work of a server that serves are none.
CHANGE = re.compile(r"command (systemctl|apt-mark) (?!show|cat|is-|.*pintle-trial)|"
                    r"command \w+ /(etc|srv|var/lib|var/backups)\b|"
                    r"server \w+ /(srv|var/lib/etcd|var/lib/pintle-state/cluster)")
# The record says that the member has served once the server has done this.
FIRST_SERVICE = "server rename /var/lib/pintle-state/cluster"
SAVED = ("etc/default etc/pintle etc/rc?.d etc/systemd/system srv/* var/backups/* "
         "var/lib/dpkg/status var/lib/etcd* var/lib/pintle*")
# It runs in the cgroup of the unit that starts, so of two starts at once, one sees the other.
WITNESS = """#!/bin/sh
grep -qs "/$2.service" /proc/[0-9]*/cgroup && beside=" beside $2"
echo "$1$beside" >>/usr/local/starts
"""


class InItsOwnUnit(Debian):
    """A Pintle that was set up by hand in pintle.service. Without its settings it is empty."""

    unit, own_files = "pintle", "/etc/store"
    SETTINGS = {"name": "store", "data-dir": "/srv/store", "quota-backend-bytes": "1073741824"}

    def prepare(self):
        pass

    def install_pintle(self, host):
        pass

    def set_up(self, host):
        host.install_pintle()
        host.write("etc/store/store.yaml",
                   "".join(f"{name}: {value}\n" for name, value in self.SETTINGS.items()))
        self.configure(host)
        host.sh("install -d -o pintle -m 700 /srv/store; systemctl daemon-reload; "
                "systemctl enable --now pintle")


class Variables(InItsOwnUnit):
    def configure(self, host):
        host.write("etc/default/pintle", variables(
            **{name.replace("-", "_"): value for name, value in self.SETTINGS.items()}))


class ConfigurationFile(InItsOwnUnit):
    def configure(self, host):
        """The file makes the server ignore the other variable."""
        host.write("etc/default/pintle",
                   variables(config_file="/etc/store/store.yaml", data_dir="/var/lib/pintle"))


class Flags(InItsOwnUnit):
    own_files = "/etc/store /etc/systemd/system/pintle.service.d/flags.conf"

    def configure(self, host):
        flags = " ".join(f"--{name}={value}" for name, value in self.SETTINGS.items())
        host.write("etc/systemd/system/pintle.service.d/flags.conf",
                   "[Service]\nUnsetEnvironment=ETCD_DATA_DIR\nExecStart=\n"
                   f"ExecStart={host.sh('command -v pintle').strip()} {flags}\n")


class Three(Company):
    size = 3


class Writer(Workload):
    def watch_and_lock(self):
        """test_adopt.py checks those clients."""

    def start(self, name, *command):
        """By default, gRPC's Python library notices a new connection only every five seconds."""
        return super().start(name, "env", "GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS=50",
                             *command)


# The share of each layout and command. In "fail", the new server dies after the conversion.
SHARES = {Debian: {"adopt": 28, "undo": 20, "fail": 10, "finish": 8},
          Three: {"adopt": 7, "undo": 6, "finish": 3},
          **{layout: {"adopt": 4, "fail": 2} for layout in (Variables, ConfigurationFile, Flags)}}
REVERSE = {"adopt": "undo", "undo": "adopt", "fail": "adopt", "finish": "finish"}


@dataclasses.dataclass
class Fault:
    kind: str  # "kill", "cut", or "cut, which loses the latest files"
    step: int
    delay_s: float = 0  # the step has begun, and may still be under way

    @classmethod
    def draw(cls, chance, steps):
        """The conversion has most steps, so it gets a fixed share."""
        in_data = [n for n, step in enumerate(steps) if re.search("/srv/|/var/lib/etcd", step)]
        others = [n for n in range(len(steps)) if n not in in_data]
        return cls(chance.choice(["kill", "kill", "cut", "cut, which loses the latest files"]),
                   chance.choice(in_data if in_data and chance.random() < 0.3 else others),
                   chance.uniform(0, 0.1) if chance.random() < 0.2 else 0)


class Steps(contextlib.ExitStack):
    """The other end of steps.c on one host."""

    def __init__(self, host):
        super().__init__()
        self.seen, self.stop_at, self.held, self.fails = [], None, queue.Queue(), False
        self.listener = self.enter_context(socket.socket(socket.AF_UNIX))
        self.listener.bind(f"{host.folder}/local/steps")
        os.chmod(f"{host.folder}/local/steps", 0o666)
        self.listener.listen()
        thread = threading.Thread(target=self.serve)
        thread.start()
        self.callback(thread.join)
        self.callback(self.listener.shutdown, socket.SHUT_RDWR)

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            with connection, connection.makefile() as lines, contextlib.suppress(ConnectionError):
                step = re.sub(r"\.\d+\.tmp", ".tmp", lines.readline().strip())
                if self.fails and step == FIRST_SERVICE:
                    connection.send(b"k")
                elif CHANGE.match(step):
                    self.seen.append(step)
                    if len(self.seen) - 1 == self.stop_at:
                        self.held.put((step, connection.dup()))


class Stranger(contextlib.ExitStack):
    """Reads without a password, at the URL of the one-member layouts and of a server without
    settings. An empty store has no users, so it would answer too."""

    def __init__(self, host):
        super().__init__()
        self.answers, self.ends = collections.Counter(), threading.Event()
        thread = threading.Thread(target=self.ask, args=[host])
        thread.start()
        self.callback(thread.join)
        self.callback(self.ends.set)

    def ask(self, host):
        with open(host.network, "rb") as network:
            assert ctypes.CDLL(None).setns(network.fileno(), 0) == 0
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 2379, timeout=1)) as server:
            while not self.ends.wait(0.03):
                try:
                    server.request("POST", "/v3/kv/range", '{"key": "YQ=="}')
                    answer = server.getresponse()
                    is_refused = b"user name is empty" in answer.read()
                    self.answers["refused" if is_refused else answer.status] += 1
                except (OSError, http.client.HTTPException):
                    server.close()


class Rig(contextlib.ExitStack):
    """The hosts of one layout, with their files saved before and after an adoption."""

    def __init__(self, layout):
        super().__init__()
        self.layout, self.has_etcd, self.known_steps = layout, layout.unit != "pintle", {}
        self.cluster = self.host = self.steps = self.old_settings = self.writer = None
        self.story = []

    def start(self):
        self.cluster = self.enter_context(self.layout(disk=True)).start()
        self.host = self.cluster.hosts[0]
        self.cluster.ctl("put", "/secret", "kept")
        subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o",
                        self.host.folder / "local/steps.so",
                        pathlib.Path(__file__).with_name("steps.c")], check=True)
        (self.host.folder / "local/bin/witness").write_text(WITNESS)
        (self.host.folder / "local/bin/witness").chmod(0o755)
        old = self.layout.unit if self.has_etcd else "etcd"
        for unit, other in ("pintle", old), (old, "pintle"):
            self.host.write(f"etc/systemd/system/{unit}.service.d/test.conf",
                            f"[Service]\nExecCondition=+/usr/local/bin/witness {unit} {other}\n"
                            + (f"Environment={PRELOAD}\n" if unit == "pintle" else ""))
        # These generators make no unit that matters here, and most of the cost of a reload.
        at_once(lambda host: host.sh("""mkdir /etc/systemd/system-generators
            for name in $(ls /usr/lib/systemd/system-generators); do
                ln -s /dev/null /etc/systemd/system-generators/$name; done"""), self.cluster.hosts)
        self.steps = self.enter_context(Steps(self.host))
        self.old_settings = self.settings()
        self.save("old")
        return self

    # --- saved states ---

    def stop_all(self):
        at_once(lambda host: host.sh(f"""for unit in pintle {self.layout.unit}; do
            systemctl stop --no-block $unit; systemctl kill --signal=KILL $unit || true
            systemctl stop $unit; done"""), self.cluster.hosts)

    def save(self, state):
        self.stop_all()
        at_once(lambda host: host.sh(f"""cd /; mkdir /root/{state}
            cp --archive --sparse=always --parents $(ls -d {SAVED}) /root/{state}"""),
                self.cluster.hosts)

    def reset(self, command):
        """Brings up the state in which that command is run."""
        is_adopted = command in ("undo", "finish")
        self.steps.fails = False
        if is_adopted and self.host.run("test -e /root/adopted").returncode != 0:
            self.reset("adopt")
            for host in self.cluster.hosts:
                host.sh(self.line("adopt", host))
            self.save("adopted")
        self.stop_all()
        at_once(lambda host: host.sh(f"""cd /; rm -rf {SAVED} var/tmp/pintle*; : >/usr/local/starts
            cd /root/{"adopted" if is_adopted else "old"}; cp --archive --parents $(ls -d {SAVED}) /
            sync --file-system /; systemctl daemon-reload; systemctl reset-failed
            systemctl start {"pintle" if is_adopted else self.layout.unit}"""), self.cluster.hosts)

    # --- commands and faults ---

    def line(self, command, host):
        flag = f"--{command}" if command in ("undo", "finish") else self.cluster.credentials(host)
        return f"pintle up --adopt --apply {flag}"

    def run(self, command, fault=None):
        """Returns the ended process, or None if the fault has struck."""
        host, steps = self.host, self.steps
        steps.seen, steps.fails = [], command == "fail"
        steps.stop_at = fault.step if fault else None
        process = Process(
            ["nsenter", f"--target={host.init}", "--all", "env", "-i", PRELOAD,
             "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "sh", "-c",
             f"exec {self.line(command, host)}"], host.folder / "command.log",
            start_new_session=True)
        try:
            wait_for(lambda: process.poll() is not None or not steps.held.empty(), command,
                     seconds=300, pause_max_s=0.02)
            steps.stop_at = None
            if steps.held.empty():
                self.story.append(command)
                return process
            step, connection = steps.held.get()
            self.story.append(f"{command}: {fault.kind} {'in' if fault.delay_s else 'before'} "
                              f"step {fault.step}, {step}")
            with connection:
                if fault.delay_s:
                    connection.close()
                    time.sleep(fault.delay_s)
                if fault.kind == "kill":
                    wait_for(lambda: end_group(process), "the command's end")
                else:
                    host.power_cut(commits_journal=fault.kind == "cut")
        finally:
            wait_for(lambda: end_group(process), "the command's end")
        if fault.kind != "kill":
            self.boot()
        return None

    def boot(self):
        self.host.power_on()
        if not self.steps.fails:
            self.check_store()

    def meddle(self, chance):
        """Does what an operator or a tool may do after an interruption. It may be refused."""
        for share, line in ((0.5 * self.has_etcd, f"systemctl start {self.layout.unit}"),
                            (0.3, "ls /etc/pintle/adopt* && pintle up --timeout=20s")):
            if chance.random() < share:
                self.story.append(line.split("&& ")[-1])
                self.host.run(line)

    def await_starts(self, command):
        """A member that is starting has no leader to ask, so a command that needs one says so.
        Only an adoption behind its switch needs none."""
        units = f"{self.layout.unit}.service" + ("" if command in ("adopt", "fail") else "|pintle")
        self.host.wait(f"! systemctl list-jobs | grep -E ' ({units})'")

    def steps_of(self, command):
        """The steps of a run without a fault."""
        if command not in self.known_steps:
            self.reset(command)
            process = self.run(command)
            self.known_steps[command] = list(self.steps.seen)
            self.check_result(command, process)
        return self.known_steps[command]

    def play(self, command, chance, fault=None):
        self.story = []
        fault = fault or Fault.draw(chance, self.steps_of(command))
        self.reset(command)
        self.story, own_files = [], self.listing()
        with Stranger(self.host) as stranger, Writer(self.cluster) as self.writer:
            try:
                process = self.run(command, fault)
                last_step = len(self.steps.seen) - 1 if process else None
                while process is None:
                    self.meddle(chance)
                    if chance.random() < 0.3 and (self.has_etcd or command == "fail"):
                        command = REVERSE[command]
                    self.steps.fails = command == "fail"
                    self.await_starts(command)
                    fault = Fault(chance.choice(["kill", "cut"]), chance.randrange(25))
                    process = self.run(command, fault if chance.random() < 0.3 else None)
                self.check_result(command, process)
                if chance.random() < 0.15:
                    self.story.append("cut afterwards")
                    self.host.power_cut(commits_journal=False)
                    self.boot()
                    self.check_result(command, process)
                self.check_store()
            finally:  # these explain most other failures
                starts = (self.host.folder / "local/starts").read_text()
                require("beside" not in starts, f"both units ran:\n{starts}")
                require(not stranger.answers[200], "an open or empty store has served")
        require(starts and (stranger.answers["refused"] or self.layout is Three),
                "the observers saw nothing")
        require(self.listing() == own_files, f"{own_files} became {self.listing()}")
        if last_step is not None:  # it had fewer files to move, and ended before the fault
            self.play(command, chance, dataclasses.replace(fault, step=last_step))

    # --- checks ---

    def listing(self):
        """The time of an inode's last change shows every write, chmod and chown."""
        return self.host.sh(f"find {self.layout.own_files} -printf '%p %i %C@\\n' | sort")

    def settings(self):
        """A killed command may leave a temporary file, which nothing reads."""
        found = "find /etc/default /etc/systemd/system ! -type d ! -name '*.tmp'"
        return self.host.sh(f"""{found} -printf '%p %m %u %l\\n' | sort
            {found} -type f -exec sha256sum {{}} + | sort; dpkg --get-selections""").splitlines()

    def check_store(self):
        self.cluster.wait_healthy([self.host])
        require("kept" in self.cluster.ctl("get", "/secret", hosts=[self.host]), "a key is lost")
        with contextlib.suppress(Failure):
            self.cluster.ctl("get", "/secret", *self.cluster.client_flags("app"), hosts=[self.host])
            raise AssertionError("a user has read a key without the permission")
        self.writer.check()

    def check_result(self, command, process):
        host, is_back = self.host, command in ("undo", "fail")
        if process.returncode != (command == "fail") or (
                command == "fail" and "runs the member again" not in process.said()):
            raise process.failure()
        self.cluster.wait_healthy([host])
        for unit in {"pintle", self.layout.unit}:
            runs = unit == (self.layout.unit if is_back else "pintle")
            host.wait(f"! systemctl is-active {unit} | grep activating")
            state = host.unit_state(unit)
            # A unit whose process the test has killed may count as failed.
            require(re.fullmatch("enabled active" if runs else "disabled (inactive|failed)", state),
                    f"{unit} is {state}")
        if is_back:
            changed = set(self.settings()) ^ set(self.old_settings)
            require(not changed, f"these differ from before the adoption: {sorted(changed)}")
            host.sh("! ls /etc/pintle/{adopted,adopting,member.env} | grep .")
        else:
            host.sh("test ! -e /etc/pintle/adopting; test -s /var/lib/pintle-state/admin.env\n"
                    "grep -z ^ETCD_STATE_DIR /proc/$(systemctl show -P MainPID pintle)/environ")
        if command == "finish":
            host.sh("! find /srv /var/lib/etcd -name member.etcd | grep .")


def end_group(process):
    """Kills the command with its systemctl, as a lost terminal does. True once all have ended."""
    process.poll()
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        return True
    return False


def plan(seed):
    chance = random.Random(seed)
    cases = [(layout, command) for layout, shares in SHARES.items() for command in shares]
    return *chance.choices(cases, [SHARES[layout][command] for layout, command in cases])[0], chance


def runs_of(rig, options):
    """Yields a name and the arguments of Rig.play."""
    if options.each_step:
        command, (kind, pattern) = options.command or "adopt", options.each_step
        for n, step in enumerate(rig.steps_of(command)):
            if re.search(pattern, step):
                yield f"step {n}", command, random.Random(options.first + n), Fault(kind, n)
        return
    for seed in range(options.first, options.first + options.seeds):
        layout, command, chance = plan(seed)
        if layout is rig.layout and options.command in (None, command):
            yield f"seed {seed}", command, chance, None


def play_layout(layout, options):
    etcd_hosts.make_network()
    status = 0
    with Rig(layout) as rig:
        for name, command, *rest in runs_of(rig.start(), options):
            verdict, problem = "passed", ""
            try:
                rig.play(command, *rest)
            except (Failure, AssertionError) as failure:
                status, verdict = 1, "FAILED"
                problem = re.sub(r'(?m)^\{"level":"info".*\n', "", f"\n{failure}")
            print(f"{name} {verdict}, {layout.__name__} {command}: {'; '.join(rig.story)}{problem}",
                  flush=True)
    return status


def group_of(layout, command):
    """The flags for the runs that share their hosts. The commonest layout is split up."""
    return f"--layout={layout.__name__}", *[f"--command={command}"] * (layout is Debian)


def play_in_child(group):
    """Each group needs a network of its own. Returns the status and the lines about runs."""
    lines = []
    with tied([sys.executable, *sys.argv, *group], text=True, stdout=subprocess.PIPE) as child:
        for line in child.stdout:
            print(line, end="", flush=True)
            lines += [line] * line.startswith("seed ")
    return child.returncode, lines


def summarize(lines):
    counts = collections.Counter()
    for line in lines:
        verdict, case = re.match(r"seed \d+ (\w+), (\w+ \w+)", line).groups()
        faults = re.findall(r": (kill|cut)[^;]*? step \d+, (\w+)", line)
        counts.update([f"runs {verdict}", f"runs of {case}", f"runs with {len(faults)} faults",
                       *(f"faults: {kind} at a step of the {who}" for kind, who in faults)])
    for name, count in sorted(counts.items()):
        print(f"{count:5} {name}")


def main():
    layouts = {layout.__name__: layout for layout in SHARES}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--first", type=int, default=SEED, help="the first seed")
    parser.add_argument("--seeds", type=int, default=100, help="how many runs")
    parser.add_argument("--jobs", type=int, default=2, help="how many groups run side by side")
    parser.add_argument("--layout", choices=layouts, help="only the runs of this layout")
    parser.add_argument("--command", choices=REVERSE, help="with --layout: only this command")
    parser.add_argument("--each-step", nargs=2, metavar=("kill|cut", "PATTERN"),
                        help="with --layout: a run for each step that matches, instead of seeds")
    options = parser.parse_args()
    if options.layout:
        return play_layout(layouts[options.layout], options)
    groups = collections.Counter(
        group_of(*plan(seed)[:2]) for seed in range(options.first, options.first + options.seeds))
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(play_in_child, [group for group, _ in groups.most_common()]))
    summarize([line for _, lines in results for line in lines])
    statuses = {status for status, _ in results}
    return 1 if statuses - {0, SKIPPED} else max(statuses)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except unittest.SkipTest as reason:
        print(f"skipped: {reason}")
        sys.exit(SKIPPED)
