#!/usr/bin/python3
"""Damage the store of real members, and print the results as Markdown rows.

    store_damage.py table [--times 20] [--program ETCD]   random victims and positions
    store_damage.py peer [--times 20]                     the same, when the logs are too short
    store_damage.py sweep                                 a bit in each page, under load
    store_damage.py saved [--times 20]                    a saved index, and a store that has one
    store_damage.py diverge [--times 20]                  another value with a right checksum
    store_damage.py large [--megabytes 1000]              how long a large store takes
"""
import argparse
import os
import pathlib
import random
import re
import struct
import subprocess
import sys
import time
import urllib.request

import log_damage
from fault_cluster import FAST, PINTLE, Cluster, WrongAnswer

PAGE = 4096
PROGRAMS = pathlib.Path(PINTLE).parent
EAGER = (*FAST, "--digest-interval=200ms", "--scrub-interval=300ms", "--scrub-bytes-per-second=0")
SCRUBBING = ("--scrub-interval=100ms", "--scrub-bytes-per-second=0")
SAVING_MEGABYTES = 70  # a store below 64 MiB has no saved index
SAVED_HEADS = 3  # the first pages of that file
LOADED = "loaded the saved index"
REBUILDING = "rebuilding the store from"
PAGE_FLAGS = {"branch": 1, "leaf": 2, "overflow": 4, "meta": 8}  # LMDB's


def store(member):
    """Pintle's store, or etcd's."""
    return (member.data_dir / "member" / "snap" / "db").resolve()


def saved_index(member):
    return store(member).with_name("saved-index")


def flip_at(member, offset):
    flip_in_file(store(member), offset)


def flip_in_file(path, offset):
    with open(path, "r+b") as file:
        byte = os.pread(file.fileno(), 1, offset) or b"\0"
        os.pwrite(file.fileno(), bytes([byte[0] ^ 1 << random.randrange(8)]), offset)


def written(member):
    return store(member).read_bytes().rstrip(b"\0")


def flip_bits(member):
    for offset in random.sample([i for i, byte in enumerate(written(member)) if byte], 16):
        flip_at(member, offset)


def flip_in_value(member, key):
    """Change every copy of the key's value, also those on free pages."""
    compressed = key.encode() + rb"\x10.{4,20}?\x28\xb5\x2f\xfd.{4}"  # up to within zstd's frame
    for found in re.finditer((key * 8).encode() + b"|" + compressed, written(member), re.S):
        flip_at(member, found.end() - 1)


def flip_in_page(member, page):
    """Half of the flips hit the page's head or its table of nodes."""
    flip_at(member, page * PAGE + random.randrange(random.choice([64, PAGE])))


def flip_in_pages(member, kind):
    """Hit up to four pages of that kind. Some may be free."""
    with open(store(member), "rb") as file:
        pages = [page for page in range(store(member).stat().st_size // PAGE)
                 if struct.unpack("<QxxH", os.pread(file.fileno(), 12, page * PAGE))
                 == (page, PAGE_FLAGS[kind])]
    for page in random.sample(pages, min(4, len(pages))):
        flip_in_page(member, page)


def flip_in_heads(member):
    for head in range(SAVED_HEADS):
        flip_in_file(saved_index(member), head * PAGE + random.randrange(64))


def flip_in_blocks(member):
    path = saved_index(member)
    flip_in_file(path, random.randrange(SAVED_HEADS * PAGE, path.stat().st_size))


def cut_saved_index(member):
    os.truncate(saved_index(member), random.randrange(saved_index(member).stat().st_size))


def halve(member):
    os.truncate(store(member), len(written(member)) // 2)


def delete(member):
    store(member).unlink()


def commit(member):
    """Defragmenting commits the store first."""
    member.cluster.wait_until(lambda: member.cluster.read(member, last=1), "a read")
    member.cluster.wait_until(lambda: member.ask("maintenance/defragment", {}, 60) is not None,
                              "a commit")


def alter(member, key, value="diverged", *flags):
    """Change a stopped member's value as a bug would: all checksums are right afterwards."""
    subprocess.run([PROGRAMS / "alter_store", store(member).parent, key, value, *flags], check=True)


def alter_row(member, bucket, key, value=b""):
    """The same for a lease, a user or a role. Without a value, the row is deleted."""
    subprocess.run([PROGRAMS / "alter_store", store(member).parent, "--row", bucket, key.hex(),
                    value.hex()], check=True)


def fill(member, megabytes, value_bytes):
    count = str(int(megabytes * 1000000) // value_bytes)
    subprocess.run([PROGRAMS / "pintle-bench", "load", f"--endpoint=127.0.0.1:{member.port}",
                    "--requests", count, "--keys", count, f"--value-bytes={value_bytes}",
                    f"--batch={min(100, 1000000 // value_bytes)}", "--depth=2"],
                   check=True, stdout=subprocess.DEVNULL)


def metric(member, name):
    """0 while the member does not serve."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{member.port}/metrics", timeout=9) as answer:
            found = re.search(f"^{name} (.*)", answer.read().decode(), re.M)
        return float(found[1]) if found else 0
    except OSError:
        return 0


def wait_said(member, text, times=1):
    member.cluster.wait_until(lambda: member.said().count(text) >= times, text)


def wait_scrubbed(member):
    """Until a whole scrub has found the member sound, also across a restart."""
    counts = []

    def two_passes():
        counts.append(metric(member, "pintle_scrub_passes_total"))
        return counts[-1] >= min(counts) + 2
    member.cluster.wait_until(two_passes, "a scrub")


def while_stopped(victim, damage):
    victim.kill()
    damage(victim)
    victim.start()
    return victim.cluster.wait_whole()


def restart_from_saved_index(member):
    """A member that lacks a valid file saves one at the latest when it stops."""
    member.stop()
    member.start()
    member.cluster.wait_whole()
    assert LOADED in member.said(), member.said()


def until_scrubbed(victim, damage):
    """Seconds from the start of a damaged member that had a saved index until it is sound."""
    restart_from_saved_index(victim)
    victim.kill()
    damage(victim)
    begun = time.monotonic()
    victim.start(*SCRUBBING)
    wait_scrubbed(victim)
    victim.cluster.wait_whole()
    return time.monotonic() - begun


def until_read(victim, damage):
    """Seconds from the start of a damaged member until it serves every acknowledged write."""
    begun = time.monotonic() - while_stopped(victim, damage)
    victim.cluster.wait_until(lambda: victim.cluster.read(victim), "a read")
    victim.cluster.wait_whole()
    seconds = time.monotonic() - begun
    if REBUILDING not in victim.said():
        raise WrongAnswer(f"the damage went unnoticed:\n{victim.said()}")
    return seconds


def while_running(victim, damage):
    begun = time.monotonic()
    damage(victim)
    victim.cluster.read(victim, last=2000)
    wait_scrubbed(victim)
    victim.cluster.wait_whole()
    return time.monotonic() - begun


def diverge(victim, key):
    """Seconds from the start of a member with another value until it has the right one."""
    victim.stop()
    alter(victim, key)
    begun = time.monotonic()
    victim.start()
    wait_said(victim, "a majority has confirmed the state at")
    victim.cluster.wait_whole()
    return time.monotonic() - begun


def row(name, result, seconds):
    print(f"| {name} | {len(seconds)} | {result} | {max(seconds):.1f} s |", flush=True)


DAMAGES = {"16 flipped bits in the store": flip_bits, "store truncated to half": halve,
           "store deleted": delete}


def table(args):
    log_damage.TABLE.update({name: (log_damage.beside_stale, f) for name, f in DAMAGES.items()})
    healed = [log_damage.table_row(name, args.times, args.program)
              for name in DAMAGES if args.only in name]
    sys.exit(0 if all(healed) else 1)


def shorten_logs(cluster):
    """Write more than a log segment holds, and delete it again."""
    firsts = [log_damage.segment(member) for member in cluster.members]
    leader = cluster.leader()
    fill(leader, 70, 100000)
    header = leader.ask("kv/deleterange", {"key": "AA==", "range_end": "AA=="}, 60)["header"]
    leader.ask("kv/compaction", {"revision": header["revision"], "physical": True}, 60)
    cluster.wait_until(lambda: cluster.put(leader) and not any(first.exists() for first in firsts),
                       "shorter logs")
    for member in cluster.members:
        commit(member)


def from_peer(args):
    with Cluster() as cluster:
        cluster.start()
        shorten_logs(cluster)
        for name in (name for name in DAMAGES if args.only in name):
            seconds, rebuilt = [], 0
            for _ in range(args.times):
                seconds.append(log_damage.beside_stale(cluster, DAMAGES[name]))
                rebuilt += any("the store from a peer" in m.said() for m in cluster.members)
                cluster.check()
            row(name, f"{rebuilt} rebuilt from a peer", seconds)


def sweep(args):
    for scenario in (s for s in (while_stopped, while_running) if args.only in s.__name__):
        with Cluster(flags=EAGER) as cluster:
            cluster.start()
            cluster.write(args.keys)
            fill(cluster.leader(), 0.03, 10000)
            for member in cluster.members:
                commit(member)
            seconds, rebuilt = [], 0
            with cluster.load(pause_s=0.1):
                for page in range(store(cluster.leader()).stat().st_size // PAGE):
                    victim = random.choice(cluster.members)
                    cluster.wait_until(lambda: store(victim).stat().st_size > page * PAGE,
                                       "a commit")
                    before = store(victim).stat().st_ino
                    seconds.append(scenario(victim, lambda m: flip_in_page(m, page)))
                    rebuilt += store(victim).stat().st_ino != before
                    cluster.check()
                    if "restart 1" in victim.said():  # a new process begins without a back-off
                        while_stopped(victim, lambda _: None)
            row(f"a bit in each page, {scenario.__name__}", f"{rebuilt} rebuilt", seconds)


def saved(args):
    """A start from a saved index checks little, so the scrub has to find damage to the store."""
    with Cluster(flags=()) as cluster:
        cluster.start()
        cluster.write(args.keys)
        fill(cluster.leader(), SAVING_MEGABYTES, 8000)
        damages = {
            "saved index: a bit in each head": flip_in_heads,
            "saved index: a bit in its blocks": flip_in_blocks,
            "saved index: truncated": cut_saved_index,
            "saved index: deleted": lambda m: saved_index(m).unlink(),
            "its store: a bit in a value": lambda m: flip_in_value(m, cluster.acknowledged[0]),
            **{f"its store: bits in {kind} pages": lambda m, k=kind: flip_in_pages(m, k)
               for kind in PAGE_FLAGS},
            "its store: truncated to half": halve,
            "its store: deleted": delete,
        }
        for name in (name for name in damages if args.only in name):
            seconds, loaded, rebuilt = [], 0, 0
            for _ in range(args.times):
                victim = random.choice(cluster.members)
                with cluster.load(pause_s=0.1):
                    seconds.append(until_scrubbed(victim, damages[name]))
                loaded += LOADED in victim.said()
                rebuilt += REBUILDING in victim.said()
                victim.stop()
                victim.start("--self-heal=false")  # it checks the whole store, and exits on damage
                cluster.check()
                victim.stop()
                victim.start()
                cluster.wait_whole()
            if rebuilt and name.startswith("saved index"):
                raise WrongAnswer(f"{name}: a sound store was rebuilt")
            row(name, f"{loaded} started from the file, {rebuilt} rebuilt", seconds)


def diverge_often(args):
    with Cluster(flags=(*FAST, "--digest-interval=200ms")) as cluster:
        cluster.start()
        cluster.write(args.keys)
        seconds = []
        with cluster.load(pause_s=0.05):
            for key in random.sample(cluster.acknowledged[:args.keys // 2], args.times):
                victim = random.choice(cluster.members)
                seconds.append(diverge(victim, key))
                cluster.check()
                if "fetched 1 of" not in victim.said():
                    raise WrongAnswer(f"more than one bucket was fetched:\n{victim.said()}")
        row("one diverged value", "1 bucket fetched", seconds)


def large(args):
    with Cluster(flags=("--election-timeout=5000",), deadline_s=300) as cluster:
        cluster.start()
        cluster.write(10)
        leader, key = cluster.leader(), cluster.acknowledged[0]
        fill(leader, args.megabytes, 8000)
        victim = next(m for m in cluster.members if m is not leader)
        size = f"store of {store(leader).stat().st_size / 1e9:.2f} GB"
        row("flipped bit", size, [until_read(victim, lambda m: flip_in_value(m, key))])
        row("truncated to half", size, [until_read(victim, halve)])
        seconds = diverge(victim, key)
        row("one diverged value", re.findall(r"fetched .*?\)", victim.said())[0], [seconds])
        cluster.check()


def main():
    runs = {"table": table, "sweep": sweep, "diverge": diverge_often,
            "peer": from_peer, "saved": saved, "large": large}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=runs)
    parser.add_argument("--times", type=int, default=20)
    parser.add_argument("--program", default=PINTLE)
    parser.add_argument("--only", default="", help="rows whose name contains this")
    parser.add_argument("--keys", type=int, default=1500)
    parser.add_argument("--megabytes", type=int, default=1000)
    args = parser.parse_args()
    print("| damage | runs | result | longest repair |\n| --- | --- | --- | --- |")
    runs[args.what](args)


if __name__ == "__main__":
    main()
