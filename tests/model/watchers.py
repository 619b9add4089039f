"""The clients that watch: random streams, and the reference watch that records all revisions."""
import time

from .client import Client
from .generator import ALL_KEYS, Generator
from .history import Stream
from .messages import pb
from .workload import connect

PROGRESS = pb.WatchRequest(progress_request={})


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
                elif generator.chance(0.04):
                    number = rng.randrange(len(stream.creates))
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


def replay(scene, path, target, first, last, seconds):
    """Watches all keys from one revision to another, and says whether the last one has arrived.

    The random streams can show a gap only when something follows it. This shows a watch that
    stops for good.
    """
    create = pb.WatchCreateRequest(**ALL_KEYS, start_revision=first, prev_kv=True)
    with Client(scene, path, target) as client, \
            client.watch([pb.WatchRequest(create_request=create)], seconds) as responses:
        stream = Stream(path, client.target, creates=[create])
        scene.history.streams.append(stream)
        for response in responses:
            stream.responses.append((time.monotonic(), response))
            if response.canceled or response.events and response.events[-1].kv.mod_revision >= last:
                return not response.canceled
    return False
