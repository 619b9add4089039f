"""What a scene can do: send requests to the leader through pintle-bench, and check the replies."""
import contextlib
import re
import signal
import subprocess
import time
from collections.abc import Sequence

from costly import wire
from costly.cluster import START_S, Cluster
from store.servers import Failure, Figures, Server

CLIENT_S = 600


def expect(what: str, found: float, wanted: float) -> None:
    if found != wanted:
        raise Failure(f"{found:,.0f} {what} instead of {wanted:,.0f}")


class Client:
    """One run of pintle-bench."""

    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self.process = process
        self.complaint = ""

    def parse(self, output: str) -> Figures:
        self.complaint = "; ".join(re.findall(r"(?m)^pintle-bench: (.*)", output))
        return {name: float(value) for name, value in re.findall(r"(\w+)=(-?[\d.]+)", output)}

    def first_line(self) -> Figures:
        assert self.process.stdout
        figures = self.parse(self.process.stdout.readline())
        if self.complaint or not figures:
            raise Failure(self.complaint or "pintle-bench has ended early")
        return figures

    def interrupt(self) -> None:
        self.process.send_signal(signal.SIGINT)

    def finish(self) -> Figures:
        output = self.process.communicate(timeout=CLIENT_S)[0]
        figures = self.parse(output)
        if self.process.returncode:
            raise Failure(self.complaint or f"pintle-bench has status {self.process.returncode}")
        return figures


class Stage:
    """A cluster with one data set of `count` things."""
    leader: Server

    def __init__(self, cluster: Cluster, count: int) -> None:
        self.cluster, self.count = cluster, count
        self.user = ""  # NAME:PASSWORD, once authentication is on
        self.loaded_revision = 0  # of the last write of the data set, if its scenes need that
        self.clients = contextlib.ExitStack()  # closing it ends those that still run

    def launch(self, words: str, member: Server | None = None, user: str = "") -> Client:
        login = f"--user={user or self.user}" if user or self.user else ""
        process = (member or self.leader).launch(f"{words} {login}")
        self.clients.enter_context(process)
        self.clients.callback(process.kill)
        return Client(process)

    def as_file(self, requests: Sequence[bytes]) -> str:
        """The option that names them. A client has read the file before it prints anything."""
        (self.cluster.members[0].home / "bodies").write_bytes(b"".join(map(wire.frame, requests)))
        return f"--file=../{self.cluster.members[0].home.name}/bodies"

    def send(self, method: str, *requests: bytes, times: int = 1, depth: int = 1,
             connections: int = 1, member: Server | None = None, user: str = "") -> Figures:
        """Sends each request `times` times, and returns the sums of `pintle-bench send`."""
        return self.launch(f"send --path=/etcdserverpb.{method} {self.as_file(requests)} "
                           f"--requests={times * len(requests)} --depth={depth} "
                           f"--connections={connections}", member, user).finish()

    def follow(self, watches: Sequence[bytes], events: int) -> Client:
        """Creates the watches on one stream. Its client reads on when it is interrupted."""
        client = self.launch(f"follow --connections=1 {self.as_file(watches)} --limit={events}")
        expect("watches", client.first_line()["created"], len(watches))
        return client

    def catch_up(self) -> int:
        """Waits until each living member has applied all that is committed. Returns the term."""
        terms = [0.0]
        deadline = time.monotonic() + START_S
        for member in self.cluster.members:
            while member in (living := self.cluster.living()):
                try:
                    found = self.send("KV/Range", wire.read((b"/", b"")), member=member)
                    terms.append(found["term"])
                    break
                except Failure as error:
                    if time.monotonic() > deadline or len(living) <= len(self.cluster.members) // 2:
                        raise Failure(f"{member.home.name} does not answer: {error}") from error
                    time.sleep(0.05)
        return int(max(terms))

    def open(self) -> None:
        """Starts the members that do not run, and finds the leader."""
        self.cluster.start()
        self.leader = self.cluster.leader()
