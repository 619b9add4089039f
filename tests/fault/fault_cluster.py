"""Real members on loopback, with clients that remember every acknowledged write.

The clients use the JSON gateway, so a member may be any build of Pintle or etcd.

    with Cluster(3) as cluster:
        cluster.start()
        with cluster.load():
            victim = cluster.members[0]
            victim.kill()
            ...  # damage its files
            victim.start()
            seconds = cluster.wait_whole()
        cluster.check()
"""
import base64
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "system"))
from harness import PINTLE, free_port  # noqa: E402

DEADLINE_S = 90
FAST = ("--heartbeat-interval", "30", "--election-timeout", "300")


class WrongAnswer(AssertionError):
    """A member answered without an acknowledged write, or with another value."""


class NotWhole(AssertionError):
    """A member ended, or the cluster did not reach a state in time."""


def b64(text):
    return base64.b64encode(text.encode()).decode()


def value_of(key):
    return b64(key * 8)


class Member:
    def __init__(self, cluster, name, program):
        self.cluster, self.name, self.program = cluster, name, program
        self.port = free_port()
        self.peer_url = f"http://127.0.0.1:{free_port()}"
        self.data_dir = cluster.root / name
        self.wal_dir = self.data_dir / "member" / "wal"
        self.log_path = cluster.root / f"{name}.log"
        self.process = None
        self.learner = False

    def command(self, state):
        client_url = f"http://127.0.0.1:{self.port}"
        members = ",".join(f"{m.name}={m.peer_url}" for m in self.cluster.members)
        return [self.program, "--name", self.name, "--data-dir", str(self.data_dir),
                "--listen-client-urls", client_url, "--advertise-client-urls", client_url,
                "--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url,
                "--initial-cluster", members, "--initial-cluster-state", state,
                *self.cluster.flags]

    def start(self, *flags, state="new", environment=None):
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen([*self.command(state), *flags], stdout=log, stderr=log,
                                            env={**inherited, **(environment or {})})

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def stop(self):
        self.process.terminate()
        self.wait_exit()

    def wait_exit(self):
        status = self.process.wait(timeout=DEADLINE_S)
        self.process = None
        assert "Sanitizer" not in self.said(), self.said()[-4000:]
        return status

    def said(self):
        """The log since the last start."""
        return self.log_path.read_text(errors="replace")

    def ask(self, path, body, timeout=1.0):
        """The decoded answer to a call of /v3/PATH; None for an error or for silence."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            answer = connection.getresponse()
            return json.load(answer) if answer.status == 200 else None
        except (OSError, http.client.HTTPException, ValueError):
            return None
        finally:
            connection.close()

    def status(self):
        return self.ask("maintenance/status", {})


class Cluster:
    def __init__(self, size=3, flags=FAST, program=PINTLE, deadline_s=DEADLINE_S):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="pintle-fault-"))
        self.flags, self.deadline_s = flags, deadline_s
        self.members = [Member(self, f"m{i}", program) for i in range(size)]
        self.acknowledged = []  # keys; each is written once
        self.numbers = itertools.count()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for member in self.members:
            member.kill()
        shutil.rmtree(self.root)

    def running(self):
        return [m for m in self.members if m.process is not None]

    def until(self, what, condition):
        """Poll until `condition` gives something true, and return that."""
        deadline = time.monotonic() + self.deadline_s
        while not (result := condition()):
            for member in self.running():
                if member.process.poll() is not None:
                    raise NotWhole(f"{member.name} ended:\n{member.said()[-2500:]}")
            if time.monotonic() > deadline:
                logs = "".join(f"\n{m.name}:\n{m.said()[-2500:]}" for m in self.running())
                raise NotWhole(f"timed out waiting for {what}{logs}")
            time.sleep(0.03)
        return result

    def start(self):
        for member in self.members:
            member.start()
        self.wait_whole()

    def add(self, learner=False):
        """Add a member and start it."""
        member = Member(self, f"m{len(self.members)}", PINTLE)
        member.learner = learner
        request = {"peerURLs": [member.peer_url], "isLearner": learner}
        asked = self.leader()  # a sole voter loses its leadership by the addition

        def added():
            asked.ask("cluster/member/add", request)
            listed = (asked.ask("cluster/member/list", {}) or {}).get("members", [])
            return any(m["peerURLs"] == [member.peer_url] for m in listed)
        self.until("a new member", added)
        self.members.append(member)
        member.start(state="existing")
        return member

    def leader(self):
        def leads(member):
            status = member.status()
            return status and status.get("leader") == status["header"]["member_id"]
        return self.until("a leader", lambda: next(filter(leads, self.running()), None))

    def move_leader(self, target):
        request = {"targetID": self.until("a status", target.status)["header"]["member_id"]}
        self.until("a new leader", lambda: self.leader().ask(
            "maintenance/transfer-leadership", request) is not None)

    def put(self, member, timeout=1.0):
        key = f"k{next(self.numbers):08}"
        done = member.ask("kv/put", {"key": b64(key), "value": value_of(key)}, timeout)
        if done:
            self.acknowledged.append(key)
        return done

    def write(self, count):
        """Get `count` more writes acknowledged."""
        leader = self.leader()
        for _ in range(count):
            self.until("a write", lambda: self.put(leader))

    def read(self, member, last=None, timeout=1.0):
        """Check the `last` acknowledged writes, or all, by a linearizable read. None: no answer."""
        keys = self.acknowledged[-last if last else 0:]
        request = {"key": b64(min(keys, default="k")), "range_end": b64("l")}
        answer = member.ask("kv/range", request, timeout)
        if answer:
            found = {kv["key"]: kv.get("value") for kv in answer.get("kvs", [])}
            wrong = [key for key in keys if found.get(b64(key)) != value_of(key)]
            if wrong:
                raise WrongAnswer(f"{member.name} lacks {len(wrong)} acknowledged writes")
        return answer

    @contextlib.contextmanager
    def load(self, pause_s=0.01):
        """One client for each member writes, and checks the latest writes of all clients."""
        done, wrong = threading.Event(), []

        def client(member):
            try:
                while not done.wait(pause_s):
                    self.put(member, timeout=0.3)
                    self.read(member, last=3, timeout=0.3)
            except WrongAnswer as error:
                wrong.append(error)
        threads = [threading.Thread(target=client, args=(m,)) for m in self.members]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            done.set()
            for thread in threads:
                thread.join()
            if wrong:
                raise wrong[0]

    def wait_whole(self):
        """Seconds until every running member serves, with no repair under way."""
        def whole(member):
            status = (member.learner or self.read(member, last=3)) and member.status()
            return status and not status.get("errors")
        begun = time.monotonic()
        for member in self.running():
            self.until(f"{member.name} to serve", lambda m=member: whole(m))
        return time.monotonic() - begun

    def check_equal(self):
        """The running voters have one hash for the history up to the present revision."""
        voters = [m for m in self.running() if not m.learner]
        revision = self.until("a read", lambda: self.read(voters[0], last=3))["header"]["revision"]

        def hash_of(member):
            return self.until("a hash", lambda: member.ask(
                "maintenance/hashkv", {"revision": revision}, DEADLINE_S)).get("hash")
        if len({hash_of(m) for m in voters}) != 1:
            raise WrongAnswer(f"the members differ at revision {revision}")

    def check(self):
        """The running members are equal and hold every acknowledged write."""
        for member in self.running():
            if not member.learner:
                self.until("a read", lambda m=member: self.read(m, timeout=DEADLINE_S))
        self.check_equal()
