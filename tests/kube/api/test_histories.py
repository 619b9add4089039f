"""Random clients use API servers, and each answer has to fit the history of all writes.

PINTLE_SECONDS is the length of each of the three runs, and PINTLE_CORES limits the processor time
of servers and clients together. The seed fixes each client's choices, but not their timing.
"""
import os
import unittest

from histories.judge import History
from histories.objects import Seen, State
from histories.query import Query
from histories.run import COMPACTION_S, Run
from rigs.converter import Converter
from rigs.harness import SEED, TOKENS, Client, Plane
from rigs.hosts import start_three

SECONDS = float(os.environ.get("PINTLE_SECONDS", "5"))
CORES = float(os.environ.get("PINTLE_CORES", "2"))
FLAGS = (f"--etcd-compaction-interval={COMPACTION_S}s",
         "--disable-admission-plugins=ServiceAccount")


class Servers(unittest.TestCase):
    def play(self, plane, apis, stoppable):
        run = Run(plane, apis, self.enterContext(Converter(plane)), stoppable, CORES)
        try:
            run.play(SECONDS)
        finally:
            counts = ", ".join(f"{count} {name}" for name, count in sorted(run.counts.items()))
            print(f"seed {SEED}: {counts}", flush=True)
        for name in "writes", "events", "list checks", "watch checks":
            self.assertGreater(run.counts[name], 0, name)

    def test_one_server_with_four_loops(self):
        plane = self.enterContext(Plane([*FLAGS, "--api-loops=4"], members=0))
        self.play(plane, [plane.api], [])

    def test_two_api_servers_on_one_store(self):
        plane = self.enterContext(Plane([*FLAGS, "--api-loops=2"]))
        server, api = plane.start_apiserver([*FLAGS, "--api-loops=2"])
        self.play(plane, [plane.api, api], [server, *plane.members])

    def test_three_servers_with_a_member_each(self):
        plane = self.enterContext(Plane(members=0, serve=False))
        hosts = start_three(
            plane, [*FLAGS, "--api-only", "--api-loops=2", f"--token-auth-file={TOKENS}"])
        self.play(plane, [Client(host.port) for host in hosts], [host.process for host in hosts])


class Judge(unittest.TestCase):
    def test_wrong_answers_are_refused(self):
        old, new = (State(Seen("a/x", revision, "uid", f"s{revision}", {}),
                          {"metadata.namespace": "a"}, False) for revision in (2, 3))
        history, query = History(1, []), Query("secrets")
        history.add(2, "a/x", old)
        history.add(3, "a/x", new)
        added, modified = ("ADDED", 2, old.seen), ("MODIFIED", 3, new.seen)
        history.check_watch(query, 1, [added, modified, ("BOOKMARK", 3, None)])
        for check, *arguments in (
                (history.check_writes, [old], [], set()),
                (history.check_writes, [old, new], ["a/x"], set()),
                (history.check_get, "a/x", 3, old.seen),
                (history.check_list, query, 3, [old.seen], True),
                (history.check_list, query, 3, [], True),
                (history.check_watch, query, 1, [modified]),
                (history.check_watch, query, 1, [added, added]),
                (history.check_watch, query, 1, [added, ("BOOKMARK", 3, None)])):
            self.assertRaises(AssertionError, check, *arguments)


if __name__ == "__main__":
    unittest.main()
