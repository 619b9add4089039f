"""Large replies, large revisions and slow clients behind the gRPC proxy."""
import struct
import subprocess
import unittest

from harness import PINTLE, wait_for
from fixtures.cgroup import memory_limit
from raw_http2 import WINDOW_UPDATE, Connection, frame, message
from test_grpc_proxy import Case, Proxy, watches
from wire import field, fields, messages

VALUE = bytes(range(250)) * 4000
ALL = field(1, "k/") + field(2, "k0")
RANGE, PUT, DELETE, TXN = (f"/etcdserverpb.KV/{name}"
                           for name in ("Range", "Put", "DeleteRange", "Txn"))
WITH_PREVIOUS, NO_PUT, NO_DELETE = field(6, 1), field(5, 0), field(5, 1)
EXHAUSTED, INTERNAL = 8, 13
SHARING = "etcd_grpc_proxy_watchers_coalescing_total"
LIMIT_MIB = 64


class Watcher:
    """A Watch stream on a connection of its own. A slow one takes 64 KiB, until `hurry`."""

    def __init__(self, port, is_slow):
        window = 65535 if is_slow else 1 << 30
        self.connection = Connection(port, settings=struct.pack(">HI", 4, window), timeout=60)
        self.stream = self.connection.open("/etcdserverpb.Watch/Watch")
        self.response = self.connection.response(self.stream)
        self.told = []

    def send(self, request):
        self.connection.data(self.stream, message(request), end=False)

    def create(self, request):
        n = len(self.told)
        self.send(field(1, request))
        self.until(lambda: any(3 in answer for answer in self.told[n:]))
        return self

    def hurry(self, window=1 << 30):
        self.connection.send(frame(WINDOW_UPDATE, 0, self.stream, struct.pack(">I", window)))
        return self

    def until(self, condition):
        while not condition():
            assert not self.response.ended and self.connection.read_frame(), "the stream has ended"
            for whole in messages(self.response.data):
                self.told.append(fields(whole))
                del self.response.data[:5 + len(whole)]

    def seen(self, watch_id=0):
        """For each event: its revision, whether it deletes, and its previous value or None."""
        events = [fields(event) for answer in self.told if answer.get(2, [0]) == [watch_id]
                  for event in answer.get(11, [])]
        return [(fields(e[2][0])[3][0], 1 in e, fields(e[3][0])[5][0] if 3 in e else None)
                for e in events]

    def events(self, count, watch_id=0):
        def enough():
            return count <= sum(len(answer.get(11, [])) for answer in self.told
                                if answer.get(2, [0]) == [watch_id])
        self.until(enough)
        return self.seen(watch_id)

    def revisions(self, count, watch_id=0):
        return [event[0] for event in self.events(count, watch_id)]


class Large(Case):
    def start(self, *flags, limit_mib=None):
        self.server = self.serve()
        prefix = self.enterContext(memory_limit(limit_mib)) if limit_mib else ()
        self.front = Proxy([self.server.endpoint], *flags, prefix=prefix)
        self.addCleanup(self.front.close)
        self.client = self.enterContext(Connection(self.front.port, timeout=60))

    def call(self, path, request):
        response = self.client.call(path, message(request))
        self.assertEqual(response.status(), (0, ""))
        return fields(messages(response.data)[0])

    def write(self, path, request):
        return fields(self.call(path, request)[1][0])[3][0]

    def put(self, key, value=b"v"):
        return self.write(PUT, field(1, key) + field(2, value))

    def load(self, megabytes):
        return [self.put(f"k/{i:03}", VALUE) for i in range(megabytes)]

    def watcher(self, request=ALL, is_slow=False):
        watcher = Watcher(self.front.port, is_slow)
        self.addCleanup(watcher.connection.close)
        return watcher.create(request)

    def assert_values(self, request, count):
        values = [fields(kv)[5][0] for kv in self.call(RANGE, request)[2]]
        self.assertTrue(values == [VALUE] * count, [len(value) for value in values])

    def assert_deletion(self, events, revision, count):
        self.assertTrue(events == [(revision, True, VALUE)] * count, [e[:2] for e in events])


class SlowWatchers(Large):
    def check_falling_behind(self, *flags):
        self.start(*flags)
        fast, slow = self.watcher(), self.watcher(is_slow=True)
        written = self.load(12) + [self.put("k/small") for _ in range(3)]
        self.assertEqual(fast.revisions(15), written)
        self.assertEqual(self.front.metric(SHARING), 0)
        self.assertEqual(slow.hurry().revisions(15), written)
        written.append(self.put("k/live"))
        self.assertEqual(slow.revisions(16), written)
        wait_for(lambda: self.front.metric(SHARING) == 1, "the watchers to share a watch again")
        wait_for(lambda: watches(self.server) == 1, "the member to have a single watch")
        written.append(self.put("k/shared"))
        self.assertEqual((slow.revisions(17), fast.revisions(17)), (written, written))

    def test_one_falls_behind_alone_and_shares_again(self):
        self.check_falling_behind()

    def test_the_same_in_a_namespace(self):
        self.check_falling_behind("--namespace", "space/")

    def test_each_watch_of_a_stream_keeps_its_id_and_its_wishes(self):
        self.start()
        slow = self.watcher(ALL + NO_DELETE, is_slow=True)
        slow.create(ALL + NO_PUT + WITH_PREVIOUS).create(ALL)
        puts = self.load(10)
        deleted = self.write(DELETE, ALL)
        last = self.put("k/last")
        self.assertEqual(slow.hurry().revisions(11, 0), puts + [last])
        self.assert_deletion(slow.events(10, 1), deleted, 10)
        self.assertEqual(slow.events(21, 2), [(r, r == deleted, None)
                                              for r in puts + [deleted] * 10 + [last]])

    def test_progress_follows_the_events_that_were_held_back(self):
        self.start()
        slow = self.watcher(is_slow=True)
        written = self.load(12)

        def answered():
            slow.send(field(3, b""))
            self.put("k/more")
            slow.until(lambda n=len(slow.told): len(slow.told) > n)
            return [i for i, answer in enumerate(slow.told) if answer.get(2) == [-1]]
        slow.send(field(3, b""))
        slow.hurry().revisions(12)
        at = wait_for(answered, "an answer to a progress request")[0]
        del slow.told[at + 1:]
        reached = fields(slow.told[at][1][0])[3][0]
        self.assertEqual(slow.revisions(12), list(range(written[0], reached + 1)))

    def test_one_that_is_behind_a_compaction_is_told(self):
        self.start()
        slow = self.watcher(is_slow=True)
        written = self.load(12)
        self.call("/etcdserverpb.KV/Compact", field(1, self.put("other")))
        slow.hurry().until(lambda: 4 in slow.told[-1])
        got = [event[0] for event in slow.seen()]
        self.assertEqual(got, written[:len(got)])
        self.assertEqual(slow.told[-1][5], [written[-1] + 1])

    def test_one_that_is_behind_outlives_a_restart_of_the_member(self):
        self.start()
        slow = self.watcher(is_slow=True)
        written = self.load(12)
        self.server.kill()
        self.server.start()
        self.assertEqual(slow.hurry().revisions(12), written)

    def test_a_large_revision_and_the_next_one_pass(self):
        self.start()
        self.load(12)
        deleted, last = self.write(DELETE, ALL), self.put("k/last")
        events = self.watcher(ALL + field(3, deleted) + WITH_PREVIOUS).events(13)
        self.assert_deletion(events[:12], deleted, 12)
        self.assertEqual(events[12:], [(last, False, None)])


class Replies(Large):
    def test_a_write_with_a_reply_over_the_flag_says_that_it_was_applied(self):
        self.start("--max-recv-bytes", "2000")
        for value in bytes(3000), VALUE:
            self.put("k/", value)
            self.assertEqual(self.client.call(RANGE, message(ALL)).status()[0], EXHAUSTED)
            counting = ALL + field(7, 1) + field(9, 1)
            self.assertEqual(self.call(RANGE, counting)[4], [1])
            code, text = self.client.call(DELETE, message(ALL + field(3, 1))).status()
            self.assertEqual(code, INTERNAL)
            self.assertIn("the request was applied", text)
            self.assertNotIn(4, self.call(RANGE, counting))

    def test_a_relayed_read_replaces_what_was_cached(self):
        self.start()
        serializable = ALL + field(7, 1)
        self.assertNotIn(2, self.call(RANGE, serializable))
        with Connection(self.server.port) as direct:
            for key in "k/1", "k/2":
                direct.call(PUT, message(field(1, key) + field(2, VALUE)))
        for request in ALL, serializable, serializable:
            self.assert_values(request, 2)

    def test_a_write_drops_a_cached_read_at_a_negative_revision(self):
        self.start()
        for value in b"old", b"new":
            self.put("k/", value)
            kv, = self.call(RANGE, ALL + field(4, -1) + field(7, 1))[2]
            self.assertEqual(fields(kv)[5], [value])


class BeyondTheMemoryLimit(Large):
    def setUp(self):
        if "san.so" in subprocess.check_output(["ldd", PINTLE], text=True):
            self.skipTest("the server has a sanitizer of its own")

    def test_a_range_a_transaction_and_its_revision_pass(self):
        self.start(limit_mib=LIMIT_MIB)
        n = LIMIT_MIB + 6
        self.load(n)
        live, bare = self.watcher(ALL + WITH_PREVIOUS), self.watcher()
        self.assert_values(ALL, n)
        reply = self.call(TXN, field(2, field(3, ALL + field(3, 1))))
        self.assertEqual(len(fields(fields(reply[3][0])[3][0])[3]), n)
        deleted, last = fields(reply[1][0])[3][0], self.put("k/last")
        self.assert_deletion(live.events(n + 1)[:-1], deleted, n)
        for watcher in live, bare:
            self.assertEqual(watcher.revisions(n + 1), [deleted] * n + [last])

    def test_many_paused_watchers_do_not_block_other_clients(self):
        """The proxy's limit makes them fall behind early. They read on until each has a stream to
        the member, which has no limit and queues 1 MiB for each."""
        self.start(limit_mib=512)
        paused = [self.watcher(is_slow=True) for _ in range(80)]
        written = [self.put("k/", VALUE[:50_000]) for _ in range(100)]
        for watcher in paused:
            watcher.hurry(1 << 20).connection.until(lambda: len(watcher.response.data) > 1 << 20)
        written += [self.put("k/", VALUE[:50_000]) for _ in range(20)]
        self.assertEqual(watches(self.server), len(paused))
        self.assertEqual(paused[0].hurry().revisions(len(written)), written)

    def relaying(self):
        """A watcher that has the start of a revision which the proxy cannot hold."""
        self.start(limit_mib=LIMIT_MIB)
        self.load(12)
        slow = self.watcher(ALL + WITH_PREVIOUS, is_slow=True)
        deleted = self.write(DELETE, ALL)
        slow.until(lambda: len(slow.response.data) > 1000)
        return slow, deleted

    def test_a_watch_that_is_cancelled_within_a_revision_gets_all_of_it(self):
        slow, deleted = self.relaying()
        slow.send(field(2, b""))
        slow.hurry().until(lambda: 4 in slow.told[-1])
        self.assert_deletion(slow.seen(), deleted, 12)
        slow.create(ALL)
        last = self.put("k/last")
        self.assertEqual(slow.revisions(1, 1), [last])

    def test_the_stream_breaks_if_the_member_dies_within_a_revision(self):
        slow, _ = self.relaying()
        self.server.kill()
        self.assertEqual(slow.connection.wait(slow.stream).reset, 7)  # Unavailable, to clients

    def ask_for_all(self, **options):
        """Returns a new connection, and the stream of its read."""
        connection = self.enterContext(Connection(self.front.port, timeout=60, **options))
        stream = connection.open(RANGE)
        connection.data(stream, message(ALL))
        return connection, stream

    def test_a_read_in_a_namespace_does_not_wait_for_a_crowd_that_reads_nothing(self):
        """The budget has room for one reply at a time, and a stalled one keeps it for a second."""
        def is_waiting(connection):
            """It is open, and has got no more than the first frames of the connection."""
            try:
                while part := connection.socket.recv(1 << 16):
                    connection.buffer += part
            except BlockingIOError:
                return len(connection.buffer) < 1000
            except ConnectionError:
                pass
            return False

        self.start("--namespace", "space/", limit_mib=LIMIT_MIB)
        self.load(13)
        crowd = [self.ask_for_all(settings=b"", window=0)[0] for _ in range(300)]
        for connection in crowd:
            connection.socket.setblocking(False)
        wait_for(lambda: sum(map(is_waiting, crowd)) <= len(crowd) - 3, "the third turn")
        for _ in range(4):
            self.assert_values(ALL + field(3, 4), 4)
        self.assertGreater(sum(map(is_waiting, crowd)), len(crowd) / 2)

    def test_reads_in_a_namespace_that_have_waited_for_room_get_their_replies(self):
        self.start("--namespace", "space/", limit_mib=LIMIT_MIB)
        self.load(13)
        holder, stream = self.ask_for_all(settings=b"", window=0)
        holder.until(lambda: holder.response(stream).data)
        streams = [self.client.open(RANGE) for _ in range(5)]
        for stream in streams:
            self.client.data(stream, message(ALL))
        for response in map(self.client.wait, streams):
            self.assertEqual(response.status(), (0, ""))
            self.assertEqual([fields(kv)[1][0] for kv in fields(messages(response.data)[0])[2]],
                             [b"k/%03d" % i for i in range(13)])

    def test_a_namespace_reports_what_it_cannot_hold(self):
        self.start("--namespace", "space/", limit_mib=LIMIT_MIB)
        self.load(20)
        live, bare = self.watcher(ALL + WITH_PREVIOUS), self.watcher()
        self.assertEqual(len(self.call(RANGE, ALL + field(3, 12))[2]), 12)
        self.assertEqual(self.client.call(RANGE, message(ALL)).status()[0], EXHAUSTED)
        code, text = self.client.call(DELETE, message(ALL + field(3, 1))).status()
        self.assertEqual(code, INTERNAL)
        self.assertIn("the request was applied", text)
        live.until(lambda: 4 in live.told[-1])
        self.assertIn(b"too large", live.told[-1][6][0])
        self.assertEqual(len(bare.events(20)), 20)


if __name__ == "__main__":
    unittest.main()
