"""A member with a memory limit outlives a crowd of slow clients, whichever gRPC call they make."""
import gzip
import hashlib
import itertools
import struct
import time
import unittest

from crowds import (CROWD, KV, LARGE, OK, Caller, CrowdCase, Scene, leave, limited_stage,
                    repeating, revision_of)
from fixtures import Cluster, b64, wait_for
from fixtures.cgroup import memory_limit
from raw_http2 import WINDOW_UPDATE, Connection, frame, message
from wire import field, fields, messages

AUTH, LEASE = "/etcdserverpb.Auth/", "/etcdserverpb.Lease/"
MAINTENANCE, WATCH = "/etcdserverpb.Maintenance/", "/etcdserverpb.Watch/Watch"
ELECTION = "/v3electionpb.Election/"
ALL = field(1, "k/") + field(2, "k0")
BY_MOD, BY_VALUE = field(5, 2) + field(6, 3), field(5, 2) + field(6, 4)
PREV_KV, FRAGMENT = field(6, 1), field(8, 1)  # of a watch
VALUE = bytes(LARGE)
KEYS = 150_000


def key(i, prefix="k/"):
    """Neighbours share little more than the prefix, as the names of Kubernetes' objects do."""
    return prefix + hashlib.md5(b"%d" % i).hexdigest()


def name(i):
    return f"{i:0500d}"


# What the store holds.

def many_keys(stage):
    stage.load(key(i) for i in range(KEYS))


def large_values(stage, n=20):
    stage.first = [stage.put(f"k/{i:03d}", VALUE) for i in range(n)][0]


def small_then_large_values(stage):
    stage.load((f"k/-{i:03d}" for i in range(128)), bytes(400))
    large_values(stage)


def delete_all(stage):
    stage.first = revision_of(stage.call(KV + "DeleteRange", ALL))


def many_deleted_keys(stage):
    many_keys(stage)
    delete_all(stage)


def many_large_deletions(stage):
    """Revisions that are larger than the budget together, with keys that pack badly."""
    stage.deletions = []
    for _ in range(CROWD // 4):
        stage.load(key(i) * 8 for i in range(8000))
        stage.deletions.append(revision_of(stage.call(KV + "DeleteRange", ALL)))


def leased_keys(stage):
    stage.call(LEASE + "LeaseGrant", field(1, 3600) + field(2, 7))
    stage.load((key(i) for i in range(100_000)), lease=7)


def many_leases(stage):
    stage.call_each(LEASE + "LeaseGrant", [field(1, 3600)] * 100_000)


def many_roles(stage):
    stage.call_each(AUTH + "RoleAdd", (field(1, name(i)) for i in range(4000)))


def many_users(stage, n=4000):
    no_password = field(3, field(1, 1))
    stage.call_each(AUTH + "UserAdd", (field(1, name(i)) + no_password for i in range(n)))


def user_with_many_roles(stage):
    many_roles(stage)
    many_users(stage, 1)
    for i in range(1500):
        stage.call(AUTH + "UserGrantRole", field(1, name(0)) + field(2, name(i)))


def role_with_long_permissions(stage):
    stage.call(AUTH + "RoleAdd", field(1, "role"))
    for i in range(20):
        stage.call(AUTH + "RoleGrantPermission",
                   field(1, "role") + field(2, field(2, name(i) * 200)))


def leader_with_large_value(stage):
    stage.call(LEASE + "LeaseGrant", field(1, 3600) + field(2, 7))
    stage.call(ELECTION + "Campaign", field(1, "k") + field(2, 7) + field(3, VALUE))


# What the crowd asks. A request is given as bytes, or as a function of the stage and the number.

def asks(path, request=b"", end=True):
    def join(stage, number):
        body = request(stage, number) if callable(request) else request
        return Caller(stage.port, number, path, message(body), end)
    return join


def sends(path, payload, **options):
    return lambda stage, number: Caller(stage.port, number, path, payload, **options)


def watches(options=b"", start=lambda stage, number: 0):
    return asks(WATCH, lambda *place: field(1, ALL + field(3, start(*place)) + options), end=False)


def from_first(stage, _):
    return stage.first


def asks_often(path, request, times):
    def join(stage, number):
        caller = Caller(stage.port, number, path, message(request))
        try:
            for _ in range(times):
                caller.data(caller.open(path), message(request))
        except ConnectionError:
            pass
        return caller
    return join


def nested(op, width=40):
    """A txn with the cube of `width` operations."""
    txn = field(2, op) * width
    for _ in range(2):
        txn = field(2, field(4, txn)) * width
    return txn


PUT = field(1, "k/put") + field(2, VALUE)
ZIPPED = {"more": [("grpc-encoding", "gzip")]}
TINY_RANGE = field(1, field(1, "k"))
COMPARE_ALL = field(1, field(1, 1) + field(2, 3) + field(3, "k/") + field(7, "") + field(64, "k0"))

SCENES = [
    Scene("put", asks(KV + "Put", PUT)),
    Scene("put-half-sent", sends(KV + "Put", message(PUT)[:1_000_000], end=False), in_ci=True),
    Scene("put-gzip", sends(KV + "Put", message(gzip.compress(PUT), flag=1), **ZIPPED)),
    Scene("put-unknown-fields", asks(KV + "Put", field(1, "k/put") + field(15, 1) * 700_000)),
    Scene("put-prev-kv", asks(KV + "Put", lambda _, i: field(1, f"k/{i:03d}") + field(4, 1)),
          lambda stage: large_values(stage, CROWD)),
    Scene("delete-prev-kv",
          asks(KV + "DeleteRange", lambda _, i: field(1, f"k/{i:03d}") + field(3, 1)),
          lambda stage: large_values(stage, CROWD)),
    Scene("range-long-key", asks(KV + "Range", field(1, "k/") + field(2, b"k0" + VALUE)),
          many_keys),
    Scene("range-one-value", asks(KV + "Range", field(1, "k/000")), large_values, in_ci=True),
    Scene("range-values", asks(KV + "Range", ALL), small_then_large_values),
    Scene("range-keys", asks(KV + "Range", ALL), many_keys),
    Scene("range-sorted", asks(KV + "Range", ALL + BY_MOD), many_keys),
    Scene("range-sorted-by-value", asks(KV + "Range", ALL + BY_VALUE),
          lambda stage: large_values(stage, 5)),
    Scene("range-many-calls", asks_often(KV + "Range", field(1, "k/small"), 200),
          lambda stage: stage.put("k/small", bytes(60_000))),
    Scene("range-stream-values", asks(KV + "RangeStream", ALL), small_then_large_values),
    Scene("range-stream-keys", asks(KV + "RangeStream", ALL), many_keys),
    Scene("txn-ranges", asks(KV + "Txn", field(2, field(1, ALL)) * 64), large_values),
    Scene("txn-sorted", asks(KV + "Txn", field(2, field(1, ALL + BY_MOD))), many_keys),
    Scene("txn-compares", asks(KV + "Txn", COMPARE_ALL * 128), many_keys),
    Scene("txn-nested-reads", asks(KV + "Txn", nested(TINY_RANGE))),
    Scene("txn-nested-writes",
          asks(KV + "Txn", nested(TINY_RANGE) + field(2, field(2, field(1, "k/put"))))),
    Scene("watch-live-values", watches(PREV_KV), then=lambda stage: large_values(stage, 3)),
    Scene("watch-live-deletion", watches(), many_keys, delete_all),
    Scene("watch-live-deletion-fragments", watches(FRAGMENT), many_keys, delete_all),
    Scene("watch-live-deletion-prev-kv", watches(PREV_KV), large_values, delete_all),
    Scene("watch-past-values", watches(start=from_first), large_values),
    Scene("watch-past-deletion", watches(start=from_first), many_deleted_keys, in_ci=True),
    Scene("watch-past-deletion-fragments", watches(FRAGMENT, from_first), many_deleted_keys),
    Scene("watch-past-deletions",
          watches(start=lambda stage, i: stage.deletions[i % len(stage.deletions)]),
          many_large_deletions),
    Scene("watch-long-keys",
          asks(WATCH, lambda _, i: field(1, field(1, b"%d" % i + VALUE)), end=False)),
    Scene("watch-many", sends(WATCH, message(field(1, field(1, "k"))) * 20_000, end=False)),
    Scene("lease-keys", asks(LEASE + "LeaseTimeToLive", field(1, 7) + field(2, 1)), leased_keys),
    Scene("lease-list", asks(LEASE + "LeaseLeases"), many_leases),
    Scene("lease-renewals",
          sends(LEASE + "LeaseKeepAlive", message(field(1, 7)) * 60_000, end=False),
          lambda stage: stage.call(LEASE + "LeaseGrant", field(1, 3600) + field(2, 7))),
    Scene("snapshot", asks(MAINTENANCE + "Snapshot"), large_values),
    Scene("hash", asks(MAINTENANCE + "Hash"), many_keys),
    Scene("hash-kv", asks(MAINTENANCE + "HashKV"), many_keys),
    Scene("usage", asks("/pintlepb.Insight/Usage"), many_keys),
    Scene("member-add", asks("/etcdserverpb.Cluster/MemberAdd", field(1, "") * 700_000)),
    Scene("role-list", asks(AUTH + "RoleList"), many_roles),
    Scene("role-get", asks(AUTH + "RoleGet", field(1, "role")), role_with_long_permissions),
    Scene("user-list", asks(AUTH + "UserList"), many_users),
    Scene("user-get", asks(AUTH + "UserGet", field(1, name(0))), user_with_many_roles),
    Scene("user-add",
          asks(AUTH + "UserAdd", lambda _, i: field(1, f"u{i}") + field(2, "p" * LARGE))),
    Scene("lock", asks("/v3lockpb.Lock/Lock", field(1, b"n" * 100_000))),
    Scene("campaign", asks(ELECTION + "Campaign", field(1, "k") + field(3, VALUE)),
          leader_with_large_value),
    Scene("leader", asks(ELECTION + "Leader", field(1, "k")), leader_with_large_value),
    Scene("observe", asks(ELECTION + "Observe", field(1, "k")), leader_with_large_value,
          lambda stage: [stage.put("k/7", VALUE) for _ in range(3)]),
    Scene("observe-deletion", asks(ELECTION + "Observe", field(1, "k")), many_deleted_keys),
]


class Crowds(CrowdCase):
    scenes = SCENES

    def test_the_member_lives_and_serves_another_client(self):
        self.play_scenes()


class Progress(unittest.TestCase):
    def test_the_largest_holder_is_kept_while_it_reads(self):
        with limited_stage() as stage:
            large_values(stage, 8)
            reader = stage.stack.enter_context(Connection(stage.port, settings=b""))
            stream = reader.open(KV + "Range")
            reader.data(stream, message(ALL + BY_VALUE))
            reader.until(lambda: reader.response(stream).data)

            def read_more(size=32768):
                reader.send(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", size)))
                reader.read_frame()
                reader.read_frame()

            with repeating(read_more, 0.05):
                get = asks(KV + "Range", field(1, "k/000"))
                crowd = [get(stage, 3 * i) for i in range(CROWD // 2)]
                for caller in crowd:
                    stage.stack.callback(leave, caller)
                wait_for(lambda: any(is_closed(caller) for caller in crowd), "a closed connection")
                stage.call(KV + "Range", field(1, "k/001"))
            read_more(1 << 30)
            self.assertEqual(reader.wait(stream).status(), (OK, ""))
            self.assertEqual(len(fields(messages(reader.response(stream).data)[0])[2]), 8)

    def test_a_watcher_that_waits_for_room_misses_nothing(self):
        with limited_stage() as stage:
            crowd = [watches()(stage, 3 * i) for i in range(CROWD // 2)]
            for caller in crowd:
                stage.stack.callback(leave, caller)
            readers = [stage.stack.enter_context(Connection(stage.port)) for _ in range(2)]
            for reader in readers:
                reader.data(reader.open(WATCH), message(field(1, ALL)), end=False)
                reader.until(lambda: reader.response(1).data)
            stage.load(f"k/{i}" for i in range(3))
            stage.put("k/large", bytes(1_000_000))
            stage.put("k/last")
            for reader in readers:
                data = reader.response(1).data
                self.assertTrue(reader.until(lambda: b"k/last" in data[-100:]))
                events = itertools.chain(*(fields(each).get(11, []) for each in messages(data)))
                self.assertEqual([fields(fields(event)[2][0])[1][0] for event in events],
                                 [b"k/0", b"k/1", b"k/2", b"k/large", b"k/last"])


class Workers(unittest.TestCase):
    def test_costly_reads_let_a_list_pass_and_end_with_their_calls(self):
        with limited_stage() as stage:
            many_keys(stage)
            began = cpu_ticks(stage.member)
            stage.call(KV + "Txn", COMPARE_ALL * 4)
            one = (cpu_ticks(stage.member) - began) * 128 // 4
            costly = [asks(KV + "Txn", COMPARE_ALL * 128)(stage, 1) for _ in range(12)]
            began = cpu_ticks(stage.member)
            stage.call(KV + "Range", ALL + BY_MOD + field(3, 1))
            self.assertEqual({caller.outcome() for caller in costly}, {"kept"})
            for caller in costly:
                leave(caller)
            wait_for(lambda: is_idle(stage.member), "the end of the reads")
            self.assertLess(cpu_ticks(stage.member) - began, one)


class Entries(unittest.TestCase):
    def test_a_follower_applies_and_replays_entries_of_many_fields_in_little_memory(self):
        put = field(1, "k/put") + field(2, "v")
        requests = [("Put", put + field(15, 1) * 750_000), ("Put", put + field(3, 0) * 750_000),
                    ("Txn", field(2, field(2, put + field(15, "") * 750_000))),
                    ("Txn", field(2, field(2, put)) + nested(TINY_RANGE, 42))]
        with memory_limit(64) as prefix, Cluster() as cluster:
            *others, follower = cluster.found(3)
            for member in others:
                member.launch()
            with Connection(others[0].wait_ready().port) as client:
                for _ in range(2):
                    for method, request in requests:
                        reply = client.call(KV + method, message(request))
                        self.assertEqual(reply.status(), (OK, ""))
                    follower.launch("--leader-priority=0", prefix=prefix).wait_ready()
                    self.assertEqual(follower.call("kv/range", key=b64("k/put"))["kvs"],
                                     others[0].call("kv/range", key=b64("k/put"))["kvs"])
                    follower.kill()


def cpu_ticks(member):
    with open(f"/proc/{member.process.pid}/stat") as stat:
        return sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13]))


def is_idle(member):
    before = cpu_ticks(member)
    time.sleep(0.3)
    return cpu_ticks(member) <= before + 1


def is_closed(caller):
    try:
        caller.socket.setblocking(False)
        return caller.socket.recv(1 << 20) == b""
    except BlockingIOError:
        return False
    except ConnectionError:
        return True


if __name__ == "__main__":
    unittest.main()
