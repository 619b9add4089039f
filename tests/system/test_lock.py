"""The Lock and Election services: order, exclusion, what is left behind; the same against etcd, where there is one."""
import concurrent.futures
import signal
import threading
import unittest

import grpc

import oracle_server
from harness import LONG_GRACE, Server, ServerCase, etcdctl, wait_for
from wire import field, fields

LOCK, ELECTION = "/v3lockpb.Lock/", "/v3electionpb.Election/"
WAIT_S = 20
TRIES = 4


def plain(data):
    return data


class Client:
    """Calls by hand: messages are bytes."""

    def __init__(self, endpoint):
        self.channel = grpc.insecure_channel(endpoint.removeprefix("http://"), options=[("grpc.use_local_subchannel_pool", 1)])

    def start(self, path, request, timeout=WAIT_S):
        return self.channel.unary_unary(path, plain, plain).future(request, timeout=timeout)

    def call(self, path, request, timeout=WAIT_S):
        return fields(self.start(path, request, timeout).result())

    def stream(self, path, request):
        return self.channel.unary_stream(path, plain, plain)(request, timeout=WAIT_S)

    # The services, with fields by name.
    def grant(self, ttl=60):
        return self.call("/etcdserverpb.Lease/LeaseGrant", field(1, ttl))[2][0]

    def revoke(self, lease):
        self.call("/etcdserverpb.Lease/LeaseRevoke", field(1, lease))

    def put(self, key, value):
        return self.call("/etcdserverpb.KV/Put", field(1, key) + field(2, value))

    def delete(self, key):
        return self.call("/etcdserverpb.KV/DeleteRange", field(1, key))

    def kvs(self, prefix):
        """[fields of KeyValue], oldest first."""
        end = prefix[:-1] + bytes([prefix[-1] + 1])
        got = self.call("/etcdserverpb.KV/Range", field(1, prefix) + field(2, end) + field(5, 1) + field(6, 2))
        return [fields(kv) for kv in got.get(2, [])]

    def lock(self, name, lease=0, timeout=WAIT_S):
        return self.start(LOCK + "Lock", field(1, name) + (field(2, lease) if lease else b""), timeout)

    def unlock(self, key):
        return self.call(LOCK + "Unlock", field(1, key))

    def campaign(self, name, value, lease=0, timeout=WAIT_S):
        return self.start(ELECTION + "Campaign", field(1, name) + (field(2, lease) if lease else b"") + field(3, value), timeout)

    def proclaim(self, leader, value):
        return self.call(ELECTION + "Proclaim", field(1, leader) + field(2, value))

    def resign(self, leader):
        return self.call(ELECTION + "Resign", field(1, leader))

    def leader(self, name):
        return self.call(ELECTION + "Leader", field(1, name))

    def observe(self, name):
        return self.stream(ELECTION + "Observe", field(1, name))


def key_of(reply):
    return fields(reply)[2][0]


class Cases:
    """Every case runs against `self.server`."""

    def client(self):
        c = Client(self.server.endpoint)
        self.addCleanup(c.channel.close)
        return c

    def refused(self, code, text, fn):
        with self.assertRaises(grpc.RpcError) as caught:
            fn()
        self.assertEqual((caught.exception.code(), caught.exception.details()), (code, text))

    def unknown(self, text, fn):
        self.refused(grpc.StatusCode.UNKNOWN, text, fn)

    # --- Lock

    def test_lock_makes_a_key_with_a_lease_of_its_own(self):
        c = self.client()
        reply = fields(c.lock(b"m").result())
        kv, = c.kvs(b"m/")
        self.assertEqual(reply[2], kv[1])
        self.assertEqual(kv[1][0], b"m/%x" % kv[6][0])
        self.assertNotIn(5, kv)
        self.assertEqual(fields(reply[1][0])[3], kv[2])
        ttl = c.call("/etcdserverpb.Lease/LeaseTimeToLive", field(1, kv[6][0]))
        self.assertEqual(ttl[4], [60])

    def test_locks_are_given_in_the_order_of_asking(self):
        c = self.client()
        leases = [c.grant() for _ in range(6)]
        waiting = []
        for n, lease in enumerate(leases):
            waiting.append(c.lock(b"q", lease))
            wait_for(lambda n=n: len(c.kvs(b"q/")) == n + 1, "its key is there", WAIT_S)
        for n, f in enumerate(waiting):
            key = key_of(f.result())
            self.assertEqual(key, b"q/%x" % leases[n])
            self.assertFalse(any(x.done() for x in waiting[n + 1:]))
            c.unlock(key)
        self.assertEqual(c.kvs(b"q/"), [])

    def test_one_at_a_time(self):
        c = self.client()
        inside, most, mutex = 0, 0, threading.Lock()

        def work():
            nonlocal inside, most
            own = Client(self.server.endpoint)
            for _ in range(5):
                key = key_of(own.lock(b"x", timeout=120).result())
                with mutex:
                    inside += 1
                    most = max(most, inside)
                own.put(b"in", key)
                with mutex:
                    inside -= 1
                own.unlock(key)
            own.channel.close()

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for f in [pool.submit(work) for _ in range(8)]:
                f.result()
        self.assertEqual(most, 1)
        self.assertEqual(c.kvs(b"x/"), [])

    def test_the_same_lease_locks_again_at_once(self):
        c = self.client()
        lease = c.grant()
        first = fields(c.lock(b"s", lease).result())
        again = fields(c.lock(b"s", lease).result())
        self.assertEqual(first[2], again[2])
        self.assertEqual(len(c.kvs(b"s/")), 1)

    def test_who_goes_away_leaves_no_key(self):
        c = self.client()
        held = key_of(c.lock(b"g").result())
        for n in range(3):
            other = Client(self.server.endpoint)
            f = other.lock(b"g")
            wait_for(lambda: len(c.kvs(b"g/")) == 2, "it waits", WAIT_S)
            if n == 0:
                f.cancel()
            elif n == 1:
                other.channel.close()
            else:
                last = other.lock(b"g", timeout=0.5)
                f.cancel()
                # Client and server both end the call at its deadline, each with its own words.
                self.assertEqual(last.code(), grpc.StatusCode.DEADLINE_EXCEEDED)
            wait_for(lambda: [kv[1][0] for kv in c.kvs(b"g/")] == [held], "its key is gone", WAIT_S)
            other.channel.close()

    def test_a_revoked_lease_ends_the_waiting(self):
        c = self.client()
        first, second = c.grant(), c.grant()
        held = key_of(c.lock(b"e", first).result())
        f = c.lock(b"e", second)
        wait_for(lambda: len(c.kvs(b"e/")) == 2, "it waits", WAIT_S)
        c.revoke(second)
        self.assertFalse(f.done())
        c.unlock(held)
        self.unknown("mutex: session is expired", f.result)

    def test_the_lock_passes_on_when_its_lease_goes(self):
        c = self.client()
        first, second = c.grant(), c.grant()
        c.lock(b"p", first).result()
        f = c.lock(b"p", second)
        wait_for(lambda: len(c.kvs(b"p/")) == 2, "it waits", WAIT_S)
        c.revoke(first)
        self.assertEqual(key_of(f.result()), b"p/%x" % second)

    def test_refusals(self):
        c = self.client()
        self.unknown("etcdserver: requested lease not found", lambda: c.lock(b"n", 77).result())
        self.unknown("etcdserver: key is not provided", lambda: c.unlock(b""))
        self.assertNotIn(2, c.unlock(b"never there"))
        self.unknown("etcdserver: requested lease not found", lambda: c.campaign(b"n", b"v", 77).result())
        self.unknown("election: no leader", lambda: c.leader(b"n"))
        self.unknown('"leader" field must be provided', lambda: c.call(ELECTION + "Proclaim", field(2, b"v")))
        self.unknown('"leader" field must be provided', lambda: c.call(ELECTION + "Resign", b""))
        wrong = field(1, b"n") + field(2, b"n/1") + field(3, 5)
        self.unknown("election: not leader", lambda: c.proclaim(wrong, b"v"))
        self.assertIn(1, c.resign(wrong))
        self.assertEqual(c.kvs(b"n/"), [])

    # --- Election

    def test_campaign_proclaim_resign(self):
        c = self.client()
        lease = c.grant()
        won = fields(c.campaign(b"l", b"one", lease).result())
        leader = fields(won[2][0])
        kv, = c.kvs(b"l/")
        self.assertEqual((leader[1], leader[2], leader[3], leader[4]), ([b"l"], kv[1], kv[2], [lease]))
        self.assertEqual(fields(won[1][0])[3], kv[2])
        self.assertEqual(fields(c.leader(b"l")[2][0])[5], [b"one"])
        self.assertIn(1, c.proclaim(won[2][0], b"two"))
        self.assertEqual(fields(c.leader(b"l")[2][0])[5], [b"two"])
        self.assertIn(1, c.resign(won[2][0]))
        self.unknown("election: no leader", lambda: c.leader(b"l"))
        self.unknown("election: not leader", lambda: c.proclaim(won[2][0], b"three"))

    def test_the_next_in_line_leads(self):
        c = self.client()
        leases = [c.grant() for _ in range(3)]
        running = []
        for n, lease in enumerate(leases):
            running.append(c.campaign(b"o", b"v%d" % n, lease))
            wait_for(lambda n=n: len(c.kvs(b"o/")) == n + 1, "its key is there", WAIT_S)
        for n, f in enumerate(running):
            won = fields(f.result())
            self.assertEqual(fields(c.leader(b"o")[2][0])[5], [b"v%d" % n])
            self.assertFalse(any(x.done() for x in running[n + 1:]))
            if n == 0:
                c.revoke(leases[0])
            else:
                c.resign(won[2][0])

    def test_campaigning_again_with_another_value_proclaims_it(self):
        c = self.client()
        lease = c.grant()
        first = fields(c.campaign(b"a", b"one", lease).result())
        second = fields(c.campaign(b"a", b"two", lease).result())
        self.assertEqual(fields(first[2][0])[3], fields(second[2][0])[3])
        self.assertEqual(fields(c.leader(b"a")[2][0])[5], [b"two"])

    def test_a_candidate_who_goes_away_leaves_no_key(self):
        c = self.client()
        c.campaign(b"w", b"v").result()
        f = c.campaign(b"w", b"other")
        wait_for(lambda: len(c.kvs(b"w/")) == 2, "it waits", WAIT_S)
        f.cancel()
        wait_for(lambda: len(c.kvs(b"w/")) == 1, "its key is gone", WAIT_S)

    def test_observe(self):
        c = self.client()
        seen = []

        def watch():
            try:
                for m in stream:
                    kv = fields(fields(m)[2][0])
                    seen.append((kv[1][0], kv.get(5, [b""])[0]))
            except grpc.RpcError as e:
                seen.append(e.code())

        stream = c.observe(b"b")
        thread = threading.Thread(target=watch)
        thread.start()
        first, second = c.grant(), c.grant()
        one = fields(c.campaign(b"b", b"1", first).result())[2][0]
        wait_for(lambda: len(seen) == 1, "the first is seen", WAIT_S)
        c.proclaim(one, b"2")
        wait_for(lambda: len(seen) == 2, "its new value is seen", WAIT_S)
        f = c.campaign(b"b", b"3", second)
        wait_for(lambda: len(c.kvs(b"b/")) == 2, "the second waits", WAIT_S)
        c.resign(one)
        f.result()
        wait_for(lambda: len(seen) == 3, "the second is seen", WAIT_S)
        stream.cancel()
        thread.join()
        keys = [b"b/%x" % first, b"b/%x" % first, b"b/%x" % second]
        self.assertEqual(seen, list(zip(keys, [b"1", b"2", b"3"])) + [grpc.StatusCode.CANCELLED])

    def test_observe_begins_with_who_leads(self):
        c = self.client()
        c.campaign(b"c", b"v").result()
        stream = c.observe(b"c")
        self.assertEqual(fields(fields(next(stream))[2][0])[5], [b"v"])
        stream.cancel()

    # --- the tools, which use KV and Lease alone

    def test_etcdctl_lock_and_elect(self):
        done = etcdctl(self.server, "lock", "tool", "echo", "ran")
        self.assertEqual((done.code, done.out), (0, "ran\n"), done.err)
        c = self.client()
        self.assertEqual(c.kvs(b"tool/"), [])
        c.campaign(b"led", b"here").result()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(etcdctl, self.server, "elect", "-l", "led", timeout=3)
            with self.assertRaises(Exception) as ended:
                waiting.result()
            self.assertIn(b"here", ended.exception.stdout)


class Pintle(Cases, ServerCase):
    def test_waiters_are_sent_away_when_the_server_stops(self):
        self.server.stop()
        self.server.flags += LONG_GRACE
        self.server.start()
        c = self.client()
        c.lock(b"d").result()
        waiting = [c.lock(b"d"), c.campaign(b"d", b"v")]
        stream = c.observe(b"none")
        wait_for(lambda: len(c.kvs(b"d/")) == 3, "they wait", WAIT_S)
        self.assertEqual(self.server.stop(), -signal.SIGTERM)
        for f in waiting:
            self.refused(grpc.StatusCode.UNAVAILABLE, "etcdserver: server stopped", f.result)
        self.refused(grpc.StatusCode.UNAVAILABLE, "etcdserver: server stopped", lambda: next(stream))
        self.assertNotIn("Sanitizer", self.server.log_text())

    def test_killed_and_started_again(self):
        c = self.client()
        key = key_of(c.lock(b"k").result())
        f = c.lock(b"k")
        wait_for(lambda: len(c.kvs(b"k/")) == 2, "it waits", WAIT_S)
        self.server.kill()
        with self.assertRaises(grpc.RpcError):
            f.result()
        self.server.start()
        c = self.client()
        self.assertEqual(c.kvs(b"k/")[0][1], [key])


def tried_again(case):
    """Etcd leaves the key of a client that goes away after the key was written and before etcd heard of it: once in a few tries it hears in time."""
    def test(self):
        for left in reversed(range(TRIES)):
            try:
                return case(self)
            except AssertionError:
                if left == 0:
                    raise
                self.doCleanups()
                self.setUp()
    return test


def against(version, program):
    class Oracle(Cases, unittest.TestCase):
        def setUp(self):
            self.server = oracle_server.Etcd(program).start()
            self.addCleanup(self.server.close)

        test_who_goes_away_leaves_no_key = tried_again(Cases.test_who_goes_away_leaves_no_key)
        test_a_candidate_who_goes_away_leaves_no_key = tried_again(Cases.test_a_candidate_who_goes_away_leaves_no_key)

        if version == "3.4":
            test_a_revoked_lease_ends_the_waiting = None  # it gives the lock to a lease that is gone

    Oracle.__name__ = Oracle.__qualname__ = "Etcd" + version.replace(".", "_")
    return Oracle


for _version, _program in oracle_server.programs().items():
    _case = against(_version, _program)
    globals()[_case.__name__] = _case
    del _case

if __name__ == "__main__":
    unittest.main(verbosity=2)
