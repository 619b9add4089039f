"""The measurements. A part starts fresh servers and yields the figures of its rows."""
import dataclasses
import functools
import os
import signal
import time
from collections.abc import Callable, Generator

from store import bare_disk
from store.servers import START_S, Server, Subject, figures_of

KEY_BYTES = 40
VALUE_BYTES = 512  # in the large stores
PUT_BYTES = KEY_BYTES + 256  # of all other puts
SETTLE_S = 3  # for work that a server does by itself after a load or a compaction
VERSIONS = 11  # a bulk load creates each key, and then updates it ten times
SNAPSHOTS = 3
PUTS = "steady --connections 1 --rate 1000"
BARE_SYNCS = "floor --path . --rate 1000"
Results = Generator[tuple[str, float], None, None]


@dataclasses.dataclass
class Sizes:
    """A load ends after its number of calls or after `seconds`, whichever comes first."""
    keys: int = 1_000_000
    puts: int = 100_000
    many_puts: int = 1_000_000
    many_gets: int = 2_000_000
    seconds: int = 2
    paced_seconds: int = 3
    rest_seconds: int = 10  # so that p99.9 is not one stall of the host

    @property
    def bulk_keys(self) -> int:
        return max(self.keys // 10, 100)


def many(server: Server, sizes: Sizes, path: str, shape: str, more: str = "") -> dict[str, float]:
    """`shape` is connections x streams."""
    connections, depth = shape.split("x")
    writes = sizes.puts if shape == "1x1" else sizes.many_puts
    return server.run(f"many --path {path} --connections {connections} --depth {depth} {more} "
                      f"--seconds {sizes.seconds} "
                      f"--requests {sizes.many_gets if path == 'get' else writes}")


def fan_out(server: Server, sizes: Sizes) -> float:
    return 1e6 / server.run("watch --keys 1 --watchers 1000 --connections 10 --depth 1 --rate 100 "
                            f"--seconds {sizes.seconds}")["server_cpu_us"]


def small(subject: Subject, sizes: Sizes) -> Results:
    with subject.running() as server:
        yield "memory-empty", server.memory_mib()
        server.run("put --requests 200")
        for name, flag in ("serializable", "--serializable"), ("linearizable", ""):
            gets = many(server, sizes, "get", "10x100", f"--keys 1 {flag}")
            yield f"get-{name}", gets["rate"]
        yield "get-cpu", gets["server_cpu_us"]
        yield "get-client-cpu", gets["client_cpu_us"]
        yield "fan-out", fan_out(server, sizes)
        alone = many(server, sizes, "put", "1x1")
        yield "put-1x1", alone["rate"]
        yield "put-1x1-p50", alone["p50_us"]
        yield "put-1x1-p99", alone["p99_us"]
        for shape in "10x100", "100x1", "10x10", "100x10":
            yield f"put-{shape}", many(server, sizes, "put", shape)["rate"]


def tls(subject: Subject, sizes: Sizes) -> Results:
    """Each load runs without TLS just before, because the machine's speed drifts."""
    loads: dict[str, Callable[[Server], float]] = {
        "get": lambda server: many(server, sizes, "get", "10x100", "--keys 1")["rate"],
        "fan-out": lambda server: fan_out(server, sizes),
        "put": lambda server: many(server, sizes, "put", "10x100")["rate"],
    }
    with subject.running() as plain, subject.running(tls=True) as secure:
        for server in plain, secure:
            server.run("put --requests 200")
        for name, load in loads.items():
            without, with_tls = load(plain), load(secure)
            yield f"tls-{name}", with_tls
            yield f"tls-{name}-share", with_tls / without


def cluster(subject: Subject, sizes: Sizes) -> Results:
    with subject.running(members=3) as leader:
        leader.run("put --requests 200")
        for shape in "1x1", "10x10", "100x10":
            yield f"cluster-{shape}", many(leader, sizes, "put", shape)["rate"]


def kubernetes(subject: Subject, sizes: Sizes) -> Results:
    with subject.running() as server:
        mix = server.run("kube --connections 3 --rate 2000 --keys 2000 --value-bytes 1024 "
                         f"--first 10000 --seconds {sizes.paced_seconds}")
        yield "kube-cpu", mix["server_cpu_us"]
        yield "kube-p99", mix["p99_us"]
        yield "txn", many(server, sizes, "txn", "10x100", "--keys 10000 --value-bytes 1024")["rate"]


def watchers(subject: Subject, sizes: Sizes) -> Results:
    with subject.running() as server:
        before = server.memory_mib()
        found = server.run("watch --keys 10000 --connections 100 --depth 100 --rate 1000 "
                           f"--seconds {sizes.seconds}")
        yield "watchers-memory", found["RssAnon_kb"] / 1024 - before
        yield "watchers-p99", found["event_p99_us"]


def leases(subject: Subject, sizes: Sizes) -> Results:
    with subject.running() as server:
        common = "--keys 10000 --connections 10 --depth 100"
        yield "expire", server.run(f"expire {common} --seconds 4")["gone_after_s"]
        yield "renew", server.run(f"renew {common} --seconds {sizes.seconds} "
                                  f"--requests {sizes.many_gets}")["rate"]


def big(subject: Subject, sizes: Sizes, value_bytes: int = VALUE_BYTES, order: str = "") -> Results:
    keys = f"--keys {sizes.keys}"
    with subject.running() as server:
        yield "load", server.run(f"load {keys} --requests {sizes.keys} --batch 100 --depth 16 "
                                 f"--value-bytes {value_bytes} {order}")["rate"]
        time.sleep(SETTLE_S)
        page = server.run(f"range {keys} --limit 500 --spread --requests 21")
        yield "page-500-p50", page["p50_us"]
        yield "page-500-p99", page["p99_us"]
        bare = server.run(f"loopback --value-bytes {page['bytes']:.0f} --requests 201")
        yield "page-500-loopback", bare["p50_us"]
        large = server.run(f"range {keys} --limit 10000 --spread --requests 11")
        yield "range-10000", large["p50_us"]
        yield "memory", server.memory_mib()
        server.kill()
        began = time.monotonic()
        server.start()
        server.run(f"wait {keys} --seconds {START_S}")
        yield "restart", time.monotonic() - began
        yield "memory-restarted", server.memory_mib()


def scattered(subject: Subject, sizes: Sizes) -> Results:
    """The large store, with neighbouring keys written far apart, as in a cluster that has aged."""
    for name, value in big(subject, sizes, order="--spread"):
        yield f"scattered-{name}", value


def during(server: Server, puts: str, name: str, work: Callable[[], object],
           after_s: float = 0) -> Results:
    """Latency of puts from just before the work until `after_s` past its end."""
    with server.launch(f"{puts} --seconds 86400") as load:
        try:
            time.sleep(0.1)
            began = time.monotonic()
            work()
            seconds = time.monotonic() - began
            time.sleep(after_s)
        finally:
            load.send_signal(signal.SIGINT)
        found = figures_of(load)
    yield f"{name}-time", seconds
    yield f"{name}-puts", found["units"]
    yield from ((f"{name}-{figure}", found[f"{figure}_us"]) for figure in ("p99", "p999", "max"))


def rest(subject: Subject, sizes: Sizes) -> Results:
    """Neither the server nor the disk has work left over from a load."""
    with subject.running() as server:
        server.run("put --requests 200")
        os.sync()
        time.sleep(SETTLE_S)
        found = server.run(f"{PUTS} --seconds {sizes.rest_seconds}")
        yield from ((f"rest-{figure}", found[f"{figure}_us"]) for figure in ("p50", "p99", "p999"))


def bulk_load(server: Server, sizes: Sizes, versions: int) -> dict[str, float]:
    return server.run(f"load --keys {sizes.bulk_keys} --value-bytes {VALUE_BYTES} "
                      f"--requests {versions * sizes.bulk_keys} --batch 100 --depth 16")


def after_load(subject: Subject, sizes: Sizes) -> Results:
    """It yields only at the end, because the other server takes its turn after each row."""
    wait = functools.partial(time.sleep, sizes.paced_seconds)
    with subject.running() as server:
        os.sync()
        load = bulk_load(server, sizes, VERSIONS)
        rows = [("bulk-load", load["rate"]), *during(server, PUTS, "paced", wait)]
        server.kill()
        bare_disk.write(server.home / "bare", int(load["units"]) * (KEY_BYTES + VALUE_BYTES))
        rows += during(server, BARE_SYNCS, "paced-floor", wait)
    yield from rows


def snapshot(subject: Subject, sizes: Sizes) -> Results:
    """A snapshot is so short that one stall of the host decides it, so a round takes several."""
    rows: list[tuple[str, float]] = []
    with subject.running() as server:
        bulk_load(server, sizes, 1)
        server.control("defrag")
        os.sync()
        for i in range(SNAPSHOTS):
            backup = server.home / f"backup-{i}"
            saved = dict(during(server, PUTS, "snapshot",
                                lambda: server.control("snapshot", "save", str(backup))))
            rows += saved.items()
            server.process.send_signal(signal.SIGSTOP)
            rows += during(server, BARE_SYNCS, "snapshot-floor", lambda: bare_disk.write(
                server.home / f"bare-{i}", backup.stat().st_size, saved["snapshot-time"]))
            server.process.send_signal(signal.SIGCONT)
    yield from rows


def maintenance(subject: Subject, sizes: Sizes) -> Results:
    keys = sizes.bulk_keys
    with subject.running() as server:
        bulk_load(server, sizes, VERSIONS)
        time.sleep(SETTLE_S)
        beside = functools.partial(during, server, PUTS)
        compaction = dict(beside("compaction", lambda: server.run("compact --physical"), SETTLE_S))
        yield from compaction.items()
        # The puts beside the compaction are newer than its revision, so the store must keep them.
        live = keys * (KEY_BYTES + VALUE_BYTES) + compaction["compaction-puts"] * PUT_BYTES
        yield "file-size", server.store_bytes() / live
        yield from beside("defrag", lambda: server.control("defrag"))
