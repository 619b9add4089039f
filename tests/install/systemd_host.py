"""A container that boots this machine's systemd, with this build's programs and our units.

It sees this machine's /usr read-only, and all else is in a temporary folder. Its network is its
own, and leads nowhere. The programs and units lie where the archives install them.
"""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import unittest

from fixtures import BINARY_DIR, PATIENCE_S, ROOT, Failure, Process, cgroup, wait_for

UNITS = pathlib.Path(ROOT, "tools/systemd")
ADDRESS = "192.0.2.1"
FILES = {"etc/passwd": "root:x:0:0::/root:/bin/sh\n", "etc/group": "root:x:0:\n",
         "etc/hosts": "127.0.0.1 localhost\n", "etc/resolv.conf": "",
         "etc/machine-id": f"{1:032x}\n"}  # without an id, a first boot would enable every unit
# A line of `strace --decode-pids=comm`: the thread's name, the call, and the error.
FAILED_CALL = re.compile(r"^\d+<(.*?)> +(?:<\.\.\. )?(\w+).* = -1 (E\w+) ", re.M)
# What the sandbox of a unit answers. RestrictAddressFamilies= gives the second.
REFUSALS = "EPERM", "EAFNOSUPPORT"


class SystemdHost(contextlib.ExitStack):
    """`programs` are names in the build's folder bin. Closing it ends all that runs on it."""

    def __init__(self, programs):
        super().__init__()
        self.programs, self.folder, self.root, self.init = programs, None, None, None
        self.powered = contextlib.ExitStack()

    def boot(self):
        if os.geteuid() != 0 or subprocess.run(["unshare", "--net", "--mount", "true"]).returncode:
            raise unittest.SkipTest("needs root and namespaces")
        if not all(os.access(path, os.W_OK) for path in cgroup.of_systemd()):
            raise unittest.SkipTest("needs root and writable cgroups")
        self.folder = pathlib.Path(self.enter_context(
            tempfile.TemporaryDirectory(prefix="pintle-units-")))
        self.root = self.folder / "root"
        self.install()
        self.callback(self.power_off)
        self.power_on()
        return self

    def power_on(self):
        self.start_systemd("--bind-ro=/usr", "--private-network", "systemd.unit=basic.target")
        self.sh(f"ip link add lan type veth; ip address add {ADDRESS}/24 dev lan; "
                "ip link set lan up; ip link set veth0 up; ip route add default dev lan")

    def start_systemd(self, *arguments, mounts=""):
        """`arguments` are further ones for nspawn. `mounts` is a script that runs before it."""
        # nspawn has a filter of its own, which would hide that of a unit, so it allows every call.
        nspawn = Process(
            [*self.enter_cgroups(), "unshare", "--mount", "sh", "-ec",
             f'mount -t tmpfs run /run\n{mounts}\nexec "$@"', "-", "systemd-nspawn", "--boot",
             f"--directory={self.folder}/root", f"--bind={self.folder}/local:/usr/local",
             "--system-call-filter=@known", "--machine=a", "--register=no", "--keep-unit",
             "--console=pipe", "--link-journal=no", "--resolv-conf=off", "--timezone=off",
             *arguments], self.folder / "boot.log")
        self.powered.callback(nspawn.kill)
        self.init = nspawn.wait_until(lambda: subprocess.run(
            ["pgrep", "--exact", f"--parent={nspawn.pid}", "systemd"], capture_output=True,
            text=True).stdout.strip())
        self.powered.callback(os.kill, int(self.init), signal.SIGKILL)
        self.wait("systemctl is-active basic.target")

    def power_off(self):
        """Kills all that runs on it, and returns when nothing is left."""
        self.powered.close()

    def allow_node(self):
        """A node makes cgroups, but nspawn mounts the host's own ones of version 1 read-only."""
        self.sh("for path in $(findmnt --noheadings --list --types=cgroup --output=target); do "
                "mount -o remount,bind,rw $path; done")

    def install(self):
        local = self.folder / "local"
        for path in self.root / "usr", self.root / "etc/default", local / "bin":
            path.mkdir(parents=True)
        for name in "bin", "sbin", "lib", "lib64":
            (self.root / name).symlink_to(f"usr/{name}")
        for path, text in FILES.items():
            self.write(path, text)
        shutil.copy("/etc/os-release", self.root / "etc")
        shutil.copytree("/etc/alternatives", self.root / "etc/alternatives", symlinks=True)
        if self.programs:
            self.copy_programs(self.programs)

    def copy_programs(self, names):
        """As an upgrade does, it replaces the files, and leaves running programs as they are."""
        local = self.folder / "local"
        for name in names:
            (local / "bin" / name).unlink(missing_ok=True)
            shutil.copy(f"{BINARY_DIR}/bin/{name}", local / "bin")
        shutil.copytree(UNITS, local / "lib/systemd/system", dirs_exist_ok=True)
        self.write("etc/sysusers.d/pintle.conf",
                   "".join(path.read_text() for path in UNITS.glob("*.sysusers")))

    def enter_cgroups(self):
        """Makes the cgroups that this systemd may manage. Returns the words before a command.

        They have one name, because nspawn repeats the unified hierarchy's path in systemd's own.
        """
        words = []
        for parent in cgroup.of_systemd() + cgroup.of_controllers():
            own = f"{parent}/{self.folder.name}"
            os.mkdir(own)
            self.powered.callback(wait_for, lambda own=own: remove_cgroup(own), despite=OSError)
            for name in "cpuset.cpus", "cpuset.mems":  # in version 1, a new group has none
                if parent in cgroup.of_controllers() and os.path.exists(f"{own}/{name}"):
                    pathlib.Path(own, name).write_text(pathlib.Path(parent, name).read_text())
            words += ["sh", "-c", 'echo $$ > "$0" && exec "$@"', f"{own}/cgroup.procs"]
        return words

    def write(self, path, text):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def run(self, script):
        return subprocess.run(
            ["nsenter", f"--target={self.init}", "--all", "bash", "-exc", script], text=True,
            env={"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root"}, errors="replace",
            stdin=subprocess.DEVNULL, capture_output=True, timeout=3 * PATIENCE_S)

    def sh(self, script):
        """Runs the commands as root, and returns their output."""
        done = self.run(script)
        if done.returncode != 0:
            raise Failure(f"{done.stdout[-1000:]}{done.stderr[-2000:]}{self.journal()}")
        return done.stdout

    def wait(self, script):
        try:
            wait_for(lambda: self.run(script).returncode == 0, script, pause_max_s=0.5)
        except Failure as failure:
            last = self.run(script)
            raise Failure(f"{failure}\n{last.stdout[-2000:]}{last.stderr[-2000:]}"
                          f"{self.journal()}") from None

    def journal(self):
        return self.run("journalctl --output=cat --lines=30").stdout

    def count_filters(self, unit):
        """How many more system call filters the unit's main process has than systemd itself."""
        own, inherited = self.sh(f"""pid=$(systemctl show --value --property=MainPID {unit})
            awk '/^Seccomp_filters/ {{print $2}}' /proc/$pid/status /proc/1/status""").split()
        return int(own) - int(inherited)

    @contextlib.contextmanager
    def refused_calls(self):
        """Traces the units that start in the block. Afterwards, the set has their refused calls.

        The kernel does not log a call that a filter answers with an error, so this needs strace.
        It traces systemd too, which makes a `daemon-reload` in the block very slow.
        """
        refused, trace = set(), self.folder / "trace"
        strace = Process(["strace", "--follow-forks", "--failed-only", "--decode-pids=comm",
                          "--signal=none", f"--output={trace}", f"--attach={self.init}"],
                         self.folder / "strace.log")
        try:
            strace.wait_said("attached")
            yield refused
            strace.check_alive()
        finally:
            strace.stop(signal.SIGINT, good=None)
        # Until it executes a unit's program, a child of systemd has a name in parentheses.
        refused |= {f"{call}: {error}"
                    for name, call, error in FAILED_CALL.findall(trace.read_text(errors="replace"))
                    if error in REFUSALS and name != "systemd" and not name.startswith("(")}


def remove_cgroup(path):
    for folder, _, _ in os.walk(path, topdown=False):
        os.rmdir(folder)
    return True
