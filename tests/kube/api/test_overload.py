"""Work slots and seats in a real server. A stopped store makes the queues stand still."""
import contextlib
import csv
import gzip
import json
import os
import signal
import unittest

from rigs.harness import Client, Plane, wait_for

MAPS = "/api/v1/namespaces/default/configmaps"
FLOWS = "/apis/flowcontrol.apiserver.k8s.io/v1"
GZIP = {"Accept-Encoding": "gzip"}
N_MAPS, SLOTS = 24, 4


def counts(api, level):
    """The level's waiting and executing requests."""
    text = api.ok("GET", "/debug/api_priority_and_fairness/dump_priority_levels").decode()
    rows = csv.DictReader(text.splitlines(), skipinitialspace=True)
    row, = (row for row in rows if row["PriorityLevelName"] == level)
    return int(row["WaitingRequests"]), int(row["ExecutingRequests"])


class Overload(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(
            Plane(["--authorization-mode=AlwaysAllow", "--api-loops=1"]))
        cls.api = cls.plane.api
        cls.alice = Client(cls.api.port, "alice-token")
        for i in range(N_MAPS):
            cls.api.ok("POST", MAPS, {"metadata": {"name": f"c{i}"},
                                      "data": {"text": os.urandom(2000).hex() * 100}})

    @contextlib.contextmanager
    def stopped_store(self):
        store = self.plane.members[0].popen
        store.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            store.send_signal(signal.SIGCONT)

    def send(self, client, path, headers=None):
        return self.enterContext(contextlib.closing(client.send("GET", path, None, headers)))

    def test_a_crowd_waits_without_seats_and_is_refused_before_the_head(self):
        self.alice.ok("GET", MAPS)  # the server learns the size
        with self.stopped_store():
            crowd = [self.send(self.alice, MAPS, GZIP) for _ in range(SLOTS + 3)]
            wait_for(lambda: counts(self.api, "global-default") == (3, SLOTS))
            with self.alice.open("GET", f"{MAPS}?timeout=200ms") as refusal:
                self.assertEqual(refusal.status, 429)
                self.assertGreater(int(refusal.headers["Retry-After"]), 0)
            crowd.pop().close()
        for connection in crowd:
            listed = json.loads(gzip.decompress(connection.getresponse().read()))
            self.assertEqual(len(listed["items"]), N_MAPS)
        wait_for(lambda: counts(self.api, "global-default") == (0, 0))

    def test_the_reply_to_a_write_needs_no_slot(self):
        page = f"{MAPS}?limit=2"  # in the same lane as the reply
        self.alice.ok("GET", page)
        spec = {"nonResourceAttributes": {"verb": "get", "path": "/" + os.urandom(200000).hex()}}
        with self.stopped_store():
            for _ in range(SLOTS + 1):
                self.send(self.alice, page)
            wait_for(lambda: counts(self.api, "global-default") == (1, SLOTS))
            with self.api.open("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
                               {"spec": spec}, GZIP) as reply:
                self.assertEqual(json.loads(gzip.decompress(reply.read()))["spec"], spec)
        wait_for(lambda: counts(self.api, "global-default") == (0, 0))

    def test_stalled_lists_and_watches_hold_no_slot(self):
        for path in [MAPS, f"{MAPS}?watch=1"] * (SLOTS + 1):
            self.assertEqual(self.enterContext(self.api.open("GET", path)).status, 200)
        self.assertEqual(len(self.api.ok("GET", MAPS)["items"]), N_MAPS)

    def test_a_large_object_is_compressed_in_pieces(self):
        with self.api.open("GET", f"{MAPS}/c0", None, GZIP) as reply:
            self.assertEqual(json.loads(gzip.decompress(reply.read())),
                             self.api.ok("GET", f"{MAPS}/c0"))

    def test_all_loops_share_the_seats_of_a_level(self):
        _, api = self.plane.start_apiserver(
            ["--authorization-mode=AlwaysAllow", "--api-loops=4", "--max-requests-inflight=1",
             "--max-mutating-requests-inflight=1"])
        api.ok("POST", f"{FLOWS}/prioritylevelconfigurations", {
            "metadata": {"name": "narrow"},
            "spec": {"type": "Limited", "limited": {
                "borrowingLimitPercent": 0, "limitResponse": {"type": "Queue", "queuing": {
                    "queues": 1, "handSize": 1, "queueLengthLimit": 7}}}}})
        anything = {key: ["*"] for key in ("verbs", "apiGroups", "resources", "namespaces")}
        api.ok("POST", f"{FLOWS}/flowschemas", {
            "metadata": {"name": "bob"},
            "spec": {"priorityLevelConfiguration": {"name": "narrow"}, "rules": [{
                "subjects": [{"kind": "User", "user": {"name": "bob"}}],
                "resourceRules": [anything]}]}})
        bob = Client(api.port, "bob-token")
        for _ in range(8):  # every loop has the schema before the store stops
            bob.ok("GET", f"{MAPS}/c0")
        with self.stopped_store():
            calls = [self.send(bob, f"{MAPS}/c0") for _ in range(8)]
            wait_for(lambda: counts(api, "narrow") == (7, 1))
            self.assertEqual(bob.call("GET", f"{MAPS}/c0")[0], 429)
            page = "/debug/api_priority_and_fairness/dump_"
            self.assertIn(b"\nnarrow, 0, 7, 1, 1, ", api.ok("GET", f"{page}queues"))
            self.assertEqual(api.ok("GET", f"{page}requests?includeRequestDetails=1").count(
                f"bob, get, {MAPS}/c0".encode()), 8)
        self.assertEqual([call.getresponse().status for call in calls], [200] * 8)
        wait_for(lambda: counts(api, "narrow") == (0, 0))
        self.assertIn(b'_executing_requests{flow_schema="bob",priority_level="narrow"} 0\n',
                      api.ok("GET", "/metrics"))


if __name__ == "__main__":
    unittest.main()
