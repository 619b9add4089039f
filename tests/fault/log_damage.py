#!/usr/bin/python3
"""Damage the log or the directory of real members, and print the results as Markdown rows.

    log_damage.py table [--times 20] [--program ETCD]   the damaged member starts beside a stale one
    log_damage.py sweep [--sectors 32] [--stride 1]     every position, under load
"""
import argparse
import collections
import os
import random
import shutil
import struct
import sys
import time

from fault_cluster import PINTLE, Cluster, NotWhole, WrongAnswer

SECTOR = 512
CHUNK = 1 << 16
WITNESS_BATCH_AT = 40  # docs/internals/wal-format.md
ALONE_S = 1.5  # five election timeouts


def segment(member):
    """The newest log file, Pintle's or etcd's."""
    return max([*member.wal_dir.glob("*.seg"), *member.wal_dir.glob("0*.wal")])


def written(member):
    """The newest log file without the zeroes at its end."""
    data = b""
    with open(segment(member), "rb") as file:
        while (chunk := file.read(CHUNK)).strip(b"\0"):
            data += chunk
    return data.rstrip(b"\0")


def last_batch(member):
    """The offsets at which the last synced batch begins and ends."""
    return struct.unpack_from("<QQ", (member.wal_dir / "WITNESS").read_bytes(), WITNESS_BATCH_AT)


def peek(member, offset, count=SECTOR):
    with open(segment(member), "rb") as file:
        return os.pread(file.fileno(), count, offset)


def poke(member, offset, data):
    with open(segment(member), "r+b") as file:
        os.pwrite(file.fileno(), data, offset)


def zero(member, sector):
    poke(member, sector * SECTOR, bytes(SECTOR))


def flip(member, sector):
    offset = sector * SECTOR + random.randrange(SECTOR)
    poke(member, offset, bytes([peek(member, offset, 1)[0] ^ 1 << random.randrange(8)]))


def duplicate(member, sector):
    poke(member, (sector + 1) * SECTOR, peek(member, sector * SECTOR))


def swap(member, sector):
    both = peek(member, sector * SECTOR, 2 * SECTOR)
    poke(member, sector * SECTOR, both[SECTOR:] + both[:SECTOR])


def tear(member, offset):
    """Lose everything from byte `offset` of the last batch on."""
    begin, end = last_batch(member)
    poke(member, min(begin + offset, end - 1), bytes(CHUNK))


def any_sector(member):
    data = written(member)
    return random.choice([i for i in range(len(data) // SECTOR)
                          if data[i * SECTOR:(i + 1) * SECTOR].strip(b"\0")])


def wipe(member):
    shutil.rmtree(member.data_dir)


def take_copy(member):
    member.kill()
    shutil.copytree(member.data_dir, f"{member.data_dir}.copy", symlinks=True)
    member.start()
    member.cluster.wait_whole()


def restore_copy(member):
    """The directories stay, so that their times of birth are those of a disk image."""
    for path in list(member.data_dir.rglob("*")):
        if not path.is_dir():
            path.unlink()
    shutil.copytree(f"{member.data_dir}.copy", member.data_dir, symlinks=True, dirs_exist_ok=True)
    shutil.rmtree(f"{member.data_dir}.copy")


def beside_stale(cluster, damage, state="new"):
    """Only the victim and a member that starts late have the last writes. Seconds to heal."""
    victim, stale, late = random.sample(cluster.members, 3)
    if damage is restore_copy:
        take_copy(victim)
    cluster.write(5)
    cluster.wait_whole()
    stale.kill()
    cluster.write(200)
    victim.kill()
    late.kill()
    damage(victim)
    if damage is restore_copy:  # the victim cannot see this loss, so a holder has to be reachable
        late.start()
        cluster.wait_until(lambda: "now serving peer" in late.said(), "the holder's start")
    for member in random.sample([victim, stale], 2):
        member.start(state=state)
        time.sleep(0.2)
    until = time.monotonic() + ALONE_S
    while time.monotonic() < until:
        cluster.read(victim, last=200, timeout=0.1)
        cluster.read(stale, last=200, timeout=0.1)
        time.sleep(0.05)
    if not late.alive():
        late.start()
    return cluster.wait_whole()


def under_leader(cluster, damage, state="new"):
    """The leader keeps running, with its record of the victim's progress. Seconds to heal."""
    leader = cluster.leader()
    victim = random.choice([m for m in cluster.members if m is not leader])
    if damage is restore_copy:
        take_copy(victim)
    cluster.write(30)
    cluster.wait_whole()
    victim.kill()
    damage(victim)
    victim.start(state=state)
    return cluster.wait_whole()


TABLE = {
    "zeroed log sector": (beside_stale, lambda m: zero(m, any_sector(m))),
    "flipped bit in the log": (beside_stale, lambda m: flip(m, any_sector(m))),
    "log truncated": (beside_stale, lambda m: os.truncate(segment(m), any_sector(m) * SECTOR)),
    "log deleted": (beside_stale, lambda m: shutil.rmtree(m.wal_dir)),
    "directory deleted, state `new`": (beside_stale, wipe),
    "directory deleted, state `existing`": (beside_stale, wipe, "existing"),
    "directory from an older copy, holder running": (beside_stale, restore_copy),
    "follower deleted, leader running": (under_leader, wipe, "existing"),
    "follower from an older copy, leader running": (under_leader, restore_copy),
}


def table_row(name, times, program):
    """Print one row. A cluster is used again for as long as it heals."""
    scenario, *arguments = TABLE[name]
    results, longest = collections.Counter(), 0.0
    while results.total() < times:
        with Cluster(program=program) as cluster:
            cluster.start()
            cluster.deadline_s = 15
            try:
                while results.total() < times:
                    longest = max(longest, scenario(cluster, *arguments))
                    cluster.check()
                    results["healed"] += 1
            except (WrongAnswer, NotWhole) as error:
                results["lost writes" if isinstance(error, WrongAnswer) else "not healed"] += 1
                print(f"{name}: {error}", file=sys.stderr)
    outcome = ", ".join(f"{count} {what}" for what, count in sorted(results.items()))
    print(f"| {name} | {times} | {outcome} | {longest:.1f} s |", flush=True)
    return results["healed"] == times


def tear_unwitnessed(member, offset):
    """As after a power cut: only the store and the leader can tell that the batch was durable."""
    tear(member, offset)
    (member.wal_dir / "WITNESS").unlink()


def files_of(member):
    return sorted(p for p in member.data_dir.rglob("*") if p.is_file() and not p.is_symlink())


def named_file(member, name):
    return segment(member) if name.suffix == ".seg" else member.data_dir / name


def halve(member, name):
    path = named_file(member, name)
    os.truncate(path, (len(written(member)) if name.suffix == ".seg" else path.stat().st_size) // 2)


def sweep_row(cluster, name, damage, positions, log_bytes=0):
    longest = 0.0
    for position in positions:
        victim = random.choice(cluster.members)
        cluster.wait_until(lambda m=victim: last_batch(m)[1] >= log_bytes, "a longer log")
        victim.kill()
        damage(victim, position)
        victim.start()
        longest = max(longest, cluster.wait_whole())
        cluster.check_equal()
    print(f"| {name} | {len(positions)} | all healed | {longest:.1f} s |", flush=True)


def sweep(sectors, stride):
    with Cluster() as cluster:
        cluster.start()
        cluster.write(10)
        leader = cluster.leader()
        begin, end = last_batch(leader)
        offsets = range(0, end - begin, stride)
        names = [p.relative_to(leader.data_dir) for p in files_of(leader)]
        with cluster.load(pause_s=0.03):
            sweep_row(cluster, "each file truncated", halve, names)
            sweep_row(cluster, "each file deleted", lambda m, n: named_file(m, n).unlink(), names)
            for damage in zero, flip, duplicate, swap:
                sweep_row(cluster, f"each sector: {damage.__name__}", damage,
                          range(0, sectors, stride), sectors * SECTOR)
            sweep_row(cluster, "torn tail at each byte", tear, offsets)
            sweep_row(cluster, "the same without the witness", tear_unwitnessed, offsets)
        cluster.check()
        print(f"{len(cluster.acknowledged)} acknowledged writes, none lost")


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=["table", "sweep"])
    parser.add_argument("--times", type=int, default=20)
    parser.add_argument("--program", default=PINTLE)
    parser.add_argument("--only", default="", help="rows of the table whose name contains this")
    parser.add_argument("--sectors", type=int, default=32)
    parser.add_argument("--stride", type=int, default=1)
    args = parser.parse_args()
    print("| damage | runs | result | longest repair |\n| --- | --- | --- | --- |")
    if args.what == "sweep":
        sweep(args.sectors, args.stride)
        return 0
    healed = [table_row(name, args.times, args.program) for name in TABLE if args.only in name]
    return 0 if all(healed) else 1


if __name__ == "__main__":
    sys.exit(main())
