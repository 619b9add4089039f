"""What the clients of one round sent and received. All times are from one monotonic clock."""
import dataclasses
import math

from .messages import brief

# A write that ends with one of these codes must have no effect.
REFUSALS = {"INVALID_ARGUMENT", "NOT_FOUND", "OUT_OF_RANGE", "FAILED_PRECONDITION", "UNIMPLEMENTED",
            "PERMISSION_DENIED", "UNAUTHENTICATED", "RESOURCE_EXHAUSTED"}
# The same holds for these errors, although their codes usually leave the outcome open.
REFUSAL_TEXTS = {"etcdserver: too many requests", "etcdserver: no leader"}
TOKEN_ERRORS = ("etcdserver: invalid auth token", "etcdserver: user name is empty",
                "etcdserver: revision of auth store is old")
LEARNER_ERROR = "etcdserver: rpc not supported for learner"


class Violation(AssertionError):
    """The history is one that a correct store cannot produce."""


@dataclasses.dataclass(eq=False)
class Call:
    """A request with its reply or its error."""
    path: str  # "grpc", "json" or "proxy"
    target: str
    method: str
    request: object
    began: float
    ended: float = math.inf
    reply: object = None
    code: str = ""
    error: str = ""
    is_forbidden: bool = False  # it is a write of a user without permissions

    @property
    def was_refused(self):
        return self.code in REFUSALS or self.error in REFUSAL_TEXTS

    def __str__(self):
        outcome = f"{self.code}: {self.error}" if self.reply is None else brief(self.reply)
        return (f"{self.method} by {self.path} at {self.target}, {self.began:.3f} to "
                f"{self.ended:.3f}: {{{brief(self.request)}}} -> {{{outcome}}}")


@dataclasses.dataclass(eq=False)
class Stream:
    """A call of Watch. The server numbers its watches from 0, in the order of `creates`."""
    path: str
    target: str
    is_slow: bool = False
    creates: list = dataclasses.field(default_factory=list)
    responses: list = dataclasses.field(default_factory=list)  # pairs of time and WatchResponse
    cancels: dict = dataclasses.field(default_factory=dict)  # when each id was first canceled
    goal: int = 0  # if set, the watch 0 must have delivered this revision


@dataclasses.dataclass
class History:
    calls: list = dataclasses.field(default_factory=list)
    streams: list = dataclasses.field(default_factory=list)
    # The responses to the reference watch, which covers all keys: pairs of time and WatchResponse.
    reference: list = dataclasses.field(default_factory=list)

    def calls_of(self, *methods):
        return [call for call in self.calls if call.method in methods]

    def has_begun(self, method, moment):
        return any(call.began <= moment for call in self.calls_of(method))

    def explains_refusal(self, text, moment):
        """Whether the text blames a token or a learner, and the cluster can have either by then."""
        if text.endswith(TOKEN_ERRORS):
            return self.has_begun("AuthEnable", moment)
        return text.endswith(LEARNER_ERROR) and self.has_begun("MemberAdd", moment)

    def compacted_by(self, moment):
        """The highest revision that a compaction can have reached at that moment."""
        return max((call.request.revision for call in self.calls_of("Compact")
                    if call.began <= moment), default=0)
