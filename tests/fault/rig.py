"""Members for tests of failing disks, driven through the JSON gateway.

PINTLE_FAULT_SERVER names another server to test, such as etcd. PINTLE_FAULT_FULL=1 selects the full
size of each test.
"""
import base64
import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import unittest

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, TESTS)
import fixtures  # noqa: E402
from fixtures import BINARY_DIR, PINTLE, SKIPPED, Refused, b64 as encode, wait_for  # noqa: E402

OURS = "PINTLE_FAULT_SERVER" not in os.environ
SERVER = os.environ.get("PINTLE_FAULT_SERVER", PINTLE)
INJECT = os.path.join(BINARY_DIR, "tests", "fault-inject")
FULL_SIZE = os.environ.get("PINTLE_FAULT_FULL") == "1"
PATIENCE_SECONDS = 90 if OURS else 20
EXITS_MAX = 5  # of one member while it is asked one question
SAVED_INDEX = "/member/snap/saved-index"
LOADED = "loaded the saved index"


def decode(text):
    return base64.b64decode(text).decode(errors="surrogateescape")


def bulk(n_bytes):
    """A value that takes this much room, also in a store that compresses."""
    if not fixtures.COMPRESSES:
        return "x" * n_bytes
    return random.randbytes(n_bytes).decode(errors="surrogateescape")


def require_injector():
    done = subprocess.run([INJECT, "eio", "once", "0", "-", "-", "/bin/true"], capture_output=True)
    if done.returncode == SKIPPED:
        raise unittest.SkipTest("the kernel offers no seccomp notifications")


class Member(fixtures.Member):
    def __init__(self, root, name, flags):
        self.volume = os.path.join(root, name)
        super().__init__(os.path.join(self.volume, "data"), name, flags, SERVER)
        self.flags.append(f"--listen-peer-urls={self.peer_url}")  # even if it advertises a name
        self.marker = self.volume + ".fault"
        self.log_path = self.volume + ".log"
        self.pid = None  # the server's, which with a fault is a child of the process
        self.exits = 0  # that the supervisor answered with a new process
        self.connection = self.connect(PATIENCE_SECONDS)
        os.mkdir(self.volume)

    def start(self, fault=None, at=0, lasting=False, below=""):
        self.connection.close()
        if not fault:
            self.pid = self.launch().process.pid
            return
        self.end_fault()
        self.launch(prefix=[INJECT, fault, "lasting" if lasting else "once", str(at),
                            self.data_dir + below, self.marker], stdout=subprocess.PIPE)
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

    def stop(self, how=signal.SIGTERM):
        """A member with a failing disk may end with any status."""
        self.connection.close()
        if self.alive():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, how)
            self.wait_exit()

    def supervise(self):
        if not self.alive():
            self.exits += 1
            self.start()

    def steps(self, subject):
        lines = [json.loads(line) for line in self.log().split("\n")[:-1] if "self-healing" in line]
        return [line["step"] for line in lines if line["subject"] == subject]

    def fetch(self, path, body=None):
        return self.exchange(self.connection, "GET" if body is None else "POST", path, body)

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
        return wait_for(attempt, f"{path} at {self.name}", PATIENCE_SECONDS, Refused)[0]

    def status(self):
        return self.insist("maintenance/status")

    def errors(self):
        return " ".join(self.status().get("errors", []))

    def leads(self):
        status = self.status()
        return status.get("leader") == status["header"]["member_id"]

    def contents(self):
        return self.insist("kv/range", key=encode("\0"), range_end=encode("\0")).get("kvs", [])


class Cluster(fixtures.Cluster):
    """Members that are not started yet, and the record of what they acknowledged."""

    def __init__(self, size, flags=(), election_ms=500):
        super().__init__()
        flags = [f"--heartbeat-interval={election_ms // 5}", f"--election-timeout={election_ms}",
                 *flags]
        self.found(size, lambda name: Member(self.root, name, flags))
        self.expected = {}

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
        self.close()
        for sign in ("ERROR: AddressSanitizer", "runtime error", "assertion failed"):
            assert not OURS or sign not in logs, logs[logs.index(sign) - 200:][:3000]

    def start(self, **fault):
        for m in self.members:
            m.start(**fault)
        self.verify()

    def leader(self, among=None):
        return wait_for(lambda: [m for m in among or self.members if m.leads()], "a leader",
                        PATIENCE_SECONDS, Refused)[0]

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

    def grow_for_saved_index(self, member):
        """Give the store's file the 64 MiB that a saved index needs, but leave it nearly empty.

        The members must run with --auto-defrag=false.
        """
        for i in range(70):
            self.put(member, f"filler/{i}", bulk(1_000_000))
        self.delete(member, "filler/")
        self.compact(member)
        wait_for(lambda: os.path.exists(member.data_dir + SAVED_INDEX), "a saved index")

    def verify(self):
        """Every member holds exactly what was acknowledged, at the same revisions."""
        def equal():
            views = [m.contents() for m in self.members]
            for m, view in zip(self.members, views):
                found = {decode(kv["key"]): decode(kv["value"]) for kv in view}
                wrong = {key for key, _ in found.items() ^ self.expected.items()}
                assert not wrong, f"{m.name} is wrong about {sorted(wrong)[:10]}"
            return all(view == views[0] for view in views)
        wait_for(equal, "equal members", PATIENCE_SECONDS, Refused)
