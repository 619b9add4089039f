"""Real clients behind one interface: a function that makes a call, and returns its error or "".

    put KEY, get KEY    a write, and a linearizable read
    watch PREFIX        succeeds on the event for PREFIX + "last", and fails if the watch ends first

A client in another language is a program whose arguments are endpoints. For each line
`ID VERB KEY SECONDS` of its input it begins a call with that deadline. When the call ends it prints
`ID`, or `ID ERROR`. It repeats nothing that its library does not repeat. If ETCDCTL_CACERT names a
CA's file, it uses TLS, and the certificates must also be for localhost.
"""
import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from . import lab
from .verdicts import NO_ANSWER

Caller = Callable[[str, str, int], str]
LAST = "last"


class Program:
    def __init__(self, command: list[str], endpoints: list[str], log_path: Path) -> None:
        with open(log_path, "wb") as log:
            self.process = subprocess.Popen([*command, *endpoints], env=lab.environment(),
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=log)
        self.log_path, self.numbers = log_path, itertools.count()
        self.waiting: dict[int, concurrent.futures.Future[str]] = {}
        self.reader: concurrent.futures.Future[str] = lab.spawn(self.read)

    def read(self) -> NoReturn:
        for line in self.process.stdout or ():
            number, _, error = line.decode().strip().partition(" ")
            self.waiting.pop(int(number)).set_result(error)
        raise lab.Failure(f"{self.process.args!r} ended:\n{self.log_path.read_text()[-3000:]}")

    def __call__(self, verb: str, key: str, seconds: int) -> str:
        assert self.process.stdin
        number = next(self.numbers)
        answer = self.waiting[number] = concurrent.futures.Future()
        self.process.stdin.write(f"{number} {verb} {key} {seconds}\n".encode())
        self.process.stdin.flush()
        return next(concurrent.futures.as_completed([answer, self.reader])).result()


def request(link: http.client.HTTPConnection, path: str, body: lab.Record | None = None,
            headers: dict[str, str] | None = None, until: str = "") -> str:
    """One request on a new connection. With `until`, it reads lines until one contains that."""
    with contextlib.closing(link):
        try:
            link.request("GET" if body is None else "POST", path,
                         None if body is None else json.dumps(body), headers or {})
            reply, line = link.getresponse(), b""
            if reply.status >= 300:
                return f"{reply.status} {reply.read().decode()}"
            if not until:
                reply.read()
                return ""
            for line in reply:
                if until.encode() in line:
                    return ""
            return f"the stream ended after {line.decode()}"
        except (OSError, http.client.HTTPException) as error:
            return f"{NO_ANSWER} {error!r}"


def ask(member: lab.Member, path: str, seconds: float, body: lab.Record | None = None) -> str:
    return request(http.client.HTTPConnection(member.address, 2379, seconds), path, body)


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def range_of(prefix: str) -> lab.Record:
    return {"key": encode(prefix), "range_end": encode(prefix + "~")}


def gateway(member: lab.Member) -> Caller:
    def call(verb: str, key: str, seconds: int) -> str:
        if verb == "put":
            return ask(member, "/v3/kv/put", seconds, {"key": encode(key), "value": encode("v")})
        if verb == "get":
            return ask(member, "/v3/kv/range", seconds, {"key": encode(key)})
        return request(http.client.HTTPConnection(member.address, 2379, seconds), "/v3/watch",
                       {"create_request": {**range_of(key), "start_revision": 1}},
                       {"Grpc-Metadata-hasleader": "true"}, until=encode(key + LAST))
    return call
