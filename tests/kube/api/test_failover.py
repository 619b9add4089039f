"""One of three store members is killed under load: no write is lost, no event missed or repeated.

PINTLE_KILLS sets the number of kills in each test.
"""
import http.client
import itertools
import json
import os
import re
import threading
import unittest

from rigs.harness import Plane, wait_for
from rigs.hosts import start_three

KILLS = int(os.environ.get("PINTLE_KILLS", "1"))
MAPS = "/api/v1/namespaces/default/configmaps"
BROKEN = (OSError, http.client.HTTPException, ValueError)


def identity(item):
    return int(item["metadata"]["resourceVersion"]), item["metadata"]["name"]


class Load:
    """Two writers and a watcher for each client. They move on to the next client after an error."""

    def __init__(self, clients):
        self.clients, self.writing, self.watching = clients, True, True
        self.acknowledged, self.conflicts, self.reconnects = [], [], 0
        self.seen = [[] for _ in clients]
        self.start = clients[0].ok("GET", MAPS)["metadata"]["resourceVersion"]
        self.writers = [self.spawn(self.write, i) for i in range(2 * len(clients))]
        self.watchers = [self.spawn(self.watch, i) for i in range(len(clients))]

    @staticmethod
    def spawn(function, number):
        thread = threading.Thread(target=function, args=[number], daemon=True)
        thread.start()
        return thread

    def write(self, number):
        for serial in itertools.takewhile(lambda _: self.writing, itertools.count()):
            client = self.clients[(number + serial) % len(self.clients)]
            try:
                status, item = client.call(
                    "POST", MAPS, {"metadata": {"name": f"w{number}-{serial}"}})
            except BROKEN:
                continue
            if status == 201:
                self.acknowledged.append(identity(item))
            elif status == 409:  # each name is sent once, so the server repeated a write
                self.conflicts.append(item)

    def watch(self, number):
        seen = self.seen[number]
        for turn in itertools.takewhile(lambda _: self.watching, itertools.count(number)):
            path = f"{MAPS}?watch=1&resourceVersion={seen[-1][0] if seen else self.start}"
            try:
                with self.clients[turn % len(self.clients)].open("GET", path) as stream:
                    for event in map(json.loads, stream):
                        if event.get("type") == "ADDED":
                            seen.append(identity(event["object"]))
                            if seen[-1][1].startswith("last"):
                                return
            except BROKEN:
                pass
            self.reconnects += 1

    def await_writes(self):
        goal = len(self.acknowledged) + 40
        wait_for(lambda: len(self.acknowledged) >= goal, "further writes")

    def abort(self):
        self.writing = self.watching = False

    def finish(self):
        """Returns what the store holds up to a last write, once every watcher has seen that."""
        self.writing = False
        for writer in self.writers:
            writer.join()
        last = {"metadata": {"generateName": "last"}}
        wait_for(lambda: self.clients[0].call("POST", MAPS, last)[0] == 201, "the last write")
        wait_for(lambda: not any(w.is_alive() for w in self.watchers), "the last event")
        stored = sorted(map(identity, self.clients[0].ok("GET", MAPS)["items"]))
        return [item for item in stored if item <= self.seen[0][-1]]


class Failover(unittest.TestCase):
    def run_kills(self, clients, choose_victim):
        load = Load(clients)
        self.addCleanup(load.abort)
        for _ in range(KILLS):
            load.await_writes()
            victim = wait_for(choose_victim, "a member to kill")
            victim.kill()
            load.await_writes()
            victim.start()
            wait_for(lambda: all(client.is_ready() for client in clients), "/readyz")
        stored = load.finish()
        self.assertEqual(set(load.acknowledged) - set(stored), set())
        self.assertEqual(load.conflicts, [])
        for seen in load.seen:
            self.assertEqual(seen, stored)
        return load

    def test_the_member_behind_an_api_server_dies(self):
        def connected_member():
            urls = re.findall(r"connected to the store.*?(http://[\d.:]+)", plane.server.log())
            return plane.members[plane.endpoints.index(urls[-1])]

        with Plane(members=3) as plane:
            load = self.run_kills([plane.api] * 2, connected_member)
            self.assertEqual(load.reconnects, 0)

    def test_the_leading_host_dies(self):
        def leader():
            return next((host.process for host in hosts if host.leads_store()), None)

        with Plane(members=0, serve=False) as plane:
            hosts = start_three(plane)
            self.run_kills([host.api for host in hosts], leader)

    def test_a_host_without_a_majority_sends_its_clients_away(self):
        with Plane(members=0, serve=False) as plane:
            left, *others = start_three(plane)
            with left.api.open("GET", f"{MAPS}?watch=1") as stream:
                for host in others:
                    host.process.kill()
                self.assertNotIn(b"ADDED", stream.read())
            self.assertFalse(left.api.is_ready())
            others[0].start().await_ready()
            left.await_ready()


if __name__ == "__main__":
    unittest.main()
