"""Client libraries with three TLS endpoints, of which one has restarted and cannot rejoin.

Each must fail no more calls with Pintle than with etcd. The clients are those of
bench/compare-faults, and etcd3 for Node.js. The first run fetches and builds them.
"""
import concurrent.futures
import pathlib
import socket
import sys
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests/fault"), str(ROOT / "bench")]
from fault_cluster import Cluster, free_port  # noqa: E402
from faults import callers, lab, toolchains  # noqa: E402
from fixtures import BINARY_DIR, PINTLE, make_certificate  # noqa: E402

BUILD = pathlib.Path(BINARY_DIR).resolve()
ETCD = str(BUILD / "oracle/etcd-go")
N_PUTS, DEADLINE_S = 30, 3
PAUSE_S = 0.8  # the puts outlast the 10 s for a handshake, and gRPC's 20 s for an attempt


def build_clients():
    go = str(lab.build_client(BUILD))
    commands = {name: toolchains.command_of(name, BUILD, go)
                for name in ("go-all", "c-core", "jetcd", "rust")}
    folder = BUILD / "tests/node-caller"
    toolchains.make("npm", "install", "--silent", "--ignore-scripts", f"--prefix={folder}",
                    "etcd3@1.1.2")
    return commands | {"node": [f"NODE_PATH={folder}/node_modules", "node",
                                str(toolchains.SOURCES / "etcd3.js")]}


def listens(port):
    with socket.socket() as attempt:
        return attempt.connect_ex(("127.0.0.1", port)) == 0


def errors_of(call):
    """The first success shows that the client has started, which takes Java some time."""
    lab.wait_for(lambda: not call("put", "k", DEADLINE_S), "a first put")
    errors = []
    for _ in range(N_PUTS):
        errors.append(call("put", "k", DEADLINE_S))
        time.sleep(PAUSE_S)
    return [error for error in errors if error]


class Libraries(unittest.TestCase):
    def stage(self, cluster):
        """Returns the CA's file and the endpoints. The first member's peers cannot reach it, nor
        it them, because it has restarted with a CA that has not signed their certificates."""
        ca = make_certificate(cluster.root / "ca", "/CN=ca")
        stem = make_certificate(cluster.root / "store", "/CN=store", ca,
                                ["subjectAltName=IP:127.0.0.1,DNS:localhost"])
        ports = {member: free_port() for member in cluster.members}

        def start(member, *flags):
            member.start(f"--listen-client-urls={member.url},https://127.0.0.1:{ports[member]}",
                         f"--cert-file={stem}.crt", f"--key-file={stem}.key", *flags)
        for member in cluster.members:
            member.peer_url = member.peer_url.replace("http:", "https:")
        for member in cluster.members:
            start(member, "--peer-auto-tls")
        cluster.wait_whole()
        sick = cluster.members[0]
        sick.kill()
        start(sick, f"--peer-cert-file={stem}.crt", f"--peer-key-file={stem}.key",
              f"--peer-trusted-ca-file={ca}.crt", "--peer-client-cert-auth")
        cluster.wait_until(lambda: listens(ports[sick]) and (
            sick.program != PINTLE or "serving only Status" in sick.said()), "the open port")
        cluster.wait_until(lambda: cluster.members[1].ask("kv/put", {"key": "aw=="}), "a leader")
        return f"{ca}.crt", [f"https://127.0.0.1:{port}" for port in ports.values()]

    def errors_with(self, program, commands):
        with Cluster(3, flags=(), program=program) as cluster:
            ca, endpoints = self.stage(cluster)
            clients = [callers.Program(["env", f"ETCDCTL_CACERT={ca}", *command], endpoints,
                                       cluster.root / f"{name}.log")
                       for name, command in commands.items()]
            try:
                with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
                    errors = dict(zip(commands, pool.map(errors_of, clients)))
            finally:
                for client in clients:
                    client.process.kill()
                    client.process.communicate()
            self.assertNotIn("ready to serve client requests", cluster.members[0].said())
            return errors

    def test_no_library_does_worse_than_with_etcd(self):
        commands = build_clients()
        ours, theirs = (self.errors_with(program, commands) for program in (PINTLE, ETCD))
        for name in commands:
            print(f"{name}: of {N_PUTS} puts, {len(ours[name])} failed with Pintle and "
                  f"{len(theirs[name])} with etcd", *set(ours[name]), *set(theirs[name]))
            with self.subTest(name):
                self.assertLessEqual(len(ours[name]), len(theirs[name]))


if __name__ == "__main__":
    unittest.main()
