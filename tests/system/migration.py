"""Members that run as etcd or as Pintle on one data directory, and clients that keep writing."""
import base64
import glob
import hashlib
import http.client
import itertools
import json
import os
import random
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import unittest

import oracle_server
from harness import BINARY_DIR, PINTLE, free_port
from test_snapshot import oracles

UTL = os.path.join(BINARY_DIR, "bin", "pintleutl")
PATIENCE_S = 90
ROOT = {"name": "root", "password": "secret"}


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


def reserved_port():
    """A port that other tests do not take while its server is down."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port = free_port()
        holder.bind(("127.0.0.1", port))
        holder.detach()  # bound until this process ends
    return port


def b64(text):
    return base64.b64encode(text.encode()).decode()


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


def eventually(attempt):
    """The first true result. OSError counts as "not yet"."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            result = attempt()
            if result:
                return result
        except OSError as error:
            result = error
        assert time.monotonic() < deadline, f"gave up waiting: {result}"
        time.sleep(0.03)


class Member:
    def __init__(self, home, name, flags):
        self.name, self.flags = name, list(flags)
        self.home = home
        self.data = home + "/data"
        self.place = ["--data-dir", self.data]
        self.port = reserved_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.peer = f"http://127.0.0.1:{reserved_port()}"
        self.cluster = f"{name}={self.peer}"
        self.process = None
        self.has_auth = False
        self.headers = {}

    def identity(self):
        return ["--name", self.name, "--initial-cluster", self.cluster,
                "--initial-advertise-peer-urls", self.peer]

    def launch(self, program=PINTLE, *flags):
        election_ms = 500 if "," in self.cluster else 100
        with open(self.home + ".log", "wb") as log:
            self.process = subprocess.Popen(
                [program, *self.place, *self.identity(), "--listen-peer-urls", self.peer,
                 "--listen-client-urls", self.url, "--advertise-client-urls", self.url,
                 f"--heartbeat-interval={election_ms // 10}", f"--election-timeout={election_ms}",
                 *self.flags, *flags], stdout=log, stderr=log)
        return self

    def start(self, program=PINTLE, *flags):
        eventually(self.launch(program, *flags).serves)
        return self

    def refusal(self, program=PINTLE):
        """The log of a start that must fail."""
        assert self.launch(program).process.wait(PATIENCE_S) > 0, self.log()
        return self.log()

    def serves(self):
        assert self.process.poll() is None, self.log()[-3000:]
        self.headers = {}
        if self.has_auth:
            self.headers = {"Authorization": self.call("auth/authenticate", **ROOT)["token"]}
        return self.call("kv/range", key=b64("any"))

    def stop(self, kill=False):
        if self.process is not None:
            self.process.kill() if kill else self.process.terminate()
            self.process.wait(PATIENCE_S)

    def log(self):
        with open(self.home + ".log", errors="replace") as log:
            return log.read()

    def request(self, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=15)
        try:
            connection.request(method, path, body, self.headers)
            response = connection.getresponse()
            text = response.read()
        except http.client.HTTPException as error:
            raise OSError(error) from error
        finally:
            connection.close()
        if response.status >= 300:
            raise OSError(f"{path}: {text}")
        return json.loads(text)

    def call(self, path, **body):
        return self.request("POST", "/v3/" + path, json.dumps(body))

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
        value = f"{n}." * (2000 if n % 31 == 0 else 5)
        self.acknowledged[b64(f"k{n}")] = (member.put(f"k{n}", value, lease=lease), b64(value))
        if n % 7 == 0:
            member.call("kv/deleterange", key=b64("churn0"), range_end=b64("churn3"))
        if n % 3 == 0:
            member.call("kv/txn", success=[{"request_put": {"key": b64(f"churn{i}")}}
                                           for i in range(8)])

    def wait(self, n):
        goal = len(self.acknowledged) + n
        eventually(lambda: len(self.acknowledged) >= goal)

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
            member.put(f"key{i}", f"value{i}." * 30)
        pairs = member.pairs()
        member.stop()
        return member, pairs

    def utl(self, *words, code=0, says=""):
        done = utl(*words)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertIn(says, done.stderr)
        self.assertNotIn("Sanitizer", done.stderr)
        return done.stdout
