"""Name servers that stay silent delay neither logins nor a shutdown. Runs in its own namespaces."""
import os
import socket
import ssl
import sys
import time
import unittest

from rig import TESTS, Cluster, until

sys.path.insert(0, os.path.join(TESTS, "system"))
import name_server  # noqa: E402
from certs import Authority  # noqa: E402

POINTER = 12  # the DNS type of a reverse lookup
CALLERS = 8  # twice libuv's workers


def configure(text):
    assert name_server.MARK in os.environ, "only the test's own resolv.conf may be written"
    with open("/etc/resolv.conf", "w") as settings:
        settings.write("nameserver 127.0.0.1\n" + text)


class Names(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if name_server.MARK not in os.environ:
            raise unittest.SkipTest("run this file as a program")
        cls.names = name_server.Names()

    def test_members_find_each_other_by_name_and_outlast_the_name_server(self):
        configure("search other.test cluster.test\noptions timeout:1 attempts:1\n")
        self.names.silent = False
        with Cluster(3) as cluster:
            for m in cluster.members:
                m.peer_host = m.name
                self.names.hosts[m.name + ".cluster.test"] = "127.0.0.1"
            cluster.introduce()
            cluster.start()
            self.names.silent = True
            late = cluster.members[0]
            late.stop()
            asked = len(self.names.asked)
            late.start()
            cluster.put(cluster.members[1], "key")
            until("an unanswered question", lambda: len(self.names.asked) > asked)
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
            until("the lookups", lambda: [k for _, k in self.names.asked].count(POINTER) >= CALLERS)
            until("the learner's lookup", lambda: ("gone.test", name_server.A) in self.names.asked)

            began = time.monotonic()
            self.assertIn("token", member.call("auth/authenticate", name="root", password="secret"))
            member.stop()
            print(f"login and shutdown took {time.monotonic() - began:.2f} s")
            self.assertIn("closed etcd server", member.log())


if __name__ == "__main__":
    name_server.inside(__file__)
    unittest.main()
