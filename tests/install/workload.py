"""Clients that go on while the hosts of etcd_hosts.py change, and whose own files stay the same.

The watcher and the lock holder are etcd's own etcdctl. As a script, this file is the writer.
"""
import argparse
import base64
import contextlib
import itertools
import json
import pathlib
import shutil
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from fixtures import ROOT, Failure, Process  # noqa: E402
from fixtures.up import clean_environment  # noqa: E402

LOCK_TTL_S = 20
serial_numbers = itertools.count()


def pairs(rows):
    return [(base64.b64decode(row["key"]).decode(), row["mod_revision"]) for row in rows]


def require(condition, what):
    if not condition:
        raise Failure(what)


class Workload(contextlib.ExitStack):
    """A single member cannot serve throughout, so it gets only the writer."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.prefix = cluster, f"/app/{next(serial_numbers)}/"
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.watcher = self.holder = self.lock = None
        if len(cluster.hosts) > 1:
            self.watch_and_lock()
        self.writer = self.start("writer", sys.executable, __file__, f"{self.prefix}keys/")
        self.wait_next()

    def start(self, name, *command):
        process = Process(
            [*self.cluster.beside(), *command, *self.cluster.client(self.cluster.writer)],
            self.folder / name, env=clean_environment())
        self.callback(process.kill)
        return process

    def watch_and_lock(self):
        etcdctl = shutil.which("etcdctl", path=f"{ROOT}/build/release/oracle/wide:/usr/bin")
        if not etcdctl:
            raise unittest.SkipTest("needs etcdctl: run tools/setup demo")
        revision = self.cluster.ask("get", "health")["header"]["revision"]
        self.watcher = self.start("watcher", etcdctl, "watch", "--prefix", f"{self.prefix}keys/",
                                  f"--rev={revision}", "--write-out=json", "--dial-timeout=60s")
        self.holder = self.start("holder", etcdctl, "lock", f"{self.prefix}lock",
                                 f"--ttl={LOCK_TTL_S}", "--dial-timeout=60s")
        self.holder.wait_said(f"{self.prefix}lock/")
        self.lock = self.read("lock/")

    def read(self, part, hosts=None):
        answer = self.cluster.ask("get", "--prefix", self.prefix + part, hosts=hosts)
        return sorted(pairs(answer.get("kvs", [])), key=lambda pair: pair[1])

    def writes(self):
        """(key, revision, time) of each acknowledged write."""
        return [json.loads(line) for line in self.writer.log().split("\n")[:-1]
                if line.startswith('["')]

    def events(self):
        return pairs(event["kv"] for line in self.watcher.log().split("\n")[:-1]
                     if line.startswith('{"Header"') for event in json.loads(line)["Events"] or [])

    def wait_next(self):
        """Waits for a write that began after this call."""
        n = len(self.writes())
        self.writer.wait_until(lambda: len(self.writes()) > n + 1, "a write")

    def longest_pause_s(self):
        return max(after[2] - before[2] for before, after in itertools.pairwise(self.writes()))

    def check(self, hosts=None):
        """Each member has each acknowledged write, the watcher has seen each stored write once
        and in order, and the lock is still held. Returns the number of acknowledged writes."""
        self.wait_next()
        acknowledged = {(key, revision) for key, revision, _ in self.writes()}
        for host in hosts or self.cluster.hosts:
            stored = self.read("keys/", [host])
            lost = acknowledged - set(stored)
            require(not lost, f"{host.name} has lost {sorted(lost)}")
        if self.watcher:
            self.watcher.wait_until(lambda: any(
                revision >= stored[-1][1] for _, revision in self.events()), "the last event")
            seen = self.events()[:len(stored)]
            require(seen == stored, f"the watcher saw {seen}, but the store has {stored}")
            self.holder.check_alive()
            require(self.read("lock/", hosts) == self.lock, "the lock's lease has ended")
        return len(acknowledged)


def write():
    """Puts each key once, at one member after the other, and prints the acknowledged ones."""
    import grpc
    from etcd3 import etcdrpc

    parser = argparse.ArgumentParser()
    for name in "prefix", "--endpoints", "--cacert", "--cert", "--key", "--user":
        parser.add_argument(name)
    flags = parser.parse_args()
    options = [("grpc.max_reconnect_backoff_ms", 1000), ("grpc.enable_http_proxy", 0)]

    def connect(url):
        if not flags.cacert:
            return grpc.insecure_channel(url.partition("//")[2], options)
        files = (pathlib.Path(path).read_bytes() for path in (flags.cacert, flags.key, flags.cert))
        return grpc.secure_channel(url.partition("//")[2], grpc.ssl_channel_credentials(*files),
                                   options)

    # Between calls, gRPC needs several seconds to notice that a member is back.
    token, waits = [], "," not in flags.endpoints
    for number, channel in enumerate(itertools.cycle(map(connect, flags.endpoints.split(",")))):
        key = f"{flags.prefix}{number}"
        try:
            if flags.user and not token:
                name, password = flags.user.split(":", 1)
                token = [("token", etcdrpc.AuthStub(channel).Authenticate(
                    etcdrpc.AuthenticateRequest(name=name, password=password), 10,
                    wait_for_ready=waits).token)]
            answer = etcdrpc.KVStub(channel).Put(
                etcdrpc.PutRequest(key=key.encode(), value=key.encode()), 2, metadata=token,
                wait_for_ready=waits)
            print(json.dumps([key, answer.header.revision, time.monotonic()]), flush=True)
        except grpc.RpcError as error:
            print(key, error.code(), error.details(), flush=True)
            token = []
        time.sleep(0.05)


if __name__ == "__main__":
    write()
