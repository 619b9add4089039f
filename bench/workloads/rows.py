"""The rows of bench/wide, with their nominal sizes, and the clusters that they run on.

The rows of a cluster run in the order of this file. Those that only read come first, so all find
the same data. Those that write use keys of their own, and go from light to heavy, so what one
leaves for the members to do is small beside the work of the next.
"""
import dataclasses
import enum
from dataclasses import dataclass

SIZE = 700
LARGE_PUT = 100_000
LARGE_GET = 500_000


class At(enum.Enum):
    LEADER = enum.auto()
    FOLLOWER = enum.auto()
    ALL = enum.auto()
    PROXY = enum.auto()


@dataclass(frozen=True)
class Shape:
    """A cluster, and the data that it is filled with."""
    name: str
    members: int
    objects: int = 5000
    size: int = SIZE
    updates: int = 0
    large: int = 0  # the number of values of LARGE_GET bytes
    has_proxy: bool = False
    is_installed: bool = False
    flags: tuple[str, ...] = ()
    pintle_flags: tuple[str, ...] = ()


@dataclass(frozen=True)
class Load:
    """A load of bench/goclient, whose settings explain these."""
    name: str
    clients: int = 16
    at: At = At.LEADER
    rate: int = 0
    size: int = SIZE
    count: int = 1000
    watchers: int = 0
    watched_at: At | None = None  # by default, where the calls go
    warm_up: float = 0.15  # this and the next are multiples of --seconds
    length: float = 1
    has_own_pace: bool = False  # timers decide how long it takes
    shows_delay: bool = False
    shows_written: bool = False


@dataclass(frozen=True)
class Tool:
    """A command of etcd's `benchmark`, which ends with the flag that takes `total`."""
    words: str
    total: int  # for each of --seconds
    operations_each: int = 1
    revisions_each: int = 0


class Job(enum.Enum):
    """A measurement with a function of its own in jobs.py."""
    IDLE = enum.auto()
    JOIN = enum.auto()
    CTL_GET = enum.auto()
    CTL_PUT = enum.auto()
    CTL_JSON = enum.auto()
    SAVE = enum.auto()
    STATUS = enum.auto()
    RESTORE = enum.auto()


@dataclass(frozen=True)
class Row:
    name: str
    label: str
    work: Load | Tool | Job


def installed_write(load: Load) -> Load:
    """The log is archived once a second, so a shorter warm-up would hide a part of that work."""
    return dataclasses.replace(load, warm_up=1)


def delays(rate: int, at: At, length: float = 1) -> Load:
    return Load("events", 64, rate=rate, count=1, watchers=1, watched_at=at, length=length,
                shows_delay=True)


MANY = "--conns 100 --clients 1000"
VALUES = "--key-size 8 --val-size SIZE --key-space-size 1000000"
WATCH = ("watch --conns 10 --clients 10 --streams 10 --watch-per-stream 100 --put-rate 100000 "
         "--put-total")
PACED_PUTS = Load("put", 64, rate=500)
BUSY_WATCHES = Load("events", count=10, watchers=200, warm_up=0.05, length=0.7)
LARGE_PUTS = Load("put", size=LARGE_PUT, count=100)
# With more entries in its log, a leader would send those in place of a snapshot. etcd adds a
# member only after five seconds of health.
JOINABLE = ("--snapshot-catchup-entries=10", "--strict-reconfig-check=false")

ROWS: dict[Shape, list[Row]] = {
    Shape("one", 1, objects=20_000, updates=3000, large=8): [
        Row("get-1", "gets, one client", Load("get", 1)),
        Row("get", "gets", Load("get")),
        Row("get-large", "gets of 500 kB", Load("get-large")),
        Row("list", "lists of 200", Load("list", count=200)),
        Row("list-old", "lists of 200 at an old revision", Load("list-old", count=200)),
        Row("list-keys", "lists of 1,000 keys without values", Load("list-keys")),
        Row("list-sorted", "lists of 1,000, sorted by value", Load("list-sorted")),
        Row("page", "pages with a limit of 500", Load("page", count=500)),
        Row("count", "counts of 5,000 keys", Load("count", count=5000)),
        Row("range-stream", "RangeStream of 20,000 keys", Load("range-stream", 2)),
        Row("hash-kv", "HashKV", Load("hash-kv", 1)),
        Row("catch-up", "events of watches that catch up", Load("catch-up")),
        Row("catch-up-prev-kv", "events of watches that catch up, with `prev_kv`",
            Load("catch-up-prev-kv")),
        Row("watch-create", "watches created and cancelled", Load("watch-create")),
        Row("gateway-get", "JSON gateway: gets", Load("gateway-get")),
        Row("gateway-list", "JSON gateway: lists of 200", Load("gateway-list", count=200)),
        Row("ctl-get", "`pintlectl get`", Job.CTL_GET),
        Row("ctl-json", "`pintlectl get` of 20,000 keys as JSON", Job.CTL_JSON),
        Row("snapshot-save", "`pintlectl snapshot save`", Job.SAVE),
        Row("snapshot-status", "`pintleutl snapshot status`", Job.STATUS),
        Row("snapshot-restore", "`pintleutl snapshot restore`", Job.RESTORE),
        Row("benchmark-range", "`benchmark range`, 1,000 clients",
            Tool(f"range KEY {MANY} --total", 20_000)),
        Row("renew", "lease renewals", Load("renew")),
        Row("ctl-put", "`pintlectl put`", Job.CTL_PUT),
        Row("events-paced", "events of 200 puts a second to 50 connections",
            Load("events", 64, rate=200, count=50, watchers=50)),
        Row("expire", "1,000 leases with a key are granted, and expire",
            Load("expire", warm_up=0, has_own_pace=True)),
        Row("benchmark-watch", "`benchmark watch`, events for 1,000 watchers",
            Tool(WATCH, 800, operations_each=1000, revisions_each=1)),
        Row("elect", "elections", Load("elect")),
        Row("lock", "locks", Load("lock")),
        Row("grant", "lease grants and revocations", Load("grant")),
        Row("events-busy", "events of 16 writers to 200 streams", BUSY_WATCHES),
        Row("put-1", "puts, one client", Load("put", 1)),
        Row("queue", "items of 4 queues, behind 2,000 deleted ones",
            Load("queue", 4, size=100, count=2000)),
        Row("gateway-put", "JSON gateway: puts", Load("gateway-put")),
        Row("delete", "puts and deletes", Load("delete")),
        Row("txn", "transactions that compare and put", Load("txn")),
        Row("put", "puts", Load("put")),
        Row("benchmark-put", "`benchmark put`, 1,000 clients",
            Tool(f"put {VALUES} {MANY} --total", 16_000, revisions_each=1)),
        Row("benchmark-txn", "`benchmark txn-put` of 8 puts, 1,000 clients",
            Tool(f"txn-put {VALUES} {MANY} --txn-ops 8 --total", 4000, revisions_each=1)),
        Row("put-large", "puts of 100 kB", LARGE_PUTS),
    ],
    Shape("three", 3): [
        Row("idle", "seconds without a client", Job.IDLE),
        Row("get-1", "gets, one client", Load("get", 1)),
        Row("get-1-follower", "gets, one client at a follower", Load("get", 1, At.FOLLOWER)),
        Row("get", "gets", Load("get")),
        Row("get-follower", "gets at a follower", Load("get", at=At.FOLLOWER)),
        Row("get-256", "gets, 256 clients at all members", Load("get", 256, At.ALL)),
        Row("get-serializable", "serializable gets at all members",
            Load("get-serializable", at=At.ALL)),
        Row("renew-1-follower", "lease renewals, one client at a follower",
            Load("renew", 1, At.FOLLOWER)),
        Row("renew-stream-follower", "lease renewals, 100 together on 4 streams at a follower",
            Load("renew-stream", 4, At.FOLLOWER, count=100)),
        Row("lookup-follower", "lookups of leases at a follower", Load("lookup", at=At.FOLLOWER)),
        Row("benchmark-keepalive", "`benchmark lease-keepalive`, 100 clients",
            Tool("lease-keepalive --conns 10 --clients 100 --total", 9000)),
        Row("delay-200", "events of 200 puts a second", delays(200, At.LEADER, 2)),
        Row("delay-200-follower", "events of 200 puts a second, watched at a follower",
            delays(200, At.FOLLOWER, 2)),
        Row("benchmark-watch", "`benchmark watch`, events for 1,000 watchers",
            Tool(WATCH, 500, operations_each=1000, revisions_each=1)),
        Row("lock", "locks at all members", Load("lock", at=At.ALL)),
        Row("put-paced", "500 puts a second", PACED_PUTS),
        Row("put-1", "puts, one client", Load("put", 1)),
        Row("put-1-follower", "puts, one client at a follower", Load("put", 1, At.FOLLOWER)),
        Row("delay-2000", "events of 2,000 puts a second", delays(2000, At.LEADER)),
        Row("delay-2000-follower", "events of 2,000 puts a second, watched at a follower",
            delays(2000, At.FOLLOWER)),
        Row("put", "puts", Load("put")),
        Row("put-256", "puts, 256 clients at all members", Load("put", 256, At.ALL)),
        Row("put-large", "puts of 100 kB", LARGE_PUTS),
    ],
    Shape("five", 5): [
        Row("get", "gets at all members", Load("get", at=At.ALL)),
        Row("put-paced", "500 puts a second", PACED_PUTS),
        Row("put-1", "puts, one client", Load("put", 1)),
        Row("put-256", "puts, 256 clients at all members", Load("put", 256, At.ALL)),
    ],
    Shape("proxy", 1, has_proxy=True): [
        Row("get", "gets", Load("get", at=At.PROXY)),
        Row("list", "lists of 200", Load("list", at=At.PROXY, count=200)),
        Row("events-busy", "events of 16 writers to 200 streams",
            dataclasses.replace(BUSY_WATCHES, at=At.PROXY)),
        Row("put", "puts", Load("put", at=At.PROXY)),
    ],
    Shape("up", 3, updates=3000, large=8, is_installed=True): [
        Row("get", "gets by certificate at all members", Load("get", at=At.ALL)),
        Row("get-token", "gets by token at all members", Load("get-token", at=At.ALL)),
        Row("get-large", "gets of 500 kB", Load("get-large")),
        Row("list", "lists of 200", Load("list", count=200)),
        Row("catch-up", "events of watches that catch up", Load("catch-up")),
        Row("connect", "new connections with one get", Load("connect", 4)),
        Row("ctl-get", "`pintlectl get`", Job.CTL_GET),
        Row("login", "logins", Load("login", 2)),
        Row("put-256", "puts, 256 clients at all members",
            installed_write(Load("put", 256, At.ALL))),
        Row("put-large", "puts of 100 kB", installed_write(LARGE_PUTS)),
    ],
    Shape("plain", 1, objects=8000, size=8000, flags=JOINABLE): [
        Row("join", "keys of 8 kB that a new member gets", Job.JOIN),
    ],
    Shape("compressed", 1, objects=8000, size=8000, flags=JOINABLE,
          pintle_flags=("--compress-values",)): [
        Row("join", "keys of 8 kB that a new member gets", Job.JOIN),
    ],
    Shape("steady", 1, objects=100_000, size=1000): [
        Row("updates", "updates of 1 kB with compactions",
            Load("updates", size=1000, warm_up=0, has_own_pace=True, shows_written=True)),
    ],
}


def full_name(shape: Shape, row: Row) -> str:
    return f"{shape.name}/{row.name}"
