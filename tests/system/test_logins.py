"""Bursts of logins: they wait for a worker, in turns, and only while somebody wants the answer."""
import os
import signal
import struct
import unittest

from harness import Server
from raw_http2 import RST_STREAM, Connection, frame
from test_auth import AUTH, FAILED, Client
from test_http2_sessions import CANCEL, UNAVAILABLE, call
from wire import field

LOGIN, STATUS = AUTH + "Authenticate", "/etcdserverpb.Maintenance/Status"
RIGHT = field(1, "root") + field(2, "secret")
INVALID_ARGUMENT = 3
TOO_MANY = (2, "etcdserver: too many requests")
N_CORES = len(os.sched_getaffinity(0))
BURST = min(1000 * N_CORES, 10000)  # at cost 10, a core needs a minute for 1,000


class Logins(unittest.TestCase):
    def start(self, cost):
        self.server = Server(["--bcrypt-cost", str(cost)]).start()
        self.addCleanup(self.server.close)
        self.client = Client(self.server.endpoint)
        self.addCleanup(self.client.channel.close)
        self.client.auth("UserAdd", "root", "secret")
        self.client.auth("UserGrantRole", "root", "root")
        self.client.auth("AuthEnable")

    def connect(self):
        return self.enterContext(Connection(self.server.port, timeout=120))

    def send(self, c, n, path=LOGIN, body=RIGHT):
        """Returns the streams, once the member has read them all."""
        streams = range(c.next_stream, c.next_stream + 2 * n, 2)
        c.next_stream = streams.stop
        c.send(b"".join(call(stream, path, body) for stream in streams))
        c.call(STATUS)
        return streams

    def burst(self, n, path=LOGIN):
        c = self.connect()
        return c, self.send(c, n, path)

    def answered(self, c, streams):
        """The statuses that the member has sent so far."""
        c.call(STATUS)
        return [c.response(stream).status() for stream in streams if c.response(stream).ended]

    def test_a_fleet_gets_its_tokens(self):
        self.start(cost=4)
        c, streams = self.burst(300)
        self.assertEqual({c.wait(stream).status()[0] for stream in streams}, {0})

    def test_many_passwords_are_set_at_once(self):
        self.start(cost=4)
        self.client.auth("AuthDisable", token=self.client.login("root", "secret"))
        c, streams = self.burst(300, AUTH + "UserChangePassword")
        self.assertEqual({c.wait(stream).status()[0] for stream in streams}, {0})

    def test_a_login_overtakes_the_flood_of_another_connection(self):
        self.start(cost=10)
        flood, streams = self.burst(BURST)
        self.client.login("root", "secret")
        self.assertLess(len(self.answered(flood, streams)), BURST // 2)

    def fill_share(self, c):
        """Large calls, of which about 1,800 fit. Returns their streams, and the number refused."""
        streams = self.send(c, 3000, body=RIGHT + field(15, "x" * 16000))
        return streams, self.answered(c, streams).count(TOO_MANY)

    def test_a_flood_that_fills_its_share_of_memory_leaves_room_for_others(self):
        self.start(cost=12)
        self.assertGreater(self.fill_share(self.connect())[1], 0)
        self.client.login("root", "secret")

    def test_logins_that_are_given_up_leave_the_line(self):
        self.start(cost=12)
        c = self.connect()
        streams, _ = self.fill_share(c)
        c.send(b"".join(frame(RST_STREAM, 0, s, struct.pack(">I", CANCEL)) for s in streams))
        self.assertLess(self.fill_share(c)[1], 2000)

    def test_a_waiting_login_survives_changes_of_roles_but_not_of_its_password(self):
        self.start(cost=10)
        token = self.client.login("root", "secret")
        c, streams = self.burst(10 * N_CORES)
        self.client.auth("RoleAdd", "other", token=token)
        self.assertEqual({c.wait(stream).status()[0] for stream in streams}, {0})
        c, streams = self.burst(30 * N_CORES)
        self.client.auth("UserChangePassword", "root", "another", token=token)
        self.assertEqual(c.wait(streams[-1]).status(), (INVALID_ARGUMENT, FAILED[1]))

    def test_a_stop_sends_waiting_logins_elsewhere(self):
        self.start(cost=10)
        c, streams = self.burst(BURST)
        self.server.process.send_signal(signal.SIGTERM)
        self.assertEqual(c.wait(streams[-1]).status(), (UNAVAILABLE, "etcdserver: server stopped"))
        c.drain()
        self.assertEqual(self.server.stop(), -signal.SIGTERM)


if __name__ == "__main__":
    unittest.main(verbosity=2)
