"""The rows of bench/compare, by the part that measures them: name, label and unit."""
from collections.abc import Callable

from store import costs, parts
from store.servers import Subject

Part = Callable[[Subject, parts.Sizes], parts.Results]
SLOW: tuple[Part, ...] = (parts.leases, parts.big, parts.scattered, parts.maintenance,
                          costs.steady_updates)
ROWS: dict[Part, dict[str, tuple[str, str]]] = {
    parts.small: {
        "put-1x1": ("put, 1 client", "puts/s"),
        "put-1x1-p50": ("put, 1 client, p50", "us"),
        "put-1x1-p99": ("put, 1 client, p99", "us"),
        "put-100x1": ("put, 100x1", "puts/s"),
        "put-10x10": ("put, 10x10", "puts/s"),
        "put-10x100": ("put, 10x100", "puts/s"),
        "put-100x10": ("put, 100x10", "puts/s"),
        "get-serializable": ("get one key, 10x100, serializable", "gets/s"),
        "get-linearizable": ("get one key, 10x100, linearizable", "gets/s"),
        "get-cpu": ("that get: CPU of the server", "us"),
        "get-client-cpu": ("that get: CPU of the load program", "us"),
        "fan-out": ("one key to 1,000 watchers on 10 connections", "events/CPU s"),
        "memory-empty": ("memory of an empty member", "MiB"),
    },
    parts.tls: {
        "tls-put": ("TLS: put, 10x100", "puts/s"),
        "tls-get": ("TLS: get one key, 10x100, linearizable", "gets/s"),
        "tls-fan-out": ("TLS: one key to 1,000 watchers", "events/CPU s"),
        "tls-put-share": ("TLS beside plaintext: put", "TLS/plain"),
        "tls-get-share": ("TLS beside plaintext: get", "TLS/plain"),
        "tls-fan-out-share": ("TLS beside plaintext: watchers", "TLS/plain"),
    },
    parts.cluster: {
        "cluster-1x1": ("three members: put, 1 client", "puts/s"),
        "cluster-10x10": ("three members: put, 10x10", "puts/s"),
        "cluster-100x10": ("three members: put, 100x10", "puts/s"),
    },
    parts.kubernetes: {
        "txn": ("optimistic transaction, 1 kB, 10,000 keys, 10x100", "txns/s"),
        "kube-cpu": ("Kubernetes' mix at 2,000 calls/s: CPU per call", "us"),
        "kube-p99": ("Kubernetes' mix at 2,000 calls/s: p99", "us"),
    },
    parts.watchers: {
        "watchers-memory": ("10,000 watch streams of distinct keys: memory", "MiB"),
        "watchers-p99": ("10,000 watch streams of distinct keys: p99 delay", "us"),
    },
    parts.leases: {
        "renew": ("keep-alives of 10,000 leases", "renewals/s"),
        "expire": ("10,000 leases expire at once: all gone after", "s"),
    },
    parts.big: {
        "load": ("large store: load in transactions of 100", "keys/s"),
        "page-500-p50": ("large store: page of 500 keys, p50", "us"),
        "page-500-p99": ("large store: page of 500 keys, p99", "us"),
        "page-500-loopback": ("large store: that page's bytes from a bare socket, p50", "us"),
        "range-10000": ("large store: page of 10,000 keys, p50", "us"),
        "memory": ("large store: memory after the load", "MiB"),
        "restart": ("large store: restart after kill -9", "s"),
        "memory-restarted": ("large store: memory after the restart", "MiB"),
    },
    parts.scattered: {
        "scattered-page-500-p50": ("scattered store: page of 500 keys, p50", "us"),
        "scattered-range-10000": ("scattered store: page of 10,000 keys, p50", "us"),
        "scattered-restart": ("scattered store: restart after kill -9", "s"),
    },
    parts.rest: {
        "rest-p50": ("1,000 puts/s: p50 at rest", "us"),
        "rest-p99": ("1,000 puts/s: p99 at rest", "us"),
        "rest-p999": ("1,000 puts/s: p99.9 at rest", "us"),
    },
    parts.after_load: {
        "bulk-load": ("bulk load of 11 versions of each key", "puts/s"),
        "paced-p99": ("1,000 puts/s: p99 just after a bulk load", "us"),
        "paced-p999": ("1,000 puts/s: p99.9 just after a bulk load", "us"),
        "paced-floor-p99": ("floor: bare syncs after a write of that size, p99", "us"),
        "paced-floor-p999": ("floor: bare syncs after a write of that size, p99.9", "us"),
    },
    parts.snapshot: {
        "snapshot-time": ("snapshot beside 1,000 puts/s", "s"),
        "snapshot-p999": ("1,000 puts/s: p99.9 during a snapshot", "us"),
        "snapshot-floor-p999": ("floor: bare syncs beside a write at that pace, p99.9", "us"),
    },
    parts.maintenance: {
        "compaction-p99": ("1,000 puts/s: p99 during a compaction", "us"),
        "compaction-p999": ("1,000 puts/s: p99.9 during a compaction", "us"),
        "compaction-max": ("1,000 puts/s: worst during a compaction", "us"),
        "defrag-p999": ("1,000 puts/s: p99.9 during a defragmentation", "us"),
        "compaction-time": ("compaction of 10 updates per key", "s"),
        "file-size": ("store file after that compaction", "x live data"),
    },
    costs.steady_updates: {
        **{f"written-{size}": (f"steady updates of {size:,} bytes: written", "x bytes put")
           for size in costs.UPDATE_SIZES},
        "shrunk": ("store file after half of the keys are deleted", "x its former size"),
    },
    costs.keys_only: {
        **{f"keys-{size}": (f"2,000 keys without their values of {size:,} bytes", "CPU us")
           for size in costs.VALUE_SIZES},
        "keys-leased": ("2,000 leased keys without their values of 10,000 bytes", "CPU us"),
        **{f"keys-sorted-{size}": (f"2,000 sorted keys without values of {size:,} bytes", "CPU us")
           for size in costs.VALUE_SIZES},
    },
    costs.access: {
        "signed-get": ("get with an ES256 token", "CPU us"),
        "leased-put": ("put of a plain user on a lease with 20,000 keys", "CPU us"),
    },
    costs.resumed_watches: {
        f"resume-{name}{suffix}": (f"200 watches of {what} resume {how}", "CPU ms")
        for name, what in (("own", "200 prefixes"), ("same", "one prefix"), ("key", "200 keys"))
        for suffix, how in (("", "at once"), ("-slowly", "within a second"))
    },
    costs.other_requests: {
        "large-txn": ("transaction of 100 puts", "CPU us"),
        "hot-key": ("put of one key, again and again", "CPU us"),
        "count": ("100,000 keys: count", "CPU us"),
        "sorted": ("100,000 keys: the ten newest", "CPU us"),
        "filtered": ("100,000 keys: those of the last revision", "CPU us"),
        "range-delete": ("100,000 keys: delete all but the last", "CPU ms"),
        "tombstones": ("100,000 keys: the first behind those tombstones", "CPU us"),
        "old-revision": ("100,000 keys: 500 from before the deletion", "CPU us"),
        "megabyte-put": ("put of 1 MB", "CPU ms"),
        "megabyte-get": ("get of 1 MB", "CPU us"),
    },
}
