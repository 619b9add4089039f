"""The compression of a watch with initial events. kube-apiserver passes these too."""
import gzip
import json
import unittest
import zlib

from rigs.harness import Plane

MAPS = "/api/v1/namespaces/default/configmaps"
LISTING = "?watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan" \
          "&allowWatchBookmarks=true"
GZIP = {"Accept-Encoding": "gzip"}
TABLE = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
SIZES = [10, 30_000, 30_000, 30_000, 300_000, 10]  # around the batches, and one that is shared


class Events:
    """The events of a compressed body, each as soon as its bytes have come."""

    def __init__(self, response):
        self.response, self.wire_bytes, self.text = response, 0, b""
        self.inflater = zlib.decompressobj(zlib.MAX_WBITS + 16)

    def next(self):
        while b"\n" not in self.text:
            piece = self.response.read1()
            assert piece, "the watch has ended"
            self.wire_bytes += len(piece)
            while piece:
                if self.inflater.eof:  # upstream starts a new gzip member after each flush
                    self.inflater = zlib.decompressobj(zlib.MAX_WBITS + 16)
                self.text += self.inflater.decompress(piece)
                piece = self.inflater.unused_data
        line, self.text = self.text.split(b"\n", 1)
        return json.loads(line)

    def next_change(self):
        while (event := self.next())["type"] == "BOOKMARK":
            pass
        return event


class WatchList(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.api = cls.enterClassContext(Plane()).api
        cls.made = [cls.create(f"first-{number}", size, {"set": "first"})
                    for number, size in enumerate(SIZES)]

    @classmethod
    def create(cls, name, size, labels):
        return cls.api.ok("POST", MAPS, {"metadata": {"name": name, "labels": labels},
                                         "data": {"text": (name * size)[:size]}})

    def test_initial_events_are_compressed_and_later_ones_come_at_once(self):
        with self.api.open("GET", f"{MAPS}{LISTING}&labelSelector=set", headers=GZIP) as response:
            self.assertEqual(response.headers["Content-Encoding"], "gzip")
            events = Events(response)
            self.assertEqual([events.next()["object"] for _ in SIZES], self.made)
            self.assertEqual(events.next()["type"], "BOOKMARK")
            self.assertLess(events.wire_bytes, sum(SIZES) / 10)
            for number, size in enumerate([10, 200_000, 10]):
                made = self.create(f"later-{number}", size, {"set": "later"})
                self.assertEqual(events.next_change(), {"type": "ADDED", "object": made})

    def test_a_watch_that_ends_leaves_a_whole_gzip_file(self):
        path = f"{MAPS}{LISTING}&labelSelector=set%3Dfirst&timeoutSeconds=1"
        with self.api.open("GET", path, headers={**GZIP, **TABLE}) as response:
            events = [json.loads(line) for line in gzip.decompress(response.read()).splitlines()]
        tables = [event["object"] for event in events if event["type"] == "ADDED"]
        self.assertEqual([table["rows"][0]["cells"][0] for table in tables],
                         [made["metadata"]["name"] for made in self.made][:len(tables)])
        self.assertFalse(any(table["columnDefinitions"] for table in tables[1:]))

    def test_other_watches_are_not_compressed(self):
        version = self.made[0]["metadata"]["resourceVersion"]
        for query, headers in ((LISTING, {}), ("?watch=true", GZIP), (
                f"?watch=true&allowWatchBookmarks=true&resourceVersion={version}", GZIP)):
            with self.subTest(query), self.api.open("GET", MAPS + query, None, headers) as response:
                self.assertIsNone(response.headers["Content-Encoding"])
                self.assertEqual(json.loads(response.readline())["type"], "ADDED")


if __name__ == "__main__":
    unittest.main()
