"""One address for all members, like a Kubernetes Service: a TCP balancer that follows /readyz."""
import contextlib
import socket
import time

from . import lab
from .callers import ask

PORT, CHECK_S = 2379, 1
URL = f"http://{lab.ROUTER}:{PORT}"


def carry(source: socket.socket, sink: socket.socket) -> None:
    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


class Balancer:
    """A new connection goes to the first member that is ready. An open one is never moved."""

    def __init__(self, members: list[lab.Member]) -> None:
        self.is_ready = dict.fromkeys(members, True)
        for member in members:
            lab.spawn(self.check, member)
        lab.spawn(self.accept, socket.create_server((lab.ROUTER, PORT)))

    def check(self, member: lab.Member) -> None:
        while True:
            self.is_ready[member] = not ask(member, "/readyz", CHECK_S)
            time.sleep(CHECK_S)

    def accept(self, listener: socket.socket) -> None:
        while True:
            lab.spawn(self.serve, listener.accept()[0])

    def serve(self, client: socket.socket) -> None:
        with client, contextlib.suppress(OSError, StopIteration):
            member = next(member for member, is_ready in self.is_ready.items() if is_ready)
            with socket.create_connection((member.address, 2379)) as server:
                lab.spawn(carry, server, client)
                carry(client, server)
