"""The sequence of revisions, and what real time says about a call's place in it."""
import bisect
import itertools

from .history import Violation
from .messages import pb, unwrap
from .store import Store

KV_METHODS = "Range", "RangeStream", "Put", "DeleteRange", "Txn"


def is_serializable(request):
    if isinstance(request, pb.TxnRequest):
        operations = [unwrap(op) for op in (*request.success, *request.failure)]
        return bool(operations) and all(map(is_serializable, operations))
    return isinstance(request, pb.RangeRequest) and request.serializable


class Timeline:
    """`store` has the revisions that the reference watch delivered, and seen_at[r] says when."""

    def __init__(self, history):
        self.store, self.seen_at = Store(), {}
        for moment, response in history.reference:
            for revision, events in itertools.groupby(response.events, lambda e: e.kv.mod_revision):
                if revision != self.store.revision + 1:
                    raise Violation(f"the reference watch got revision {revision} "
                                    f"after {self.store.revision}")
                self.store.append(list(events))
                self.seen_at[revision] = moment
        known = [(moment, revision) for revision, moment in self.seen_at.items()]
        known += [(call.ended, call.reply.header.revision)
                  for call in history.calls_of(*KV_METHODS, "LeaseRevoke")
                  if call.reply is not None and not is_serializable(call.request)]
        known.sort()
        self.moments = [moment for moment, _ in known]
        self.highest = list(itertools.accumulate((each for _, each in known), max, initial=1))

    def floor(self, call):
        """The highest revision that any client knew of before the call began."""
        return self.highest[bisect.bisect_left(self.moments, call.began)]

    def can_have_made(self, call, revision):
        """Whether the call began in time to be the cause of that revision."""
        return self.floor(call) < revision and call.began < self.seen_at[revision]
