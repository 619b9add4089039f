"""Mounts that hang. Use them only in a mount namespace of your own, as after node_host.enter()."""
import contextlib
import ctypes
import os
import unittest
from pathlib import Path

MNT_DETACH = 2


@contextlib.contextmanager
def hanging(path):
    """Covers a folder with a file system that never answers."""
    libc = ctypes.CDLL(None)
    try:
        device = os.open("/dev/fuse", os.O_RDWR)
    except OSError as error:
        raise unittest.SkipTest(f"no FUSE: {error}")
    try:
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0".encode()
        if libc.mount(b"hung", path.encode(), b"fuse", ctypes.c_ulong(0), options) != 0:
            raise unittest.SkipTest("FUSE cannot be mounted")
        yield
    finally:
        libc.umount2(path.encode(), MNT_DETACH)
        os.close(device)


def count_threads(pid):
    """The threads of a process that wait in such a mount."""
    count = 0
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # it has ended
            count += b"fuse" in (task / "wchan").read_bytes()
    return count
