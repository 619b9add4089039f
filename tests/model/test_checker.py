"""The checker accepts a small correct history, and rejects each doctored copy for the right reason.

The history is written out here, so it does not depend on the model that it tests.

    time   call                                revision
    1-2    put a=1                             2
    3-4    grant the lease 7 for 5 s
    5-6    put b=2 with that lease             3
    7-8    txn: if a has version 1,
           put a=3, put c=4, and get a         4
    9-10   get all keys                        4
    11-12  delete c, which times out           5
    13     the lease has expired               6
    14-15  compact                             4
"""
import collections
import pickle
import sys
import unittest
from pathlib import Path

sys.path[0] = str(Path(__file__).resolve().parents[1])
from model.check_replies import COMPACTED, LEASE_NOT_FOUND, OVERLOADED, REPLY_LOST  # noqa: E402
from model.check_watches import DENIED  # noqa: E402
from model.checker import check  # noqa: E402
from model.generator import ALL_KEYS  # noqa: E402
from model.history import (  # noqa: E402
    LEARNER_ERROR, TOKEN_ERRORS, Call, History, Stream, Violation)
from model.messages import pb, wrap  # noqa: E402
from model.minimums import MINIMUMS, shortfalls  # noqa: E402
from model.store import FUTURE_REVISION, KEY_NOT_FOUND  # noqa: E402

A1 = pb.KeyValue(key=b"a", value=b"1", create_revision=2, mod_revision=2, version=1)
B2 = pb.KeyValue(key=b"b", value=b"2", create_revision=3, mod_revision=3, version=1, lease=7)
A3 = pb.KeyValue(key=b"a", value=b"3", create_revision=2, mod_revision=4, version=2)
C4 = pb.KeyValue(key=b"c", value=b"4", create_revision=4, mod_revision=4, version=1)


def at(revision):
    return {"header": {"revision": revision}}


def deleted(key, revision, old=None):
    return pb.Event(type=pb.Event.DELETE, kv={"key": key, "mod_revision": revision}, prev_kv=old)


def events(*each, **more):
    return pb.WatchResponse(events=each, **more)


class Case(unittest.TestCase):
    def add(self, began, method, request, reply=None, code="", error=""):
        self.history.calls.append(Call("grpc", "m0", method, request, began, began + 1, reply,
                                       code, error))
        return self.history.calls[-1]

    def setUp(self):
        self.history = History(reference=[
            (2, events(pb.Event(kv=A1))), (6, events(pb.Event(kv=B2))),
            (8, events(pb.Event(kv=A3), pb.Event(kv=C4))),
            (12, events(deleted(b"c", 5))), (13, events(deleted(b"b", 6)))])
        self.put = self.add(1, "Put", pb.PutRequest(key=b"a", value=b"1"), pb.PutResponse(**at(2)))
        self.grant = self.add(3, "LeaseGrant", pb.LeaseGrantRequest(ID=7, TTL=5),
                              pb.LeaseGrantResponse(ID=7, TTL=5))
        self.add(5, "Put", pb.PutRequest(key=b"b", value=b"2", lease=7), pb.PutResponse(**at(3)))
        operations = (pb.PutRequest(key=b"a", value=b"3", prev_kv=True),
                      pb.PutRequest(key=b"c", value=b"4"), pb.RangeRequest(key=b"a"))
        self.txn = self.add(
            7, "Txn",
            pb.TxnRequest(compare=[{"key": b"a", "version": 1}], success=map(wrap, operations)),
            pb.TxnResponse(**at(4), succeeded=True, responses=[
                {"response_put": {"prev_kv": A1}}, {"response_put": at(4)},
                {"response_range": {"kvs": [A3], "count": 1}}]))
        self.get = self.add(9, "Range", pb.RangeRequest(**ALL_KEYS),
                            pb.RangeResponse(**at(4), kvs=[A3, B2, C4], count=3))
        self.delete = self.add(11, "DeleteRange", pb.DeleteRangeRequest(key=b"c"),
                               code="DEADLINE_EXCEEDED")
        self.add(14, "Compact", pb.CompactionRequest(revision=4), pb.CompactionResponse(**at(6)))
        self.create = pb.WatchCreateRequest(**ALL_KEYS, start_revision=3, prev_kv=True,
                                            fragment=True)
        self.responses = [
            pb.WatchResponse(**at(4), created=True), events(pb.Event(kv=B2)),
            events(pb.Event(kv=A3, prev_kv=A1), fragment=True), events(pb.Event(kv=C4)),
            pb.WatchResponse(**at(4), watch_id=-1), events(deleted(b"c", 5, C4))]
        self.received_at = 13
        self.stream = Stream("grpc", "m0", creates=[self.create])
        self.history.streams.append(self.stream)

    def check(self):
        self.stream.responses = [(self.received_at, each) for each in self.responses]
        return check(self.history)

    def assert_rejected(self, reason):
        self.assertRaisesRegex(Violation, reason, self.check)


class Whole(Case):
    def test_the_correct_history_passes_and_is_counted(self):
        counts = self.check()
        self.assertEqual([counts[name] for name in (
            "revisions", "grpc: Put", "grpc: events", "grpc: fragments", "grpc: progress",
            "expired leases", "writes applied without a reply")], [5, 2, 4, 1, 1, 1, 1])

    def test_a_kept_history_gets_the_same_verdict(self):
        self.assertEqual(self.check(), check(pickle.loads(pickle.dumps(self.history))))

    def test_too_little_is_no_pass(self):
        counts = collections.Counter(MINIMUMS)
        self.assertEqual(shortfalls(counts, n_rounds=1), [])
        self.assertEqual(len(shortfalls(counts, n_rounds=10)), len(MINIMUMS))
        counts["fault: pause"] = 0
        self.assertEqual(shortfalls(counts, n_rounds=1), ["fault: pause: 0 of 1"])

    def test_each_path_needs_slow_readers_of_its_own(self):
        self.stream.is_slow = True
        self.assertEqual(self.check()["grpc: events of slow readers"], 4)
        missing = [each.rpartition(":")[0] for each in shortfalls(self.check(), n_rounds=1)]
        for path in "json", "proxy":
            self.assertIn(f"{path}: events of slow readers", missing)
            self.assertIn(f"{path}: slow watches that caught up", missing)


class Replies(Case):
    def old_read(self, began, **options):
        self.add(began, "Range", pb.RangeRequest(key=b"a", **options),
                 pb.RangeResponse(**at(3), kvs=[A1], count=1))

    def test_a_stale_read(self):
        self.old_read(began=9)
        self.assert_rejected("stale: revision 4")

    def test_a_stale_transaction_that_only_compares(self):
        self.add(9, "Txn", pb.TxnRequest(compare=[{"key": b"a", "version": 1}]),
                 pb.TxnResponse(**at(3), succeeded=True))
        self.assert_rejected("stale: revision 4")

    def test_an_old_value_is_fine_during_the_write_or_if_serializable(self):
        self.old_read(began=7.5)
        self.old_read(began=9, serializable=True)
        self.check()

    def test_a_read_that_is_older_than_an_earlier_read(self):
        self.add(11.2, "Range", pb.RangeRequest(key=b"c"), pb.RangeResponse(**at(5))).ended = 11.4
        self.add(11.6, "Range", pb.RangeRequest(key=b"a"),
                 pb.RangeResponse(**at(4), kvs=[A3], count=1))
        self.assert_rejected("stale: revision 5")

    def test_a_read_of_a_write_that_had_not_begun(self):
        self.get.began, self.get.ended = 6.2, 6.8
        self.assert_rejected("stale: revision 4 was known before Txn")

    def test_an_old_value_under_a_new_revision(self):
        self.get.reply.kvs[0].CopyFrom(A1)
        self.assert_rejected("wrong reply: Range")

    def test_a_missing_key(self):
        del self.get.reply.kvs[1]
        self.assert_rejected("wrong reply: Range")

    def test_a_wrong_previous_value_in_a_transaction(self):
        self.txn.reply.responses[0].response_put.prev_kv.value = b"0"
        self.assert_rejected("wrong reply: Txn")

    def test_the_wrong_branch(self):
        self.txn.request.compare[0].version = 2
        self.assert_rejected("wrong reply: Txn")

    def test_a_read_of_a_compacted_revision(self):
        self.add(16, "Range", pb.RangeRequest(key=b"a", revision=3),
                 pb.RangeResponse(**at(6), kvs=[A1], count=1))
        self.assert_rejected("a compacted revision was read")

    def test_errors_without_a_cause(self):
        for method, request, code, error in (
                ("Range", pb.RangeRequest(key=b"a", revision=2), "OUT_OF_RANGE", COMPACTED),
                ("Range", pb.RangeRequest(key=b"a", revision=4), "OUT_OF_RANGE", FUTURE_REVISION),
                ("Put", pb.PutRequest(key=b"a", ignore_value=True), "INVALID_ARGUMENT",
                 KEY_NOT_FOUND),
                ("Put", pb.PutRequest(key=b"a"), "PERMISSION_DENIED", "permission denied"),
                ("Range", pb.RangeRequest(key=b"a"), "ALREADY_EXISTS", "exists already"),
                ("Range", pb.RangeRequest(key=b"a"), "DATA_LOSS", "corrupt cluster")):
            with self.subTest(error):
                self.setUp()
                self.add(9, method, request, code=code, error=error)
                self.assert_rejected("an error without a cause")

    def test_a_refusal_before_its_cause(self):
        for error, method in (*((each, "AuthEnable") for each in TOKEN_ERRORS),
                              (LEARNER_ERROR, "MemberAdd")):
            with self.subTest(error):
                self.setUp()
                self.add(9, "Range", pb.RangeRequest(key=b"a"), None, "INVALID_ARGUMENT", error)
                cause = self.add(10.5, method, None, code="UNAVAILABLE")
                self.assert_rejected("an error without a cause")
                cause.began = 9.5
                self.check()

    def test_an_internal_error_through_the_gateway(self):
        for code, known_error in ("INTERNAL", REPLY_LOST), ("UNKNOWN", OVERLOADED):
            with self.subTest(code):
                self.setUp()
                call = self.add(9, "Put", pb.PutRequest(key=b"d"), None, code, "end of data")
                self.check()
                call.path = "json"
                self.assert_rejected("an error without a cause")
                call.error = known_error
                self.check()

    def test_a_write_without_permission(self):
        self.put.is_forbidden = True
        self.assert_rejected("without permissions")

    def test_different_hashes(self):
        for number in 1, 2:
            self.add(16, "HashKV", pb.HashKVRequest(),
                     pb.HashKVResponse(hash=number, hash_revision=6, compact_revision=4))
        self.assert_rejected("the hashes differ")


class Causes(Case):
    def test_a_refused_write_that_was_applied(self):
        for self.delete.code, self.delete.error in (("RESOURCE_EXHAUSTED", "too large"),
                                                    ("UNKNOWN", "etcdserver: too many requests")):
            self.assertRaises(Violation, self.check)
        self.assert_rejected("a refused write was applied at revision 5")

    def test_an_acknowledged_write_that_was_lost(self):
        self.add(16, "Put", pb.PutRequest(key=b"d"), pb.PutResponse(**at(7)))
        self.assert_rejected("a revision that does not exist")

    def test_an_acknowledged_write_that_was_replaced(self):
        self.put.request.value = b"0"
        self.assert_rejected("revision 2 is not the effect")

    def test_half_a_transaction(self):
        del self.history.reference[2][1].events[1]
        self.assert_rejected("revision 4 is not the effect")

    def test_two_writes_with_one_revision(self):
        self.add(1, "Put", self.put.request, self.put.reply)
        self.assert_rejected("two writes claim one revision")

    def test_a_change_that_nobody_asked_for(self):
        self.history.calls.remove(self.delete)
        self.assert_rejected("nothing explains revision 5")

    def test_a_change_before_its_request(self):
        self.delete.began, self.delete.ended = 12.5, 12.6
        self.assert_rejected("nothing explains revision 5")

    def test_a_write_that_was_applied_twice(self):
        self.add(16, "Put", pb.PutRequest(key=b"d"), code="UNAVAILABLE")
        for version in 1, 2:
            pair = pb.KeyValue(key=b"d", create_revision=7, mod_revision=6 + version,
                               version=version)
            self.history.reference.append((17, events(pb.Event(kv=pair))))
        self.assert_rejected("applied twice, again at revision 8")

    def test_a_write_that_fits_two_revisions_is_left_to_the_one_that_needs_it(self):
        self.delete.request.range_end = b"e"
        self.add(11, "DeleteRange", pb.DeleteRangeRequest(key=b"c"), code="UNAVAILABLE")
        self.add(16, "Put", pb.PutRequest(key=b"d"), pb.PutResponse(**at(7)))
        pair = pb.KeyValue(key=b"d", create_revision=7, mod_revision=7, version=1)
        self.history.reference.append((17, events(pb.Event(kv=pair), deleted(b"d", 8))))
        self.assertEqual(self.check()["writes applied without a reply"], 2)

    def test_a_gap_in_the_reference_watch(self):
        del self.history.reference[1]
        self.assert_rejected("got revision 4 after 2")


class Leases(Case):
    def renew(self, began, ttl):
        self.add(began, "LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=7),
                 pb.LeaseKeepAliveResponse(ID=7, TTL=ttl))

    def test_an_expiry_despite_a_renewal(self):
        self.renew(began=8.5, ttl=5)
        self.assert_rejected("the lease 7 expired before its time")

    def test_a_revocation_may_end_a_renewed_lease(self):
        self.renew(began=8.5, ttl=5)
        self.add(12.5, "LeaseRevoke", pb.LeaseRevokeRequest(ID=7), pb.LeaseRevokeResponse(**at(6)))
        self.assertEqual(self.check()["revoked leases"], 1)

    def test_a_renewal_that_misses_a_live_lease(self):
        self.renew(began=6, ttl=0)
        self.assert_rejected("gone before its time")

    def test_a_put_that_misses_a_live_lease(self):
        self.add(6, "Put", pb.PutRequest(key=b"d", lease=7), None, "NOT_FOUND", LEASE_NOT_FOUND)
        self.assert_rejected("gone before its time")

    def test_a_key_that_outlives_a_revocation(self):
        self.add(9, "LeaseRevoke", pb.LeaseRevokeRequest(ID=7), pb.LeaseRevokeResponse(**at(4)))
        self.assert_rejected("outlives the revocation")

    def test_a_list_with_a_foreign_key(self):
        self.add(6, "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=7, keys=True),
                 pb.LeaseTimeToLiveResponse(keys=[b"a", b"b"]))
        self.assert_rejected("did not have these keys")

    def test_a_stale_list(self):
        self.add(14, "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=7, keys=True),
                 pb.LeaseTimeToLiveResponse(keys=[b"b"]))
        self.assert_rejected("did not have these keys")


class Watches(Case):
    def test_a_lost_event(self):
        del self.responses[1]
        self.assert_rejected("2 events instead of 3")

    def test_a_repeated_event(self):
        self.responses.append(self.responses[-1])
        self.assert_rejected("1 events instead of 0")

    def test_events_in_the_wrong_order(self):
        self.responses[2:4] = [events(pb.Event(kv=C4), pb.Event(kv=A3, prev_kv=A1))]
        self.assert_rejected("the event .* instead of")

    def test_a_revision_in_two_responses(self):
        self.responses[2].fragment = False
        self.assert_rejected("1 events instead of 2")

    def test_a_fragment_that_was_not_asked_for(self):
        self.create.fragment = False
        self.assert_rejected("a fragment that was not asked for")

    def test_an_event_that_the_watch_leaves_out(self):
        self.create.filters.append(self.create.NODELETE)
        self.assert_rejected("1 events instead of 0")

    def test_a_previous_value_may_be_missing_only_after_a_compaction(self):
        self.responses[2].events[0].ClearField("prev_kv")
        self.assert_rejected("the event .* instead of")
        self.received_at = 15
        self.check()

    def test_progress_that_overtakes_an_event(self):
        self.responses[4].header.revision = 5
        self.assert_rejected("progress overtakes")

    def test_a_watch_from_now_starts_after_its_creation(self):
        self.create.start_revision = 0
        self.assert_rejected("1 events instead of 0")

    def test_an_event_after_the_cancellation(self):
        self.stream.cancels[0] = 12
        self.responses.insert(-1, pb.WatchResponse(canceled=True))
        self.assert_rejected("a watch that does not exist")

    def test_a_compaction_that_nobody_asked_for(self):
        self.responses.append(pb.WatchResponse(canceled=True, compact_revision=4))
        self.assert_rejected("a compaction that nobody asked for")

    def test_a_compaction_must_lie_above_the_next_revision(self):
        self.received_at = 15
        self.responses[2:] = [pb.WatchResponse(canceled=True, compact_revision=4)]
        self.assert_rejected("took nothing from the watch")
        del self.responses[1]
        self.assertEqual(self.check()["compacted watches"], 1)

    def test_a_cancellation_needs_an_earlier_request_for_that_watch(self):
        self.responses.append(pb.WatchResponse(canceled=True))
        for self.stream.cancels in {}, {1: 12}, {0: 14}:
            self.assert_rejected("a cancellation without a cause")
        self.stream.cancels = {0: 12}
        self.assertEqual(self.check()["watches canceled by their clients"], 1)

    def test_a_proxy_that_cancels_a_slow_watch(self):
        self.stream.path = "proxy"
        self.add(1, "AuthEnable", pb.AuthEnableRequest())
        self.responses.append(pb.WatchResponse(canceled=True, cancel_reason=OVERLOADED))
        self.assert_rejected("a cancellation without a cause")

    def test_a_watch_that_is_ended_for_its_user_before_authentication(self):
        for reason, fields in ((DENIED, {}), (f"rpc error: {TOKEN_ERRORS[0]}", {}),
                               (TOKEN_ERRORS[1], {"created": True, "watch_id": -1})):
            with self.subTest(reason):
                self.setUp()
                self.responses.append(
                    pb.WatchResponse(canceled=True, cancel_reason=reason, **fields))
                self.assert_rejected("without a cause")
                self.add(12, "AuthEnable", pb.AuthEnableRequest())
                self.check()

    def test_a_slow_watch_that_never_resumes(self):
        self.stream.goal = 6
        self.assert_rejected("a slow watch stops before revision 6")
        self.responses.append(events(deleted(b"b", 6, B2)))
        self.assertEqual(self.check()["grpc: slow watches that caught up"], 1)


if __name__ == "__main__":
    unittest.main()
