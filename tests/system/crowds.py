"""Plays scenes in which a crowd of slow clients meets a member with a memory limit.

A scene fills the store, and then opens one connection for each client of the crowd. The member must
live, and serve a bystander meanwhile. To add scenes, subclass CrowdCase and set its `scenes`.
PINTLE_SOAK=1 plays all of them, and PINTLE_SCENES=a,b only those. The result is printed as a table.
"""
import collections
import contextlib
import dataclasses
import os
import pathlib
import socket
import struct
import subprocess
import tempfile
import threading
import time
import unittest
from typing import Callable

from harness import PINTLE, Member, wait_for
from fixtures.cgroup import memory_limit
from raw_http2 import DATA, END_STREAM, Connection, frame, message
from wire import field, fields, messages

LIMIT_MIB = 128
CROWD = 100
PLAY_S = 2.5  # longer than a client may stall while others need its memory
SIP_BYTES, SIP_S = 16384, 0.05  # the pace of a slow reader
LARGE = 1_400_000
KV = "/etcdserverpb.KV/"
OK, RESOURCE_EXHAUSTED = 0, 8
ESTABLISHED = "01"  # in /proc/net/tcp


@dataclasses.dataclass
class Scene:
    name: str
    # Opens the connection of client number i, and sends its request. It returns a Caller, or
    # anything else with that class's `socket`, `sip`, `outcome` and `close`.
    join: Callable[["Stage", int], object]
    fill: Callable[["Stage"], None] = lambda stage: None  # before the crowd comes
    then: Callable[["Stage"], None] = lambda stage: None  # after it has come
    in_ci: bool = False


class Caller(Connection):
    """A gRPC client. By its number, it opens no window, never reads its socket, or reads slowly."""

    def __init__(self, port, number, path, payload, end=True, **headers):
        windows = {"settings": b"", "window": 0} if number % 3 == 0 else {}
        is_whole = len(payload) >= 5 + int.from_bytes(payload[1:5], "big")
        super().__init__(port, receive_buffer=65536, **windows)
        self.reads = number % 3 == 2 and is_whole
        self.stream = self.open(path, **headers)
        with contextlib.suppress(ConnectionError):
            self.data(self.stream, payload, end)

    def sip(self):
        if self.reads:
            self.take()

    def take(self):
        """Reads a little, without waiting."""
        self.socket.setblocking(False)
        with contextlib.suppress(OSError):
            self.buffer += self.socket.recv(SIP_BYTES)
        while len(self.buffer) >= 9 + int.from_bytes(self.buffer[:3], "big"):
            self.read_frame()

    def outcome(self):
        """Of a connection that the member has not closed."""
        self.take()
        code, _ = self.response(self.stream).status()
        return {None: "kept", OK: "answered"}.get(code, "refused")


class Stage:
    """The member, and a healthy connection to it."""

    def __init__(self, member, stack):
        self.member, self.port = member, member.port
        self.stack = stack  # is closed at the end of the scene
        self.client = stack.enter_context(Connection(member.port, timeout=60))

    def try_call(self, path, request):
        response = self.client.call(path, message(request))
        del self.client.responses[self.client.next_stream - 2]
        return response

    def call(self, path, request=b""):
        """The fields of the reply. It is asked again while the member has no room for it."""
        def ask():
            response = self.try_call(path, request)
            return response.status()[0] != RESOURCE_EXHAUSTED and response

        response = wait_for(ask, f"room for {path}")
        assert response.status() == (OK, ""), (path, response.status(), response.reset)
        return fields(messages(response.data)[0])

    def call_each(self, path, requests):
        """Makes many small calls, some hundreds at a time."""
        requests = list(requests)
        for first in range(0, len(requests), 500):
            streams = []
            for request in requests[first:first + 500]:
                streams.append(self.client.open(path))
                self.client.send(frame(DATA, END_STREAM, streams[-1], message(request)))
            for stream in streams:
                assert self.client.wait(stream).status() == (OK, ""), path
            self.client.responses.clear()

    def put(self, key, value=b""):
        return revision_of(self.call(KV + "Put", field(1, key) + field(2, value)))

    def load(self, keys, value=b"v", lease=0):
        rest = field(2, value) + field(3, lease)
        puts = [field(2, field(2, field(1, key) + rest)) for key in keys]
        for first in range(0, len(puts), 128):
            self.call(KV + "Txn", b"".join(puts[first:first + 128]))


def revision_of(reply):
    return fields(reply[1][0])[3][0]


@contextlib.contextmanager
def repeating(action, pause_s):
    done = threading.Event()

    def repeat():
        while not done.wait(pause_s):
            action()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def anonymous_mib(member):
    with contextlib.suppress(OSError, IndexError):
        status = pathlib.Path(f"/proc/{member.process.pid}/status").read_text()
        return int(status.split("RssAnon:")[1].split()[0]) >> 10
    return 0


def open_connections():
    """The ports at both ends. A client that reads nothing cannot tell that it has been closed."""
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {(int(row[1][-4:], 16), int(row[2][-4:], 16)) for row in rows if row[3] == ESTABLISHED}


def outcome_of(client, connections):
    closed = "closed while reading" if getattr(client, "reads", False) else "closed"
    try:
        ports = client.socket.getpeername()[1], client.socket.getsockname()[1]
    except OSError:
        return closed
    return client.outcome() if ports in connections else closed


@contextlib.contextmanager
def limited_stage(*flags):
    """The files are on a disk, because those on a tmpfs would count as memory."""
    if "san.so" in subprocess.check_output(["ldd", PINTLE], text=True):
        raise unittest.SkipTest("the server has a sanitizer of its own")
    with contextlib.ExitStack() as stack:
        prefix = stack.enter_context(memory_limit(LIMIT_MIB))
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp"))
        member = Member(f"{folder}/data", flags=["--io-loops=2", "--unsafe-no-fsync", *flags])
        stack.callback(member.kill)
        yield Stage(member.launch(prefix=prefix).wait_ready(), stack)


def leave(client):
    """With a reset, so that the kernel drops what is unread at once."""
    with contextlib.suppress(OSError):
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


def serve_bystander(stage):
    """Small calls must succeed at once. A large reply may wait for room."""
    for path, request in ("Put", field(1, "~small") + field(2, "v")), ("Range", field(1, "~small")):
        status = stage.try_call(KV + path, request).status()
        assert status == (OK, ""), (path, status)
    assert len(stage.call(KV + "Range", field(1, "~large"))[2][0]) > LARGE


def play(scene):
    """Returns the member's memory before and at its peak, and what became of the crowd."""
    with limited_stage() as stage:
        stage.put("~large", bytes(LARGE))
        scene.fill(stage)
        samples, crowd = [anonymous_mib(stage.member)], []
        try:
            with (repeating(lambda: samples.append(anonymous_mib(stage.member)), 0.01),
                  repeating(lambda: [client.sip() for client in list(crowd)], SIP_S)):
                for number in range(CROWD):
                    crowd.append(scene.join(stage, number))
                    stage.stack.callback(leave, crowd[-1])
                scene.then(stage)
                end = time.monotonic() + PLAY_S
                while time.monotonic() < end:
                    serve_bystander(stage)
                    time.sleep(0.1)
        finally:
            assert stage.member.alive(), f"it died after growing from {samples[0]} MiB"
        connections = open_connections()
        return samples[0], max(samples), collections.Counter(
            outcome_of(client, connections) for client in crowd)


class CrowdCase(unittest.TestCase):
    scenes = ()

    def chosen(self):
        names = os.environ.get("PINTLE_SCENES")
        return [scene for scene in self.scenes if (scene.name in names.split(",") if names
                else scene.in_ci or os.environ.get("PINTLE_SOAK"))]

    def play_scenes(self):
        print("\n| scene | MiB before | peak MiB | the crowd |\n| --- | ---: | ---: | --- |")
        for scene in self.chosen():
            with self.subTest(scene.name):
                before, peak, outcomes = play(scene)
                told = ", ".join(f"{n} {outcome}" for outcome, n in sorted(outcomes.items()))
                print(f"| `{scene.name}` | {before} | {peak} | {told} |", flush=True)
