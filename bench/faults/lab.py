"""One cluster whose members each have a network namespace, and the faults that they can meet.

A Lab lives in a process that `isolated` has started, so nothing in it reaches or outlives that
process. The process's own network namespace routes between the members and holds the clients.
Network faults therefore affect only the traffic between members.
"""
import concurrent.futures
import contextlib
import http.client
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

from .disk import Disk

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests"))
# With `as`, mypy lets other modules take the name from here.
from fixtures import PATIENCE_S, Failure as Failure  # type: ignore  # noqa: E402
from fixtures import wait_for as wait_for  # noqa: E402

NETWORK, ROUTER = "192.0.2", "192.0.2.254"
Record = dict[str, Any]
Result = TypeVar("Result")


def isolated(*command: str) -> list[str]:
    user = ["--map-root-user"] if os.geteuid() else []
    return ["setpriv", "--pdeathsig", "KILL", "unshare", *user, "--net", "--pid", "--mount-proc",
            "--kill-child", *command]


def run_isolated(module: str, task: Record, scratch: Path, logs: Path | None) -> Record:
    """Runs a module with two arguments, an empty folder and the task. Returns what it prints."""
    with tempfile.TemporaryDirectory(prefix="faults-", dir=scratch) as home:
        done = subprocess.run(isolated(sys.executable, "-m", module, home, json.dumps(task)),
                              cwd=ROOT / "bench", capture_output=True, text=True)
        if logs:
            logs.mkdir(parents=True, exist_ok=True)
            for log in Path(home).glob("*.log"):
                shutil.copy(log, logs)
    if done.returncode:
        raise Failure(done.stderr)
    return dict(json.loads(done.stdout))


def spawn(work: Callable[..., Result], *arguments: object) -> "concurrent.futures.Future[Result]":
    """Unlike a pool's thread, this one does not keep the process from ending."""
    future: concurrent.futures.Future[Result] = concurrent.futures.Future()

    def run() -> None:
        try:
            future.set_result(work(*arguments))
        except Exception as error:
            future.set_exception(error)
    threading.Thread(target=run, daemon=True).start()
    return future


def obstacle() -> str | None:
    """Why this machine cannot run a Lab."""
    for command, reason in (("ip link add type veth", "needs network namespaces with veth devices"),
                            ("nft list tables", "nft does not work")):
        if subprocess.run(isolated(*command.split()), capture_output=True).returncode:
            return reason
    if subprocess.run("go list -deps ./client", shell=True, cwd=ROOT / "tests/interop",
                      capture_output=True).returncode:
        return "no Go module of etcd's client"
    return None


def build_client(build: Path) -> Path:
    """The lock keeps tests that run side by side from writing the program twice."""
    program = build / "tests/etcd-go-client"
    subprocess.run(["flock", "client", "go", "build", "-o", program, "./client"],
                   cwd=ROOT / "tests/interop", check=True)
    return program


def environment() -> dict[str, str]:
    """Without proxies and etcd's variables."""
    return {name: value for name, value in os.environ.items()
            if name == "PATH" or name.endswith("SAN_OPTIONS")}


def feed(command: str, *lines: str) -> None:
    subprocess.run(command.split(), input="\n".join([*lines, ""]), text=True, check=True)


class Member:
    process: "subprocess.Popen[bytes]"

    def __init__(self, index: int, home: Path, disk: Disk) -> None:
        self.index, self.disk = index, disk
        self.name, self.address = f"m{index}", f"{NETWORK}.{index + 1}"
        self.url, self.peer_url = f"http://{self.address}:2379", f"http://{self.address}:2380"
        self.data_dir, self.log_path = home / self.name, home / f"{self.name}.log"
        self.enter = ["nsenter", f"--net=/run/netns/{self.name}"]
        self.command: list[str] = []
        self.log_is_read, self.should_run = True, False

    def plug_in(self) -> None:
        feed("ip -batch -", f"netns add {self.name}",
             f"link add {self.name} type veth peer name eth0 netns {self.name}",
             f"link set {self.name} up", f"route add {self.address} dev {self.name}")
        feed(f"ip -netns {self.name} -batch -", "link set lo up", "link set eth0 up",
             f"address add {self.address} peer {ROUTER} dev eth0",
             f"route add default via {ROUTER}")

    def start(self) -> None:
        self.process = self.disk.run(lambda: subprocess.Popen(
            [*self.enter, *self.command], env=environment(), bufsize=0, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.should_run = True
        threading.Thread(target=self.copy_log, args=[self.process], daemon=True).start()

    def copy_log(self, process: "subprocess.Popen[bytes]") -> None:
        assert process.stdout
        with open(self.log_path, "ab", buffering=0) as log:
            while (text := process.stdout.read(1 << 16)) and self.log_is_read:
                log.write(text)

    def stop_reading_log(self) -> None:
        """Also fills the pipe, so that the member's next line blocks."""
        self.log_is_read = False
        pipe = os.open(f"/proc/{self.process.pid}/fd/2", os.O_WRONLY)

        def fill() -> None:
            with contextlib.suppress(BrokenPipeError):
                while True:
                    os.write(pipe, bytes(1 << 16))
        threading.Thread(target=fill, daemon=True).start()

    def kill(self) -> None:
        self.should_run = False
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.should_run = False
        self.process.terminate()
        wait_for(lambda: self.process.poll() is not None, f"the end of {self.name}")

    def check_alive(self) -> None:
        if self.should_run and self.process.poll() is not None:
            raise Failure(f"{self.name} ended with {self.process.returncode}:\n"
                          + self.log_path.read_text(errors="replace")[-3000:])

    def call(self, path: str, timeout_s: float = 2, **request: object) -> Record:
        """A call of the JSON gateway. The result is empty if it fails."""
        with contextlib.closing(http.client.HTTPConnection(self.address, 2379, timeout_s)) as link:
            try:
                link.request("POST", f"/v3/{path}", json.dumps(request))
                reply = link.getresponse()
                return dict(json.load(reply)) if reply.status == 200 else {}
            except (OSError, http.client.HTTPException):
                return {}

    def status(self) -> Record:
        return self.call("maintenance/status")


class Lab:
    def __init__(self, command: list[str], size: int, home: Path, slow_disks: bool = False) -> None:
        """`command` is a program with etcd's flags. `slow_disks` lets Disk.sync_s take effect."""
        if os.getpid() != 1:
            sys.exit("a Lab changes mounts and routes, so it runs only in namespaces of its own")
        self.command, self.home = command, home
        self.members = [Member(i, home, Disk(slow_disks)) for i in range(size)]
        subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        feed("ip -batch -", "link set lo up", f"address add {ROUTER} dev lo")
        feed("nft -f -", "add table ip lab",
             "add chain ip lab faults { type filter hook forward priority 0; }")
        for member in self.members:
            self.set_up(member)
        for member in self.members:
            member.start()

    def set_up(self, member: Member, *flags: str) -> None:
        cluster = ",".join(f"{each.name}={each.peer_url}" for each in self.members)
        member.plug_in()
        member.command = [
            *self.command, f"--name={member.name}", f"--data-dir={member.data_dir}",
            f"--listen-client-urls={member.url}", f"--advertise-client-urls={member.url}",
            f"--listen-peer-urls={member.peer_url}", f"--initial-cluster={cluster}",
            f"--initial-advertise-peer-urls={member.peer_url}", *flags]

    def add_host(self) -> Member:
        """The caller announces the new member to the cluster, and starts it."""
        member = Member(len(self.members), self.home, Disk(False))
        self.members.append(member)
        self.set_up(member, "--initial-cluster-state=existing")
        return member

    def check_alive(self) -> None:
        for member in self.members:
            member.check_alive()

    def statuses(self) -> list[Record]:
        with concurrent.futures.ThreadPoolExecutor(len(self.members)) as pool:
            return list(pool.map(Member.status, self.members))

    def term(self) -> int:
        """The highest of the members that answer."""
        return int(wait_for(lambda: max(int(each.get("raftTerm", 0)) for each in self.statuses()),
                            "a status"))

    def leader_first(self) -> list[Member]:
        """Waits until all members name one leader."""
        def agreed() -> list[Member] | None:
            self.check_alive()
            statuses = self.statuses()
            leaders = {status.get("leader") for status in statuses}
            if len(leaders) != 1 or None in leaders:
                return None
            return sorted(self.members,
                          key=lambda m: statuses[m.index]["header"]["member_id"] not in leaders)
        return list(wait_for(agreed, "a leader that all members name"))

    def impair(self, links: Iterable["Link"], rule: str = "drop") -> None:
        """`rule` says in the words of nft what happens to the packets."""
        feed("nft -f -", *(f"add rule ip lab faults ip saddr {source.address} "
                           f"ip daddr {target.address} {rule}" for source, target in links))

    def refuse(self, links: list["Link"]) -> None:
        """Ends the connections and refuses new ones, as the death of a proxy would."""
        self.impair(links, "meta l4proto tcp reject with tcp reset")
        ends = [subprocess.Popen([*source.enter, "ss", "--kill", "--tcp", "dst", target.address],
                                 stdout=subprocess.DEVNULL) for source, target in links]
        for end in ends:
            end.wait()

    def mend_network(self) -> None:
        feed("nft -f -", "flush chain ip lab faults")


Link = tuple[Member, Member]  # one direction: from, to


def between(some: list[Member], others: list[Member]) -> list[Link]:
    """Both directions of each link between two groups."""
    return [link for a in some for b in others for link in ((a, b), (b, a))]


class Clients:
    """A command of tests/interop/client, with the endpoints of a lab."""

    def __init__(self, lab: Lab, program: str, command: str) -> None:
        self.path = lab.home / f"{command}.log"
        with open(self.path, "wb") as output:
            self.process = subprocess.Popen([program, command, *(m.url for m in lab.members)],
                                            stdin=subprocess.PIPE, stdout=output,
                                            env=environment())

    def records(self, kind: str) -> list[Record]:
        """Those that are complete so far."""
        if self.process.poll():
            raise Failure(f"the clients ended with {self.process.returncode}")
        return [json.loads(line) for line in self.path.read_text().split("\n")[:-1]
                if f'"kind":"{kind}"' in line]

    def finish(self) -> None:
        self.process.communicate(timeout=PATIENCE_S)
