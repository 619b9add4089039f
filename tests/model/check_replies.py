"""Checks each reply of the KV service against the model and real time, and each error and hash."""
import copy

from .history import Violation
from .messages import brief, pb, unwrap
from .store import FUTURE_REVISION, KEY_NOT_FOUND
from .timeline import KV_METHODS, is_serializable

COMPACTED = "etcdserver: mvcc: required revision has been compacted"
OVERLOADED = "etcdserver: too many requests"  # the tiny thresholds can cause it at any time
# The faults and the clients' short deadlines can cause these at any time.
TRANSIENT_CODES = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"}
PROPOSAL_DROPPED = "raft proposal dropped"
REPLY_LOST = "etcdserver: the request was applied, but its reply cannot be sent"
LEASE_NOT_FOUND = "etcdserver: requested lease not found"  # check_leases.py judges it


def has_written(reply):
    """Whether the reply says that its request made a revision."""
    if isinstance(reply, pb.TxnResponse):
        return any(has_written(unwrap(each)) for each in reply.responses)
    return isinstance(reply, pb.PutResponse) or getattr(reply, "deleted", 0) > 0


def clear_headers(reply):
    reply.ClearField("header")
    for each in getattr(reply, "responses", ()):
        clear_headers(unwrap(each))
    return reply


def leaves(request):
    """The ranges, puts and deletions of a request, in all branches."""
    if not isinstance(request, pb.TxnRequest):
        return [request]
    return [leaf for op in (*request.success, *request.failure) for leaf in leaves(unwrap(op))]


def old_revisions(request):
    return [leaf.revision for leaf in leaves(request) if getattr(leaf, "revision", 0)]


def check_reply(timeline, call):
    store, revision = timeline.store, call.reply.header.revision
    wrote = has_written(call.reply)
    base = revision - wrote
    if call.is_forbidden:
        raise Violation(f"a user without permissions was served: {call}")
    if base not in store.states or revision not in store.states:
        raise Violation(f"a reply names a revision that does not exist: {call}")
    if base < timeline.floor(call) and not is_serializable(call.request):
        raise Violation(f"stale: revision {timeline.floor(call)} was known before {call}")
    expected = store.execute(base, call.request)
    if expected is None or expected.reply != clear_headers(copy.deepcopy(call.reply)):
        raise Violation(f"wrong reply: {call}; the model says "
                        f"{{{brief(expected.reply) if expected else 'an error'}}}")
    if wrote and (expected.events != store.events[revision]
                  or not timeline.can_have_made(call, revision)):
        raise Violation(f"revision {revision} is not the effect of {call}")


def is_error_justified(history, timeline, call):
    lowest = 1 if is_serializable(call.request) else timeline.floor(call)
    if call.error == COMPACTED:
        # A long read of the newest revision can also lose it to a compaction.
        return min([lowest, *old_revisions(call.request)]) < history.compacted_by(call.ended)
    if call.error == FUTURE_REVISION:
        return max(old_revisions(call.request), default=0) > lowest
    if call.error == KEY_NOT_FOUND:
        bases = range(lowest, timeline.store.revision + 1)
        return any(timeline.store.execute(base, call.request) is None for base in bases)
    if call.code == "PERMISSION_DENIED":
        return call.is_forbidden
    if call.error in (OVERLOADED, LEASE_NOT_FOUND) or call.code in TRANSIENT_CODES:
        return True
    if call.code in ("UNKNOWN", "INTERNAL"):
        # A gRPC library makes up these codes for a broken stream, with texts of its own choice.
        # Through the gateway they can only come from the member.
        return call.path != "json" or call.error.startswith((PROPOSAL_DROPPED, REPLY_LOST))
    return history.explains_refusal(call.error, call.ended)


def check_compactions(history):
    """A linearizable read does not return a revision after its compaction was acknowledged."""
    compactions = [call for call in history.calls_of("Compact") if call.reply is not None]
    for read in history.calls_of("Range", "RangeStream"):
        if read.reply is not None and read.request.revision and not read.request.serializable:
            if any(each.ended < read.began and read.request.revision < each.request.revision
                   for each in compactions):
                raise Violation(f"a compacted revision was read: {read}")


def check_hashes(history):
    first = {}
    for call in history.calls_of("HashKV"):
        if call.reply is not None:
            other = first.setdefault((call.reply.hash_revision, call.reply.compact_revision), call)
            if other.reply.hash != call.reply.hash:
                raise Violation(f"the hashes differ: {other}, and {call}")


def check_replies(history, timeline, counts):
    for call in history.calls_of(*KV_METHODS):
        if call.reply is not None:
            check_reply(timeline, call)
            counts[f"{call.path}: {call.method}"] += 1
        elif not is_error_justified(history, timeline, call):
            raise Violation(f"an error without a cause: {call}")
        else:
            counts[f"error: {call.code}"] += 1
    check_compactions(history)
    check_hashes(history)
