"""Checks that a lease lives as long as it was promised, and that its keys go with it."""
import collections
import math

from .check_replies import LEASE_NOT_FOUND, leaves
from .history import Violation
from .timeline import KV_METHODS


class Leases:
    """What the clients were told about each lease. They never grant an id twice."""

    def __init__(self, history):
        self.granted_at = {}
        self.promised_until = collections.defaultdict(lambda: -math.inf)
        self.revocations = collections.defaultdict(list)
        for call in history.calls_of("LeaseGrant", "LeaseKeepAlive"):
            if call.reply is not None and call.reply.TTL > 0:
                lease = call.request.ID
                self.granted_at.setdefault(lease, call.ended)
                self.promised_until[lease] = max(self.promised_until[lease],
                                                 call.began + call.reply.TTL)
        for call in history.calls_of("LeaseRevoke"):
            if not call.was_refused:
                self.revocations[call.request.ID].append(call)

    def is_revoked_by(self, lease, moment):
        return any(call.began < moment for call in self.revocations[lease])

    def can_be_gone(self, lease, moment):
        return self.promised_until[lease] <= moment or self.is_revoked_by(lease, moment)


def leases_called_gone(call):
    """The call's outcome says that at least one of these leases does not exist."""
    if call.error == LEASE_NOT_FOUND and call.method in KV_METHODS:
        return {leaf.lease for leaf in leaves(call.request) if getattr(leaf, "lease", 0)}
    if call.error == LEASE_NOT_FOUND:
        return {call.request.ID}
    if call.method == "LeaseKeepAlive" and call.reply is not None and call.reply.TTL <= 0:
        return {call.request.ID}
    return set()


def keys_of(state, lease):
    return {key for key, pair in state.items() if pair.lease == lease}


def check_revocation(timeline, call):
    revision, store = call.reply.header.revision, timeline.store
    later_events = (event for each in range(revision + 1, store.revision + 1)
                    for event in store.events[each])
    if revision not in store.states or keys_of(store.states[revision], call.request.ID) \
            or any(event.kv.lease == call.request.ID for event in later_events):
        raise Violation(f"a key outlives the revocation of its lease: {call}")


def check_listed_keys(timeline, call):
    """The list must show the lease at a revision that is not older than the call."""
    floor, states = timeline.floor(call), timeline.store.states
    revisions = range(floor, len(states) + 1)
    listed = sorted(call.reply.keys)
    if not any(sorted(keys_of(states[each], call.request.ID)) == listed for each in revisions):
        raise Violation(f"the lease did not have these keys at that time: {call}")


def check_leases(history, timeline, counts):
    leases = Leases(history)
    for call in history.calls:
        gone = leases_called_gone(call)
        if gone and not any(leases.granted_at.get(lease, math.inf) > call.began
                            or leases.can_be_gone(lease, call.ended) for lease in gone):
            raise Violation(f"a lease is gone before its time: {call}")
        if call.reply is None or not call.method.startswith("Lease"):
            continue
        counts[f"{call.path}: {call.method}"] += 1
        if call.method == "LeaseRevoke":
            check_revocation(timeline, call)
        elif call.method == "LeaseTimeToLive":
            check_listed_keys(timeline, call)
