"""One round: a new cluster, the clients, every fault once, and the check of the history."""
import collections
import os
import pickle
import random
import threading
import time

from fixtures import PATIENCE_S

from . import watchers, workload
from .checker import check
from .client import PATHS
from .connections import CallError
from .faults import Faults
from .generator import ALL_KEYS, Generator
from .messages import pb
from .servers import Servers

# The turn that each client repeats, and its path. With None, each turn picks one.
CLIENTS = [
    *((turn, path) for path in PATHS for turn in (workload.write, workload.read, watchers.watch)),
    (watchers.watch, None), (workload.write, "grpc"),
    (workload.write_and_read_elsewhere, "grpc"), (workload.write_at_newcomer, "grpc"),
    (workload.write_without_permission, None), (workload.compact, None),
    (workload.keep_lease, None), (workload.keep_lease, None)]
PAUSE_AFTER_ERROR_S = 0.03
# With the previous values these make 768 KB of events, several times what the queues and sockets
# between a member and a slow client hold.
BACKLOG_PUTS, BACKLOG_VALUE_BYTES = 24, 16000


class ClientThread(threading.Thread):
    """Repeats a turn until `stopping` is set. `crash` is an unexpected exception."""

    def __init__(self, turn, path, scene, seed, stopping):
        super().__init__(daemon=True)
        self.arguments = scene, random.Random(seed), path
        self.turn, self.stopping, self.crash = turn, stopping, None
        self.start()

    def run(self):
        while not self.stopping.is_set():
            try:
                self.turn(*self.arguments)
            except CallError:
                time.sleep(PAUSE_AFTER_ERROR_S)
            except Exception as crash:
                self.crash = crash
                raise


def join(threads):
    for thread in threads:
        thread.stopping.set()
    for thread in threads:
        thread.join(PATIENCE_S)
        assert not thread.is_alive(), f"the client {thread.turn.__name__} hangs"


def newest_revision(history):
    """The highest revision that any reply or event has named."""
    responses = [response for stream in history.streams for _, response in stream.responses]
    replies = [call.reply for call in history.calls if call.reply is not None]
    return max(each.header.revision for each in responses + replies)


def write_backlog(servers):
    """Returns the revision of the last write."""
    for _ in range(BACKLOG_PUTS):
        put = Generator(servers.rng, servers.scene).put(0, lease=0, sizes=[BACKLOG_VALUE_BYTES])
        reply = servers.insist("Put", put)
    return reply.header.revision


def settle(servers):
    """After the load, slow watches must catch up, and all members must serve the same state."""
    scene = servers.scene

    def have_same_state():
        for member in servers.members:
            servers.call(member, "Range", pb.RangeRequest(**ALL_KEYS))
        replies = [servers.call(each, "HashKV", pb.HashKVRequest()) for each in servers.members]
        return len({(each.hash_revision, each.compact_revision) for each in replies}) == 1

    for path, target in zip(PATHS, scene.targets):
        servers.wait_for(lambda: watchers.fall_behind_and_drain(scene, path, target,
                                                                lambda: write_backlog(servers)),
                         f"a slow watch by {path} that catches up")
    servers.wait_for(have_same_state, "the same revision on all members")
    goal = newest_revision(scene.history)
    servers.wait_for(lambda: scene.revision >= goal, f"revision {goal} on the reference watch")


def record(servers, seed, counts):
    scene = servers.scene
    servers.start()
    reference = ClientThread(watchers.follow_all_keys, None, scene, seed, threading.Event())
    clients = [ClientThread(turn, path, scene, f"{seed}/{number}", scene.stopping)
               for number, (turn, path) in enumerate(CLIENTS)]
    try:
        Faults(servers, servers.rng, counts).play()
        join(clients)
        settle(servers)
    finally:
        join([*clients, reference])
        for thread in *clients, reference:
            if thread.crash:
                raise thread.crash
    servers.stop()


def play_round(network, directory, seed):
    """Returns its counts. After a failure, `directory` has the logs, the data and the history."""
    counts, marks = collections.Counter(), directory / "marks"
    os.environ["PINTLE_MARKS_FILE"] = str(marks)
    servers = Servers(network, directory, random.Random(seed))
    try:
        record(servers, seed, counts)
        counts.update(check(servers.scene.history))
    except BaseException:
        (directory / "history.pickle").write_bytes(pickle.dumps(servers.scene.history))
        raise
    finally:
        servers.close()
    counts.update(f"mark: {name}" for name in set(marks.read_text().splitlines()))
    return counts
