"""The servers of bench/cores, and their loads. A load raises an error if any request fails."""
import argparse
import contextlib
import dataclasses
import functools
import itertools
import socket
import ssl
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from costly import wire
from kube import planes, scene
from store.servers import Failure, Server, Subject

from fixtures.certificates import make_certificate  # type: ignore  # planes has set the path
from ports import free_port  # type: ignore

CONNECTIONS = 105  # 7 and 15 loops get equal shares
HANDSHAKE_CLIENTS = 8
LOGINS = 16
SECONDS = 1
TIMEOUT_S = 60


class Done(NamedTuple):
    operations: float
    rate: float
    cpu_us: float = 0  # of the server for each, if the load has measured it after connecting


Load = Callable[[int], Done]  # runs for SECONDS, or until it has done so many operations


@dataclasses.dataclass
class Target:
    pids: list[int]
    loads: dict[str, Load]


@dataclasses.dataclass
class Side:
    options: argparse.Namespace
    is_original: bool
    stack: contextlib.ExitStack  # ends the servers

    def store(self, *flags: str) -> Server:
        build = self.options.build
        program = self.options.etcd if self.is_original else build / "bin/pintle"
        subject = Subject([str(program), *flags], build, self.options.directory)
        return self.stack.enter_context(subject.running())

    def folder(self) -> str:
        return self.stack.enter_context(tempfile.TemporaryDirectory())


def calls(server: Server, words: str, most: int) -> Done:
    figures = server.run(f"many --connections {CONNECTIONS} --depth 10 --seconds {SECONDS} "
                         f"--requests {most} {words}")
    return Done(figures["requests"], figures["rate"], figures["server_cpu_us"])


def plain(side: Side) -> Target:
    server = side.store()
    server.run("load")
    return Target([server.process.pid], {name: functools.partial(calls, server, f"--path {name}")
                                         for name in ("put", "get")})


def enable_auth(server: Server) -> Server:
    server.run("load")
    for words in "user add root:secret", "user grant-role root root", "auth enable":
        server.control(*words.split())
    return server


def tokens(side: Side) -> Target:
    """Each connection logs in first, so the password's hash is the cheapest."""
    key = make_certificate(f"{side.folder()}/tokens", "/CN=tokens") + ".key"
    server = enable_auth(side.store(f"--auth-token=jwt,priv-key={key},sign-method=ES256",
                                    "--bcrypt-cost=4"))
    return Target([server.process.pid],
                  {"token": functools.partial(calls, server, "--path get --user root:secret")})


def passwords(side: Side) -> Target:
    server = enable_auth(side.store())
    (server.home / "login").write_bytes(wire.frame(wire.in_order(b"root", b"secret")))

    def log_in(most: int) -> Done:
        count, started = min(LOGINS, most), time.monotonic()
        server.run("send --path /etcdserverpb.Auth/Authenticate --file login --depth 1 "
                   f"--connections {count} --requests {count}")
        return Done(count, count / (time.monotonic() - started))
    return Target([server.process.pid], {"login": log_in})


def shake_hands(port: int, tls: ssl.SSLContext, session: ssl.SSLSession | None,
                ) -> ssl.SSLSession | None:
    """In TLS 1.3, only an answer shows that the server has accepted the client's certificate.
    Returns the session if the server has offered to resume it."""
    with socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as bare:
        bare.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with tls.wrap_socket(bare, server_hostname="127.0.0.1", session=session) as link:
            link.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
            if not (answer := link.recv(4096)).startswith(b"HTTP/1.1 200"):
                raise Failure(f"the answer after a handshake was {answer!r}")
            if session and not link.session_reused:
                raise Failure("the server did not resume its session")
            return offered if (offered := link.session) and offered.has_ticket else None


def handshakes(port: int, tls: ssl.SSLContext, resumes: bool, most: int) -> Done:
    numbers, started = itertools.count(), time.monotonic()

    def client(_: int) -> int:
        done, session = 0, None
        while next(numbers) < most and (done == 0 or time.monotonic() < started + SECONDS):
            session = shake_hands(port, tls, session if resumes else None)
            done += 1
        return done
    with ThreadPoolExecutor(HANDSHAKE_CLIENTS) as pool:
        count = sum(pool.map(client, range(HANDSHAKE_CLIENTS)))
    return Done(count, count / (time.monotonic() - started))


def mutual_tls(side: Side) -> Target:
    folder = side.folder()
    ca = make_certificate(f"{folder}/ca", "/CN=ca")
    own = make_certificate(f"{folder}/server", "/CN=server", ca, ["subjectAltName=IP:127.0.0.1"])
    client = make_certificate(f"{folder}/client", "/CN=client", ca)
    server, port = side.store(), free_port()
    server.kill()  # pintle-bench has no certificate, so the plain port stays beside the new one
    server.flags += [f"--listen-client-urls={server.url},https://127.0.0.1:{port}",
                     f"--cert-file={own}.crt", f"--key-file={own}.key",
                     f"--trusted-ca-file={ca}.crt", "--client-cert-auth"]
    server.start()
    server.run("wait --keys 0")
    tls = ssl.create_default_context(cafile=f"{ca}.crt")
    tls.verify_flags = ssl.VERIFY_DEFAULT
    tls.load_cert_chain(f"{client}.crt", f"{client}.key")
    return Target([server.process.pid],
                  {"handshake": functools.partial(handshakes, port, tls, False),
                   "resumed": functools.partial(handshakes, port, tls, True)})


def control_plane(subject: str, row: str, side: Side) -> Target:
    plane = side.stack.enter_context(
        planes.Plane(planes.UPSTREAM if side.is_original else subject, side.options))
    path, runs = f"{plane.add_namespace('shop')}/pods", itertools.count()

    def create(most: int) -> Done:
        load = plane.load("create", path, body=scene.pod(f"run{next(runs)}"), requests=most,
                          clients=min(CONNECTIONS, most), milliseconds=SECONDS * 1000)
        return Done(load.done, load.done / load.seconds)
    return Target(plane.pids(), {row: create})


Starter = Callable[[Side], Target]
ROWS: dict[Starter, dict[str, str]] = {
    plain: {"put": "put", "get": "get"},
    tokens: {"token": "get with an ES256 token"},
    mutual_tls: {"handshake": "mutual TLS handshake", "resumed": "the same, where etcd resumes"},
    passwords: {"login": "password login"},
    functools.partial(control_plane, planes.SERVER, "server"): {"server": "pod create, `server`"},
    functools.partial(control_plane, planes.SPLIT, "apiserver"):
        {"apiserver": "pod create, `apiserver`"},
}
LABELS = {row: label for rows in ROWS.values() for row, label in rows.items()}
