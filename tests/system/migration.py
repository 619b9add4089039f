"""Members that run as etcd or as Pintle on one data directory, and clients that keep writing."""
import glob
import hashlib
import itertools
import json
import os
import random
import shutil
import subprocess
import tempfile
import threading
import unittest

import oracle_server
import harness
from fixtures import BINARY_DIR, COMPRESSES, PATIENCE_S, PINTLE, b64, wait_for
from test_snapshot import oracles

UTL = os.path.join(BINARY_DIR, "bin", "pintleutl")
ROOT = {"name": "root", "password": "secret"}
KILL_STRIDE = int(os.environ.get("PINTLE_KILL_STRIDE", "7"))  # 1: at every step


def find_etcds():
    """{version: program}: the oracles, and what tests/interop/build-etcds has built."""
    place = os.environ.get("PINTLE_ETCDS", os.path.join(BINARY_DIR, "..", "etcds"))
    built = {path.split("/")[-2]: path for path in glob.glob(place + "/*/etcd")}
    if not built:
        oracles()  # fetches the Debian package
    return dict(sorted({**oracle_server.programs(), **built}.items()))


ALL_ETCDS = find_etcds()
ETCDS = {version: path for version, path in ALL_ETCDS.items() if version >= "3.4"}
needs_etcd = unittest.skipUnless(ETCDS, "no etcd: its package cannot be downloaded")


def utl(*words):
    return subprocess.run([UTL, *words], capture_output=True, text=True, timeout=PATIENCE_S)


def contents(directory):
    """{relative path: size and hash of the first megabytes} of all files but the lock."""
    found = {}
    for path in glob.glob(directory + "/**", recursive=True):
        if os.path.isfile(path) and not path.endswith("/LOCK"):
            with open(path, "rb") as file:
                digest = hashlib.sha256(file.read(4 << 20)).hexdigest()
            found[os.path.relpath(path, directory)] = (os.path.getsize(path), digest)
    return found


def copy(source, target):
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


class Member(harness.Member):
    def __init__(self, home, name, flags):
        self.home, self.data = home, home + "/data"
        super().__init__(self.data, name, flags)
        self.log_path = home + ".log"
        self.place = ["--data-dir", self.data]
        self.has_auth = False

    def command(self):
        election_ms = 500 if "," in self.founders else 100
        return [*super().command(), *self.place, f"--heartbeat-interval={election_ms // 10}",
                f"--election-timeout={election_ms}"]

    def launch(self, program=PINTLE, *flags, **options):
        self.program = program
        return super().launch(*flags, **options)

    def start(self, program=PINTLE, *flags, **options):
        wait_for(self.launch(program, *flags, **options).serves, despite=OSError)
        return self

    def refusal(self, program=PINTLE):
        """The log of a start that must fail."""
        assert self.launch(program).wait_exit() > 0, self.said()
        return self.said()

    def serves(self):
        self.process.check_alive()
        self.headers = {}
        if self.has_auth:
            self.headers = {"Authorization": self.call("auth/authenticate", **ROOT)["token"]}
        return self.call("kv/range", key=b64("any"))

    def stop(self, kill=False):
        return self.kill() if kill else super().stop()

    def request(self, method, path):
        return json.loads(self.fetch(path, method=method))

    def put(self, key, value="v", **more):
        answer = self.call("kv/put", key=b64(key), value=b64(value), **more)
        return int(answer["header"]["revision"])

    def pairs(self):
        return self.call("kv/range", key="AA==", range_end="AA==").get("kvs", [])

    def hash_kv(self):
        user = ["--user", "{name}:{password}".format(**ROOT)] if self.has_auth else []
        out = subprocess.check_output(
            ["etcdctl", "--endpoints", self.url, "--dial-timeout=60s", "--command-timeout=60s",
             *user, "endpoint", "hashkv", "-w", "json"])
        answer = json.loads(out)[0]["HashKV"]
        return answer["hash"], answer["header"]["revision"], answer["compact_revision"]

    def state(self):
        """All that a client can see, in a form that is equal for every version."""
        members = self.call("cluster/member/list")
        return {
            "ids": [members["header"][name] for name in ("cluster_id", "member_id")],
            "members": sorted(members["members"], key=lambda member: member["ID"]),
            "pairs": hashlib.sha256(json.dumps(self.pairs(), sort_keys=True).encode()).hexdigest(),
            "leases": sorted(lease["ID"] for lease in self.call("lease/leases").get("leases", [])),
            "alarms": self.call("maintenance/alarm").get("alarms"),
            "users": self.call("auth/user/list").get("users"),
            "roles": self.call("auth/role/list").get("roles"),
            "hash": self.hash_kv(),
        }

    def enable_auth(self):
        self.call("auth/user/add", **ROOT)
        self.call("auth/role/add", name="root")
        self.call("auth/user/grant", user="root", role="root")
        self.call("auth/enable")
        self.has_auth = True
        self.serves()


class Load:
    """Writers that note every acknowledged put. Use it in a `with` statement."""

    def __init__(self, members):
        self.members = members
        self.acknowledged = {}
        self.numbers = itertools.count(1)

    def __enter__(self):
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run) for _ in range(4)]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def run(self):
        while not self.stopping.wait(0.01 * (len(self.members) - 1)):
            try:
                self.write(random.choice(self.members), next(self.numbers))
            except OSError:
                self.stopping.wait(0.01)

    def write(self, member, n):
        lease = member.call("lease/grant", TTL=3600)["ID"] if n % 10 == 0 else 0
        value = f"{n}." * (2000 if n % 31 == 0 else 200 if COMPRESSES and n % 2 else 5)
        self.acknowledged[b64(f"k{n}")] = (member.put(f"k{n}", value, lease=lease), b64(value))
        if n % 7 == 0:
            member.call("kv/deleterange", key=b64("churn0"), range_end=b64("churn3"))
        if n % 3 == 0:
            member.call("kv/txn", success=[{"request_put": {"key": b64(f"churn{i}")}}
                                           for i in range(8)])

    def wait(self, n):
        goal = len(self.acknowledged) + n
        wait_for(lambda: len(self.acknowledged) >= goal, despite=OSError)

    def lost(self, member):
        found = {kv["key"]: (int(kv["mod_revision"]), kv.get("value")) for kv in member.pairs()}
        return [key for key, written in self.acknowledged.items() if found.get(key) != written]


class Case(unittest.TestCase):
    maxDiff = None

    def member(self, *flags, name="m"):
        top = tempfile.mkdtemp(prefix="pintle-migrate-")
        self.addCleanup(shutil.rmtree, top)
        member = Member(top + "/home", name, flags)
        os.mkdir(member.home)
        self.addCleanup(member.stop, kill=True)
        return member

    def filled(self, program=PINTLE, *flags, wal_dir=None):
        """A stopped member with some keys, and those keys."""
        member = self.member(*flags)
        if wal_dir:
            member.place += ["--wal-dir", os.path.join(member.home, wal_dir)]
        member.start(program)
        for i in range(20):
            member.put(f"key{i}", f"value{i}." * (90 if COMPRESSES and i % 2 == 0 else 30))
        pairs = member.pairs()
        member.stop()
        return member, pairs

    def utl(self, *words, code=0, says=""):
        done = utl(*words)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertIn(says, done.stderr)
        self.assertNotIn("Sanitizer", done.stderr)
        return done.stdout

    def require_strace(self):
        if subprocess.run("strace true", shell=True, capture_output=True).returncode != 0:
            self.skipTest("strace does not work here")

    def each_kill(self, member, command, stride, fault="signal=KILL"):
        """Cuts the command short at one step after another, each time on the same files, and
        yields the step. At last the command succeeds. Every step ends with an fsync."""
        copy(member.home, member.home + ".before")
        for step in itertools.count(1, stride):
            copy(member.home + ".before", member.home)
            done = subprocess.run(
                ["strace", "-e", "fsync", "-e", f"inject=fsync:{fault}:when={step}", UTL, command,
                 *member.place], capture_output=True, text=True,
                env={**os.environ, "ASAN_OPTIONS": "detect_leaks=0"})
            if done.returncode == 0:
                self.assertGreater(step, 1)
                return
            self.assertRegex(done.stderr, "INJECTED|killed by SIGKILL")
            yield step
