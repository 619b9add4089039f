"""Checks that each revision has one cause, and that no request causes two revisions.

A cause is an acknowledged write, the end of a lease, or a write whose outcome its client never
learned. A write that was refused is none.
"""
from .check_leases import Leases
from .check_replies import has_written, leaves
from .history import Violation
from .messages import brief, pb

WRITE_METHODS = "Put", "DeleteRange", "Txn"


def acknowledged_revisions(history):
    """check_replies.py has compared each of these revisions with its write."""
    writers = {}
    for call in history.calls_of(*WRITE_METHODS):
        if call.reply is not None and has_written(call.reply):
            if (other := writers.setdefault(call.reply.header.revision, call)) is not call:
                raise Violation(f"two writes claim one revision: {other}, and {call}")
    return writers.keys()


def has_effect(store, request, revision):
    execution = store.execute(revision - 1, request)
    return execution is not None and execution.events == store.events[revision]


def ended_lease(store, revision):
    """The lease whose keys are exactly those that the revision deletes, or 0."""
    old = store.states[revision - 1].get(store.events[revision][0].kv.key)
    lease = old.lease if old else 0
    return lease if lease and has_effect(store, pb.LeaseRevokeRequest(ID=lease), revision) else 0


def fitting_writes(timeline, failed, revision):
    """Those failed writes that would have made this revision. `failed` has the keys of each put."""
    put = {event.kv.key for event in timeline.store.events[revision] if event.type == event.PUT}
    return [call for call, keys in failed.items()
            if put <= keys and timeline.can_have_made(call, revision)
            and has_effect(timeline.store, call.request, revision)]


def assign(revision, candidates, assigned, tried):
    """Gives the revision a write of its own, by an augmenting path in the bipartite graph.

    Two deletions can have the same effect. The first choice may therefore take the only write
    that fits a later revision, and must then be revised.
    """
    for call in candidates[revision]:
        if call not in tried:
            tried.add(call)
            if call not in assigned or assign(assigned[call], candidates, assigned, tried):
                assigned[call] = revision
                return True
    return False


def explain_failure(store, revision, fitting):
    if forbidden := [call for call in fitting if call.was_refused or call.is_forbidden]:
        return f"a refused write was applied at revision {revision}: {forbidden[0]}"
    if fitting:
        return f"a write was applied twice, again at revision {revision}: {fitting[0]}"
    if lease := ended_lease(store, revision):
        return f"the lease {lease} expired before its time, at revision {revision}"
    return f"nothing explains revision {revision}: {brief(store.events[revision])}"


def check_causes(history, timeline, counts):
    store, leases = timeline.store, Leases(history)
    failed = {call: {leaf.key for leaf in leaves(call.request) if isinstance(leaf, pb.PutRequest)}
              for call in history.calls_of(*WRITE_METHODS) if call.reply is None}
    candidates, assigned = {}, {}
    for revision in sorted(timeline.seen_at.keys() - acknowledged_revisions(history)):
        lease, moment = ended_lease(store, revision), timeline.seen_at[revision]
        if lease and leases.can_be_gone(lease, moment):
            is_revoked = leases.is_revoked_by(lease, moment)
            counts["revoked leases" if is_revoked else "expired leases"] += 1
            continue
        fitting = fitting_writes(timeline, failed, revision)
        candidates[revision] = [call for call in fitting
                                if not call.was_refused and not call.is_forbidden]
        if not assign(revision, candidates, assigned, set()):
            raise Violation(explain_failure(store, revision, fitting))
    counts["revisions"] += store.revision - 1
    counts["writes applied without a reply"] += len(assigned)
    counts["refused writes"] += sum(call.was_refused for call in failed)
