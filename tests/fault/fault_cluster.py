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
import contextlib
import itertools
import json
import pathlib
import shutil
import sys
import threading
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS), str(TESTS / "system")]  # users also need its migration.py
import fixtures  # noqa: E402
from fixtures import PATIENCE_S, PINTLE, Refused, b64, free_port  # noqa: E402,F401

FAST = ("--heartbeat-interval", "30", "--election-timeout", "300")


class WrongAnswer(AssertionError):
    """A member answered without an acknowledged write, or with another value."""


class NotWhole(AssertionError):
    """A member ended, or the cluster did not reach a state in time."""


def value_of(key):
    """Only a value of over 256 bytes is compressed."""
    return b64(key * (40 if fixtures.COMPRESSES and key[-1] in "02468" else 8))


class Member(fixtures.Member):
    def __init__(self, cluster, name, program):
        super().__init__(cluster.root / name, name, program=program)
        self.cluster, self.learner = cluster, False
        self.wal_dir = self.data_dir / "member" / "wal"

    def start(self, *flags, state="new", environment=None):
        self.founders = self.cluster.founders()
        self.flags = ["--initial-cluster-state", state, *self.cluster.flags]
        self.launch(*flags, environment=environment)

    def ask(self, path, body, timeout=1.0):
        """The decoded answer to a call of /v3/PATH; None for an error or for silence."""
        with contextlib.suppress(Refused, ValueError):
            return json.loads(self.fetch(f"/v3/{path}", json.dumps(body), timeout=timeout))

    def status(self):
        return self.ask("maintenance/status", {})


class Cluster(fixtures.Cluster):
    def __init__(self, size=3, flags=FAST, program=PINTLE, deadline_s=PATIENCE_S):
        super().__init__()
        self.flags, self.deadline_s = flags, deadline_s
        self.found(size, lambda name: Member(self, name, program))
        self.acknowledged = []  # keys; each is written once
        self.numbers = itertools.count()

    def running(self):
        return [m for m in self.members if m.process is not None and not m.process.ended]

    def wait_until(self, condition, what):
        """wait_for, but it fails as soon as a member has ended, and shows the logs."""
        try:
            return fixtures.wait_while_alive(lambda: [m.process for m in self.running()],
                                             condition, what, self.deadline_s, pause_max_s=0.03)
        except fixtures.Failure as failure:
            logs = "".join(f"\n{m.name}:\n{m.said()[-2500:]}" for m in self.running())
            raise NotWhole(f"{failure}{logs}") from None

    def start(self):
        for member in self.members:
            member.start()
        self.wait_whole()

    def add(self, learner=False, program=PINTLE):
        """Add a member and start it."""
        member = self.announce(learner, program)
        member.start(state="existing")
        return member

    def announce(self, learner=False, program=PINTLE):
        """Add a member, which the caller starts."""
        member = Member(self, f"m{len(self.members)}", program)
        member.learner = learner
        request = {"peerURLs": [member.peer_url], "isLearner": learner}
        asked = self.leader()  # a sole voter loses its leadership by the addition

        def added():
            asked.ask("cluster/member/add", request)
            listed = (asked.ask("cluster/member/list", {}) or {}).get("members", [])
            return any(m["peerURLs"] == [member.peer_url] for m in listed)
        self.wait_until(added, "a new member")
        self.members.append(member)
        return member

    def remove(self, member):
        """Remove a member, and delete its data."""
        request = {"ID": self.wait_until(member.status, "a status")["header"]["member_id"]}
        asked = next(m for m in self.running() if m is not member)
        self.move_leader(asked)
        self.members.remove(member)  # it is expected to end
        try:
            self.wait_until(lambda: asked.ask("cluster/member/remove", request, PATIENCE_S),
                            "the removal")
        finally:
            member.kill()
        shutil.rmtree(member.data_dir)

    def leader(self):
        def leads(member):
            status = member.status()
            return status and status.get("leader") == status["header"]["member_id"]
        return self.wait_until(lambda: next(filter(leads, self.running()), None), "a leader")

    def move_leader(self, target):
        request = {"targetID": self.wait_until(target.status, "a status")["header"]["member_id"]}
        self.wait_until(lambda: self.leader().ask(
            "maintenance/transfer-leadership", request) is not None, "a new leader")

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
            self.wait_until(lambda: self.put(leader), "a write")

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
            self.wait_until(lambda m=member: whole(m), f"{member.name} to serve")
        return time.monotonic() - begun

    def check_equal(self):
        """The running voters have one hash for the history up to the present revision."""
        voters = [m for m in self.running() if not m.learner]
        answer = self.wait_until(lambda: self.read(voters[0], last=3), "a read")
        revision = answer["header"]["revision"]

        def hash_of(member):
            return self.wait_until(lambda: member.ask(
                "maintenance/hashkv", {"revision": revision}, PATIENCE_S), "a hash").get("hash")
        if len({hash_of(m) for m in voters}) != 1:
            raise WrongAnswer(f"the members differ at revision {revision}")

    def check(self):
        """The running members are equal and hold every acknowledged write."""
        for member in self.running():
            if not member.learner:
                self.wait_until(lambda m=member: self.read(m, timeout=PATIENCE_S), "a read")
        self.check_equal()
