"""Evicts a server's files from the page cache, also while it runs, and leaves other files there."""
import contextlib
import ctypes
import errno
import os
import re
from pathlib import Path

PROCESS_MADVISE = 440  # the system call has this number on amd64 and on arm64
MADV_PAGEOUT = 21
STEP_BYTES = 1 << 30  # one call takes less than 2 GiB
# A defragmentation maps another file, so a range that was listed may be gone, or locked, by now.
MAPPINGS_CHANGED = (errno.ENOMEM, errno.EINVAL)
ATTEMPTS = 20


def unlocked_mappings(pid: int, folder: Path) -> list[tuple[int, int]]:
    """The kernel refuses to evict locked pages, and Pintle locks its store's first two pages."""
    mappings = re.findall(r"(?m)^([0-9a-f]+)-([0-9a-f]+) (.*)\n(?:.*\n)*?VmFlags:(.*)",
                          Path(f"/proc/{pid}/smaps").read_text())
    return [(int(begin, 16), int(end, 16)) for begin, end, source, flags in mappings
            if f" {folder}/" in source and "lo" not in flags.split()]


def page_out(pid: int, folder: Path) -> None:
    """Evicts what the process has mapped of the folder's files. It needs root and Linux 5.10."""
    libc = ctypes.CDLL(None, use_errno=True)
    pidfd = os.pidfd_open(pid)
    try:
        for begin, end in unlocked_mappings(pid, folder):
            for at in range(begin, end, STEP_BYTES):
                span = (ctypes.c_size_t * 2)(at, min(STEP_BYTES, end - at))
                if libc.syscall(PROCESS_MADVISE, pidfd, span, ctypes.c_size_t(1),
                                MADV_PAGEOUT, 0) < 0:
                    raise OSError(ctypes.get_errno(), "cannot evict the server's mapped pages")
    finally:
        os.close(pidfd)


def evict(folder: Path, pid: int | None) -> None:
    """`pid` is the running server, if any. POSIX_FADV_DONTNEED skips mapped and dirty pages."""
    attempts_left = ATTEMPTS
    while pid is not None:
        try:
            page_out(pid, folder)
            break
        except OSError as error:
            attempts_left -= 1
            if error.errno not in MAPPINGS_CHANGED or not attempts_left:
                raise
    for path in filter(Path.is_file, folder.rglob("*")):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
