"""Hosts of `pintle up`, each with its own network namespace and its own ext4 disk.

The test's network namespace is their router, so the test reaches both sides of a partition.
"""
import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import threading

from fixtures import BINARY_DIR, PINTLE, Process, wait_for
from fixtures.store import READY
from fixtures.up import FOREGROUND, Host, clean_environment, run
from rigs import disks

INJECT = f"{BINARY_DIR}/tests/fault-inject"
DISK_MB = 2000  # the image is sparse, and takes only what is written
RULES = """table ip cuts {
    set pairs { type ipv4_addr . ipv4_addr; }
    chain forward { type filter hook forward priority 0; ip saddr . ip daddr @pairs drop; }
}"""


def batch(command, text):
    subprocess.run(command, input=text, text=True, check=True)


def settings_of(host):
    """The variables with which systemd would start the server."""
    return dict(re.findall(r"^(\w+)='(.*)'$", (host.state_dir / "member.env").read_text(), re.M))


class Network:
    """It silently drops the packets of the `isolated` hosts, and those between `side` and the
    other hosts."""

    def __init__(self):
        self.machines, self.isolated, self.side = [], set(), set()
        batch(["ip", "-batch", "-"], "link set lo up\n")
        with open("/proc/sys/net/ipv4/ip_forward", "w", encoding="ascii") as setting:
            setting.write("1")
        batch(["nft", "-f", "-"], RULES)

    def connect(self, machine):
        self.machines.append(machine)
        subnet = machine.address.rpartition(".")[0]
        link = f"to{len(self.machines)}"
        machine.namespace.touch()
        subprocess.run(["unshare", f"--net={machine.namespace}", "true"], check=True)
        batch(["ip", "-batch", "-"],
              f"link add {link} type veth peer name eth0 netns {machine.namespace}\n"
              f"address add {subnet}.1/24 dev {link}\nlink set {link} up\n")
        batch([*machine.prefix, "ip", "-batch", "-"],
              f"link set lo up\naddress add {machine.address}/24 dev eth0\nlink set eth0 up\n"
              f"route add default via {subnet}.1\n")
        if self.side or self.isolated:
            self.update()

    def update(self):
        pairs = ", ".join(
            f"{a.address} . {b.address}" for a, b in itertools.permutations(self.machines, 2)
            if {a, b} & self.isolated or (a in self.side) != (b in self.side))
        batch(["nft", "-f", "-"], "flush set ip cuts pairs\n"
              + (f"add element ip cuts pairs {{ {pairs} }}\n" if pairs else ""))

    def isolate(self, machine):
        self.isolated.add(machine)
        self.update()

    def reconnect(self, machine):
        if machine in self.isolated:
            self.isolated.remove(machine)
            self.update()

    def split(self, side):
        self.side = set(side)
        self.update()


class Machine(Host):
    """Its commands find their own address. Each gets the same flags whenever it is repeated."""

    def __init__(self, root, name, network, clock):
        super().__init__(root, name, f"10.97.{len(network.machines) + 1}.2", (2379, 2380))
        self.network, self.environment = network, clock.environment
        self.namespace, self.marker = self.home / "net", self.home / "step"
        self.prefix = ["nsenter", f"--net={self.namespace}"]
        self.files_lock = threading.Lock()  # a disk with an open file cannot be unmounted
        self.has_injector = False
        self.n_lossy_cuts = 0  # the power cuts that have lost a file of the test's own
        (self.home / "var").mkdir()
        self.disk = disks.Disk(self.home, DISK_MB, ["var"])
        self.mount()
        self.var = self.home / disks.MOUNT_POINT / "var"
        self.data_dir, self.state_dir, self.backups = (
            self.var / f"data{suffix}" for suffix in ("", "-state", "-backups"))
        network.connect(self)

    def __repr__(self):
        return f"{self.name}@{self.address}"

    def mount(self):
        subprocess.run(disks.MOUNT.split(), cwd=self.home, check=True)

    # The member.

    def command(self, verb, *words, injector=()):
        name = [] if verb == "invite" else [f"--name={self.name}"]
        return [*self.prefix, *injector, PINTLE, verb, f"--data-dir={self.data_dir}", *name,
                *map(str, words)]

    def spawn(self, command, variables):
        assert not self.is_running(), self
        self.network.reconnect(self)
        self.has_injector = INJECT in command
        self.process = Process(command, self.log_path,
                               env=clean_environment() | self.environment | variables)

    def launch(self, verb, *words, step=None):
        """`step` is ("pause" or "pause-net", N, folder): once the test has created `marker`, the
        program waits at its N-th call, until resume()."""
        injector = step and [INJECT, step[0], "lasting", str(step[1]), str(step[2]), self.marker]
        self.spawn(self.command(verb, *words, injector=injector or ()), {})
        return self

    def boot(self):
        """Starts the server with its settings, as systemd does after a reboot. Returns False if
        there are none."""
        has_settings = (self.state_dir / "member.env").exists()
        if has_settings:
            self.spawn([*self.prefix, PINTLE], settings_of(self))
        return has_settings

    def is_ready(self):
        return self.is_running() and READY in self.said()

    def stage(self):
        said = self.said()
        return "serving" if READY in said else "starting" if FOREGROUND in said else "command"

    def paused_at(self):
        """The call at which the program waits, as in "fsync data-state/cluster", or None."""
        words = self.marker.read_text().split(" ", 2)
        if len(words) < 3:
            return None
        path = "" if words[2].startswith("socket:") else os.path.relpath(words[2], self.var)
        return f"{words[0]} {path}".strip()

    def resume(self):
        self.marker.unlink(missing_ok=True)

    def end(self, how, good):
        """The injector prints the id of its program first, and exits with 128 plus the signal."""
        if self.process is None or self.process.ended:
            return
        pid = self.process.pid
        if self.has_injector:
            pid = int(wait_for(lambda: re.match(r"(\d+)\n", self.said()), "the injector")[1])
        if self.is_running():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)
        self.process.wait_exit((*good, -how, 128 + how))

    def stop(self):
        self.end(signal.SIGTERM, good=(0,))

    def kill(self):
        """A command may just have refused, and a removed member may just have left."""
        self.end(signal.SIGKILL, good=(0, 1))

    def power_off(self, commits_journal):
        """Its peers hear nothing more, not even a reset, and its unsynced writes are lost."""
        self.network.isolate(self)
        self.kill()
        with self.files_lock:
            unsynced = self.var / os.urandom(8).hex()
            unsynced.write_text("not synced")
            self.disk.cut("", commits_journal)
            # A program that reads /proc can keep a dead member's files mapped for a moment.
            wait_for(lambda: subprocess.run(["umount", self.disk.mount_point]).returncode == 0,
                     f"the disk of {self} to be free")
            self.disk.await_release()
            self.mount()
        self.n_lossy_cuts += not (unsynced.exists() and unsynced.read_text() == "not synced")

    def erase(self, *folders):
        assert not self.is_running(), self
        with self.files_lock:
            for folder in folders:
                if folder.exists():
                    shutil.rmtree(folder)
            self.sync()

    def private_keys(self):
        """The files that have one. No store or backup does, which test_keys.py checks."""
        def has_one(path):
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                return b"PRIVATE KEY" in path.read_bytes()
        return [path.name for path in self.state_dir.rglob("*") if has_one(path)]

    def copy_store(self, name):
        subprocess.run(["cp", "-a", "--sparse=always", self.data_dir / "member", self.var / name],
                       check=True)

    def swap_store(self, other):
        """Exchanges the stopped member's store with the one in the folder `other`."""
        live, between = self.data_dir / "member", self.var / "between"
        live.rename(between)
        other.rename(live)
        between.rename(other)
        self.sync()

    def sync(self):
        subprocess.run(["sync", "--file-system", self.var], check=True)

    # Clients on this host.

    def pintlectl(self, *words, status=0):
        return run([*self.prefix, f"{PINTLE}ctl", f"--endpoints={self.url}",
                    f"--cacert={self.state_dir}/client-ca.crt", f"--cert={self.state_dir}/root.crt",
                    f"--key={self.state_dir}/root.key", *words], status, self.environment)

    def ctl(self, *words, status=0):
        return self.pintlectl(*words, status=status).stdout

    def status(self):
        """The exit status of `pintlectl status`, and its findings."""
        done = self.pintlectl("status", "-w", "json", status=None)
        report = json.loads(done.stdout or '{"faults": [], "unchecked": []}')
        return done.returncode, report["faults"] + report["unchecked"]
