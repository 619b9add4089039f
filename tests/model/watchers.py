"""The clients that watch: random streams, and the reference watch that records all revisions."""
import contextlib
import time

from fixtures import PATIENCE_S

from .client import Client
from .connections import CallError
from .generator import ALL_KEYS, Generator
from .history import Stream
from .messages import pb
from .workload import connect

PROGRESS = pb.WatchRequest(progress_request={})
REPLAYED_REVISIONS = 20


def watch(scene, rng, path):
    """One stream with several watches, which come and go until the client drops the stream."""
    generator, is_slow, requests = Generator(rng, scene), rng.random() < 0.4, []
    with connect(scene, rng, path, is_slow=is_slow) as client:
        stream = Stream(client.path, client.target, is_slow)
        scene.history.streams.append(stream)

        def create():
            stream.creates.append(generator.watch())
            requests.append(pb.WatchRequest(create_request=stream.creates[-1]))

        for _ in range(rng.choice([1, 2, 4])):
            create()
        seconds = rng.uniform(0.5, 3)
        deadline = time.monotonic() + seconds
        with client.watch(requests, seconds) as responses:
            for response in responses:
                stream.responses.append((time.monotonic(), response))
                pause_s = rng.choice([0, 0, 0.05, 0.6]) if is_slow else 0
                if scene.stopping.wait(pause_s) or time.monotonic() > deadline:
                    return
                if client.path != "json" and generator.chance(0.04):
                    create()
                elif client.path != "json" and generator.chance(0.04):
                    number = rng.randrange(len(stream.creates))
                    stream.cancels.setdefault(number, time.monotonic())
                    requests.append(pb.WatchRequest(cancel_request={"watch_id": number}))
                elif generator.chance(0.1):
                    requests.append(PROGRESS)


def follow_all_keys(scene, rng, _):
    """Continues the reference watch. Its streams are short, in case the member is cut off."""
    create = pb.WatchCreateRequest(**ALL_KEYS, start_revision=scene.revision + 1)
    requests, seconds = [pb.WatchRequest(create_request=create)], rng.choice([0.5, 0.5, 1, 3])
    with connect(scene, rng, "grpc") as client, client.watch(requests, seconds) as responses:
        for response in responses:
            assert not response.compact_revision, f"the reference watch was compacted: {response}"
            if response.canceled:
                return
            if response.events:
                scene.history.reference.append((time.monotonic(), response))
                scene.revision = response.events[-1].kv.mod_revision


def fall_behind_and_drain(scene, path, target, write_backlog):
    """Stops reading during write_backlog(), and then reads up to the revision that this returns.

    The random streams can show a gap only when something follows it. This one shows a slow watch
    that never resumes. The result is False if the stream was canceled or broke, which a server
    may do to a client that stalls. The caller then tries again.
    """
    first = max(1, scene.compacted, scene.revision - REPLAYED_REVISIONS)
    create = pb.WatchCreateRequest(**ALL_KEYS, start_revision=first, prev_kv=True)
    with Client(scene, path, target, is_slow=True) as client, \
            client.watch([pb.WatchRequest(create_request=create)], 2 * PATIENCE_S) as responses:
        stream, last, read_at = Stream(path, client.target, True, [create]), 0, time.monotonic()
        scene.history.streams.append(stream)
        with contextlib.suppress(CallError):
            for response in responses:
                stream.responses.append((time.monotonic(), response))
                if response.canceled:
                    return False
                last = last or write_backlog()
                if response.events and response.events[-1].kv.mod_revision >= last:
                    stream.goal = last
                    return True
                read_at = time.monotonic()
    if time.monotonic() - read_at >= PATIENCE_S:
        stream.goal = last  # A new stream would hide the silence, so the checker reports this one.
    return stream.goal > 0
