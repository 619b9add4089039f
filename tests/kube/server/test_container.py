"""`pintle-kube server` in a small memory limit."""
import concurrent.futures
import contextlib
import http.client
import os
import socket
import subprocess
import unittest

from rigs.harness import PINTLE_KUBE, Client, Plane, free_port
from fixtures.cgroup import memory_limit

MAPS = "/api/v1/namespaces/default/configmaps"
TEXT = os.urandom(450_000).hex()
CROWD = 100


class Memory(unittest.TestCase):
    def setUp(self):
        if "san.so" in subprocess.check_output(["ldd", PINTLE_KUBE], text=True):
            self.skipTest("the server has a sanitizer of its own")
        prefix = self.enterContext(memory_limit(128))
        plane = self.enterContext(Plane(members=0, serve=False))
        self.api = Client(free_port())
        self.server = plane.run(
            prefix + plane.apiserver_command(self.api.port, ["--api-only=false"]))
        self.server.wait_until(self.api.is_ready)

    def create(self, number):
        body = {"metadata": {"name": f"m{number}"}, "data": {"a": TEXT}}
        with contextlib.closing(self.api.send("POST", MAPS, body)) as connection:
            response = connection.getresponse()
            response.read()
            return response.status

    def test_large_writes_all_succeed(self):
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            self.assertEqual(set(pool.map(self.create, range(130))), {201})
        self.server.stop()

    def test_a_crowd_of_large_writes_is_survived(self):
        with concurrent.futures.ThreadPoolExecutor(CROWD) as pool:
            for number in range(CROWD):
                pool.submit(self.create, number)  # some lose their connections
        self.server.wait_until(self.api.is_ready)
        self.assertEqual(self.create(CROWD), 201)
        self.server.stop()

    def test_lists_that_nobody_reads_are_survived(self):
        for number in range(10):
            self.assertEqual(self.create(number), 201)
        with contextlib.ExitStack() as stack:
            for _ in range(CROWD):
                plain = socket.socket()
                plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
                plain.connect(("127.0.0.1", self.api.port))
                connection = http.client.HTTPConnection("api")
                connection.sock = stack.enter_context(self.api.context.wrap_socket(plain))
                connection.request("GET", MAPS, None, {"Authorization": f"Bearer {self.api.token}"})
                with contextlib.suppress(OSError, http.client.HTTPException):
                    stack.enter_context(connection.getresponse())
            self.server.wait_until(self.api.is_ready)
        self.assertIn({"a": TEXT}, [item["data"] for item in self.api.ok("GET", MAPS)["items"]])
        self.server.stop()


if __name__ == "__main__":
    unittest.main()
