"""A run consists of rounds. Each is judged and then forgotten, which bounds the memory."""
import collections
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import threading
import time

from histories import objects
from histories.clients import LAST_NAME, Reader, Watcher, Writer
from histories.disturbers import BINDING, RBAC, ROLE, Definer, Revoker, Stopper
from histories.judge import History
from histories.query import Query
from rigs.definitions import DEFINITIONS
from rigs.harness import SEED, wait_for

COMPACTION_S = 15
ROUND_S = 50
N_READERS, N_WATCHERS = 3, 12


def processor_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Run:
    """The processes `stoppable` are stopped now and then. All together use at most `cores`."""

    def __init__(self, plane, apis, webhook, stoppable, cores):
        self.apis, self.webhook, self.stoppable, self.cores = apis, webhook, stoppable, cores
        self.pids = [os.getpid(), *(process.pid for process in plane.processes + plane.members)]
        self.dice, self.stamps = random.Random(SEED), itertools.count()
        self.counts = collections.Counter()
        self.generations = collections.Counter()  # that a resource has at least, on a port
        self.uncertain = collections.defaultdict(set)  # such a write may land in a later round
        self.lock, self.ending, self.may_work = (
            threading.Lock(), threading.Event(), threading.Event())

    # --- for the clients ---

    def note(self, resource, check, *arguments):
        self.checks.append((resource, check, arguments))

    def newest(self):
        return self.revisions[-1][1]

    def reach(self, revision):
        with self.lock:
            if revision > self.newest():
                self.revisions.append((time.monotonic(), revision))

    def some_revision(self, dice):
        back = int(dice.expovariate(1 / dice.choice((3, 60, 900))))
        return self.revisions[max(0, len(self.revisions) - 1 - back)][1]

    def is_recording(self, resource):
        return self.histories[resource].last_revision() < self.ends[resource]

    def excuse(self, query, status, data):
        """Fails unless overload or a disturbance explains the failure."""
        of_webhook = query.resource == objects.CONVERTED and b"conversion webhook" in data
        of_store = self.stoppable and (status in (503, 504) or b"etcdserver: " in data)
        assert status == 429 or of_webhook or of_store, f"{query}: {status} {data[:400]}"
        self.counts[f"answers with {status}"] += 1

    def excuse_expiry(self, query, revision, message):
        """A revision is compacted no sooner than one interval after it was the newest."""
        recently = time.monotonic() - COMPACTION_S / 2
        young = [number for when, number in self.revisions if when > recently][objects.N_WRITERS:]
        is_disturbed = query.resource == objects.CONVERTED or self.stoppable
        if not (is_disturbed and "cannot be resumed" in message):
            assert not young or revision < young[0], f"{query} at {revision}: 410, {message}"
        self.counts["answers with 410"] += 1

    # --- rounds ---

    def prepare(self):
        api = self.apis[0]
        for name in objects.NAMESPACES:
            api.ok("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        api.ok("POST", f"{RBAC}/roles", ROLE)
        api.ok("POST", f"{RBAC}/rolebindings", BINDING)
        for resource in objects.CUSTOM_KINDS:
            api.ok("POST", DEFINITIONS, objects.definition(resource, 0, self.webhook.conversion))
        wait_for(lambda: all(one.call("GET", objects.collection(resource))[0] == 200
                             for one in self.apis for resource in objects.CUSTOM_KINDS))

    def begin_round(self):
        def get(path):
            return wait_for(lambda: self.apis[0].ok("GET", path), path, despite=AssertionError)
        start = int(get("/api/v1/namespaces")["metadata"]["resourceVersion"])
        self.revisions, self.checks, self.histories = [(time.monotonic(), start)], [], {}
        self.answered = {resource: [] for resource in objects.RESOURCES}
        self.deleted = {resource: [] for resource in objects.RESOURCES}
        self.ends = dict.fromkeys(objects.RESOURCES, float("inf"))
        for resource in objects.RESOURCES:
            path = Query(resource).path({"resourceVersion": start, "resourceVersionMatch": "Exact"})
            items = filter(objects.is_ours, get(path)["items"])
            self.histories[resource] = History(
                start, [objects.state_of(resource, item) for item in items])
        self.ending.clear()

    def repeat(self, actor):
        while self.may_work.wait() and not self.ending.is_set():
            actor.step()

    def pace(self, seconds, jobs):
        """The clients work in bursts, so they still race when they get little processor time."""
        began, used = time.monotonic(), sum(map(processor_seconds, self.pids))
        while (passed := time.monotonic() - began) < seconds and not any(
                job.done() for job in jobs):
            if sum(map(processor_seconds, self.pids)) - used <= self.cores * passed:
                self.may_work.set()
            else:
                self.may_work.clear()
            time.sleep(0.1)

    def stop_clients(self):
        self.ending.set()
        self.may_work.set()

    def close_histories(self, writer, recordings):
        """A last write follows all that the clients have seen."""
        for resource in objects.RESOURCES:
            query = Query(resource, objects.NAMESPACES[0])
            last = wait_for(lambda query=query: writer.write(query, LAST_NAME), "the last write")
            self.ends[resource] = last.seen.revision
        wait_for(lambda: all(job.done() for job in recordings), "the end of the histories")
        for job in recordings:
            job.result()

    def play_round(self, seconds):
        with contextlib.ExitStack() as stack:
            def create(kind, *more):
                actor = kind(self, random.Random(self.dice.random()), *more)
                return stack.enter_context(contextlib.closing(actor))
            actors = [create(Writer, number) for number in range(objects.N_WRITERS)]
            actors += map(create, [Definer, Revoker, Stopper, *[Reader] * N_READERS,
                                   *[Watcher] * N_WATCHERS])
            recorders = {resource: create(Watcher) for resource in objects.RESOURCES}
            pool = stack.enter_context(
                concurrent.futures.ThreadPoolExecutor(len(actors) + len(recorders)))
            stack.callback(self.ends.update, dict.fromkeys(objects.RESOURCES, 0))
            stack.callback(self.stop_clients)
            recordings = [pool.submit(recorder.record, resource, self.histories[resource])
                          for resource, recorder in recorders.items()]
            jobs = [pool.submit(self.repeat, actor) for actor in actors]
            self.pace(seconds, jobs + recordings)
            self.stop_clients()
            for job in jobs:
                job.result()
            self.close_histories(actors[0], recordings)

    def judge_round(self):
        for resource, history in self.histories.items():
            history.check_writes(
                self.answered[resource], self.deleted[resource], self.uncertain[resource])
        for resource, check, arguments in self.checks:
            check(self.histories[resource], *arguments)
            self.counts[f"{check.__name__.removeprefix('check_')} checks"] += 1

    def play(self, seconds):
        self.prepare()
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            self.begin_round()
            self.play_round(min(max(left, 3), ROUND_S))
            self.judge_round()
