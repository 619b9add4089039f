"""Hosts that boot copies of one fresh Debian 12 with its own systemd, behind machines.py's router.

Each is a container of systemd-nspawn on an overlay, so it shares this machine's kernel. Its
commands run as the user `reader`, who has sudo, and reaches the other hosts by name with ssh.
"""
import os
import pathlib
import shutil
import signal
import subprocess

from rigs.harness import PATIENCE_S, ROOT, wait_for, wait_to_pass
from rigs.machines import SUBNETS, ip, serial_numbers

from fixtures import cgroup

PACKAGES = ("systemd,systemd-sysv,dbus,sudo,passwd,iproute2,openssh-server,openssh-client,"
            "openssl,curl,jq,age,prometheus")
PREPARE = """
useradd --create-home --shell /bin/bash reader
echo 'reader ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/reader
runuser -u reader -- sh -ec 'cd /home/reader; mkdir -m 700 .ssh
  ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519
  cp .ssh/id_ed25519.pub .ssh/authorized_keys
  echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >.ssh/known_hosts'
systemctl enable systemd-networkd
systemctl disable prometheus
: >/etc/machine-id
"""
SUBNET = SUBNETS["lan"]
LOG_LINES_SHOWN = 25  # of each host, after a failure


def make_root(root, libraries):
    """`libraries` are the names of the packages that Pintle's need. The hosts reach no mirror."""
    mirrors = subprocess.check_output(
        ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"], text=True).split()
    shutil.rmtree(f"{root}.new", ignore_errors=True)
    subprocess.run([f"{ROOT}/tools/quiet", "unshare", "--mount", "mmdebstrap", "--variant=apt",
                    f"--include={PACKAGES},{','.join(libraries)}", "--dpkgopt=force-unsafe-io",
                    '--aptopt=Acquire::Languages "none"',
                    '--customize-hook=chroot "$1" sh -ec "$PREPARE"', "bookworm", f"{root}.new",
                    *mirrors[:1]], env=os.environ | {"PREPARE": PREPARE}, check=True)
    os.rename(f"{root}.new", root)


class Host:
    """`shared` are folders of this machine, which the host sees read-only under the same paths."""

    def __init__(self, root, folder, name, number, shared):
        self.root, self.name, self.number, self.shared = root, name, number, shared
        serial = next(serial_numbers)
        self.home, self.link = f"{folder}/{name}-{serial}", f"to-{name[:7]}-{serial}"
        self.cgroups = [f"{path}/pintle-{os.getpid()}-{serial}" for path in cgroup.of_systemd()]
        self.process = self.init = None
        for part in "changes/etc/systemd/network", "work", "root":
            os.makedirs(f"{self.home}/{part}")
        for file, text in {
            "hostname": name,
            "hosts": f"127.0.0.1 localhost\n127.0.1.1 {name}\n{SUBNET}.1 a",
            "systemd/network/lan.network": "[Match]\nName=eth0\n[Network]\nLinkLocalAddressing=no\n"
                                           f"Address={self.address}/24\nGateway={SUBNET}.254",
        }.items():
            pathlib.Path(self.home, "changes/etc", file).write_text(f"{text}\n", "ascii")

    @property
    def address(self):
        return f"{SUBNET}.{self.number}"

    def find_init(self):
        """nspawn's child that runs systemd, or None."""
        assert self.process.poll() is None, pathlib.Path(self.home, "boot.log").read_text("utf-8")
        found = subprocess.run(["pgrep", "-x", "-P", str(self.process.pid), "systemd"],
                               capture_output=True, text=True, check=False).stdout.strip()
        return int(found) if found else None

    def power_on(self):
        for path in self.cgroups:
            os.mkdir(path)
        script = "".join(f"echo $$ >{path}/cgroup.procs\n" for path in self.cgroups) + """
            mount -t tmpfs run /run
            mount -t overlay root -o "lowerdir=$0,upperdir=changes,workdir=work" root
            exec systemd-nspawn --quiet --register=no --keep-unit --console=pipe --boot -D root \\
              --private-network --resolv-conf=off --link-journal=no "$@" """
        with open(f"{self.home}/boot.log", "ab") as log:
            self.process = subprocess.Popen(
                ["unshare", "--mount", "sh", "-ec", script, self.root, f"--machine={self.name}",
                 *(f"--bind-ro={path}" for path in self.shared)],
                cwd=self.home, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.init = wait_for(self.find_init, f"the systemd of {self.name}")
        # The hardware address follows the IP address, so that no neighbour has a stale one.
        ip(f"link add {self.link} type veth peer name eth0 "
           f"address 02:00:00:00:01:{self.number:02x} netns {self.init}")
        ip(f"link set {self.link} master lan up")
        wait_to_pass(lambda: self.sh("systemctl is-active ssh; ip route get 203.0.113.1"),
                     f"the boot of {self.name}")
        return self

    def power_off(self):
        """No connection is told of it."""
        if self.process is None:
            return
        subprocess.run(["ip", "link", "delete", self.link], check=False, capture_output=True)
        if self.process.poll() is None:
            os.kill(self.init or self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.process = self.init = None
        for path in self.cgroups:
            for folder, _, _ in os.walk(path, topdown=False):
                os.rmdir(folder)

    def sh(self, line, status=0):
        """The standard output of a command; with `status` None, also of one that fails."""
        done = subprocess.run(
            ["nsenter", "--target", str(self.init), "--all", "runuser", "--login", "reader", "-c",
             f"set -o pipefail; {line}"], stdin=subprocess.DEVNULL, capture_output=True, text=True,
            errors="replace", env={"PATH": "/usr/sbin:/usr/bin"}, timeout=3 * PATIENCE_S,
            check=False)
        assert status in (None, done.returncode), \
            f"{self.name}: {line}: {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def log_end(self):
        said = "" if self.init is None else self.sh(
            f"sudo journalctl -o cat -n {LOG_LINES_SHOWN} -u pintle", None)
        return f"--- {self.name}\n{said}"
