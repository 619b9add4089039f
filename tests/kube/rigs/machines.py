"""Hosts in namespaces, behind one router. lan.py puts clusters of `pintle-kube up` on them.

The test's own network namespace is the router. A machine has its own network, processes, name,
machine id, /etc, /opt, /usr/local, /run and /var/lib, and may have containers and a clock. Its
first program is ../machines.py, and its `systemctl` is units.py.
"""
import fcntl
import itertools
import json
import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
import sys
import uuid

from rigs import disks, units
from rigs.harness import HERE, PATIENCE_S, PINTLE_KUBE, SKIPPED, Process, is_isolated, isolate
from rigs.node_host import require_containers, write

SUBNETS = {"lan": "192.0.2", "far": "198.51.100", "ten": "10.100.0"}
SUBNETS6 = {"lan": "2001:db8:1:", "far": "2001:db8:2:", "ten": "2001:db8:3:"}
DISKS = "pintle-kube", "pintle-volumes", "kubelet"  # in /var/lib; they outlive a power cut
OVERLAYS = "etc", "opt", "usr/local"  # a machine's changes to these are in its home
STORED = "disks", "enabled", "etc", "opt", "usr"  # the folders of a home that stand for its disk
SIOCSIFFLAGS = 0x8914
REGISTRY_PORT = 5999  # on each machine's loopback address
REGISTRIES = f'mirrors:\n  "*":\n    endpoint:\n      - "http://127.0.0.1:{REGISTRY_PORT}"\n'
SOCKETS = {"system": "/run/containerd/containerd.sock",
           "product": "/run/pintle-kube/containerd/containerd.sock"}
LOG_BYTES_SHOWN = 6000  # of each host; ctest shows them after a failure
REAL_NODE = sys.executable, f"{HERE}/tools/real-node"
WITHOUT_CONTAINERD = "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"
TOOLS = {  # in each machine's PATH
    "systemctl": f'exec {sys.executable} -BS {HERE}/rigs/units.py "$HOST_HOME" "$@"',
    "journalctl": 'cat "$HOST_HOME/unit.log"',
    "timedatectl": '[ "$*" = "set-ntp true" ] && head -c8 /dev/zero 1<>"$HOST_HOME/clock"',
}
serial_numbers = itertools.count()


def ip(line):
    subprocess.run(["ip", *line.split()], check=True)


def make_router(bridges=("lan", "far"), pods=False):
    """Restarts this program in a network of its own, as the router. `pods`: hosts run pods."""
    if not is_isolated():
        if pods:
            require_containers()
        if subprocess.run(["unshare", "--net", "--mount", "true"], check=False).returncode:
            print("skipped: this system allows no network namespaces")
            sys.exit(SKIPPED)
    isolate()
    subprocess.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"],
                   check=True)
    for number, bridge in enumerate(bridges, 1):
        # A bridge without an address of its own uses that of a port, and changes it when the port
        # goes. The other hosts would then lose their gateway for some seconds.
        ip(f"link add {bridge} address 02:00:00:00:00:{number:02x} type bridge")
        ip(f"address add {SUBNETS[bridge]}.254/24 dev {bridge}")
        ip(f"address add {SUBNETS6[bridge]}:fe/64 dev {bridge} nodad")
        ip(f"link set {bridge} up")


class Machine:
    """`folder` is shared by all machines. A program in its `bin` is found before the built one.

    `images` are values for real-node's --image. `families` has 4, 6 or both, the main one first.
    `pods` lets it run containers. With the `runtime` "product", `up` has to start a containerd,
    and registries.yaml names the rig's registry. With "system", a configured one runs already.
    Without `registry`, images come only from save_image().
    Without `package`, it has neither pintle-kube in its PATH nor the units of tools/systemd.
    `ahead_s` gives it a clock that set_clock() can move.
    `image` is a machine whose disks are cloned, apart from its machine id.
    `disk_mb` puts all that it stores on one disk of disks.py, for power_cut(). The test then sees
    its files only while it runs, through `disk` and `root`. Each boot has an id of its own.
    """

    def __init__(self, folder, name, bridge, number, images=(), families="4", *, pods=True,
                 runtime="product", registry=True, package=True, ahead_s=None, image=None,
                 disk_mb=None):
        self.name, self.bridge, self.number, self.families = name, bridge, number, families
        self.images, self.pods, self.process = images, pods, None
        self.runtime, self.registry = runtime if pods else None, registry
        serial = next(serial_numbers)
        self.home, self.link = f"{folder}/{name}-{serial}", f"to-{name[:7]}-{serial}"
        for part in ("bin", "enabled", "log", *OVERLAYS, "etc/cni/net.d",
                     *(f"work/{path}" for path in OVERLAYS), *(f"disks/{disk}" for disk in DISKS)):
            os.makedirs(f"{self.home}/{part}")
        # The host's /etc is an overlay on that of the machine that runs the test. An opaque folder
        # hides that machine's CNI files, such as buildah's lock. Only root can set the attribute,
        # and a host with pods needs root anyway.
        if pods:
            os.setxattr(f"{self.home}/etc/cni", "trusted.overlay.opaque", b"y")
        if self.runtime == "product" and registry:
            write(f"{self.home}/etc/pintle-kube/registries.yaml", REGISTRIES)
        if image:
            parts = [f"{image.home}/{part}" for part in STORED]
            subprocess.run(["cp", "-a", *parts, self.home], check=True)
        for tool, script in TOOLS.items():
            pathlib.Path(self.home, "bin", tool).write_text(f"#!/bin/sh\n{script}\n", "utf-8")
            os.chmod(f"{self.home}/bin/{tool}", 0o755)
        for file, text in {"resolv.conf": f"nameserver {SUBNETS[bridge]}.254",
                           "hosts": "127.0.0.1 localhost\n::1 localhost"}.items():
            pathlib.Path(self.home, "etc", file).write_text(f"{text}\n", "ascii")
        self.machine_id = uuid.uuid4().hex
        if package:
            self.install(PINTLE_KUBE)
        else:
            pathlib.Path(self.home, units.NO_PACKAGE).touch()
        if ahead_s is not None:
            self.add_clock(f"{folder}/clock.so", ahead_s)
        self.drive = disk_mb and disks.Disk(self.home, disk_mb, [*STORED, "log", "work"])
        self.launch()

    @property
    def disk(self):
        """The data directory, as the test sees it."""
        return f"{self.root}/var/lib/pintle-kube" if self.drive else f"{self.home}/disks/{DISKS[0]}"

    @property
    def address(self):
        return f"{SUBNETS[self.bridge]}.{self.number}"

    @property
    def address6(self):
        return f"{SUBNETS6[self.bridge]}:{self.number}"

    @property
    def network(self):
        """The file of its network namespace."""
        return f"/proc/{self.process.pid}/ns/net"

    @property
    def root(self):
        """Its files and mounts, as the test sees them while it runs."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"{self.home}/agent")
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 4)
            connection.sendall(b'["", 1]\n')
        return f"/proc/{struct.unpack('i', credentials)[0]}/root"

    @property
    def machine_id(self):
        return pathlib.Path(self.home, "etc/machine-id").read_text("ascii").strip()

    @machine_id.setter
    def machine_id(self, text):
        pathlib.Path(self.home, "etc/machine-id").write_text(f"{text}\n", "ascii")

    def install(self, program):
        os.symlink(program, f"{self.home}/bin/new")
        os.replace(f"{self.home}/bin/new", f"{self.home}/bin/pintle-kube")

    def add_clock(self, library, ahead_s):
        if not os.path.exists(library):
            subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", f"{self.home}/built",
                            f"{HERE}/rigs/clock.c"], check=True)
            os.replace(f"{self.home}/built", library)
        for folder in os.path.dirname(library), self.home:
            os.chmod(folder, 0o755)  # the controllers' process starts without root
        pathlib.Path(self.home, "clock").touch()
        self.set_clock(ahead_s)

    def set_clock(self, ahead_s):
        with open(f"{self.home}/clock", "r+b") as file:
            file.write(struct.pack("q", ahead_s))

    def save_image(self, name="docker.io/library/busybox:1.37", path=None):
        """Writes an image of the rig as an archive, by default where `up` imports it from."""
        path = path or f"{self.disk}/images/{name.rpartition('/')[2].replace(':', '-')}.tar"
        os.makedirs(os.path.dirname(path), exist_ok=True)
        subprocess.run([*REAL_NODE, *(f"--image={image}" for image in self.images),
                        "--save", name, path], check=True)
        return path

    def ctr(self, line, status=0):
        """Asks the containerd that runs this machine's pods."""
        return self.sh(f"ctr -a {SOCKETS[self.runtime]} -n k8s.io {line}", status)

    def pod_processes(self):
        """The running containers and sandboxes as (id, pid), without the node's test pods."""
        running = re.findall(r"(\w+) +(\d+) +RUNNING", self.ctr("tasks list"))
        of_pods = self.ctr("containers list -q 'labels.\"io.kubernetes.pod.uid\"'").split()
        return {(name, pid) for name, pid in running if name in of_pods}

    def launch(self):
        box = [*REAL_NODE, *(f"--image={image}" for image in self.images),
               f"--registry-port={REGISTRY_PORT}", *([] if self.registry else ["--no-registry"]),
               *(["--no-containerd"] if self.runtime == "product" else []), "--host"]
        self.process = Process(
            ["unshare", "--net", "--uts", *(box if self.pods else WITHOUT_CONTAINERD),
             sys.executable, f"{HERE}/machines.py", "agent", self.home, self.runtime or "none"],
            f"{self.home}/host.log")

    def power_on(self, number=None):
        """Enabled units start, but need not be ready yet. `number` gives a new address."""
        self.number = number or self.number
        if self.process.ended:
            self.launch()
        self.process.wait_until(lambda: os.path.exists(f"{self.home}/agent"))
        # The hardware address follows the IP address, so that no neighbour has a stale one.
        hardware = f"02:00:00:00:{list(SUBNETS).index(self.bridge) + 1:02x}:{self.number:02x}"
        ip(f"link add {self.link} type veth peer name eth0 address {hardware} "
           f"netns {self.process.pid}")
        ip(f"link set {self.link} master {self.bridge} up")
        ways = {"4": (f"{self.address}/24", f"{SUBNETS[self.bridge]}.254"),
                "6": (f"{self.address6}/64 nodad", f"{SUBNETS6[self.bridge]}:fe")}
        for address, gateway in map(ways.get, self.families):
            self.sh(f"""set -e; ip address add {address} dev eth0; ip link set eth0 up
                ip route add default via {gateway}""")
        if self.runtime == "system":
            self.sh("until ctr version; do sleep 0.1; done")
        self.sh(f"set -e; hostname {self.name}; ip link set lo up; systemctl boot")
        return self

    def boot(self):
        """The first start, with saved flags that keep the real host's state from the node."""
        self.power_on().sh("""echo "node-flag: [--cni-conf-dir=$CNI_DIR, --resolv-conf=,
            --eviction-hard=, --image-gc-high-threshold=100]" >/var/lib/pintle-kube/flags.yaml""")
        return self

    def power_off(self):
        """No connection is told of it. Writes that were not synced survive."""
        if self.process.ended:
            return
        subprocess.run(["ip", "link", "delete", self.link], check=False, capture_output=True)
        self.process.stop(signal.SIGTERM if self.pods else signal.SIGKILL, good=None)
        pathlib.Path(self.home, "agent").unlink(missing_ok=True)
        if self.drive:
            self.drive.await_release()
        else:
            subprocess.run(["flock", "-w", str(PATIENCE_S), self.disk, "true"], check=False)

    def power_cut(self, commits_journal=True):
        """As power_off(), but unsynced writes are lost. It needs `disk_mb`.

        With `commits_journal` new files are left empty; without, the latest ones are missing.
        """
        with socket.socket() as control:
            self.drive.cut(self.root, commits_journal)
            # The link goes down at once, or the programs could tell others of their failed disk.
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16s24x", self.link.encode()))
        self.power_off()

    def shut_down(self):
        """Stops the units in order, and then cuts the power."""
        self.sh("systemctl poweroff")
        self.power_off()

    def reboot(self):
        self.shut_down()
        return self.power_on()

    def cut(self):
        """Takes the machine's port out of the switch. Its link stays up."""
        ip(f"link set {self.link} nomaster")

    def mend(self):
        ip(f"link set {self.link} master {self.bridge}")

    def run(self, line, seconds=PATIENCE_S):
        """A shell command in `home`, as a CompletedProcess. It is killed after `seconds`."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(seconds + PATIENCE_S)
            connection.connect(f"{self.home}/agent")
            connection.sendall(json.dumps([line, seconds]).encode() + b"\n")
            with connection.makefile() as answer:
                return subprocess.CompletedProcess(
                    line, *json.loads(answer.read() or '[255, "", "the power is off"]'))

    def sh(self, line, status=0):
        """The standard output of a command; with `status` None, also of one that fails."""
        done = self.run(line)
        assert status in (None, done.returncode), \
            f"{self.name}: {line}: {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def log(self):
        with open(f"{self.home}/unit.log", "a+", errors="replace", encoding="utf-8") as file:
            file.seek(0)
            return file.read()

    def log_end(self):
        """For a failed test. It leaves out containerd's notes on each container."""
        noise = r'(?m)^time=\S+ level=(info|warning msg="clean).*\n'
        return f"--- {self.name}\n{re.sub(noise, '', self.log())[-LOG_BYTES_SHOWN:]}"
