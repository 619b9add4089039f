"""A stand-in for systemd on a host of machines.py: `units.py HOME VERB [OPTION...] UNIT...`.

Units are files and drop-ins in /etc/systemd/system, and those of tools/systemd, as if a package had
installed them. Each started unit has a manager process of its own, which writes to HOME/unit.log.
A unit that runs keeps its text until `daemon-reload`, `enable` or `disable`.

It honours Wants, Requires, BindsTo, PartOf, After, Before, Conflicts, ConditionPathExists, Type
(simple, notify, oneshot), RemainAfterExit, ExecStartPre, ExecStart, ExecStop, ExecStopPost,
Environment, EnvironmentFile, Restart, RestartSec, RestartPreventExitStatus, TimeoutStopSec,
KillMode and StandardOutput=file:. A session stands for the unit's cgroup. It has no sandbox or
limit on starts. It ignores User, but a test's drop-in can name one in X-User.
"""
import contextlib
import fcntl
import os
import select
import shlex
import signal
import socket
import subprocess
import sys
import time

FOLDERS = "/etc/systemd/system", "/run/systemd/system"
PACKAGE = f"{os.path.dirname(os.path.realpath(__file__))}/../../../tools/systemd"
NO_PACKAGE = "no-package"  # a file in HOME that hides PACKAGE
STATES = "/run/units"
STOPPING = f"{STATES}/stopping"  # exists once the host shuts down
NOT_ACTIVE, NOT_FOUND = 3, 5  # exit statuses of systemctl
POLL_S = 0.01


def read(path):
    with contextlib.suppress(FileNotFoundError), open(path, encoding="utf-8") as file:
        return file.read()
    return ""


def write(path, text):
    with open(f"{path}.new{os.getpid()}", "w", encoding="utf-8") as file:
        file.write(text)
    os.replace(file.name, path)


def assignments(text):
    return [line.split("=", 1) for line in text.splitlines() if "=" in line and line[0] != "#"]


def signal_session(session, number):
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(ProcessLookupError):
            if os.getsid(pid) == session:
                os.kill(pid, number)


def running_units(home):
    names = [name.removesuffix(".pid") for name in os.listdir(STATES) if name.endswith(".pid")]
    return [unit for unit in (Unit(home, name) for name in sorted(names)) if unit.manager()]


def stop_in_order(units):
    """A unit stops before those that it starts after."""
    while units:
        last = next(unit for unit in units if not any(other.is_after(unit) for other in units))
        last.stop_alone()
        units = [unit for unit in units if unit is not last]


class Unit:

    def __init__(self, home, name):
        self.home, self.name = home, name if "." in name else f"{name}.service"
        self.mark, self.stem = f"{home}/enabled/{self.name}", f"{STATES}/{self.name}"
        self.path, self.on_disk = self.find()
        self.manages = False  # then it follows each daemon-reload
        self.text = read(f"{self.stem}.text") if self.manager() else self.on_disk

    def find(self):
        """The unit's file, and its text with that of its drop-ins."""
        folders = FOLDERS if os.path.exists(f"{self.home}/{NO_PACKAGE}") else (*FOLDERS, PACKAGE)
        paths = [f"{folder}/{self.name}" for folder in folders]
        drop_ins = {name: f"{path}.d/{name}" for path in reversed(paths)
                    if os.path.isdir(f"{path}.d")
                    for name in os.listdir(f"{path}.d") if name.endswith(".conf")}
        for path in filter(os.path.exists, paths):
            return path, "\n".join(map(read, [path, *map(drop_ins.get, sorted(drop_ins))]))
        return "", ""

    def values(self, key):
        """An empty assignment drops the earlier ones."""
        if self.manages:
            self.text = read(f"{self.stem}.text")
        text, found = self.text.replace("\\\n", " "), []
        for name, value in assignments(text.replace("%S", "/var/lib").replace("%t", "/run")):
            if name == key:
                found = [*found, value] if value else []
        return found

    def value(self, key, default=""):
        return [default, *self.values(key)][-1]

    def words(self, *keys):
        return [word for key in keys for value in self.values(key) for word in shlex.split(value)]

    def is_after(self, other):
        return other.name in self.words("After") or self.name in other.words("Before")

    def manager(self):
        """Its process id, or 0. The manager holds a lock on the file with that id."""
        with open(f"{self.stem}.pid", "a+", encoding="ascii") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                return 0
            except BlockingIOError:
                return int(read(file.name) or 0)

    def state(self):
        """ActiveState, the number of exits since the start, and the main process's id."""
        word, exits, pid = (read(self.stem) or "inactive 0 0").split()
        return word, int(exits), int(pid)

    def note(self, word, exits, pid=0):
        write(self.stem, f"{word} {exits} {pid}")

    def spawn(self, line, **more):
        """A package's program, which the units expect in /usr/local/bin, is found in PATH."""
        variables = os.environ | dict(word.split("=", 1) for word in self.words("Environment"))
        for path in self.values("EnvironmentFile"):
            variables |= {name: value.strip("'\"")
                          for name, value in assignments(read(path.lstrip("-")))}
        variables |= more
        program, *words = (part for word in shlex.split(line.lstrip("-+!")) for part in (
            variables.get(word[1:], "").split() if word.startswith("$") else [word]))
        if not os.path.exists(program) and not os.path.exists(f"{self.home}/{NO_PACKAGE}"):
            program = program.removeprefix("/usr/local/bin/")
        user = "" if line.lstrip("-").startswith("+") else self.value("X-User")
        as_user = {"user": user, "group": user, "extra_groups": []} if user else {}
        kind, _, path = self.value("StandardOutput").partition(":")
        with open(path, "wb") if kind == "file" else contextlib.nullcontext() as output:
            return subprocess.Popen([program, *words], cwd="/", start_new_session=True,
                                    env=variables, stdout=output, **as_user)

    def run_all(self, key, **more):
        """Runs commands up to the first that fails, and returns its exit status."""
        for line in self.values(key):
            if (status := self.spawn(line, **more).wait()) and not line.startswith("-"):
                return status
        return 0

    def run_oneshot(self, exits, stopping):
        status = self.run_all("ExecStart")
        if not status and self.value("RemainAfterExit") in ("yes", "true"):
            self.note("active", exits)
            while not stopping:
                time.sleep(5 * POLL_S)
        return status or self.run_all("ExecStop")

    def run_daemon(self, exits, stopping):
        mode = self.value("KillMode", "control-group")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
            notified.bind("")
            main = self.spawn(self.value("ExecStart"),
                              NOTIFY_SOCKET="@" + notified.getsockname()[1:].decode())
            self.note("activating" if self.value("Type") == "notify" else "active", exits, main.pid)
            while main.poll() is None and not stopping:
                if select.select([notified], [], [], 0.05)[0] and b"READY=1" in notified.recv(4096):
                    self.note("active", exits, main.pid)
            if self.state()[0] == "active" and not main.poll():  # it has started, and not failed
                self.note("deactivating", exits, main.pid)
                self.run_all("ExecStop", MAINPID=str(main.pid))
            if mode == "control-group":
                signal_session(main.pid, signal.SIGTERM)
            else:
                main.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                main.wait(int(self.value("TimeoutStopSec", "90").rstrip("s")) or None)
        main.kill()
        if mode != "process":
            signal_session(main.pid, signal.SIGKILL)
        return main.wait()

    def run_once(self, exits, stopping):
        """Returns the exit status, when the unit's processes have ended."""
        print(f"systemd: starting {self.name}", flush=True)
        run = self.run_oneshot if self.value("Type") == "oneshot" else self.run_daemon
        status = self.run_all("ExecStartPre") or run(exits, stopping)
        self.run_all("ExecStopPost")
        print(f"systemd: {self.name} has ended with {status}", flush=True)
        return status

    def restarts_after(self, status):
        policy = self.value("Restart", "no")
        final = str(status) in self.words("RestartPreventExitStatus") or os.path.exists(STOPPING)
        return not final and (policy == "always" or (policy == "on-failure" and status != 0))

    def may_start(self):
        return all(os.path.exists(path.lstrip("!")) != path.startswith("!")
                   for path in self.values("ConditionPathExists"))

    def start_dependencies(self, starting):
        """Returns whether those that it requires and waits for have started."""
        for name in self.words("Wants", "Requires", "BindsTo"):
            other, required = Unit(self.home, name), name in self.words("Requires", "BindsTo")
            if name in starting or not name.endswith(".service"):
                continue
            status = other.start(self.is_after(other), starting) if other.text else NOT_FOUND
            if status and required:
                return False
        return True

    def manage(self, stopping, starting):
        exits = 0
        while not stopping and self.may_start():
            if not self.start_dependencies(starting):
                print(f"systemd: a dependency of {self.name} has failed", flush=True)
                return self.note("failed", exits + 1)
            while not stopping and any(other.state()[:2] == ("activating", 0) for other
                                       in filter(self.is_after, running_units(self.home))):
                time.sleep(5 * POLL_S)
            status, exits = self.run_once(exits, stopping), exits + 1
            if stopping or not self.restarts_after(status):
                return self.note("failed" if status and not stopping else "inactive", exits)
            self.note("activating", exits)
            due = time.monotonic() + float(self.value("RestartSec", "0.1").rstrip("s"))
            while not stopping and time.monotonic() < due:
                time.sleep(POLL_S)
        return self.note("inactive", exits)

    def fork_manager(self, starting):
        """Does nothing while the unit has one."""
        with open(f"{self.stem}.pid", "a", encoding="ascii") as lock:
            while True:
                with contextlib.suppress(BlockingIOError):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                if self.manager():
                    return
            lock.truncate(0)
            write(f"{self.stem}.text", self.text)
            self.note("activating", 0)
            if os.fork():
                while not self.manager() and self.state()[0] == "activating":
                    time.sleep(POLL_S)
                return
            try:
                os.setsid()
                self.manages = True
                stopping = []
                signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
                log = os.open(f"{self.home}/unit.log", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
                for source, target in (os.open(os.devnull, os.O_RDONLY), 0), (log, 1), (log, 2):
                    os.dup2(source, target)
                os.closerange(3, lock.fileno())  # the caller may wait for the end of its pipes
                os.closerange(lock.fileno() + 1, 1024)
                print(os.getpid(), file=lock, flush=True)
                self.manage(stopping, starting)
            except (OSError, ValueError) as error:
                print(f"systemd: {self.name}: {error}", flush=True)
                self.note("failed", 1)
            finally:
                os._exit(0)

    def start(self, blocks=True, starting=()):
        """As with systemd, it fails at the first exit, even if the unit is then restarted."""
        if os.path.exists(STOPPING):
            print(f"Transaction for {self.name}/start is destructive.", file=sys.stderr)
            return 1
        if not self.may_start():
            return 0
        for other in self.words("Conflicts"):
            Unit(self.home, other).stop()
        exits = self.state()[1] if self.manager() else 0
        if self.manager():
            self.start_dependencies((*starting, self.name))
        self.fork_manager((*starting, self.name))
        while blocks and self.state()[:2] == ("activating", exits):
            time.sleep(POLL_S)
        good = ("active", "inactive") if self.value("Type") == "oneshot" else ("active",)
        if blocks and self.state()[0] not in good:
            print(f"Job for {self.name} failed.", file=sys.stderr)
            return 1
        return 0

    def stop_alone(self):
        if pid := self.manager():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
            while self.manager() == pid:
                time.sleep(POLL_S)

    def stop(self):
        """Also stops the units that require this one, and returns them."""
        units, running = [self], running_units(self.home)
        for unit in units:
            units += [other for other in running if other.name not in [u.name for u in units]
                      and unit.name in other.words("Requires", "BindsTo", "PartOf")]
        stop_in_order(units)
        return units[1:]

    def show(self, options):
        word, exits, pid = self.state()
        has_failed = word == "failed" or (word == "activating" and exits and not pid)
        known = {"ActiveState": word, "MainPID": pid, "NRestarts": exits, "FragmentPath": self.path,
                 "Result": "exit-code" if has_failed else "success",
                 "LoadState": "loaded" if self.text else "not-found",
                 "NeedDaemonReload": "no" if self.text == self.on_disk else "yes"}
        asked = [name for option in options if option.startswith("--property=")
                 for name in option.partition("=")[2].split(",")]
        for name in asked or known:
            value = known.get(name, self.value(name))
            print(value if "--value" in options else f"{name}={value}")
        return 0

    def obey(self, verb, options):
        """Returns the exit status of systemctl."""
        if verb in ("is-active", "is-enabled", "status"):
            enabled = "enabled" if os.path.exists(self.mark) else "disabled"
            said = enabled if verb == "is-enabled" else self.state()[0]
            if "--quiet" not in options:
                print(said)
            return {"active": 0, "enabled": 0, "disabled": 1}.get(said, NOT_ACTIVE)
        if verb == "show":
            return self.show(options)
        if not self.text:
            print(f"Unit {self.name} not found.", file=sys.stderr)
            return NOT_FOUND
        if verb == "cat":
            print(self.on_disk, end="")
        elif verb == "enable":
            os.close(os.open(self.mark, os.O_CREAT))
        elif verb == "disable":
            with contextlib.suppress(FileNotFoundError):
                os.remove(self.mark)
        elif verb not in ("start", "stop", "restart", "try-restart", "reset-failed"):
            sys.exit(f"Unknown command verb {verb}.")
        restarts = verb == "restart" or (verb == "try-restart" and self.manager())
        stopped = []
        if restarts or verb == "stop" or (verb == "disable" and "--now" in options):
            stopped = self.stop()
        if restarts or verb == "start" or (verb == "enable" and "--now" in options):
            return max(unit.start("--no-block" not in options) for unit in (self, *stopped))
        return 0


def systemctl(home, *words):
    """The further verb `boot` starts what is enabled. `poweroff` and `reboot` only stop units."""
    words = shlex.split(f" {shlex.join(words)}".replace(" -p ", " --property=")
                        .replace(" --property ", " --property="))
    options = [word for word in words if word.startswith("-")]
    verb, *names = (word for word in words if word not in options)
    for folder in STATES, f"{home}/enabled":
        os.makedirs(folder, exist_ok=True)
    if verb == "is-system-running":
        print("stopping" if os.path.exists(STOPPING) else "running")
        sys.exit(int(os.path.exists(STOPPING)))
    if verb in ("poweroff", "reboot"):
        write(STOPPING, "")
        stop_in_order(running_units(home))
    if verb in ("daemon-reload", "enable", "disable"):
        for unit in running_units(home):
            write(f"{unit.stem}.text", unit.on_disk or unit.text)
    if verb == "boot":
        enabled = [Unit(home, name) for name in os.listdir(f"{home}/enabled")]
        enabled.sort(key=lambda unit, units=tuple(enabled): sum(map(unit.is_after, units)))
        verb, options, names = "start", ["--no-block"], [unit.name for unit in enabled if unit.text]
    sys.exit(max((Unit(home, name).obey(verb, options) for name in names), default=0))


if __name__ == "__main__":
    systemctl(*sys.argv[1:])
