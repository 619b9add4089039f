"""The clients that write, read, compact and keep leases. Each function is one turn of one client.

A turn uses one connection, and ends when that fails. The next turn picks another member.
"""
import contextlib
import itertools

from .client import PATHS, Client
from .connections import CallError
from .generator import Generator
from .messages import pb

# These say something about the request. The connection is still good.
REQUEST_ERRORS = {"OUT_OF_RANGE", "NOT_FOUND"}
lease_ids = itertools.count(1)


def connect(scene, rng, path, **options):
    return Client(scene, path or rng.choice(PATHS), rng.choice(scene.targets), **options)


def repeat_calls(scene, rng, client, choose, pause_s):
    for _ in range(rng.randrange(5, 30)):
        if scene.stopping.wait(rng.uniform(0, 2 * pause_s)):
            return
        # One call in twelve is given up so early that the server is probably working on it.
        is_given_up = rng.random() < 1 / 12
        try:
            client.call(*choose(), rng.uniform(0.001, 0.02) if is_given_up else rng.choice([1, 4]))
        except CallError as error:
            if not is_given_up and error.code not in REQUEST_ERRORS:
                raise


def write(scene, rng, path):
    with connect(scene, rng, path, is_slow=rng.random() < 0.2) as client:
        repeat_calls(scene, rng, client, Generator(rng, scene).write, pause_s=0.1)


def read(scene, rng, path):
    generator = Generator(rng, scene)
    with connect(scene, rng, path, is_slow=rng.random() < 0.3) as client:
        repeat_calls(scene, rng, client, lambda: generator.read(path == "grpc"), pause_s=0.06)


def write_and_read_elsewhere(scene, rng, path):
    """Reads at one member right after a write at another, which is when a stale read shows."""
    generator = Generator(rng, scene)
    with connect(scene, rng, path) as writer, connect(scene, rng, path) as reader:
        for _ in range(10):
            if scene.stopping.wait(0.1):
                return
            put = generator.put(0, lease=0)
            writer.call("Put", put, seconds=1)
            reader.call("Range", pb.RangeRequest(key=put.key), seconds=1)


def write_at_newcomer(scene, rng, path):
    """The first writes that a promoted learner acknowledges must be visible at the oldest voter."""
    if scene.stopping.wait(0.05) or not (newcomer := scene.newcomer):
        return
    with Client(scene, path, newcomer) as writer, Client(scene, path, scene.targets[0]) as reader:
        while scene.newcomer == newcomer and not scene.stopping.wait(0.005):
            with contextlib.suppress(CallError):
                put = Generator(rng, scene).put(0, lease=0)
                writer.call("Put", put)
                reader.call("Range", pb.RangeRequest(key=put.key))


def write_without_permission(scene, rng, path):
    if not scene.stopping.wait(0.3) and scene.needs_tokens:
        with connect(scene, rng, path, user="guest") as client:
            client.call("Put", Generator(rng, scene).put(1, lease=0), seconds=1)


def compact(scene, rng, path):
    """It never passes the reference watch, which must not lose a revision."""
    if scene.stopping.wait(rng.uniform(0.2, 1.5)):
        return
    with connect(scene, rng, path) as client:
        revision = scene.revision - rng.choice([0, 1, 30])
        if revision > scene.compacted:
            scene.compacted = revision
            client.call("Compact", pb.CompactionRequest(revision=revision,
                                                        physical=rng.random() < 0.3), seconds=2)
        client.call("HashKV", pb.HashKVRequest(revision=scene.revision), seconds=2)


def keep_lease(scene, rng, path):
    """Grants a lease and renews it for a while. Then it revokes the lease or lets it expire."""
    lease = next(lease_ids)
    with connect(scene, rng, path) as client:
        client.call("LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=rng.choice([2, 2, 4])), 2)
        scene.leases.append(lease)
        client.call("Put", Generator(rng, scene).put(rng.randrange(100), lease), 2)
    for _ in range(rng.choice([1, 2, 6])):
        if scene.stopping.wait(rng.uniform(0, 0.5)):
            return
        with connect(scene, rng, None) as client, contextlib.suppress(CallError):
            client.call("LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=lease), 1)
            client.call("LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=lease, keys=True), 1)
    if rng.random() < 0.4:
        with connect(scene, rng, path) as client:
            client.call("LeaseRevoke", pb.LeaseRevokeRequest(ID=lease), 2)
