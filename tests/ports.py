"""Ports for servers of tests: of those that the kernel never gives to an outgoing connection, so that a server that is down, or not up yet, finds its port free."""
import atexit
import random
import socket

LOWEST, BELOW = 10240, 32768  # below what Linux has for outgoing connections, unless somebody changed it
BLOCK = 32  # ports that a process reserves at a time
unused = []


def reserve_block():
    """Tests run side by side, and a port is free while its server is down. An abstract socket tells the others that the block is taken."""
    holder = socket.socket(socket.AF_UNIX)
    while True:
        first = random.SystemRandom().randrange(LOWEST, BELOW, BLOCK)
        try:
            holder.bind(f"\0pintle-test-ports-{first}")
        except OSError:
            continue
        atexit.register(holder.close)
        return range(first, first + BLOCK)


def free_port():
    """One that nobody listens on now, and that neither this process nor another running test has asked for."""
    while True:
        try:
            port = unused.pop()
        except IndexError:
            unused.extend(reserve_block())
            continue
        with socket.socket() as s:
            try:
                s.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port


def free_ports(n):
    return [free_port() for _ in range(n)]
