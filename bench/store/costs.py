"""Parts that measure what a request costs the server: its CPU time, or the bytes that it writes."""
import dataclasses
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from costly import wire
from costly.cluster import cpu_ms
from costly.stage import Client, expect
from store.parts import Results, Sizes
from store.servers import Figures, Server, Subject

VALUE_SIZES = 100, 1000, 10_000, 100_000
UPDATE_SIZES = 1000, 4200, 5000, 20_000
LEASE = 1 << 62
TXN_BYTES = 1 << 20
N_WATCHES = 200
N_INTERVALS = 6  # between compactions
QUIET_S = 1.2  # Pintle commits within a second
SHRINK_S = 30


def as_file(server: Server, requests: Sequence[bytes]) -> str:
    (server.home / "bodies").write_bytes(b"".join(map(wire.frame, requests)))
    return "--file=bodies"


def send(server: Server, method: str, *requests: bytes, times: int = 1, more: str = "") -> Figures:
    """The sums of `pintle-bench send`, and `us`, the server's CPU time for one request."""
    file, count = as_file(server, requests), times * len(requests)
    before = cpu_ms(server)
    found = server.run(f"send --path=/etcdserverpb.{method} {file} --requests={count} "
                       f"--connections=1 --depth=16 {more}")
    return found | {"us": 1000 * (cpu_ms(server) - before) / count}


def keys(start: bytes, count: int) -> list[bytes]:
    return [b"%s%08d" % (start, number) for number in range(count)]


def load(server: Server, names: Sequence[bytes], value_bytes: int, lease: int = 0) -> Figures:
    value, step = os.urandom(value_bytes), min(100, TXN_BYTES // value_bytes)
    puts = [wire.put(name, value, lease) for name in names]
    return send(server, "KV/Txn", *(wire.txn(puts=puts[at:at + step])
                                    for at in range(0, len(puts), step)))


def cpu_of(server: Server, work: Callable[[], object]) -> float:
    before = cpu_ms(server)
    work()
    return cpu_ms(server) - before


def written_bytes(server: Server) -> int:
    """Waits until the server has stopped writing. Replies count too, but they are tiny here."""
    before, now = -TXN_BYTES, 0
    while now - before >= TXN_BYTES:
        time.sleep(QUIET_S)
        counters = Path(f"/proc/{server.process.pid}/io").read_text("ascii")
        before, now = now, int(re.findall(r"wchar: (\d+)", counters)[0])
    return now


def steady_updates(subject: Subject, sizes: Sizes) -> Results:
    """A third of the data is written between two compactions. In the end, half of it is deleted."""
    for value_bytes in UPDATE_SIZES:
        names = keys(b"k/", 120 * sizes.keys // value_bytes)
        with subject.running() as server:
            load(server, names, value_bytes)
            before = written_bytes(server)
            for interval in range(N_INTERVALS):
                load(server, names[interval % 3::3], value_bytes)
                server.run("compact --physical")
                time.sleep(QUIET_S)
            put_bytes = N_INTERVALS * len(names) * value_bytes / 3
            yield f"written-{value_bytes}", (written_bytes(server) - before) / put_bytes
            if value_bytes == UPDATE_SIZES[-1]:
                yield "shrunk", share_after_deletion(server, names)


def share_after_deletion(server: Server, names: Sequence[bytes]) -> float:
    before, deadline = server.store_bytes(), time.monotonic() + SHRINK_S
    send(server, "KV/DeleteRange", wire.delete((names[0], names[len(names) // 2])))
    server.run("compact --physical")
    while server.store_bytes() >= before and time.monotonic() < deadline:
        time.sleep(QUIET_S)
    return server.store_bytes() / before


def listed(server: Server, request: bytes, count: int, times: int = 100) -> float:
    found = send(server, "KV/Range", request, times=times)
    expect("keys", found["field2"], times * count)
    return found["us"]


def keys_only(subject: Subject, sizes: Sizes) -> Results:
    count = sizes.keys // 500
    with subject.running() as server:
        send(server, "Lease/LeaseGrant", wire.in_order(3600, LEASE))
        load(server, keys(b"leased/", count), 10_000, LEASE)
        for value_bytes in VALUE_SIZES:
            load(server, keys(b"%d/" % value_bytes, count), value_bytes)
        written_bytes(server)
        for name in *map(str, VALUE_SIZES), "leased":
            span = wire.prefix(f"{name}/".encode())
            yield f"keys-{name}", listed(server, wire.read(span, keys_only=True), count)
            yield f"keys-sorted-{name}", listed(
                server, wire.read(span, keys_only=True, newest_first=True), count)


def access(subject: Subject, sizes: Sizes) -> Results:
    """Each figure includes one login, at bcrypt's lowest cost."""
    with tempfile.NamedTemporaryFile() as key:
        subprocess.run("openssl genpkey -quiet -algorithm EC -pkeyopt ec_paramgen_curve:P-256"
                       .split(), stdout=key, check=True)
        flags = [f"--auth-token=jwt,priv-key={key.name},sign-method=ES256", "--bcrypt-cost=4"]
        with dataclasses.replace(subject, command=subject.command + flags).running() as server:
            send(server, "Lease/LeaseGrant", wire.in_order(3600, LEASE))
            load(server, names := keys(b"app/", sizes.keys // 50), 100, LEASE)
            for words in ("user add root:p", "user grant-role root root", "user add app:p",
                          "role add app", "role grant-permission app readwrite app/ --prefix",
                          "user grant-role app app", "auth enable"):
                server.control(*words.split())
            written_bytes(server)
            yield "signed-get", send(server, "KV/Range", wire.read((names[0], b"")),
                                     times=sizes.keys // 200, more="--user=app:p")["us"]
            puts = (wire.put(name, b"v", LEASE) for name in keys(b"app/new/", 20))
            yield "leased-put", send(server, "KV/Put", *puts, more="--user=app:p --depth=1")["us"]


def follow(server: Server, watches: Sequence[bytes], events: int, pace: str) -> None:
    with server.launch(f"follow --connections=1 {as_file(server, watches)} "
                       f"--limit={events} {pace}") as process:
        client = Client(process)
        client.first_line()
        client.interrupt()
        expect("events", client.finish()["events"], events)


def resumed_watches(subject: Subject, sizes: Sizes) -> Results:
    """Each watched prefix has the same share of the history, spread evenly over it."""
    each = sizes.keys // 25 // N_WATCHES
    starts = [b"%03d/" % number for number in range(N_WATCHES)]
    with subject.running() as server:
        load(server, [b"%s%d" % (start, turn) for turn in range(each) for start in starts], 1000)
        written_bytes(server)
        own = [wire.watch(wire.prefix(start), 1) for start in starts]
        last = [wire.watch((b"%s%d" % (start, each - 1), b""), 1) for start in starts]
        for name, watches, events in (("own", own, each), ("same", own[:1] * N_WATCHES, each),
                                      ("key", last, 1)):
            for suffix, pace in ("", ""), ("-slowly", "--spread --rate=200"):
                yield f"resume-{name}{suffix}", cpu_of(
                    server, lambda: follow(server, watches, N_WATCHES * events, pace))


def other_requests(subject: Subject, sizes: Sizes) -> Results:
    names, span = keys(b"k/", sizes.keys // 10), wire.prefix(b"k/")
    with subject.running() as server:
        loaded = load(server, names, 100)
        revision = int(loaded["revision"])
        yield "large-txn", loaded["us"]
        yield "hot-key", send(server, "KV/Put", wire.put(b"hot", b"v"), times=2000)["us"]
        written_bytes(server)
        yield "count", listed(server, wire.read(span, count_only=True), 0, 10)
        yield "sorted", listed(server, wire.read(span, newest_first=True, limit=10), 10, 3)
        yield "filtered", listed(server, wire.read(span, min_mod_revision=revision), 100, 3)
        yield "range-delete", cpu_of(server, lambda: (
            send(server, "KV/DeleteRange", wire.delete((names[0], names[-1]))),
            written_bytes(server)))
        yield "tombstones", listed(server, wire.read(span, limit=1), 1, 10)
        yield "old-revision", listed(server, wire.read(span, revision=revision, limit=500), 500, 10)
        yield "megabyte-put", cpu_of(server, lambda: (load(server, names[:50], 1_000_000),
                                                      written_bytes(server))) / 50
        yield "megabyte-get", listed(server, wire.read((names[0], b"")), 1)
