"""`pintle-kube server` with its own defaults, on free loopback ports."""
import shutil
import subprocess

from rigs.harness import PINTLE, PINTLE_KUBE, Client, free_port


def controllers_pid(server_pid):
    """The child in which that server runs its controllers; None while there is none."""
    found = subprocess.run(["pgrep", f"--parent={server_pid}", "-f", "^pintle-kube controllers "],
                           capture_output=True, check=False).stdout
    return int(found) if found else None


class Host:
    """One server, which ends with `plane`. Its client holds the administrator's certificate."""

    def __init__(self, plane, name="a", cluster=None, program=PINTLE_KUBE):
        self.plane, self.dir = plane, f"{plane.dir}/{name}"
        self.port, self.store_port, self.peer_port = free_port(), free_port(), free_port()
        cluster = cluster or f"{name}=https://127.0.0.1:{self.peer_port}"
        self.command = [program, "server", f"--data-dir={self.dir}", f"--name={name}",
                        f"--secure-port={self.port}", f"--store-port={self.store_port}",
                        f"--initial-cluster={cluster}"]

    def start(self, *flags):
        self.process = self.plane.run([*self.command, *flags])
        return self

    def await_ready(self):
        anonymous = Client(self.port, token=None)
        self.process.wait_until(anonymous.is_ready, "/readyz")
        self.api = Client(self.port, token=None, certificate=f"{self.dir}/pki/admin")
        return self

    def store_client(self):
        return Client(self.store_port, token=None, certificate=f"{self.dir}/pki/store")

    def pintlectl(self, *words):
        """Returns the output of a command that has to succeed."""
        done = subprocess.run(
            [f"{PINTLE}ctl", f"--endpoints=https://127.0.0.1:{self.store_port}",
             f"--cacert={self.dir}/authority/store-ca.crt", f"--cert={self.dir}/pki/store.crt",
             f"--key={self.dir}/pki/store.key", "--dial-timeout=60s", "--command-timeout=60s",
             *words],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def leads_store(self):
        return b"\netcd_server_is_leader 1" in self.store_client().ok("GET", "/metrics")


def start_three(plane, flags=("--api-only",), program=PINTLE_KUBE):
    """A highly available plane, made as docs/reference/kubernetes/server.md says."""
    cluster = ",".join(f"{name}=https://127.0.0.1:{free_port()}" for name in "abc")
    hosts = [Host(plane, name, cluster, program) for name in "abc"]
    subprocess.run([*hosts[0].command, "--create-authority"], check=True, capture_output=True)
    for host in hosts[1:]:
        shutil.copytree(f"{hosts[0].dir}/authority", f"{host.dir}/authority")
    for host in hosts:
        host.start(*flags)
    return [host.await_ready() for host in hosts]
