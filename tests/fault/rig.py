"""Members for tests of failing disks, driven through the JSON gateway.

PINTLE_FAULT_SERVER names another server to test, such as etcd. PINTLE_FAULT_FULL=1 selects the full
size of each test.
"""
import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, TESTS)
from ports import free_ports  # noqa: E402

BINARY_DIR = os.environ.get("PINTLE_BINARY_DIR", os.path.join(TESTS, "..", "build", "release"))
OURS = "PINTLE_FAULT_SERVER" not in os.environ
SERVER = os.environ.get("PINTLE_FAULT_SERVER", os.path.join(BINARY_DIR, "bin", "pintle"))
INJECT = os.path.join(BINARY_DIR, "tests", "fault-inject")
FULL_SIZE = os.environ.get("PINTLE_FAULT_FULL") == "1"
PATIENCE_SECONDS = 90 if OURS else 20
EXITS_MAX = 5  # of one member while it is asked one question
SKIPPED = 77


class Refused(Exception):
    """A call got an error or no answer."""


def encode(text):
    return base64.b64encode(text.encode()).decode()


def decode(text):
    return base64.b64decode(text).decode()


def until(what, attempt):
    """The first true result of `attempt`."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    pause, last = 0.004, None
    while time.monotonic() < deadline:
        try:
            if last := attempt():
                return last
        except Refused as refusal:
            last = refusal
        time.sleep(pause)
        pause = min(pause * 1.3, 0.1)
    raise AssertionError(f"gave up waiting for {what}: {last}")


def require_injector():
    done = subprocess.run([INJECT, "eio", "once", "0", "-", "-", "/bin/true"], capture_output=True)
    if done.returncode == SKIPPED:
        raise unittest.SkipTest("the kernel offers no seccomp notifications")


class Member:
    def __init__(self, root, name, flags):
        self.name, self.flags = name, list(flags)
        self.port, self.peer_port = free_ports(2)
        self.peer_host = "127.0.0.1"
        self.volume = os.path.join(root, name)
        self.data = os.path.join(self.volume, "data")
        self.marker = self.volume + ".fault"
        self.log_path = self.volume + ".log"
        self.process = self.pid = None
        self.exits = 0  # that the supervisor answered with a new process
        self.connection = self.connect()
        os.mkdir(self.volume)

    @property
    def peer_url(self):
        return f"http://{self.peer_host}:{self.peer_port}"

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)

    def start(self, fault=None, at=0, lasting=False, below=""):
        url = f"http://127.0.0.1:{self.port}"
        command = [SERVER, f"--name={self.name}", f"--data-dir={self.data}",
                   f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                   f"--listen-peer-urls=http://127.0.0.1:{self.peer_port}",
                   f"--initial-advertise-peer-urls={self.peer_url}", *self.flags]
        if fault:
            self.end_fault()
            command = [INJECT, fault, "lasting" if lasting else "once", str(at), self.data + below,
                       self.marker, *command]
        self.connection.close()
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE if fault else log,
                                            stderr=log)
        self.pid = self.process.pid
        if fault:
            with self.process.stdout as output:
                self.pid = int(output.readline())

    def begin_fault(self):
        open(self.marker, "w").close()

    def end_fault(self):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.marker)

    def fault(self):
        """The call that was hit, or None."""
        with contextlib.suppress(FileNotFoundError), open(self.marker) as marker:
            return marker.read()

    def running(self):
        return self.process is not None and self.process.poll() is None

    def stop(self, how=signal.SIGTERM):
        self.connection.close()
        if self.running():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, how)
            self.process.wait(PATIENCE_SECONDS)

    def supervise(self):
        if not self.running():
            self.exits += 1
            self.start()

    def log(self):
        with open(self.log_path, errors="replace") as log:
            return log.read()

    def steps(self, subject):
        lines = [json.loads(line) for line in self.log().split("\n")[:-1] if "self-healing" in line]
        return [line["step"] for line in lines if line["subject"] == subject]

    def fetch(self, path, body=None):
        try:
            self.connection.request("GET" if body is None else "POST", path, body)
            answer = self.connection.getresponse()
            text = answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise Refused(repr(error)) from None
        if answer.status != 200:
            raise Refused(text)
        return text

    def call(self, path, **body):
        return json.loads(self.fetch("/v3/" + path, json.dumps(body).encode()))

    def insist(self, path, already=None, **body):
        """Repeat a call under the supervisor until it succeeds or fails with the text `already`."""
        exits_before = self.exits

        def attempt():
            self.supervise()
            assert self.exits - exits_before < EXITS_MAX, f"{self.name} exits at every start"
            try:
                return [self.call(path, **body)]
            except Refused as refusal:
                if already and already in str(refusal):
                    return [{}]
                raise
        return until(f"{path} at {self.name}", attempt)[0]

    def status(self):
        return self.insist("maintenance/status")

    def errors(self):
        return " ".join(self.status().get("errors", []))

    def leads(self):
        status = self.status()
        return status.get("leader") == status["header"]["member_id"]

    def contents(self):
        return self.insist("kv/range", key=encode("\0"), range_end=encode("\0")).get("kvs", [])


class Cluster:
    """Members that are not started yet, and the record of what they acknowledged."""

    def __init__(self, size, flags=(), election_ms=500):
        self.root = os.path.realpath(tempfile.mkdtemp(prefix="pintle-fault-"))
        flags = [f"--heartbeat-interval={election_ms // 5}", f"--election-timeout={election_ms}",
                 *flags]
        self.members = [Member(self.root, f"m{i}", flags) for i in range(size)]
        self.introduce()
        self.expected = {}

    def introduce(self):
        founders = ",".join(f"{m.name}={m.peer_url}" for m in self.members)
        for m in self.members:
            m.flags.append(f"--initial-cluster={founders}")

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        logs = ""
        for m in self.members:
            m.stop(signal.SIGKILL)
            if m.process:
                logs += m.log()
                if error and OURS:
                    print(f"--- {m.name}, fault: {m.fault()}\n{m.log()[-3000:]}", file=sys.stderr)
            if os.path.ismount(m.volume):
                subprocess.run(["umount", "--lazy", m.volume], check=True)
        shutil.rmtree(self.root)
        for sign in ("ERROR: AddressSanitizer", "runtime error", "assertion failed"):
            assert not OURS or sign not in logs, logs[logs.index(sign) - 200:][:3000]

    def start(self, **fault):
        for m in self.members:
            m.start(**fault)
        self.verify()

    def leader(self, among=None):
        return until("a leader", lambda: [m for m in among or self.members if m.leads()])[0]

    def others(self, member):
        return [m for m in self.members if m is not member]

    def put(self, member, key, value="value", **more):
        answer = member.insist("kv/put", key=encode(key), value=encode(value), **more)
        self.expected[key] = value
        return answer

    def delete(self, member, prefix):
        answer = member.insist("kv/deleterange", key=encode(prefix), range_end=encode(prefix + "~"))
        self.expected = {k: v for k, v in self.expected.items() if not k.startswith(prefix)}
        return answer

    def compact(self, member):
        revision = member.insist("kv/range", key=encode("any"))["header"]["revision"]
        member.insist("kv/compaction", "has been compacted", revision=revision, physical=True)

    def verify(self):
        """Every member holds exactly what was acknowledged, at the same revisions."""
        def equal():
            views = [m.contents() for m in self.members]
            for m, view in zip(self.members, views):
                found = {decode(kv["key"]): decode(kv["value"]) for kv in view}
                wrong = {key for key, _ in found.items() ^ self.expected.items()}
                assert not wrong, f"{m.name} is wrong about {sorted(wrong)[:10]}"
            return all(view == views[0] for view in views)
        until("equal members", equal)
