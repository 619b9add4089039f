"""Leases that are gone, expired or slow to check do not hold up the others of their stream.

Each test starts an entry that takes minutes to apply, and kills the members long before its end.
"""
import json
import re
import unittest

from harness import wait_for
from fixtures import Cluster
from test_auth import FAST_HASH, KEEP_ALIVE, KV, LEASE, MAINTENANCE, Client, op, put
from test_grpc_proxy import Proxy
from test_services_cluster import Stream
from websocket_client import WebSocket
from wire import field

ID, TTL = 2, 3  # of a LeaseKeepAliveResponse
LONG_S = 200
LARGE, LIVE, SHORT, GONE = 1, range(10, 50), range(100, 140), range(1000, 3000)
KEYS = 5120  # more than a brief check of rights gets through


class Case(unittest.TestCase):
    token = None

    def setUp(self):
        cluster = self.enterContext(Cluster())
        for member in cluster.found(2):
            member.flags = ["--max-txn-ops=1000", *FAST_HASH]
        cluster.start()
        self.leader, self.follower = wait_for(lambda: self.by_role(cluster.members))
        self.client = self.connect(self.leader.endpoint)
        for lease in LARGE, *LIVE:
            self.client.call(LEASE + "LeaseGrant", field(1, LONG_S) + field(2, lease))
        for first in range(0, KEYS, 512):
            puts = (op(2, put(b"a%05d" % i, lease=LARGE)) for i in range(first, first + 512))
            self.client.call(KV + "Txn", b"".join(field(2, each) for each in puts))

    @staticmethod
    def metric(member, name):
        return float(re.search(rf"^{name} (\S+)$", member.fetch("/metrics"), re.M)[1])

    def by_role(self, members):
        leads = [self.metric(member, "etcd_server_is_leader") for member in members]
        return sum(leads) == 1 and (members if leads[0] else members[::-1])

    def connect(self, endpoint):
        client = Client(endpoint)
        self.addCleanup(client.channel.close)
        return client

    def metadata(self):
        return self.token and [("token", self.token)]

    def begin_long_entry(self):
        def committed():
            return self.client.call(MAINTENANCE + "Status", token=self.token)[5][0]

        has_value = field(1, 1) + field(2, 3) + field(3, "a") + field(7, "u") + field(64, "b")
        compares = field(2, op(4, field(1, has_value) * 250))
        request = compares * 250 + field(2, op(2, put("after")))
        before = committed()
        self.entry = self.client.channel.unary_unary(KV + "Txn").future(
            request, metadata=self.metadata())
        wait_for(lambda: committed() > before)

    def stream(self, endpoint):
        stream = Stream(self.connect(endpoint).channel, KEEP_ALIVE, self.metadata())
        self.addCleanup(stream.call.cancel)
        return stream

    def assert_renews_behind(self, stream, slow):
        for lease in *slow, *LIVE:
            stream.send(field(1, lease))
        renewed = []
        while len(renewed) < len(LIVE):
            answer = stream.get()
            self.assertIsInstance(answer, dict)
            if answer[ID][0] in LIVE:
                renewed.append((answer[ID][0], answer.get(TTL)))
        self.assertEqual(sorted(renewed), [(lease, [LONG_S]) for lease in LIVE])
        self.assertFalse(self.entry.done() and self.entry.exception() is None)


class Streams(Case):
    def test_live_leases_pass_those_that_are_gone(self):
        proxy = Proxy([self.follower.endpoint])
        self.addCleanup(proxy.close)
        self.begin_long_entry()
        for name, server in ("leader", self.leader), ("follower", self.follower), ("proxy", proxy):
            with self.subTest(name):
                stream = self.stream(server.endpoint)
                self.assert_renews_behind(stream, GONE)
                self.assert_renews_behind(stream, [GONE[0]] * 100)
        with self.subTest("gateway"):
            socket = WebSocket(self.follower.port, "/v3/lease/keepalive")
            self.addCleanup(socket.close)
            for lease in GONE[0], LIVE[0]:
                socket.send(json.dumps({"ID": lease}))
            wait_for(lambda: json.loads(socket.message())["result"]["ID"] == str(LIVE[0]))

    def test_live_leases_pass_expired_ones_and_keep_their_stream(self):
        for lease in SHORT:
            self.client.call(LEASE + "LeaseGrant", field(1, 3) + field(2, lease))
        self.begin_long_entry()
        expired = "etcd_debugging_server_lease_expired_total"
        wait_for(lambda: self.metric(self.leader, expired) >= len(SHORT))
        streams = [self.stream(member.endpoint) for member in (self.leader, self.follower)]
        for stream in streams:
            self.assert_renews_behind(stream, [*SHORT, GONE[0]])
        # A stream with nothing else on it still times out, and shows that the time has passed.
        lone = self.stream(self.follower.endpoint)
        lone.send(field(1, GONE[0]))
        self.assertEqual(lone.get().code().name, "UNAVAILABLE")
        for stream in streams:
            self.assert_renews_behind(stream, [])

    def test_live_leases_pass_one_that_is_slow_to_check(self):
        tokens = self.client.people()
        self.token = tokens["root"]
        self.begin_long_entry()
        self.token = tokens["al"]
        # The follower would wait for the entry if it did not know the token yet.
        follower = self.connect(self.follower.endpoint)
        serializable = field(1, "a") + field(7, 1)
        wait_for(lambda: not follower.outcome(KV + "Range", serializable, self.token))
        for member in self.leader, self.follower:
            self.assert_renews_behind(self.stream(member.endpoint), [LARGE] * 100 + [GONE[0]])


if __name__ == "__main__":
    unittest.main()
