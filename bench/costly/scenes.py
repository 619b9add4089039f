"""The data sets, and the scenes that are played on each.

A scene's function does the preparations, and returns the action that is measured. An action fails
unless the replies hold what was asked for. `fieldN` sums the field N of api/proto/rpc.proto.
"""
import dataclasses
import os
import time
from collections.abc import Callable, Iterator, Sequence

from costly import wire
from costly.stage import Stage, expect
from store.servers import Failure

Action = Callable[[], object]
FULL_SIZE = 1_000_000
KEYS = wire.prefix(b"/bench/")  # those of `pintle-bench load`
KEY_BYTES, SMALL_BYTES, WATCHED_BYTES, LARGE_BYTES = 24, 32, 1000, 200_000
TXN_OPS_MAX = 128
TXN_FAN = TXN_OPS_MAX // 3  # the levels of a nested transaction share that limit
LEASE, LEASE_TTL_S = 1, 3600
ROOT, USER, ROLE = "root:secret", "user:secret", b"plain"
OTHER_KEY = b"/other"
REPEATS = 100  # of a request that is cheap if all is well
LEASED_PUTS = 5  # each makes etcd check all keys of the lease
ROLE_CHANGES = 10
QUIET_S = 1


@dataclasses.dataclass(frozen=True)
class Scene:
    name: str
    prepare: Callable[[Stage], Action]
    writes: bool = False  # then the scene lasts until the stores have committed


@dataclasses.dataclass(frozen=True)
class DataSet:
    """The scenes of `shared` run in their order where it was loaded. Each list of `apart` gets a
    copy of the data that those have left, in members that have just started."""
    name: str
    full_count: int  # of things, at FULL_SIZE
    load: Callable[[Stage], object]
    shared: Sequence[Scene]
    apart: Sequence[Sequence[Scene]] = ()

    def count(self, size: int) -> int:
        return max(self.full_count * size // FULL_SIZE, 1)

    def scenes(self) -> list[Scene]:
        return [scene for group in (self.shared, *self.apart) for scene in group]


def key(number: int) -> bytes:
    return KEYS[0] + b"%0*d" % (KEY_BYTES - len(KEYS[0]), number)


def in_groups(items: Sequence[bytes], size: int) -> Iterator[Sequence[bytes]]:
    return (items[at : at + size] for at in range(0, len(items), size))


def load(stage: Stage, value_bytes: int, batch: int, depth: int, keys: int = 0) -> None:
    """Makes `stage.count` puts, each to its own key unless `keys` is given."""
    stage.launch(f"load --requests={stage.count} --keys={keys or stage.count} --batch={batch} "
                 f"--depth={depth} --key-bytes={KEY_BYTES} --value-bytes={value_bytes}").finish()
    stage.loaded_revision = revision(stage)


def load_nothing(stage: Stage) -> None:
    """For scenes that bring their own things."""


def revision(stage: Stage) -> int:
    return int(stage.send("KV/Range", wire.read((OTHER_KEY, b"")))["revision"])


def call(stage: Stage, method: str, request: bytes, *, times: int = 1, depth: int = 1,
         connections: int = 1, user: str = "", **wanted: int) -> Action:
    def action() -> None:
        found = stage.send(method, request, times=times, depth=depth, connections=connections,
                           user=user)
        for name, value in wanted.items():
            expect(f"in {name} of the replies", found[name], value)
    return action


def expect_data(found_bytes: float, stage: Stage) -> None:
    if found_bytes < stage.count * (KEY_BYTES + SMALL_BYTES):
        raise Failure(f"{found_bytes:,.0f} bytes cannot hold all keys")


def read_all(stage: Stage, **options: bool) -> Action:
    return call(stage, "KV/Range", wire.read(KEYS, **options), field2=stage.count)


def read_sorted(stage: Stage) -> Action:
    """Only the newest key has a long value, so the size of the first row shows the order."""
    stage.send("KV/Put", wire.put(key(stage.count // 2), os.urandom(WATCHED_BYTES)))
    if stage.send("KV/Range", wire.read(KEYS, newest_first=True, limit=1))["bytes"] < WATCHED_BYTES:
        raise Failure("the newest key does not come first")
    return read_all(stage, newest_first=True)


def count_old(stage: Stage) -> Action:
    stage.send("KV/Put", wire.put(key(0), os.urandom(SMALL_BYTES)))
    request = wire.read(KEYS, revision=stage.loaded_revision, count_only=True)
    return call(stage, "KV/Range", request, field4=stage.count)


def read_filtered(stage: Stage) -> Action:
    newest = stage.send("KV/Put", wire.put(key(0), os.urandom(SMALL_BYTES)))["revision"]
    return call(stage, "KV/Range", wire.read(KEYS, min_mod_revision=int(newest)), field2=1)


def compare_all(stage: Stage) -> Action:
    request = wire.txn(compares=[wire.all_exist(KEYS)], puts=[wire.put(OTHER_KEY)])
    return call(stage, "KV/Txn", request, field2=1)


def read_in_a_write(stage: Stage) -> Action:
    request = wire.txn(puts=[wire.put(OTHER_KEY)], reads=[wire.read(KEYS)])
    return lambda: expect_data(stage.send("KV/Txn", request)["bytes"], stage)


def snapshot(stage: Stage) -> Action:
    return lambda: expect_data(stage.launch("snapshot").finish()["bytes"], stage)


def delete_all(stage: Stage, prev_kv: bool = False) -> Action:
    return call(stage, "KV/DeleteRange", wire.delete(KEYS, prev_kv), field2=stage.count,
                field3=stage.count if prev_kv else 0)


def while_watching(stage: Stage, watches: Sequence[bytes], cause: Action) -> Action:
    """`cause` has to make `stage.count` events."""
    client = stage.follow(watches, stage.count)
    client.interrupt()

    def action() -> None:
        cause()
        expect("events", client.finish()["events"], stage.count)
    return action


def read_tombstones(stage: Stage) -> Action:
    stage.send("KV/DeleteRange", wire.delete(KEYS))  # in case the scene before was left out
    return call(stage, "KV/Range", wire.read(KEYS), field4=0)


def compact(stage: Stage) -> Action:
    stage.send("KV/DeleteRange", wire.delete(KEYS))
    newest = stage.send("KV/Put", wire.put(OTHER_KEY))["revision"]
    return call(stage, "KV/Compact", wire.in_order(int(newest), True))


def use_hot_key(stage: Stage) -> Action:
    oldest = wire.read((key(0), b""), revision=stage.loaded_revision - stage.count + 1)
    request = wire.txn(puts=[wire.put(key(0))], reads=[oldest])
    return call(stage, "KV/Txn", request, times=REPEATS, depth=10, field3=2 * REPEATS)


def catch_up(stage: Stage, last_revision: int, prev_kv: bool) -> Action:
    """Over `stage.count` revisions, each with one event."""
    def action() -> None:
        watch = wire.watch(KEYS, last_revision - stage.count + 1, prev_kv)
        client = stage.follow([watch], stage.count)
        client.interrupt()
        found = client.finish()
        expect("events", found["events"], stage.count)
        expect("previous values", found["previous"], stage.count if prev_kv else 0)
    return action


def catch_up_with_deletions(stage: Stage) -> Action:
    deletions = [wire.delete((key(number), b"")) for number in range(stage.count)]
    last = stage.send("KV/DeleteRange", *deletions, depth=16)["revision"]
    return catch_up(stage, int(last), prev_kv=True)


def get_pipelined(stage: Stage) -> Action:
    return call(stage, "KV/Range", wire.read((key(0), b"")), times=stage.count,
                depth=min(stage.count, 1000), field2=stage.count)


def enable_authentication(stage: Stage, spans: Sequence[wire.Span]) -> None:
    """USER gets a role that may read and write the spans."""
    stage.send("Auth/RoleAdd", wire.in_order(b"root"), wire.in_order(ROLE))
    stage.send("Auth/RoleGrantPermission", *(wire.permission(ROLE, span) for span in spans),
               depth=64)
    for login, role in (ROOT, b"root"), (USER, ROLE):
        name, password = login.encode().split(b":")
        stage.send("Auth/UserAdd", wire.in_order(name, password))
        stage.send("Auth/UserGrantRole", wire.in_order(name, role))
    stage.send("Auth/AuthEnable", b"")
    stage.user = ROOT


def load_lease(stage: Stage) -> None:
    stage.send("Lease/LeaseGrant", wire.in_order(LEASE_TTL_S, LEASE))
    puts = [wire.put(key(number), b"leased", LEASE) for number in range(stage.count)]
    stage.send("KV/Txn", *(wire.txn(puts=some) for some in in_groups(puts, TXN_OPS_MAX)), depth=16)
    enable_authentication(stage, [KEYS])


def revoke(stage: Stage) -> Action:
    def action() -> None:
        stage.send("Lease/LeaseRevoke", wire.in_order(LEASE))
        call(stage, "KV/Range", wire.read((key(stage.count - 1), b"")), field4=0)()
    return action


def list_leases(stage: Stage) -> Action:
    """The bystander's lease is among them."""
    return call(stage, "Lease/LeaseLeases", b"", field2=stage.count + 1)


def watch_each(stage: Stage) -> list[bytes]:
    return [wire.watch((key(number), b"")) for number in range(stage.count)]


def create_watches(stage: Stage) -> Action:
    watches = watch_each(stage)
    return lambda: stage.follow(watches, 0)


def fan_out(stage: Stage) -> Action:
    return while_watching(stage, [wire.watch((OTHER_KEY, b""))] * stage.count,
                          call(stage, "KV/Put", wire.put(OTHER_KEY)))


def leave_stalled(stage: Stage) -> Action:
    client = stage.follow(watch_each(stage), 0)
    load(stage, WATCHED_BYTES, batch=TXN_OPS_MAX, depth=4)

    def action() -> None:
        client.interrupt()
        client.finish()
    return action


def nest(stage: Stage) -> Action:
    """The keys are short, so that the largest transaction stays below the limit of bytes."""
    count = min(stage.count, TXN_FAN ** 3)
    puts = [wire.put(b"/o/%05x" % number) for number in range(count)]
    inner = [wire.txn(puts=some) for some in in_groups(puts, TXN_FAN)]
    request = wire.txn(txns=[wire.txn(txns=some) for some in in_groups(inner, TXN_FAN)])

    def action() -> None:
        stage.send("KV/Txn", request)
        call(stage, "KV/Range", wire.read(wire.prefix(b"/o/"), count_only=True), field4=count)()
    return action


def nest_deletions(stage: Stage) -> Action:
    """Each put has to be checked against each deletion."""
    numbers = range(min(stage.count, TXN_FAN ** 3) // 3)
    inner = [wire.txn(deletions=some) for some in in_groups(
        [wire.delete((b"/d/%04x" % number, b"")) for number in numbers], TXN_FAN)]
    inner += [wire.txn(puts=some) for some in in_groups(
        [wire.put(b"/p/%04x" % number) for number in numbers], TXN_FAN)]
    request = wire.txn(txns=[wire.txn(txns=some) for some in in_groups(inner, TXN_FAN)])
    stage.send("KV/Put", wire.put(b"/d/0000"))

    def action() -> None:
        stage.send("KV/Txn", request)
        for start, count in (b"/d/", 0), (b"/p/", len(numbers)):
            call(stage, "KV/Range", wire.read(wire.prefix(start), count_only=True), field4=count)()
    return action


def load_role(stage: Stage) -> None:
    """The permissions leave gaps, so none can be merged."""
    enable_authentication(stage, [(key(2 * n), key(2 * n + 1)) for n in range(stage.count)])


def change_role(stage: Stage) -> Action:
    grants = [wire.permission(ROLE, (b"/more/%d" % n, b"")) for n in range(ROLE_CHANGES)]

    def action() -> None:
        stage.send("Auth/RoleGrantPermission", *grants)
        call(stage, "Auth/RoleGet", wire.in_order(ROLE), field2=stage.count + ROLE_CHANGES)()
    return action


QUIET = DataSet("nothing", 1, load_nothing, [Scene("quiet", lambda _: lambda: time.sleep(QUIET_S))])
DATA_SETS = [
    DataSet("keys", FULL_SIZE, lambda s: load(s, SMALL_BYTES, batch=TXN_OPS_MAX, depth=16), [
        Scene("range", read_all),
        Scene("range-keys-only", lambda s: read_all(s, keys_only=True)),
        Scene("range-count-old", count_old),
        Scene("range-sorted", read_sorted),
        Scene("range-filtered", read_filtered),
        Scene("txn-compare", compare_all),
        Scene("txn-range", read_in_a_write),
        Scene("hash-kv", lambda s: call(s, "Maintenance/HashKV", b"")),
        Scene("snapshot", snapshot),
        Scene("defragment", lambda s: call(s, "Maintenance/Defragment", b"")),
    ], [
        [Scene("delete", delete_all, writes=True),
         Scene("range-tombstones", read_tombstones),
         Scene("compact", compact, writes=True)],
        [Scene("delete-watched", lambda s: while_watching(s, [wire.watch(KEYS)], delete_all(s)),
               writes=True)],
        [Scene("delete-prev-kv", lambda s: delete_all(s, prev_kv=True), writes=True)],
    ]),
    DataSet("versions", 25_000, lambda s: load(s, SMALL_BYTES, batch=1, depth=1000, keys=1), [
        Scene("catch-up", lambda s: catch_up(s, s.loaded_revision, prev_kv=False)),
        Scene("hot-key", use_hot_key),
    ]),
    DataSet("large-values", 1000, lambda s: load(s, LARGE_BYTES, batch=1, depth=16), [
        Scene("values-get", get_pipelined),
    ], [
        [Scene("values-delete", lambda s: delete_all(s, prev_kv=True), writes=True)],
        [Scene("values-catch-up", catch_up_with_deletions)],
    ]),
    DataSet("leased-keys", 100_000, load_lease, [
        Scene("lease-time-to-live", lambda s: call(
            s, "Lease/LeaseTimeToLive", wire.in_order(LEASE, True), field5=s.count)),
        Scene("lease-put", lambda s: call(
            s, "KV/Put", wire.put(key(0), lease=LEASE), times=LEASED_PUTS, user=USER)),
        Scene("lease-revoke", revoke, writes=True),
    ]),
    DataSet("leases", 25_000, lambda s: s.send(
        "Lease/LeaseGrant", wire.in_order(LEASE_TTL_S), times=s.count, depth=1000), [
        Scene("lease-list", list_leases),
    ]),
    DataSet("watches", 50_000, load_nothing, [
        Scene("watch-create", create_watches),
        Scene("watch-fan-out", fan_out),
        Scene("watch-leave", leave_stalled),
    ]),
    DataSet("operations", TXN_FAN ** 3, load_nothing, [
        Scene("txn-nested", nest, writes=True),
        Scene("txn-nested-deletions", nest_deletions, writes=True),
    ]),
    DataSet("permissions", 3000, load_role, [
        Scene("role-use", lambda s: call(
            s, "KV/Put", wire.put(key(2 * s.count - 2)), times=REPEATS, depth=10, user=USER)),
        Scene("role-change", change_role),
    ]),
    DataSet("connections", 10_000, load_nothing, [
        Scene("connect", lambda s: call(s, "KV/Range", wire.read((OTHER_KEY, b"")), times=s.count,
                                        connections=s.count, replies=s.count)),
    ]),
]
