"""Many clients of one large object share its bytes, whichever way they read it."""
import gzip
import http.client
import json
import os
import socket
import struct
import unittest
from contextlib import ExitStack, closing

from rigs.harness import PATIENCE_S, Plane
from api.test_read import PROTOBUF

MAPS = "/api/v1/namespaces/default/configmaps"
ONE = f"{MAPS}?fieldSelector=metadata.name%3Drules"
TEXT = os.urandom(500_000).hex()
CROWD = 60
GZIP = {"Accept-Encoding": "gzip"}


class LargeObjects(unittest.TestCase):
    def setUp(self):
        """Memory that an earlier test has freed would hide growth."""
        self.plane = self.enterContext(Plane(members=0))
        self.api = self.plane.api
        self.api.ok("POST", MAPS, {"metadata": {"name": "rules"}, "data": {"rules": TEXT}})

    def assert_little_growth(self, before_mb):
        """A copy for each client would need twice the limit. A sanitizer's own use hides that."""
        with open(f"/proc/{self.plane.server.popen.pid}/maps", encoding="utf-8") as maps:
            if "san.so" not in maps.read():
                self.assertLess(self.plane.server.memory_mb("VmRSS") - before_mb, CROWD / 2)

    def narrow_connection(self, stack):
        """The kernel takes little of what the server sends on it, until the client reads."""
        plain = socket.socket()
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        plain.settimeout(PATIENCE_S)
        plain.connect(("127.0.0.1", self.api.port))
        return stack.enter_context(self.api.context.wrap_socket(plain))

    def crowd(self, stack, path, headers=None):
        """Responses of which only the head has been read."""
        responses = []
        for _ in range(CROWD):
            connection = http.client.HTTPConnection("api")
            connection.sock = self.narrow_connection(stack)
            connection.request("GET", path, None,
                               {"Authorization": f"Bearer {self.api.token}", **(headers or {})})
            responses.append(stack.enter_context(closing(connection.getresponse())))
        return responses

    def test_watchers_share_the_initial_event_and_a_change(self):
        before = self.plane.server.memory_mb("VmRSS")
        with ExitStack() as stack:
            watches = self.crowd(stack, f"{ONE}&watch=1")
            self.assert_little_growth(before)
            first = watches[0].readline()
            self.assertEqual(json.loads(first)["object"]["data"]["rules"], TEXT)
            self.assertTrue(all(watch.readline() == first for watch in watches[1:]))
            changed = self.api.ok("PATCH", f"{MAPS}/rules", {"data": {"version": "2"}})
            second = watches[0].readline()
            self.assertEqual(json.loads(second), {"type": "MODIFIED", "object": changed})
            for watch in watches[1:]:
                watch.peek(1)
            self.assert_little_growth(before)
            self.assertTrue(all(watch.readline() == second for watch in watches[1:]))

    def test_gets_and_lists_share_the_object(self):
        for path, headers in [(f"{MAPS}/rules", PROTOBUF), (ONE, None)]:
            before = self.plane.server.memory_mb("VmRSS")
            with self.subTest(path), ExitStack() as stack:
                responses = self.crowd(stack, path, headers)
                self.assert_little_growth(before)
                for response in responses[::20]:
                    self.assertIn(TEXT.encode(), response.read())

    def test_compressed_lists_of_the_object_have_their_own_versions(self):
        for name in ("a", "b"):
            made = self.api.ok("POST", MAPS, {"metadata": {"name": name}})
            with self.api.open("GET", ONE, None, GZIP) as response:
                listed = json.loads(gzip.decompress(response.read()))
            self.assertGreaterEqual(int(listed["metadata"]["resourceVersion"]),
                                    int(made["metadata"]["resourceVersion"]))
            self.assertEqual([item["data"]["rules"] for item in listed["items"]], [TEXT])
        with self.api.open("GET", f"{MAPS}/rules", None, GZIP) as response:
            self.assertEqual(json.loads(gzip.decompress(response.read()))["data"]["rules"], TEXT)

    def test_websockets_share_an_event(self):
        before = self.plane.server.memory_mb("VmRSS")
        with ExitStack() as stack:
            answers = []
            for _ in range(CROWD):
                tls = self.narrow_connection(stack)
                tls.sendall(
                    f"GET {ONE}&watch=1 HTTP/1.1\r\nHost: api\r\nConnection: Upgrade\r\n"
                    f"Authorization: Bearer {self.api.token}\r\nUpgrade: websocket\r\n"
                    "Sec-WebSocket-Version: 13\r\n"
                    f"Sec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
                answer = stack.enter_context(tls.makefile("rb"))
                self.assertIn(b" 101 ", answer.readline())
                http.client.parse_headers(answer)
                answers.append((answer, *struct.unpack(">2sQ", answer.read(10))))
            self.assert_little_growth(before)
            for answer, head, length in answers[::20]:
                self.assertEqual(head, b"\x81\x7f")
                self.assertEqual(json.loads(answer.read(length))["object"]["data"]["rules"], TEXT)


if __name__ == "__main__":
    unittest.main()
