"""Gives the disk a server's bulk work without a server, for the floors of the tail latency."""
import contextlib
import fcntl
import mmap
import os
import time
from collections.abc import Callable
from pathlib import Path

PIECE_BYTES = 128 << 10


def spread(fd: int, move: Callable[[mmap.mmap, int], object], n_bytes: int, seconds: float) -> None:
    """Calls `move` with a buffer and each offset, evenly over `seconds`, past the page cache."""
    with contextlib.suppress(OSError):  # not every file system has it
        fcntl.fcntl(fd, fcntl.F_SETFL, os.O_DIRECT)
    with mmap.mmap(-1, PIECE_BYTES) as piece:
        piece.write(os.urandom(PIECE_BYTES))
        began = time.monotonic()
        for offset in range(0, n_bytes, PIECE_BYTES):
            if (early := began + seconds * offset / n_bytes - time.monotonic()) > 0:
                time.sleep(early)
            move(piece, offset)


def write(path: Path, n_bytes: int, seconds: float = 0) -> None:
    with path.open("xb") as file:
        fd = file.fileno()
        spread(fd, lambda piece, offset: os.pwrite(fd, piece, offset), n_bytes, seconds)
        os.fsync(fd)


def read(path: Path, n_bytes: int, seconds: float) -> None:
    """Begins again at the end of the file."""
    end = path.stat().st_size // PIECE_BYTES * PIECE_BYTES
    with path.open("rb") as file:
        fd = file.fileno()
        spread(fd, lambda piece, offset: os.preadv(fd, [piece], offset % end), n_bytes, seconds)
