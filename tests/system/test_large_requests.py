"""Small requests with large effects: their replies and events arrive whole and in order."""
import re
import unittest

import grpc
from harness import Server
from test_auth import KV, LEASE, WATCH, op, put, span
from test_services_cluster import Stream
from wire import field, fields

from fixtures import wait_for

KEYS = 25_600
ID, CREATED, CANCELED, FRAGMENT, EVENTS = 2, 3, 4, 7, 11  # of a WatchResponse
ALL = span("k", "l")


def key(i):
    return b"k%06d" % i


def revision(reply):
    return fields(reply[1][0])[3][0]


def keys_of(kvs):
    return [fields(kv)[1][0] for kv in kvs]


class Case(unittest.TestCase):
    def setUp(self):
        self.server = Server(["--io-loops=1"]).start()
        self.addCleanup(self.server.close)
        self.channel = grpc.insecure_channel(f"127.0.0.1:{self.server.port}",
                                             options=[("grpc.max_receive_message_length", -1)])
        self.addCleanup(self.channel.close)

    def call(self, path, message=b""):
        return fields(self.channel.unary_unary(path)(message, timeout=60))

    def load(self, n, value=b"v", lease=0, batch=128):
        for first in range(0, n, batch):
            puts = (op(2, put(key(i), value, lease)) for i in range(first, first + batch))
            reply = self.call(KV + "Txn", b"".join(field(2, each) for each in puts))
        return revision(reply)

    def watching(self, *requests):
        stream = Stream(self.channel, WATCH)
        self.addCleanup(stream.call.cancel)
        for request in requests:
            stream.send(field(1, request))
            self.assertIn(CREATED, stream.get())
        return stream

    def revision_of(self, stream):
        """The watch and the events of the next response, with its fragments joined."""
        parts = [stream.get()]
        while FRAGMENT in parts[-1]:
            parts.append(stream.get())
        self.assertEqual(len({part[ID][0] for part in parts}), 1)
        return parts[0][ID][0], [fields(event) for part in parts for event in part[EVENTS]]


class Watches(Case):
    def assert_deletions(self, events, previous_value=None):
        self.assertEqual(keys_of(event[2][0] for event in events), [key(i) for i in range(KEYS)])
        self.assertEqual({fields(event[3][0])[5][0] if 3 in event else None for event in events},
                         {previous_value})

    def test_a_large_revision_arrives_whole_both_live_and_from_history(self):
        value = b"v" * 200
        start = self.load(KEYS, value) + 1
        requests = [ALL + field(7, 1), ALL + field(6, 1) + field(7, 2) + field(8, 1),
                    ALL + field(6, 1) + field(7, 3), span(key(7)) + field(7, 4),
                    ALL + field(5, b"\1") + field(7, 5)]
        live = self.watching(*requests)
        self.call(KV + "DeleteRange", ALL)
        self.call(KV + "Put", put("k-later"))
        for stream, watches in [(live, requests), *(
                (self.watching(each + field(3, start)), [each]) for each in requests[:3])]:
            got = {}
            while sum(map(len, got.values())) < (3 * KEYS + 5 if stream is live else KEYS + 1):
                watch, events = self.revision_of(stream)
                got.setdefault(watch, []).extend(events)
            self.assertEqual(len(got), len(watches))
            for watch in got.keys() & {1, 2, 3}:
                self.assert_deletions(got[watch][:KEYS], value if watch > 1 else None)
                self.assertEqual(keys_of(got[watch][KEYS][2]), [b"k-later"])

    def test_nothing_comes_between_fragments(self):
        self.load(KEYS, b"v" * 1000)
        stream = self.watching(ALL + field(6, 1) + field(7, 1) + field(8, 1))
        self.call(KV + "DeleteRange", ALL)
        stream.send(field(1, span("other") + field(7, 2)))
        stream.send(field(2, field(1, 1)))
        self.assert_deletions(self.revision_of(stream)[1], b"v" * 1000)
        self.assertIn(CREATED, stream.get())
        self.assertIn(CANCELED, stream.get())

    def test_a_stream_may_end_within_a_large_revision_and_with_many_watches(self):
        self.load(KEYS, b"v" * 1000)
        streams = [self.watching(ALL + field(6, 1) + field(8, fragment)) for fragment in (0, 1)]
        streams.append(self.watching())
        for i in range(12_000):
            streams[-1].send(field(1, span(key(i))))
        for _ in range(12_000):
            streams[-1].get()
        compact_to = revision(self.call(KV + "DeleteRange", ALL))
        for stream in streams:
            stream.call.cancel()
        none_left = "etcd_debugging_mvcc_watcher_total 0"
        wait_for(lambda: none_left in str(self.server.fetch("/metrics")),
                 "the end of all watches")
        # A pin that was left over would hold this back for 30 s.
        self.channel.unary_unary(KV + "Compact")(field(1, compact_to) + field(2, 1), timeout=25)


class NestedTxns(Case):
    """Workers decode and check these."""

    @staticmethod
    def nested(ops):
        while len(ops) > 40:
            ops = [op(4, b"".join(field(2, each) for each in ops[at:at + 40]))
                   for at in range(0, len(ops), 40)]
        return b"".join(field(2, each) for each in ops)

    def refusal(self, request):
        with self.assertRaises(grpc.RpcError) as caught:
            self.call(KV + "Txn", request)
        return caught.exception.details()

    def test_they_write_and_read(self):
        puts = [op(2, put(key(i), b"v")) for i in range(KEYS)]
        written = self.call(KV + "Txn", self.nested(puts))
        request = self.nested([op(1, field(1, key(i))) for i in range(KEYS)])
        for _ in range(8):
            self.channel.unary_unary(KV + "Txn").future(request).cancel()
        read = self.call(KV + "Txn", request)
        self.assertEqual((revision(written), revision(read)), (2, 2))
        self.assertEqual(re.findall(rb"k\d{6}", b"".join(read[3])), [key(i) for i in range(KEYS)])

    def test_they_are_refused_as_small_ones_are(self):
        deletions = [op(3, span(key(i), key(i + 1))) for i in range(0, KEYS, 2)]
        puts = [op(2, put(key(i), b"v")) for i in range(1, KEYS, 2)]
        request = self.nested(deletions + puts)
        self.assertIn("duplicate key", self.refusal(self.nested([*deletions, *puts, puts[0]])))
        self.assertIn("duplicate key",
                      self.refusal(self.nested([*deletions, *puts, op(2, put(key(0), b"v"))])))
        self.assertIn("invalid wire-format", self.refusal(request + b"\x12"))
        self.assertEqual(revision(self.call(KV + "Txn", request)), 2)


class Replies(Case):
    def test_a_txn_sees_its_own_changes_in_large_ranges(self):
        self.load(KEYS)
        inner = field(2, op(1, ALL)) + field(2, op(3, span(key(1), "l") + field(3, 1)))
        ops = [op(1, ALL), op(2, put(key(0), b"new", prev_kv=True)), op(4, inner), op(1, ALL)]
        responses = self.call(KV + "Txn", b"".join(field(2, each) for each in ops))[3]
        before, written, nested, after = (fields(next(iter(fields(r).values()))[0])
                                          for r in responses)
        within, deleted = (fields(next(iter(fields(r).values()))[0]) for r in nested[3])
        everything = [key(i) for i in range(KEYS)]
        self.assertEqual([keys_of(before[2]), keys_of(within[2])], [everything, everything])
        self.assertEqual([fields(r[2][0])[5][0] for r in (before, written, within, after)],
                         [b"v", b"v", b"new", b"new"])
        self.assertEqual((deleted[2], keys_of(deleted[3])), ([KEYS - 1], everything[1:]))
        self.assertEqual(after[4], [1])

    def test_a_write_whose_reply_is_too_large_says_that_it_was_applied(self):
        self.load(20, b"v" * 1_000_000, batch=1)
        ops = [op(2, put("mark")), *[op(1, ALL)] * 127]
        with self.assertRaises(grpc.RpcError) as raised:
            self.call(KV + "Txn", b"".join(field(2, each) for each in ops))
        self.assertEqual(raised.exception.code(), grpc.StatusCode.INTERNAL)
        self.assertIn("the request was applied", raised.exception.details())
        self.assertEqual(self.call(KV + "Range", span("mark"))[4], [1])

    def test_a_large_lease_lists_and_loses_all_its_keys(self):
        self.call(LEASE + "LeaseGrant", field(1, 600) + field(2, 7))
        self.load(KEYS, lease=7)
        listed = self.call(LEASE + "LeaseTimeToLive", field(1, 7) + field(2, 1))[5]
        self.assertEqual(sorted(listed), [key(i) for i in range(KEYS)])
        stream = self.watching(ALL + field(7, 1))
        self.call(LEASE + "LeaseRevoke", field(1, 7))
        events = self.revision_of(stream)[1]
        self.assertEqual(keys_of(event[2][0] for event in events), sorted(listed))


if __name__ == "__main__":
    unittest.main()
