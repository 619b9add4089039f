"""What the machine needs to move a scene's bytes through TLS, with the scene's own client."""
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from kube.planes import Plane, h2load


@contextmanager
def bare_server(plane: Plane) -> Iterator[tuple[int, int]]:
    """Yields the port and the process id of the server of bare.h, with the plane's certificate."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        server = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", plane.bin / "pintle-bench-kube", "bare",
             plane.dir / "api.crt", plane.dir / "api.key"], stdin=listener.fileno())
    try:
        yield port, server.pid
    finally:
        server.kill()
        server.wait()


def reply_ms(plane: Plane, size: int) -> float:
    with bare_server(plane) as (port, _):
        return 1000 * h2load(f"https://127.0.0.1:{port}/{size}", 1, "--h1")[1]
