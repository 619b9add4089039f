"""Names are searched as Go does, and silent name servers delay nothing. Runs in namespaces."""
import os
import socket
import ssl
import struct
import subprocess
import sys
import time
import unittest

from rig import BINARY_DIR, PATIENCE_SECONDS, TESTS, Cluster, wait_for

sys.path.insert(0, os.path.join(TESTS, "system"))
import name_server  # noqa: E402
from certs import Authority  # noqa: E402

POINTER = 12  # the DNS type of a reverse lookup
AAAA = 28
SERVER_FAILURE = 2
CTL = os.path.join(BINARY_DIR, "bin", "pintlectl")
CALLERS = 8  # twice libuv's workers


def write_system_file(path, text):
    assert name_server.MARK in os.environ, "only the test's own files may be written"
    with open(path, "w") as settings:
        settings.write(text)


def configure(text):
    write_system_file("/etc/resolv.conf", "nameserver 127.0.0.1\n" + text)


class NameServer(name_server.Names):
    """It fails for names in broken.test. The name six.test has only an IPv6 address, and the name
    half.test fails only for those."""

    def answer(self, query, short):
        reply = super().answer(query, short)
        end = query.index(0, 12) + 1
        name, kind = query[12:end], struct.unpack_from(">H", query, end)[0]
        question = query[12:end + 4]
        if name.endswith(name_server.labels("broken.test")) or (
                (name, kind) == (name_server.labels("half.test"), AAAA)):
            return query[:2] + struct.pack(">5H", 0x8180 | SERVER_FAILURE, 1, 0, 0, 0) + question
        if name == name_server.labels("six.test"):
            record = struct.pack(">3HIH", 0xC00C, AAAA, 1, 60, 16) + bytes(15) + b"\1"
            records = [record] * (kind == AAAA)
            head = query[:2] + struct.pack(">5H", 0x8180, 1, len(records), 0, 0)
            return head + question + b"".join(records)
        return reply


class Names(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if name_server.MARK not in os.environ:
            raise unittest.SkipTest("run this file as a program")
        cls.names = NameServer()

    def setUp(self):
        self.names.silent = False
        self.names.hosts.clear()
        self.names.asked.clear()
        write_system_file("/etc/hosts", "127.0.0.1 localhost\n")

    def serving_member(self):
        cluster = self.enterContext(Cluster(1))
        member = cluster.members[0]
        member.flags.append("--listen-client-urls="
                            f"http://127.0.0.1:{member.port},http://[::1]:{member.port}")
        cluster.start()
        return member

    def questions_of_client(self, *flags, **variables):
        """The names that a successful pintlectl asks for, in their order."""
        self.names.asked.clear()
        command = [CTL, *flags, "--dial-timeout=30s", "--command-timeout=30s", "get", "k"]
        done = subprocess.run(command, env={**os.environ, **variables}, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        return list(dict.fromkeys(name for name, _ in self.names.asked))

    def test_a_client_walks_the_search_list(self):
        port = self.serving_member().port
        self.names.hosts.update(dict.fromkeys(["db", "db.b.test", "half.test"], "127.0.0.1"))
        write_system_file("/etc/hosts", "127.0.0.1 listed.test # comment\r\n")
        for settings, host, asked in (
                ("domain b.test", "db", ["db.b.test"]),
                ("search a.test .", "db", ["db.a.test", "db"]),
                ("search a.test. .\noptions ndots:5", "db.b.test",
                 ["db.b.test.a.test", "db.b.test"]),
                ("search b.test", "db.", ["db"]),
                ("search broken.test b.test", "db", ["db.broken.test", "db.b.test"]),
                ("# x\r\nsearch a.test b.test\r\noptions use-vc\r\n", "db",
                 ["db.a.test", "db.b.test"]),
                ("search a.test test", "six", ["six.a.test", "six.test"]),
                ("search test", "half", ["half.test"]),
                ("search a.test", "Listed.test.", []),
                ("search a.test", "localhost", [])):
            with self.subTest(settings=settings, host=host):
                configure(settings)
                self.assertEqual(self.questions_of_client(f"--endpoints={host}:{port}"), asked)
        asked = self.questions_of_client(f"--endpoints=db:{port}", LOCALDOMAIN="b.test")
        self.assertEqual(asked, ["db.b.test"])

    def test_services_are_searched_like_hosts(self):
        port = self.serving_member().port
        self.names.services["_etcd-client._tcp.store.b.test"] = [(0, 0, port, "db.b.test")]
        self.names.hosts["db.b.test"] = "127.0.0.1"
        configure("search broken.test . b.test.\noptions ndots:5\n")
        asked = self.questions_of_client("--discovery-srv=store", "--insecure-discovery")
        self.assertEqual([name for name in asked if name.startswith("_etcd-client._")],
                         ["_etcd-client._tcp.store.broken.test", "_etcd-client._tcp.store.b.test"])

    def test_running_members_follow_a_change_of_the_search_list(self):
        configure("search .\n")
        with Cluster(2) as cluster:
            for m in cluster.members:
                m.peer_url = f"http://{m.name}:{m.peer_port}"
                self.names.hosts[m.name] = "127.0.0.1"
            cluster.introduce()
            cluster.start()
            configure("search later.test\n")
            cluster.members[0].insist("cluster/member/add", peerURLs=["http://new:2380"],
                                      isLearner=True)
            wait_for(lambda: ("new.later.test", name_server.A) in self.names.asked,
                     "the new domain", PATIENCE_SECONDS)

    def test_members_find_each_other_by_name_and_outlast_the_name_server(self):
        configure("search other.test cluster.test\noptions timeout:1 attempts:1\n")
        with Cluster(3) as cluster:
            for m in cluster.members:
                m.peer_url = f"http://{m.name}:{m.peer_port}"
                self.names.hosts[m.name + ".cluster.test"] = "127.0.0.1"
            cluster.introduce()
            cluster.start()
            self.names.silent = True
            late = cluster.members[0]
            late.stop()
            asked = len(self.names.asked)
            late.start()
            cluster.put(cluster.members[1], "key")
            wait_for(lambda: len(self.names.asked) > asked, "an unanswered question",
                     PATIENCE_SECONDS)
            self.names.silent = False
            cluster.verify()

    def test_logins_and_shutdown_do_not_wait_for_lookups(self):
        configure("options timeout:30 attempts:5\n")  # longer than this test's patience
        self.names.silent = True
        with Cluster(1) as cluster:
            member = cluster.members[0]
            authority = Authority(cluster.root, "ca")
            cert, key = authority.make("peer", sans="DNS:peer.cluster.test")
            member.flags += [f"--listen-peer-urls=https://127.0.0.1:{member.peer_port}",
                             f"--peer-cert-file={cert}", f"--peer-key-file={key}",
                             f"--peer-trusted-ca-file={authority.cert}", "--peer-client-cert-auth"]
            cluster.start()
            member.call("cluster/member/add", peerURLs=["http://gone.test:2380"], isLearner=True)
            member.call("auth/user/add", name="root", password="secret")
            member.call("auth/user/grant", user="root", role="root")
            member.call("auth/enable")

            context = ssl.create_default_context(cafile=authority.cert)
            context.load_cert_chain(cert, key)
            for _ in range(CALLERS):
                plain = socket.create_connection(("127.0.0.1", member.peer_port),
                                                 source_address=("127.0.0.9", 0))
                self.enterContext(context.wrap_socket(plain, server_hostname="peer.cluster.test"))
            wait_for(lambda: [k for _, k in self.names.asked].count(POINTER) >= CALLERS,
                     "the lookups", PATIENCE_SECONDS)
            wait_for(lambda: ("gone.test", name_server.A) in self.names.asked,
                     "the learner's lookup", PATIENCE_SECONDS)

            began = time.monotonic()
            self.assertIn("token", member.call("auth/authenticate", name="root", password="secret"))
            member.stop()
            print(f"login and shutdown took {time.monotonic() - began:.2f} s")
            self.assertIn("closed etcd server", member.log())


if __name__ == "__main__":
    name_server.inside(__file__)
    unittest.main()
