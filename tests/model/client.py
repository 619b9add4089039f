"""A client that records its calls, and the little that all clients of a round share."""
import contextlib
import dataclasses
import threading
import time

from .connections import CallError, GrpcConnection, JsonConnection
from .history import TOKEN_ERRORS, Call, History
from .messages import pb

PATHS = "grpc", "json", "proxy"
PASSWORD = "secret"
CALL_S = 6


@dataclasses.dataclass
class Scene:
    """What the threads of a round share, without a lock. The checker uses only `history`.

    Several threads append to `leases` and to the lists of `history`, and an append is atomic in
    CPython. Each other field has one thread that writes it.
    """
    proxy: str
    targets: list  # the members that belong to the cluster, whether they are up or not
    history: History = dataclasses.field(default_factory=History)
    stopping: threading.Event = dataclasses.field(default_factory=threading.Event)
    revision: int = 1  # the last that the reference watch has delivered
    compacted: int = 0  # the highest that a client has asked for
    leases: list = dataclasses.field(default_factory=list)
    needs_tokens: bool = False
    newcomer: str | None = None  # a learner around the time of its promotion


class Client:
    """One connection. It logs in when the cluster needs that, and again after losing its token."""

    def __init__(self, scene, path, target, is_slow=False, user="root"):
        self.scene, self.path, self.user, self.known_token = scene, path, user, None
        self.target = scene.proxy if path == "proxy" else target
        self.connection = JsonConnection(self.target, is_slow) if path == "json" \
            else GrpcConnection(path, self.target, is_slow)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def token(self, seconds):
        if self.scene.needs_tokens and not self.known_token:
            login = pb.AuthenticateRequest(name=self.user, password=PASSWORD)
            self.known_token = self.connection.call("Authenticate", login, seconds, None).token
        return self.known_token

    def call(self, method, request, seconds=CALL_S):
        """Returns the reply or raises CallError. The history has the call in either case."""
        token = self.token(max(seconds, 1))
        call = Call(self.path, self.target, method, request, time.monotonic(),
                    is_forbidden=self.user != "root")
        self.scene.history.calls.append(call)
        try:
            call.reply = self.connection.call(method, request, seconds, token)
        except CallError as error:
            call.code, call.error = error.code, error.text
            if error.text in TOKEN_ERRORS:
                self.known_token = None
            raise
        finally:
            call.ended = time.monotonic()
        return call.reply

    def watch(self, requests, seconds):
        """The responses, for a `with` statement that cancels the stream at its end."""
        return contextlib.closing(
            self.connection.stream("Watch", requests, seconds, self.token(seconds)))
