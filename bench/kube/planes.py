"""Control planes for benchmarks: upstream's and Pintle's, started with the same flags.

    with Plane(SERVER, arguments) as plane:
        plane.load("get", "/api/v1/namespaces", clients=16)
"""
import argparse
import base64
import ctypes
import http.client
import json
import os
import re
import secrets
import select
import socket
import ssl
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "tests/kube")]
from ports import free_port  # type: ignore  # noqa: E402
from rigs import plane_config  # type: ignore  # noqa: E402

UPSTREAM, SERVER, SPLIT = "upstream", "server", "split"
SUBJECTS = {
    UPSTREAM: "upstream",
    SERVER: "pintle-kube server",
    SPLIT: "Pintle, separate programs",
}
PROTOBUF = "application/vnd.kubernetes.protobuf"
START_S = 120
STEP_S = 900
POLL_S = 0.005
REST_S, REST_MAX_S = 0.5, 30
IDLE_SHARE = {UPSTREAM: 0.06, SERVER: 0.01, SPLIT: 0.01}  # of a core; a plane at rest takes less


class Failure(Exception):
    """A measurement that could not be taken."""


@dataclass
class Load:
    """What one run of pintle-bench-kube achieved, and the processor time of the plane."""
    done: int
    bytes: int
    seconds: float
    cpu_seconds: float
    resumed: int = 0  # watches that the server ended


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Adds the arguments that Plane reads."""
    upstream = Path(os.environ.get("PINTLE_UPSTREAM", ROOT / "build/upstream"))
    parser.add_argument("build", type=Path, help="a release build directory")
    defaults = {program: upstream / program for program in
                ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")}
    if not defaults["etcd"].exists():
        defaults["etcd"] = ROOT / "build/release/oracle/etcd-go"
    for program, default in defaults.items():
        parser.add_argument(f"--{program}", type=Path, default=default,
                            metavar="PROGRAM", help="default: the one of tools/setup-upstream")
    parser.add_argument("--directory", type=Path, help="for data; default: the build directory")


def output_of(command: Sequence[object]) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                          timeout=STEP_S, check=False)
    if done.returncode != 0:
        raise Failure(f"{command[0]}: {done.stderr.strip()}")
    return done.stdout


def h2load(url: str, requests: int, *flags: str) -> tuple[int, float]:
    """Returns the bytes of all bodies, and the seconds of all requests."""
    report = output_of(["h2load", "-n", requests, *flags, url])
    mean = re.search(r"time for request: +\S+ +\S+ +([\d.]+)([mu]?)s", report)
    size = re.search(r"\((\d+)\) data", report)
    if f"status codes: {requests} 2xx" not in report or " 0 failed" not in report \
            or mean is None or size is None:
        raise Failure(f"h2load: {report}")
    return int(size[1]), requests * float(mean[1]) * {"": 1, "m": 1e-3, "u": 1e-6}[mean[2]]


def go_program(arguments: argparse.Namespace, name: str) -> Path:
    """Builds the program in this folder of bench."""
    program: Path = arguments.build.resolve() / "bin" / f"pintle-bench-{name}"
    output_of(["go", "build", "-C", ROOT / "bench" / name, "-buildvcs=false", "-o", program])
    return program


def cpu_seconds_of(pid: int) -> float:
    """More exact than the ticks in /proc, of which an idle plane may not use one."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise Failure(f"process {pid} has ended")
    return time.clock_gettime(clock.value)


class Plane:
    """A store with an empty data directory and an API server, on free loopback ports."""

    def __init__(self, subject: str, arguments: argparse.Namespace, flags: Sequence[str] = (),
                 encrypts: bool = False):
        self.subject, self.arguments, self.flags = subject, arguments, flags
        self.encrypts = encrypts  # Secrets; `server` does so anyway
        self.bin: Path = arguments.build.resolve() / "bin"
        self.kube = self.bin / "pintle-kube"
        self.scratch = tempfile.TemporaryDirectory(dir=arguments.directory or arguments.build)
        self.dir = Path(self.scratch.name).resolve()
        self.port: int = free_port()
        self.url = f"https://127.0.0.1:{self.port}"
        free_port()  # ports descend, and `server` takes the one above the store's for its peers
        self.store_port: int = free_port()
        self.token = secrets.token_hex()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.helpers: list[subprocess.Popen[bytes]] = []  # not measured
        self.apiserver: subprocess.Popen[bytes] | None = None
        self.kept: dict[int, http.client.HTTPSConnection] = {}  # by thread
        self.ready_s = 0.0

    def __enter__(self) -> "Plane":
        try:
            self.make_keys()
            if self.subject != SERVER:
                self.start_store()
            self.start_apiserver()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.processes + self.helpers):
            process.kill()
            process.wait()
        self.scratch.cleanup()

    def make_keys(self) -> None:
        output_of(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=bench",
                   "-pkeyopt", "ec_paramgen_curve:P-256", "-addext", "subjectAltName=IP:127.0.0.1",
                   "-keyout", self.dir / "api.key", "-out", self.dir / "api.crt"])
        output_of(["openssl", "genrsa", "-out", self.dir / "sa.key", "2048"])
        (self.dir / "tokens.csv").write_text(
            f"{self.token},admin,1,system:masters\n"
            f"agent-{self.token},system:serviceaccount:shop:agent,2,system:serviceaccounts\n"
            f"node-{self.token},system:node:worker,3,system:nodes\n")
        key = {"name": "first", "secret": base64.b64encode(secrets.token_bytes(32)).decode()}
        (self.dir / "encryption.json").write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [{"aesgcm": {"keys": [key]}}]}]}))
        self.tls.load_verify_locations(self.dir / "api.crt")

    def start_store(self) -> None:
        data = f"--data-dir={self.dir}/data"
        url, peer = f"http://127.0.0.1:{self.store_port}", f"http://127.0.0.1:{free_port()}"
        self.run([self.arguments.etcd if self.subject == UPSTREAM else self.bin / "pintle", data,
                  f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                  f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                  f"--initial-cluster=default={peer}"])
        self.insist(lambda: self.store_bench("wait", "--seconds", 1, "--keys", 0))

    def program(self, name: str) -> list[object]:
        if self.subject == UPSTREAM:
            return [getattr(self.arguments, f"kube_{name.replace('-', '_')}")]
        return [self.kube, name]

    def stop_apiserver(self) -> None:
        if self.apiserver:
            self.apiserver.kill()
            self.apiserver.wait()
            self.processes.remove(self.apiserver)
            self.apiserver = None
            self.kept.clear()

    def start_apiserver(self, server_flags: Sequence[str] = ("--api-only",)) -> None:
        """Starts the API server, or starts it again, and sets ready_s."""
        self.stop_apiserver()
        command = [*self.program("apiserver"), f"--etcd-servers=http://127.0.0.1:{self.store_port}"]
        if self.subject == SERVER:
            command = [*self.program("server"), f"--data-dir={self.dir}/data",
                       f"--store-port={self.store_port}", *server_flags]
        started = time.monotonic()
        self.apiserver = self.run([*command, *self.apiserver_flags(), *self.flags])
        self.insist(lambda: self.request("GET", "/readyz"))
        self.ready_s = time.monotonic() - started

    def start_control(self, controllers: bool, limited: bool = False) -> None:
        """Adds the scheduler and optionally the controllers. Unless `limited`, their requests have
        no limit."""
        patience = "--node-monitor-grace-period=1h"
        if self.subject == SERVER:
            chosen = "--controllers=*" if controllers else "--controllers=-deployment"
            self.start_apiserver([patience, chosen, "--leader-elect=false"])
            return
        common = [f"--kubeconfig={self.write_kubeconfig()}", "--secure-port=0",
                  "--leader-elect=false"]
        common += [] if limited else ["--kube-api-qps=100000", "--kube-api-burst=100000"]
        self.run([*self.program("scheduler"), *common])
        if controllers:
            self.run([*self.program("controller-manager"), *common, patience,
                      f"--root-ca-file={self.dir}/api.crt",
                      f"--flex-volume-plugin-dir={self.dir}/plugins"])

    def start_kubelets(self) -> None:
        self.run([self.bin / "pintle-bench-kube", "kubelets", self.url, self.token])
        self.helpers.append(self.processes.pop())

    def apiserver_flags(self) -> list[str]:
        return [
            *plane_config.apiserver_flags(self.dir, self.port, self.dir / "tokens.csv",
                                          "10.0.0.0/16"),
            "--endpoint-reconciler-type=none",
            *[f"--encryption-provider-config={self.dir}/encryption.json"] * self.encrypts,
        ]

    def run(self, command: Sequence[object]) -> subprocess.Popen[bytes]:
        """Starts a program that ends with the plane, and counts in its memory and time."""
        with open(self.dir / "log", "ab") as log:
            self.processes.append(subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *map(str, command)], stdout=log, stderr=log))
        return self.processes[-1]

    def insist(self, attempt: Callable[[], object]) -> None:
        """Repeats `attempt` until it raises nothing.

        Callers time it. A pause is a fiftieth of the time so far, which keeps the error at 2%
        without slowing a long start down.
        """
        started = time.monotonic()
        while True:
            try:
                attempt()
                return
            except (Failure, OSError, http.client.HTTPException) as error:
                waited = time.monotonic() - started
                if waited > START_S or any(p.poll() is not None for p in self.processes):
                    log = (self.dir / "log").read_text(errors="replace")[-2000:]
                    raise Failure(f"{SUBJECTS[self.subject]}: {error}\n{log}") from None
                time.sleep(max(POLL_S, waited / 50))

    def write_kubeconfig(self) -> Path:
        cluster = {"server": self.url, "certificate-authority": f"{self.dir}/api.crt"}
        path = self.dir / "kubeconfig"
        plane_config.write_kubeconfig(path, cluster, {"token": self.token})
        return path

    def connect(self, port: int | None = None) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(
            "127.0.0.1", port or self.port, timeout=START_S, context=self.tls)

    def send(self, connection: http.client.HTTPSConnection, method: str, path: str, body: object,
             fields: Mapping[str, str]) -> http.client.HTTPResponse:
        """Returns the unread answer. An object that exists already is no error.

        A body of bytes is sent as protobuf.
        """
        subtype = "merge-patch+json" if method == "PATCH" else "json"
        headers = {"Authorization": f"Bearer {self.token}", **fields,
                   "Content-Type": f"application/{subtype}"}
        if isinstance(body, bytes):
            connection.request(method, path, body, {**headers, "Content-Type": PROTOBUF})
        else:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        if response.status >= 300 and (method, response.status) != ("POST", 409):
            raise Failure(f"{method} {path}: {response.status} {response.read()!r}")
        return response

    @contextmanager
    def watch(self, path: str, accept: str = "application/json", port: int | None = None,
              ) -> Iterator[tuple[http.client.HTTPResponse, socket.socket]]:
        with closing(self.connect(port)) as connection:
            yield self.send(connection, "GET", path, None, {"Accept": accept}), connection.sock

    def request(self, method: str, path: str, body: object = None,
                accept: str = "application/json") -> Any:
        """Returns the answer, decoded if it is JSON."""
        connection = self.kept.setdefault(threading.get_ident(), self.connect())
        if connection.sock and select.select([connection.sock], [], [], 0)[0]:
            connection.close()  # the server has ended it
        try:
            response = self.send(connection, method, path, body, {"Accept": accept})
            text = response.read().decode()
        except (OSError, http.client.HTTPException):
            connection.close()
            raise
        return json.loads(text) if response.headers.get_content_subtype() == "json" else text

    def count(self, path: str) -> int:
        page = self.request("GET", f"{path}?limit=1")
        return len(page["items"]) + int(page["metadata"].get("remainingItemCount", 0))

    def add_namespace(self, name: str) -> str:
        """Creates a namespace that accepts pods, and returns its path."""
        path = f"/api/v1/namespaces/{name}"
        self.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        self.request("POST", f"{path}/serviceaccounts", {"metadata": {"name": "default"}})
        return path

    def load(self, scene: str, path: str, **options: object) -> Load:
        """Runs pintle-bench-kube with these options."""
        command: list[object] = [self.bin / "pintle-bench-kube", scene, self.url + path]
        for name, value in dict(options, token=self.token).items():
            command += [f"--{name}", json.dumps(value) if name == "body" else value]
        before = self.cpu_seconds()
        result = json.loads(output_of(command))
        return Load(**result, cpu_seconds=self.cpu_seconds() - before)

    def get_over_http2(self, path: str, accept: str, requests: int) -> Load:
        """One request at a time, with the windows of Go's client. The handshake is not timed."""
        before = self.cpu_seconds()
        size, seconds = h2load(self.url + path, requests, "--npn-list=h2", "-w22", "-W30",
                               "-H", f"Authorization: Bearer {self.token}",
                               "-H", f"Accept: {accept}")
        return Load(requests, size, seconds, self.cpu_seconds() - before)

    def fill(self, path: str, body: object, count: int, clients: int = 16, first: int = 0) -> Load:
        return self.load("create", path, body=body, clients=min(clients, count), requests=count,
                         first=first, milliseconds=STEP_S * 1000)

    def connect_to_store(self) -> http.client.HTTPConnection:
        if self.subject != SERVER:
            return http.client.HTTPConnection("127.0.0.1", self.store_port)
        tls = ssl.create_default_context(cafile=self.dir / "data/authority/store-ca.crt")
        tls.load_cert_chain(self.dir / "data/pki/store.crt", self.dir / "data/pki/store.key")
        return http.client.HTTPSConnection("127.0.0.1", self.store_port, context=tls)

    def store_bench(self, *words: object) -> str:
        """Runs pintle-bench against a store that is a process of its own."""
        return output_of(
            [self.bin / "pintle-bench", *words, "--endpoint", f"127.0.0.1:{self.store_port}"])

    def pids(self) -> list[int]:
        """With the child in which `pintle-kube server` runs its controllers."""
        own = [process.pid for process in self.processes]
        lists = [Path(f"/proc/{pid}/task/{pid}/children") for pid in own if self.subject == SERVER]
        return own + [int(word) for path in lists for word in path.read_text().split()]

    def proc_files(self, name: str) -> list[Path]:
        return [Path(f"/proc/{pid}/{name}") for pid in self.pids()]

    def cpu_seconds(self) -> float:
        return sum(map(cpu_seconds_of, self.pids()))

    def cost_ms(self, action: Callable[[], object], times: int = 1) -> float:
        """The median processor time of the plane while the action runs."""
        costs = []
        for _ in range(times):
            before = self.cpu_seconds()
            action()
            costs.append(self.cpu_seconds() - before)
        return statistics.median(costs) * 1000

    def rest(self) -> None:
        """Waits until the plane has next to nothing to do, or gives up."""
        for _ in range(int(REST_MAX_S / REST_S)):
            if self.cost_ms(lambda: time.sleep(REST_S)) < IDLE_SHARE[self.subject] * REST_S * 1000:
                return

    def slow_turns(self) -> list[str]:
        """The warnings of Pintle's programs that a step held a loop for over 100 ms."""
        lines = (self.dir / "log").read_text(errors="replace").splitlines()
        return [line for line in lines if "event loop was slow" in line]

    def memory_mib(self, field: str = "VmRSS") -> float:
        """The sum over all processes. VmHWM is the peak since reset_peak."""
        rows = [row for file in self.proc_files("status") for row in file.read_text().splitlines()]
        return sum(int(row.split()[1]) for row in rows if row.startswith(field)) / 1024

    def reset_peak(self) -> None:
        for file in self.proc_files("clear_refs"):
            file.write_text("5")
