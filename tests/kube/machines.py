"""Hosts with containerd and a network each, behind one router, and a stand-in for their systemd.

The test's own network namespace is the router. As a program this file runs on a host: `agent`
takes shell commands from a socket, and `systemctl` runs the one unit that `pintle-kube up` enables.
"""
import fcntl
import json
import os
import signal
import socket
import subprocess
import sys

from harness import HERE, PATIENCE_S, PINTLE_KUBE, Process, wait_for

UNIT = f"{HERE}/../../tools/systemd/pintle-kube-host.service"
SUBNETS = {"lan": "192.0.2", "far": "198.51.100"}
SUBNETS6 = {"lan": "2001:db8:1:", "far": "2001:db8:2:"}
PID_FILE = "/run/unit.pid"


def ip(line):
    subprocess.run(["ip", *line.split()], check=True)


def make_router():
    ip("link set lo up")
    subprocess.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"],
                   check=True)
    for number, (bridge, subnet) in enumerate(SUBNETS.items(), 1):
        # A bridge without an address of its own uses that of a port, and changes it when the port
        # goes. The other hosts would then lose their gateway for some seconds.
        ip(f"link add {bridge} address 02:00:00:00:00:{number:02x} type bridge")
        ip(f"address add {subnet}.254/24 dev {bridge}")
        ip(f"address add {SUBNETS6[bridge]}:fe/64 dev {bridge} nodad")
        ip(f"link set {bridge} up")


class Machine:
    """`folder` is shared by all machines. A program in its `bin` is found before the built one.

    `images` are values for real-node's --image. `families` has 4, 6 or both, the main one first.
    """

    def __init__(self, folder, name, bridge, number, images=(), families="4"):
        self.name, self.bridge, self.number, self.families = name, bridge, number, families
        self.address = f"{SUBNETS[bridge]}.{number}"
        self.address6 = f"{SUBNETS6[bridge]}:{number}"
        self.home = f"{folder}/{name}-{len(os.listdir(folder))}"
        self.link = f"to-{os.path.basename(self.home)}"
        os.makedirs(f"{self.home}/bin")
        with open(f"{self.home}/bin/systemctl", "w", encoding="ascii") as file:
            file.write(f'#!/bin/sh\nexec {sys.executable} {__file__} systemctl {self.home} "$@"\n')
        os.chmod(file.name, 0o755)
        self.install(PINTLE_KUBE)
        self.process = Process([
            "unshare", "--net", "--uts", sys.executable, f"{HERE}/tools/real-node",
            *(f"--image={image}" for image in images),
            "--host", sys.executable, __file__, "agent", self.home
        ], f"{self.home}/host.log")

    def install(self, program):
        os.symlink(program, f"{self.home}/bin/new")
        os.replace(f"{self.home}/bin/new", f"{self.home}/bin/pintle-kube")

    def boot(self):
        self.process.wait_until(lambda: os.path.exists(f"{self.home}/agent"))
        ip(f"link add {self.link} type veth peer name eth0 netns {self.process.pid}")
        ip(f"link set {self.link} master {self.bridge} up")
        ways = {"4": (f"{self.address}/24", f"{SUBNETS[self.bridge]}.254"),
                "6": (f"{self.address6}/64 nodad", f"{SUBNETS6[self.bridge]}:fe")}
        for address, gateway in map(ways.get, self.families):
            self.sh(f"""set -e; ip address add {address} dev eth0; ip link set eth0 up
                ip route add default via {gateway}""")
        self.sh(f"""set -e; hostname {self.name}
            mkdir -p /run/systemd/system /var/lib/pintle-kube
            echo "node-flag: [--cni-conf-dir=$CNI_DIR, --resolv-conf=, --eviction-hard=,
              --image-gc-high-threshold=100]" >/var/lib/pintle-kube/flags.yaml""")
        return self

    def sh(self, line, status=0):
        """The standard output of a command; with `status` None, also of one that fails."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(PATIENCE_S)
            connection.connect(f"{self.home}/agent")
            connection.sendall(json.dumps(line).encode() + b"\n")
            code, output, errors = json.load(connection.makefile())
        assert status in (None, code), f"{self.name}: {line}: {code}\n{output}{errors}"
        return output

    def log(self):
        with open(f"{self.home}/unit.log", "a+", errors="replace", encoding="utf-8") as file:
            file.seek(0)
            return file.read()

    def power_off(self):
        """No connection is told of it."""
        subprocess.run(["ip", "link", "delete", self.link], check=False, capture_output=True)
        if not self.process.ended:
            self.process.stop(good=None)


def agent(home):
    os.environ["PATH"] = f"{home}/bin:{os.environ['PATH']}"
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(f"{home}/starting")
    listener.listen()
    os.rename(f"{home}/starting", f"{home}/agent")
    while True:
        with listener.accept()[0] as connection:
            done = subprocess.run(json.loads(connection.makefile().readline()), shell=True,
                                  cwd=home, capture_output=True, text=True, errors="replace",
                                  check=False)
            connection.sendall(json.dumps([done.returncode, done.stdout, done.stderr]).encode())


def running():
    """The unit's process, which holds a lock on the file with its id; 0 when it has ended."""
    with open(PID_FILE, "a+", encoding="ascii") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return 0
        except BlockingIOError:
            file.seek(0)
            return int(file.read())


def start_unit(home):
    with open(UNIT, encoding="utf-8") as file:
        words = next(line for line in file if line.startswith("ExecStart=")).split()[1:]
    notified = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notified.bind("")
    notified.setblocking(False)
    with open(PID_FILE, "w", encoding="ascii") as lock, open(f"{home}/unit.log", "ab") as log:
        fcntl.flock(lock, fcntl.LOCK_EX)
        unit = subprocess.Popen(["pintle-kube", *words], stdout=log, stderr=log, pass_fds=[
            lock.fileno()
        ], env=os.environ | {"NOTIFY_SOCKET": "@" + notified.getsockname()[1:].decode()})
        lock.write(str(unit.pid))
    wait_for(lambda: unit.poll() is not None or notified.recv(16), despite=BlockingIOError,
             pause_max_s=0.01)
    sys.exit(unit.returncode)


def systemctl(home, verb, *_):
    if verb in ("stop", "disable", "restart") and (pid := running()):
        os.kill(pid, signal.SIGTERM)
        wait_for(lambda: not running(), pause_max_s=0.01)
    if verb in ("enable", "restart") and not running():
        start_unit(home)


if __name__ == "__main__":
    {"agent": agent, "systemctl": systemctl}[sys.argv[1]](*sys.argv[2:])
