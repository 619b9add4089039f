"""The model: etcd's key space as one dictionary for each revision, on one thread, without faults.

It leaves out the headers of replies. It knows a lease only as a field of its keys, and it never
compacts.
"""
import operator

from .messages import OPERATIONS, pb, unwrap

KEY_NOT_FOUND = "etcdserver: key not found"
FUTURE_REVISION = "etcdserver: mvcc: required revision is a future revision"

# These three are indexed by the enums of rpc.proto.
SORT_FIELDS = "key", "version", "create_revision", "mod_revision", "value"
COMPARE_FIELDS = "version", "create_revision", "mod_revision", "value", "lease"
RELATIONS = operator.eq, operator.gt, operator.lt, operator.ne


class Rejected(Exception):
    """The request fails as a whole, with this text."""


def covers(request, key):
    """Whether the key lies in the range of a request, compare or watch."""
    if not request.range_end:
        return key == request.key
    return request.key <= key and (request.range_end == b"\0" or key < request.range_end)


def select(state, request):
    """The pairs in the request's range, in the order of their keys."""
    first, end = request.key, request.range_end
    if not end:
        return [state[first]] if first in state else []
    return [state[key] for key in sorted(state) if first <= key and (end == b"\0" or key < end)]


def holds(state, compare):
    name = COMPARE_FIELDS[compare.target]
    pairs = select(state, compare)
    if not pairs and name == "value":
        return False
    relation, operand = RELATIONS[compare.result], getattr(compare, name)
    return all(relation(getattr(pair, name), operand) for pair in pairs or [pb.KeyValue()])


def is_within(number, lowest, highest):
    return lowest <= number and (not highest or number <= highest)


def without_value(pair):
    return pb.KeyValue(key=pair.key, create_revision=pair.create_revision, version=pair.version,
                       mod_revision=pair.mod_revision, lease=pair.lease)


class Execution:
    """Runs a request on the state of the revision `base`. It leaves `store` unchanged."""

    def __init__(self, store, base, request):
        self.store, self.base = store, base
        self.state, self.events = dict(store.states[base]), []
        self.reply = self.run(request)

    def run(self, request):
        if isinstance(request, pb.LeaseRevokeRequest):
            self.remove([pair for _, pair in sorted(self.state.items())
                         if pair.lease == request.ID])
            return pb.LeaseRevokeResponse()
        return getattr(self, OPERATIONS[type(request)])(request)

    def range(self, request):
        if request.revision > self.base:
            raise Rejected(FUTURE_REVISION)
        state = self.store.states[request.revision] if request.revision else self.state
        pairs = select(state, request)
        count = len(pairs)
        if request.count_only:
            return pb.RangeResponse(count=count)
        modified = request.min_mod_revision, request.max_mod_revision
        created = request.min_create_revision, request.max_create_revision
        if any(modified + created):
            pairs = [pair for pair in pairs if is_within(pair.mod_revision, *modified)
                     and is_within(pair.create_revision, *created)]
        if request.sort_order:
            pairs.sort(key=operator.attrgetter(SORT_FIELDS[request.sort_target]),
                       reverse=request.sort_order == request.DESCEND)
        shown = pairs[:request.limit or None]
        return pb.RangeResponse(count=count, more=len(shown) < len(pairs),
                                kvs=map(without_value, shown) if request.keys_only else shown)

    def put(self, request):
        old, revision = self.state.get(request.key), self.base + 1
        if old is None and (request.ignore_value or request.ignore_lease):
            raise Rejected(KEY_NOT_FOUND)
        new = self.state[request.key] = pb.KeyValue(
            key=request.key, mod_revision=revision,
            create_revision=old.create_revision if old else revision,
            version=old.version + 1 if old else 1,
            value=old.value if request.ignore_value else request.value,
            lease=old.lease if request.ignore_lease else request.lease)
        self.events.append(pb.Event(kv=new))
        return pb.PutResponse(prev_kv=old if request.prev_kv else None)

    def remove(self, pairs):
        for pair in pairs:
            del self.state[pair.key]
            tombstone = pb.KeyValue(key=pair.key, mod_revision=self.base + 1)
            self.events.append(pb.Event(type=pb.Event.DELETE, kv=tombstone))

    def delete_range(self, request):
        pairs = select(self.state, request)
        self.remove(pairs)
        return pb.DeleteRangeResponse(deleted=len(pairs), prev_kvs=pairs if request.prev_kv else ())

    def txn(self, request):
        # The compares of a nested transaction also see the state before the whole request.
        before = self.store.states[self.base]
        reply = pb.TxnResponse(succeeded=all(holds(before, each) for each in request.compare))
        for inner in map(unwrap, request.success if reply.succeeded else request.failure):
            reply.responses.add(**{f"response_{OPERATIONS[type(inner)]}": self.run(inner)})
        return reply


class Store:
    """states[r] maps keys to pairs at revision r, and events[r] has the changes that led there."""

    def __init__(self):
        self.states, self.events = {1: {}}, {1: []}

    @property
    def revision(self):
        return len(self.states)

    def append(self, events):
        state = dict(self.states[self.revision])
        for event in events:
            if event.type == event.DELETE:
                state.pop(event.kv.key, None)
            else:
                state[event.kv.key] = event.kv
        revision = self.revision + 1
        self.states[revision], self.events[revision] = state, events

    def execute(self, base, request):
        """The execution, or None if the request is rejected."""
        try:
            return Execution(self, base, request)
        except Rejected:
            return None
