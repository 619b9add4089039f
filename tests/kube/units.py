"""A stand-in for systemd on a host of machines.py: `units.py HOME VERB [--now] UNIT...`.

Units are those of tools/systemd, and files in /etc/systemd/system. Each started unit has a manager
process of its own, which writes to HOME/unit.log. It honours Type=notify, ExecStart,
EnvironmentFile, ConditionPathExists, Conflicts, Restart, RestartSec, RestartPreventExitStatus and
TimeoutStopSec, and kills as KillMode=mixed does. It has no sandbox, order or limit on starts.
"""
import contextlib
import fcntl
import os
import select
import signal
import socket
import subprocess
import sys
import time

FOLDERS = "/etc/systemd/system", f"{os.path.dirname(os.path.abspath(__file__))}/../../tools/systemd"
STATES = "/run/units"
NOT_ACTIVE, NOT_FOUND = 3, 5  # exit statuses of systemctl
POLL_S = 0.01


def read(path):
    with contextlib.suppress(FileNotFoundError), open(path, encoding="utf-8") as file:
        return file.read()
    return ""


def assignments(text):
    return dict(line.split("=", 1) for line in text.splitlines() if "=" in line and line[0] != "#")


class Unit:

    def __init__(self, home, name):
        self.home, self.name = home, name if "." in name else f"{name}.service"
        self.text = next(filter(None, (read(f"{folder}/{self.name}") for folder in FOLDERS)), "")
        self.settings = assignments(self.text.replace("\\\n", " ").replace("%S", "/var/lib"))
        self.mark, self.stem = f"{home}/enabled/{self.name}", f"{STATES}/{self.name}"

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
        with open(f"{self.stem}.new", "w", encoding="ascii") as file:
            file.write(f"{word} {exits} {pid}")
        os.replace(file.name, self.stem)

    def spawn(self, notified):
        program, *words = self.settings["ExecStart"].split()
        extra = assignments(read(self.settings.get("EnvironmentFile", "").lstrip("-")))
        return subprocess.Popen(
            [program.removeprefix("/usr/local/bin/"), *words], cwd="/", start_new_session=True,
            env=os.environ | {name: value.strip("'\"") for name, value in extra.items()}
            | {"NOTIFY_SOCKET": "@" + notified.getsockname()[1:].decode()})

    def run_once(self, exits, stopping):
        """Returns the exit status, when no process of the unit is left."""
        print(f"systemd: starting {self.name}", flush=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
            notified.bind("")
            main = self.spawn(notified)
            waits = self.settings.get("Type") == "notify"
            self.note("activating" if waits else "active", exits, main.pid)
            while main.poll() is None and not stopping:
                if select.select([notified], [], [], 0.05)[0] and b"READY=1" in notified.recv(4096):
                    self.note("active", exits, main.pid)
            main.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                main.wait(int(self.settings.get("TimeoutStopSec", 90)))
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(ProcessLookupError):
                if os.getsid(pid) == main.pid:
                    os.kill(pid, signal.SIGKILL)
        print(f"systemd: {self.name} has ended with {main.wait()}", flush=True)
        return main.returncode

    def restarts_after(self, status):
        policy = self.settings.get("Restart", "no")
        final = str(status) in self.settings.get("RestartPreventExitStatus", "").split()
        return not final and (policy == "always" or (policy == "on-failure" and status != 0))

    def may_start(self):
        return os.path.exists(self.settings.get("ConditionPathExists", "/"))

    def manage(self, stopping):
        exits = 0
        while not stopping and self.may_start():
            status, exits = self.run_once(exits, stopping), exits + 1
            if stopping or not self.restarts_after(status):
                return self.note("failed" if status and not stopping else "inactive", exits)
            self.note("activating", exits)
            due = time.monotonic() + float(self.settings.get("RestartSec", "0.1").rstrip("s"))
            while not stopping and time.monotonic() < due:
                time.sleep(POLL_S)
        return self.note("inactive", exits)

    def fork_manager(self):
        """Does nothing while the unit has one."""
        with open(f"{self.stem}.pid", "a", encoding="ascii") as lock:
            while True:
                with contextlib.suppress(BlockingIOError):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                if self.manager():
                    return
            lock.truncate(0)
            self.note("activating", 0)
            if os.fork():
                while not self.manager() and self.state()[0] == "activating":
                    time.sleep(POLL_S)
                return
            try:
                os.setsid()
                stopping = []
                signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
                log = os.open(f"{self.home}/unit.log", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
                for source, target in (os.open(os.devnull, os.O_RDONLY), 0), (log, 1), (log, 2):
                    os.dup2(source, target)
                os.closerange(3, lock.fileno())  # the caller may wait for the end of its pipes
                os.closerange(lock.fileno() + 1, 1024)
                print(os.getpid(), file=lock, flush=True)
                self.manage(stopping)
            except OSError as error:
                print(f"systemd: {self.name}: {error}", flush=True)
                self.note("failed", 1)
            finally:
                os._exit(0)

    def start(self, blocks=True):
        """As with systemd, it fails at the first exit, even if the unit is then restarted."""
        if not self.may_start():
            return 0
        for other in self.settings.get("Conflicts", "").split():
            Unit(self.home, other).stop()
        exits = self.state()[1] if self.manager() else 0
        self.fork_manager()
        while blocks and self.state()[:2] == ("activating", exits):
            time.sleep(POLL_S)
        if blocks and self.state()[0] != "active":
            print(f"Job for {self.name} failed.", file=sys.stderr)
            return 1
        return 0

    def stop(self):
        if pid := self.manager():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
            while self.manager() == pid:
                time.sleep(POLL_S)

    def obey(self, verb, options):
        """Returns the exit status of systemctl."""
        word, exits, pid = self.state()
        if verb in ("is-active", "is-enabled", "status"):
            enabled = "enabled" if os.path.exists(self.mark) else "disabled"
            said = enabled if verb == "is-enabled" else word
            print(said)
            return {"active": 0, "enabled": 0, "disabled": 1}.get(said, NOT_ACTIVE)
        if not self.text:
            print(f"Unit {self.name} not found.", file=sys.stderr)
            return NOT_FOUND
        if verb == "cat":
            print(self.text, end="")
        elif verb == "show":
            print(f"ActiveState={word}\nMainPID={pid}\nNRestarts={exits}")
        elif verb == "enable":
            os.close(os.open(self.mark, os.O_CREAT))
        elif verb == "disable":
            with contextlib.suppress(FileNotFoundError):
                os.remove(self.mark)
        elif verb not in ("start", "stop", "restart", "try-restart", "reset-failed"):
            sys.exit(f"Unknown command verb {verb}.")
        restarts = verb == "restart" or (verb == "try-restart" and self.manager())
        if restarts or verb == "stop" or (verb == "disable" and "--now" in options):
            self.stop()
        if restarts or verb == "start" or (verb == "enable" and "--now" in options):
            return self.start("--no-block" not in options)
        return 0


def systemctl(home, *words):
    """The further verb `boot` starts what is enabled."""
    options = [word for word in words if word.startswith("-")]
    verb, *names = (word for word in words if word not in options)
    for folder in STATES, f"{home}/enabled":
        os.makedirs(folder, exist_ok=True)
    if verb == "boot":
        verb, options, names = "start", ["--no-block"], os.listdir(f"{home}/enabled")
    sys.exit(max((Unit(home, name).obey(verb, options) for name in names), default=0))


if __name__ == "__main__":
    systemctl(*sys.argv[1:])
