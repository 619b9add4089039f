"""Reads what a server's threads and locks have done, and builds the preloaded libraries."""
import contextlib
import struct
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

LOCK_ROW = struct.Struct("6q")  # struct lock_row of lock_times.c


class Thread(NamedTuple):
    name: str
    cpu_us: float


class Lock(NamedTuple):
    pid: int
    caller: int
    taken: float
    moves: float
    held_us: float


Locks = dict[tuple[int, int], Lock]  # by process and address


def environment(folder: Path, cores: int, times_locks: bool = False) -> dict[str, str]:
    """For a server that is to see so many cores. The libraries and counts are kept in `folder`."""
    libraries = [folder / f"{name}.so" for name in ["more_cores", *["lock_times"] * times_locks]]
    for library in libraries:
        if not library.exists():
            subprocess.run(["cc", "-O2", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library,
                            Path(__file__).with_name(f"{library.stem}.c")], check=True)
    return {"LD_PRELOAD": ":".join(map(str, libraries)), "PRETENDED_CORES": str(cores),
            "LOCK_TIMES_FOLDER": str(folder)}


def threads_of(pids: Iterable[int]) -> dict[Path, Thread]:
    found = {}
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
            found[task] = Thread((task / "comm").read_text().strip(),
                                 int((task / "schedstat").read_text().split()[0]) / 1000)
    return found


def locks_of(pids: Iterable[int], folder: Path) -> Locks:
    return {(pid, address): Lock(pid, caller, taken, moves, held_ns / 1000) for pid in pids
            for address, caller, _, taken, moves, held_ns
            in LOCK_ROW.iter_unpack((folder / str(pid)).read_bytes()) if address}


def shared_since(before: Locks, after: Locks, operations: float) -> Iterator[Lock]:
    """The locks that have passed between threads, with their counts for one operation."""
    for key, new in after.items():
        old = before.get(key, Lock(0, 0, 0, 1, 0))  # the first use counts as a move
        if new.moves > old.moves:
            yield new._replace(taken=(new.taken - old.taken) / operations,
                               held_us=max(0, new.held_us - old.held_us) / operations)


def name_of(lock: Lock) -> str:
    """A library or a function of the program that has taken it."""
    pid, address = lock.pid, lock.caller
    starts: dict[str, int] = {}
    for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
        span, *_, file = line.split(maxsplit=5)
        start, end = (int(word, 16) for word in span.split("-"))
        starts.setdefault(file, start)
        if start <= address < end:
            if ".so" in Path(file).suffixes:
                return Path(file).name.split(".")[0]
            command = ["addr2line", "-fie", file, hex(address - 1 - starts[file])]
            return subprocess.check_output(command, text=True).splitlines()[-2]
    return hex(address)
