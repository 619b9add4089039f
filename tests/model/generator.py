"""Random requests. With tiny thresholds, one that covers a few dozen keys is a large request."""
import itertools

from .messages import pb, wrap
from .store import COMPARE_FIELDS

N_KEYS = 240
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
serials = itertools.count()


def key(index):
    """Every fifth key is too long for a leaf of the tiny index."""
    return b"key/%03d" % index + (b"/and-a-long-tail-after-it" if index % 5 == 0 else b"")


class Generator:
    """`scene` says which revisions and leases exist at the moment."""

    def __init__(self, rng, scene):
        self.rng, self.scene = rng, scene

    def chance(self, probability):
        return self.rng.random() < probability

    def span(self):
        first = self.rng.randrange(N_KEYS)
        width = self.rng.choice([0, 0, 3, 12, 40, 100, N_KEYS])
        if width == N_KEYS:
            return ALL_KEYS
        return {"key": key(first), "range_end": key(first + width) if width else b""}

    def revision(self):
        """Mostly one that can be read, but sometimes a compacted or a future one."""
        newest = self.scene.revision
        return self.rng.randint(max(1, self.scene.compacted - 2, newest - 40), newest + 1)

    def lease(self):
        return self.rng.choice(self.scene.leases[-4:] or [0]) if self.chance(0.3) else 0

    def plain_range(self, serializable=False):
        """A range that RangeStream takes too."""
        return pb.RangeRequest(
            **self.span(), serializable=serializable, limit=self.rng.choice([0, 0, 0, 1, 10]),
            revision=self.revision() if self.chance(0.2) else 0,
            keys_only=self.chance(0.2), count_only=self.chance(0.1))

    def range(self, serializable=False):
        request = self.plain_range(serializable)
        if self.chance(0.3):
            request.sort_order = self.rng.choice([request.ASCEND, request.DESCEND])
            request.sort_target = self.rng.choice(request.SortTarget.values())
        if self.chance(0.2):
            bound = self.rng.choice(["min_mod", "max_mod", "min_create", "max_create"])
            setattr(request, f"{bound}_revision", self.revision())
        return request

    def put(self, index, lease, sizes=(0, 0, 0, 20, 200)):
        """No two puts have the same value, so an event shows which one it came from."""
        value = b"%d." % next(serials) + self.rng.randbytes(self.rng.choice(sizes))
        return pb.PutRequest(key=key(index), value=value, lease=lease, prev_kv=self.chance(0.3))

    def single_put(self):
        request = self.put(self.rng.randrange(N_KEYS), self.lease(), sizes=(0, 0, 100, 3000, 12000))
        if self.chance(0.1):
            request.value, request.ignore_value = b"", True
        elif self.chance(0.1):
            request.lease, request.ignore_lease = 0, True
        return request

    def deletion(self):
        return pb.DeleteRangeRequest(**self.span(), prev_kv=self.chance(0.6))

    def compare(self):
        target = self.rng.randrange(len(COMPARE_FIELDS))
        name = COMPARE_FIELDS[target]
        operand = {"version": self.rng.randrange(3), "value": b"%d" % self.rng.randrange(10),
                   "lease": self.lease()}.get(name, self.revision())
        return pb.Compare(**self.span(), target=target, result=self.rng.randrange(4),
                          **{name: operand})

    def branch(self, first, end, lease, depth):
        """Operations that write only the keys from `first` to `end`, and none of them twice."""
        requests = []
        while first < end:
            last = self.rng.randint(first + 1, end)
            if depth < 2 and self.chance(0.15):
                requests.append(self.txn(first, last, lease, depth + 1))
            elif self.chance(0.15):
                requests.append(pb.DeleteRangeRequest(key=key(first), range_end=key(last),
                                                      prev_kv=self.chance(0.6)))
            else:
                requests += [self.put(index, lease) for index in range(first, last)]
            if self.chance(0.15):
                requests.append(self.range())
            first = last
        self.rng.shuffle(requests)
        return [wrap(request) for request in requests]

    def txn(self, first, end, lease, depth=0):
        compares = [self.compare() for _ in range(self.rng.choice([0, 0, 1, 2]))]
        return pb.TxnRequest(compare=compares, success=self.branch(first, end, lease, depth),
                             failure=self.branch(first, min(end, first + 4), lease, depth))

    def long_txn(self):
        """It takes long to apply, and longest at the member that has to answer its ranges."""
        compare = pb.Compare(**ALL_KEYS, target=pb.Compare.LEASE, result=pb.Compare.NOT_EQUAL,
                             lease=-1)
        put = self.put(self.rng.randrange(N_KEYS), 0)
        newest = pb.RangeRequest(**ALL_KEYS, limit=1, sort_order="DESCEND", sort_target="MOD",
                                 keys_only=True)
        return pb.TxnRequest(compare=[compare] * 20, success=[wrap(newest)] * 300 + [wrap(put)])

    def heavy_txn(self):
        """With the previous values, its events are large enough to be sent in fragments."""
        puts = [self.put(index, 0, sizes=[6000]) for index in range(100, 103)]
        return pb.TxnRequest(success=map(wrap, puts))

    def write(self):
        """A method and its request."""
        if self.chance(0.01):
            return "Txn", self.long_txn()
        if self.chance(0.06):
            return "Txn", self.heavy_txn()
        if self.chance(0.4):
            return "Put", self.single_put()
        if self.chance(0.15):
            return "DeleteRange", self.deletion()
        width = self.rng.choice([1, 4, 12, 30, 80])
        first = self.rng.randrange(N_KEYS - width)
        return "Txn", self.txn(first, first + width, self.lease())

    def read(self, can_stream):
        serializable = self.chance(0.2)
        if can_stream and self.chance(0.3):
            return "RangeStream", self.plain_range(serializable)
        if self.chance(0.75):
            return "Range", self.range(serializable)
        ranges = [wrap(self.range(serializable)) for _ in range(self.rng.choice([0, 2, 3, 8]))]
        return "Txn", pb.TxnRequest(compare=[self.compare()], success=ranges[1:],
                                    failure=ranges[:1])

    def watch(self):
        start = self.rng.choice([0, self.revision(), self.revision(), self.scene.revision + 5,
                                 max(1, self.scene.compacted - 1)])
        span = ALL_KEYS if self.chance(0.3) else self.span()
        return pb.WatchCreateRequest(
            **span, start_revision=start, filters=self.rng.choice([[], [], [], [0], [1]]),
            prev_kv=self.chance(0.5), fragment=self.chance(0.6), progress_notify=self.chance(0.5))
