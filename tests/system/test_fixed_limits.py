"""A limit that no retry can pass is named, and is not called `too many requests`."""
import unittest

import harness
from raw_http2 import Connection, message
from wire import field

ALARM, ACTIVATE, NOSPACE = "/etcdserverpb.Maintenance/Alarm", 1, 1
FAILED_PRECONDITION = 9


class FixedLimits(unittest.TestCase):
    def test_the_refusal_names_the_limit(self):
        """Alarms are the cheapest limit to reach. tests/engine has the others."""
        server = harness.Server(["--unsafe-no-fsync"]).start()
        self.addCleanup(server.close)
        client = self.enterContext(Connection(server.port))
        statuses = [client.call(ALARM, message(field(1, ACTIVATE) + field(2, member)
                                               + field(3, NOSPACE))).status()
                    for member in range(1, 1026)]
        self.assertEqual(set(statuses[:-1]), {(0, "")})
        self.assertEqual(statuses[-1], (
            FAILED_PRECONDITION,
            "etcdserver: the request exceeds a limit: there can be at most 1024 alarms"))


if __name__ == "__main__":
    unittest.main()
