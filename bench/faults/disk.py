"""A simulated disk for any program: seccomp intercepts its syncs, which never reach the device.

A preloaded library would miss Go programs, since they make their system calls directly.
"""
import collections
import concurrent.futures
import contextlib
import ctypes
import fcntl
import os
import platform
import select
import struct
import threading
import time
from collections.abc import Callable
from typing import TypeVar

# The numbers of seccomp, fsync and fdatasync.
SYSTEM_CALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}
# From linux/filter.h and linux/seccomp.h.
LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, NOTIFY, SUCCEED = 0x7FFF0000, 0x7FC00000, 0x00050000
SET_MODE_FILTER, NEW_LISTENER, WAIT_KILLABLE_RECV = 1, 1 << 3, 1 << 5
RECEIVE, SEND, NOTIFICATION_BYTES = 0xC0502100, 0xC0182101, 80
POLL_MS = 5

Started = TypeVar("Started")


def filter_syncs(action: int, flags: int) -> int:
    """Applies to the calling thread and to its children."""
    seccomp, fsync, fdatasync = SYSTEM_CALLS[platform.machine()]
    steps = [(LOAD_WORD, 0, 0, 0), (JUMP_IF_EQUAL, 2, 0, fsync), (JUMP_IF_EQUAL, 1, 0, fdatasync),
             (RETURN, 0, 0, ALLOW), (RETURN, 0, 0, action)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    libc = ctypes.CDLL(None, use_errno=True)
    result: int = libc.syscall(seccomp, SET_MODE_FILTER, flags, program)
    if result < 0:
        raise OSError(f"seccomp notifications need Linux 5.19: {os.strerror(ctypes.get_errno())}")
    return result


class Disk:
    """A sync takes `sync_s` if the disk is `adjustable`, and otherwise costs nothing."""

    def __init__(self, adjustable: bool) -> None:
        self.adjustable = adjustable
        self.sync_s = 0.0

    def run(self, start: Callable[[], Started]) -> Started:
        """The process that `start` creates uses this disk."""
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            if self.adjustable:
                # Without WAIT_KILLABLE_RECV, each signal would restart a sync and its delay.
                flags = NEW_LISTENER | WAIT_KILLABLE_RECV
                listener = thread.submit(filter_syncs, NOTIFY, flags).result()
                threading.Thread(target=self.serve, args=[listener], daemon=True).start()
            else:
                thread.submit(filter_syncs, SUCCEED, 0).result()
            return thread.submit(start).result()

    def serve(self, listener: int) -> None:
        waiting: collections.deque[tuple[float, bytes]] = collections.deque()
        poller = select.poll()
        poller.register(listener, select.POLLIN)
        while True:
            ready = poller.poll(POLL_MS if waiting else None)
            if ready and ready[0][1] & select.POLLHUP:
                os.close(listener)
                return
            with contextlib.suppress(FileNotFoundError):  # the caller was interrupted or killed
                if ready:
                    call_id = fcntl.ioctl(listener, RECEIVE, bytes(NOTIFICATION_BYTES))[:8]
                    waiting.append((time.monotonic(), call_id))
                while waiting and waiting[0][0] + self.sync_s <= time.monotonic():
                    fcntl.ioctl(listener, SEND, waiting.popleft()[1] + bytes(16))
