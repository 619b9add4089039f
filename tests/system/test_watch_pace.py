"""A connection with many busy watches, at a member and behind the gRPC proxy."""
import unittest

from raw_http2 import Connection, message
from test_grpc_proxy_large import ALL, PUT, Large, Watcher
from wire import field, fields

WATCHES, PUTS = 200, 100
PROGRESS, NO_ID = b"\x1a\0", [-1]


class BusyConnection(Large):
    def check(self, port):
        watcher = Watcher(port, is_slow=False)
        self.addCleanup(watcher.connection.close)
        for _ in range(WATCHES):
            watcher.create(ALL)
        with Connection(self.server.port) as writer:
            for _ in range(PUTS):
                stream = writer.open(PUT)
                writer.data(stream, message(field(1, "k/a")))
                writer.until(lambda: writer.response(stream).ended)
        watcher.send(field(2, field(1, 7)))  # cancels a watch that probably has events held
        watcher.send(PROGRESS)
        watcher.until(lambda: any(answer.get(2) == NO_ID for answer in watcher.told[-WATCHES:]))

        reached, cancelled = dict.fromkeys(range(WATCHES), 1), set()
        for answer in watcher.told[WATCHES:]:
            watch_id, revision = answer.get(2, [0])[0], fields(answer[1][0])[3][0]
            if answer.get(2) == NO_ID:
                self.assertEqual({reached[i] for i in reached.keys() - cancelled}, {revision})
                break
            self.assertNotIn(watch_id, cancelled)
            if 4 in answer:
                cancelled.add(watch_id)
            for event in answer.get(11, []):
                reached[watch_id] += 1
                self.assertEqual(fields(fields(event)[2][0])[3][0], reached[watch_id])
                self.assertLessEqual(reached[watch_id], revision)
        self.assertEqual(cancelled, {7})

    def test_no_notice_passes_an_event_at_a_member(self):
        self.start()
        self.check(self.server.port)

    def test_no_notice_passes_an_event_at_the_proxy(self):
        self.start()
        self.check(self.front.port)


if __name__ == "__main__":
    unittest.main()
