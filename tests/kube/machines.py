"""The program that runs on a host of rigs/machines.py.

    machines.py agent HOME RUNTIME       mounts its disks, and takes shell commands from a socket
    machines.py systemctl HOME VERB...   the systemctl of rigs/units.py
"""
import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import threading
import uuid

from rigs import disks, units
from rigs.machines import DISKS, OVERLAYS


def answer(connection, home):
    with connection, contextlib.suppress(BrokenPipeError):
        line, seconds = json.loads(connection.makefile().readline())
        done = subprocess.run(["timeout", "-sKILL", str(seconds), "sh", "-c", line], cwd=home,
                              capture_output=True, text=True, errors="replace", check=False)
        connection.sendall(json.dumps([done.returncode, done.stdout, done.stderr]).encode())


def mount_drive(home):
    """Returns the folder that has what the machine stores."""
    if not os.path.exists(f"{home}/{disks.IMAGE}"):
        return home
    subprocess.run(["sh", "-ec", f"""{disks.MOUNT}; mount --make-private {disks.MOUNT_POINT}
        mount --bind {disks.MOUNT_POINT}/enabled enabled
        echo {uuid.uuid4()} >boot_id; mount --bind boot_id /proc/sys/kernel/random/boot_id"""],
                   cwd=home, check=True)
    return f"{home}/{disks.MOUNT_POINT}"


def mount_disks(home, runtime):
    """With the product's runtime, all of /var/lib and /var/log outlives a power cut."""
    lines = [f"mount -t overlay own -o lowerdir=/{path},upperdir={path},workdir=work/{path} /{path}"
             for path in OVERLAYS]
    if runtime == "none":
        lines += ["mount -t tmpfs run /run", "mount -t tmpfs lib /var/lib"]
    if runtime == "system":
        lines += ['mount --bind "$CNI_DIR" /etc/cni/net.d']
    if runtime == "product":
        os.environ["CNI_DIR"] = "/etc/cni/net.d"
        # In a peer group of its own, a mount below /var/lib does not also appear below `home`.
        lines += ["mount --bind --make-private disks /var/lib", "mount --make-shared /var/lib",
                  "mount --bind log /var/log"]
    else:
        lines += [f"mount --mkdir --bind disks/{disk} /var/lib/{disk}" for disk in DISKS]
    subprocess.run(["sh", "-ec", "\n".join(lines)], cwd=mount_drive(home), check=True)
    os.makedirs("/run/systemd/system")


def agent(home, runtime):
    if os.getpid() == 1 and (child := os.fork()):
        while os.wait()[0] != child:  # the first process reaps those that have lost their parents
            pass
        return
    mount_disks(home, runtime)
    # `up` installs an archive into /usr/local/bin, which the caller's PATH may lack.
    os.environ.update(PATH=f"{home}/bin:{os.environ['PATH']}:/usr/local/bin", HOST_HOME=home)
    # A sanitizer names its log by the process id, which each machine and each boot uses again.
    own_log = rf"\g<0>-{uuid.uuid4().hex[:8]}"
    os.environ.update({name: re.sub(r"log_path=[^:]+", own_log, text)
                       for name, text in os.environ.items() if name.endswith("SAN_OPTIONS")})
    if os.path.exists(f"{home}/clock"):
        sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
        os.environ.update(LD_PRELOAD=f"{os.path.dirname(home)}/clock.so",
                          PINTLE_TEST_CLOCK=f"{home}/clock", ASAN_OPTIONS=sanitizer)
    listener = socket.create_server(f"{home}/starting", family=socket.AF_UNIX)
    os.rename(f"{home}/starting", f"{home}/agent")
    while True:
        threading.Thread(target=answer, args=(listener.accept()[0], home), daemon=True).start()


if __name__ == "__main__":
    {"agent": agent, "systemctl": units.systemctl}[sys.argv[1]](*sys.argv[2:])
