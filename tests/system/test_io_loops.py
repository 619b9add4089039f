"""A member with several I/O loops, as on any host with more than two cores."""
import subprocess
import time
import unittest

from harness import PINTLE, ServerCase
from raw_http2 import Connection, message
from wire import field, fields

CREATE, PROGRESS = field(1, field(1, b"quiet")), b"\x1a\0"


def next_revision(connection, stream):
    """Of the next reply, which is shorter than 256 bytes."""
    data = connection.response(stream).data
    connection.until(lambda: len(data) > 4 and len(data) >= 5 + data[4])
    reply = bytes(data[5:5 + data[4]])
    del data[:5 + data[4]]
    return fields(fields(reply)[1][0])[3][0]


class BesideWrites(ServerCase):
    flags = ["--io-loops=4", "--unsafe-no-fsync"]

    def test_the_first_watch_of_a_loop_is_told_its_progress(self):
        """A loop without watchers hears of no changes, so it is behind."""
        load = self.enterContext(subprocess.Popen(
            [f"{PINTLE}-bench", "paced", "--rate=2000", "--seconds=600",
             f"--endpoint={self.server.endpoint}"], stderr=subprocess.DEVNULL))
        self.addCleanup(load.kill)
        for _ in range(40):
            time.sleep(0.02)  # the loops fall behind again
            with Connection(self.server.port) as connection:
                stream = connection.open("/etcdserverpb.Watch/Watch")
                connection.data(stream, message(CREATE) + message(PROGRESS), end=False)
                created, progress = (next_revision(connection, stream) for _ in range(2))
                self.assertGreaterEqual(progress, created)
        self.assertIsNone(load.poll())


if __name__ == "__main__":
    unittest.main()
