"""Reads a member from outside: its metrics, and what /proc says of it."""
import contextlib
import re
import threading
import time
from collections.abc import Iterator, Sequence
from http.client import HTTPException
from pathlib import Path

from store.servers import Failure, Server

SAMPLE_S = 0.005
COMMIT_S = 60
TURNS = "pintle_loop_turn_cpu_seconds"


def scrape(member: Server) -> str:
    """Empty if the member is gone."""
    try:
        return member.metrics()
    except (OSError, HTTPException):
        return ""


def value_of(page: str, series: str) -> float:
    found = re.search(rf"(?m)^{re.escape(series)} (\S+)", page)
    return float(found[1]) if found else 0


def longest_turns_ms(before: str, after: str) -> dict[str, float]:
    """For each loop, a bound on its longest turn between two scrapes; 0 if none was counted.

    The turn is within the highest bucket that has grown, and is at most the sum of all turns.
    """
    longest = {}
    for loop in re.findall(rf'(?m)^{TURNS}_count{{loop="(\w+)"}}', after):
        def growth(series: str) -> float:
            return value_of(after, series) - value_of(before, series)

        turns = growth(f'{TURNS}_count{{loop="{loop}"}}')
        buckets = re.findall(rf'(?m)^({TURNS}_bucket{{loop="{loop}",le="(.*)"}})', after)
        bound_s = min(float(bound) for series, bound in buckets if growth(series) >= turns)
        longest[loop] = 1000 * min(bound_s, growth(f'{TURNS}_sum{{loop="{loop}"}}'))
    return longest


def await_commits(members: Sequence[Server]) -> None:
    """Until each store has made one more commit, as it will while the bystander writes."""
    def commits(member: Server) -> float:
        return value_of(member.metrics(), "etcd_disk_backend_commit_duration_seconds_count")

    deadline = time.monotonic() + COMMIT_S
    for member, before in [(member, commits(member)) for member in members]:
        while commits(member) == before:
            if time.monotonic() > deadline:
                raise Failure(f"{member.home.name} has made no commit in {COMMIT_S} s")
            time.sleep(0.1)


def incarnation(member: Server) -> bytes:
    """Changes when the process ends, and also when it executes its program again."""
    try:
        return Path(f"/proc/{member.process.pid}/auxv").read_bytes()
    except OSError:
        return b""


def anonymous_mib(member: Server) -> float:
    with contextlib.suppress(OSError):
        status = Path(f"/proc/{member.process.pid}/status").read_text("ascii")
        if found := re.search(r"RssAnon:\s*(\d+)", status):
            return int(found[1]) / 1024
    return 0


@contextlib.contextmanager
def sampling_memory(members: Sequence[Server]) -> Iterator[list[float]]:
    """Yields how far each member's memory has risen at most, in MiB, and keeps that up to date."""
    before = [anonymous_mib(member) for member in members]
    rises = [0.0] * len(members)
    over = threading.Event()

    def sample() -> None:
        while not over.wait(SAMPLE_S):
            for i, member in enumerate(members):
                rises[i] = max(rises[i], anonymous_mib(member) - before[i])

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield rises
    finally:
        over.set()
        sampler.join()
