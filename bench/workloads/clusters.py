"""Starts the members of etcd or Pintle in one of the shapes of rows.py."""
import contextlib
import importlib
import json
import os
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from store.servers import DIE_WITH_PARENT, ORACLE, QUOTA, Failure

from .rows import At, Shape

PATIENCE_S = 60
POLL_S = 0.02
CALM_STEP_S = 0.04
CALM_CORES = 0.25  # five idle members of etcd use less
CALM_S = 3
CERTIFICATES = {"member": ["subjectAltName=IP:127.0.0.1"], "root": [], "app": []}
# store.servers has put tests/ on the module path.
FIXTURES = importlib.import_module("fixtures")


@dataclass(frozen=True)
class Subject:
    name: str
    server: Path
    ctl: Path
    utl: Path
    is_pintle: bool = True


def environment() -> dict[str, str]:
    """Without the host's OpenSSL configuration, which may prefer slower key exchanges than Go's."""
    kept = {name: value for name, value in os.environ.items()
            if not name.upper().startswith(("ETCD", "PINTLECTL_", "HTTP_PROXY", "HTTPS_PROXY"))}
    return {"OPENSSL_CONF": os.devnull} | kept


def cpu_seconds(pid: int) -> float:
    """Of all its threads, to the nanosecond."""
    return time.clock_gettime(~pid << 3 | 2)  # clock_getcpuclockid(3)


def make_keys(folder: Path) -> None:
    authority = FIXTURES.make_certificate(folder / "ca", "/CN=ca")
    for name, extensions in CERTIFICATES.items():
        FIXTURES.make_certificate(folder / name, f"/CN={name}", authority, extensions)


class Server:
    """A member or a proxy."""
    process: "subprocess.Popen[bytes]"

    def __init__(self, home: Path, scheme: str) -> None:
        self.home = home
        self.url, self.peer_url = (f"{scheme}://127.0.0.1:{port}"
                                   for port in ORACLE["free_ports"](2))
        home.mkdir(mode=0o700)


class Cluster:
    def __init__(self, subject: Subject, shape: Shape, home: Path, keys: Path) -> None:
        self.subject, self.shape, self.home = subject, shape, home
        self.keys = keys if shape.is_installed else None
        self.members: list[Server] = []
        self.running: list[Server] = []
        self.proxy: Server | None = None
        self.data: dict[str, Any] = {}  # the dataset of bench/goclient
        handlers: list[urllib.request.BaseHandler] = [urllib.request.ProxyHandler({})]
        if self.keys:
            tls = ssl.create_default_context(cafile=keys / "ca.crt")
            tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the CA has no key usage
            tls.load_cert_chain(keys / "root.crt", keys / "root.key")
            handlers.append(urllib.request.HTTPSHandler(context=tls))
        self.http = urllib.request.build_opener(*handlers)

    def add_member(self) -> Server:
        """It does not run yet."""
        scheme = "https" if self.keys else "http"
        self.members.append(Server(self.home / f"m{len(self.members)}", scheme))
        return self.members[-1]

    def launch(self, server: Server, command: Sequence[str], variables: dict[str, str]) -> None:
        with open(server.home / "log", "wb") as log:
            server.process = subprocess.Popen([*DIE_WITH_PARENT, *command], stdout=log, stderr=log,
                                              cwd=server.home, env=environment() | variables)
        self.running.append(server)

    def start_member(self, member: Server, state: str) -> None:
        data, program = member.home / "data", str(self.subject.server)
        peers = ",".join(f"{each.home.name}={each.peer_url}" for each in self.members)
        command = [program, f"--name={member.home.name}", f"--data-dir={data}",
                   f"--listen-client-urls={member.url}", f"--advertise-client-urls={member.url}",
                   f"--listen-peer-urls={member.peer_url}",
                   f"--initial-advertise-peer-urls={member.peer_url}",
                   f"--initial-cluster={peers}", f"--initial-cluster-state={state}",
                   f"--quota-backend-bytes={QUOTA}", *self.shape.flags,
                   *(self.shape.pintle_flags if self.subject.is_pintle else ())]
        variables = {}
        if self.keys:
            command += [f"--{side}{flag}" for side in ("", "peer-") for flag in (
                f"cert-file={self.keys}/member.crt", f"key-file={self.keys}/member.key",
                f"trusted-ca-file={self.keys}/ca.crt", "client-cert-auth")]
        if self.shape.is_installed and self.subject.is_pintle:
            variables = FIXTURES.installed.variables(data, command, program)
            command = [*FIXTURES.installed.under_filter(), *command]
        self.launch(member, command, variables)

    def start(self) -> None:
        for member in [self.add_member() for _ in range(self.shape.members)]:
            self.start_member(member, "new")
        for member in self.members:
            self.await_health(member)
        if self.shape.has_proxy:
            self.proxy = Server(self.home / "proxy", "http")
            address, *endpoints = (each.url.removeprefix("http://")
                                   for each in (self.proxy, *self.members))
            self.launch(self.proxy, [str(self.subject.server), "grpc-proxy", "start",
                                     f"--listen-addr={address}",
                                     f"--advertise-client-url={address}",
                                     f"--endpoints={','.join(endpoints)}"], {})
            self.await_health(self.proxy)

    def stop(self) -> None:
        for server in self.running:
            server.process.kill()
        for server in self.running:
            server.process.wait()

    def check_alive(self) -> None:
        for server in self.running:
            if server.process.poll() is not None:
                log = (server.home / "log").read_text("utf-8", "replace")
                raise Failure(f"{server.home.name} has ended with {server.process.returncode}: "
                              f"{log[-1000:]}")

    def fetch(self, server: Server, path: str, body: bytes | None = None) -> str:
        with self.http.open(server.url + path, body, PATIENCE_S) as reply:
            return str(reply.read(), "utf-8")

    def call(self, server: Server, path: str, **fields: object) -> Any:
        return json.loads(self.fetch(server, f"/v3/{path}", json.dumps(fields).encode()))

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        """A request that fails counts as a false condition."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            self.check_alive()
            with contextlib.suppress(OSError):
                if condition():
                    return
            time.sleep(POLL_S)
        raise Failure(f"waited {PATIENCE_S} s for {what}")

    def await_health(self, server: Server) -> None:
        self.wait_until(lambda: json.loads(self.fetch(server, "/health"))["health"] == "true",
                        f"the health of {server.home.name}")

    def pids(self) -> list[int]:
        return [server.process.pid for server in self.running]

    def cpu_seconds(self) -> float:
        self.check_alive()
        return sum(map(cpu_seconds, self.pids()))

    def await_calm(self) -> None:
        """Members that stay busy are measured as they are."""
        for _ in range(int(CALM_S / CALM_STEP_S)):
            before = self.cpu_seconds()
            time.sleep(CALM_STEP_S)
            if self.cpu_seconds() - before < CALM_CORES * CALM_STEP_S:
                return

    def leads(self, member: Server) -> bool:
        return "\netcd_server_is_leader 1" in self.fetch(member, "/metrics")

    def leader(self) -> Server:
        """It also moves to the front of `members`, where the next search begins."""
        def search() -> bool:
            for _ in self.members:
                if self.leads(self.members[0]):
                    return True
                self.members.append(self.members.pop(0))
            return False

        if len(self.members) > 1:
            self.wait_until(search, "a leader")
        return self.members[0]

    def places(self) -> dict[At, list[str]]:
        """The URLs for each choice that this cluster offers."""
        self.leader()
        urls = [member.url for member in self.members]
        return {At.LEADER: urls[:1], At.FOLLOWER: urls[1:2], At.ALL: urls,
                At.PROXY: [self.proxy.url] if self.proxy else []}

    def revision(self) -> int:
        """Only for a cluster without users."""
        return int(self.call(self.members[0], "kv/range", key="AA==")["header"]["revision"])


@contextlib.contextmanager
def cluster_of(subject: Subject, shape: Shape, directory: Path, keys: Path) -> Iterator[Cluster]:
    """It is not started yet. In the end its processes and files are gone."""
    with tempfile.TemporaryDirectory("", "cluster-", directory) as home:
        cluster = Cluster(subject, shape, Path(home), keys)
        try:
            yield cluster
        finally:
            cluster.stop()
    os.sync()  # otherwise the next cluster's syncs would wait for the deletion
