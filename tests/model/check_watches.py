"""Checks that each watch gets each of its events once, in order, and in whole revisions.

A watch may be canceled only for a cause that the history shows.
"""
import dataclasses
import math

from .history import Violation
from .messages import brief, pb
from .store import covers

ALL_WATCHES = -1  # the id in the answer to a progress request, and in a refused creation
DENIED = "etcdserver: permission denied"


@dataclasses.dataclass
class Watch:
    request: object
    next_revision: int
    fragments: list = dataclasses.field(default_factory=list)  # the events received so far


class StreamChecker:
    def __init__(self, history, store, stream, counts):
        self.history, self.store, self.stream, self.counts = history, store, stream, counts
        self.watches, self.canceled = {}, set()

    def fail(self, what, response):
        raise Violation(f"{what}: watch by {self.stream.path} at {self.stream.target}, "
                        f"{self.watches.get(response.watch_id)}: {{{brief(response)}}}")

    def count(self, what, n=1):
        self.counts[f"{self.stream.path}: {what}"] += n

    def due(self, watch, last):
        """The events that the watch lacks up to the revision `last`, without previous values."""
        # The filters NOPUT and NODELETE have the numbers of the types that they leave out.
        return [event for revision in range(watch.next_revision, last + 1)
                for event in self.store.events[revision]
                if event.type not in watch.request.filters and covers(watch.request, event.kv.key)]

    def is_same(self, watch, got, expected, moment):
        if not watch.request.prev_kv:
            return got == expected
        revision = expected.kv.mod_revision
        old = self.store.states[revision - 1].get(expected.kv.key)
        if got == pb.Event(type=expected.type, kv=expected.kv, prev_kv=old):
            return True
        # A compaction at the event's revision or later removes the previous value.
        return got == expected and revision <= self.history.compacted_by(moment)

    def on_events(self, watch, response, moment):
        watch.fragments.extend(response.events)
        if response.fragment:
            self.count("fragments")
            if not watch.request.fragment:
                self.fail("a fragment that was not asked for", response)
            return
        events, watch.fragments = watch.fragments, []
        last = events[-1].kv.mod_revision
        if last not in self.store.events:
            self.fail("an event of a revision that does not exist", response)
        expected = self.due(watch, last)
        if len(events) != len(expected):
            self.fail(f"{len(events)} events instead of {len(expected)} up to {last}", response)
        for got, wanted in zip(events, expected):
            if not self.is_same(watch, got, wanted, moment):
                self.fail(f"the event {{{brief(got)}}} instead of {{{brief(wanted)}}}", response)
        watch.next_revision = last + 1
        self.count("events", len(events))
        if self.stream.is_slow and not self.stream.goal:  # count only those that read under faults
            self.count("events of slow readers", len(events))

    def on_progress(self, watch, response):
        revision = response.header.revision
        if revision > self.store.revision or self.due(watch, revision):
            self.fail(f"progress overtakes events of {watch}", response)
        self.count("progress")

    def on_created(self, response):
        number = response.watch_id
        if number in self.watches or number in self.canceled \
                or number not in range(len(self.stream.creates)):
            self.fail("a creation that was not asked for", response)
        request = self.stream.creates[number]
        first = request.start_revision or response.header.revision + 1
        self.watches[number] = Watch(request, first)
        if 0 < request.start_revision <= response.header.revision:
            self.count("watches from the past")

    def is_reason_justified(self, reason, moment):
        if reason.endswith(DENIED):  # as in etcd, it stands for any other failure to check a user
            return self.history.has_begun("AuthEnable", moment)
        return self.history.explains_refusal(reason, moment)

    def on_refused(self, response, moment):
        # The proxy first tries a read, and passes on any error that a fault has caused there.
        if self.stream.path != "proxy" \
                and not self.is_reason_justified(response.cancel_reason, moment):
            self.fail("a refusal without a cause", response)

    def on_compacted(self, response, moment):
        if response.compact_revision > self.history.compacted_by(moment):
            self.fail("a compaction that nobody asked for", response)
        # The server's position is never below next_revision. Progress notifications do not raise
        # this bound, because etcd does not move an idle watch forward when it sends one.
        watch = self.watches.get(response.watch_id)
        if watch is None or response.compact_revision <= watch.next_revision:
            self.fail("a compaction that took nothing from the watch", response)
        self.counts["compacted watches"] += 1

    def on_canceled(self, response, moment):
        if response.compact_revision:
            self.on_compacted(response, moment)
        elif not response.cancel_reason \
                and self.stream.cancels.get(response.watch_id, math.inf) <= moment:
            self.counts["watches canceled by their clients"] += 1
        elif not self.is_reason_justified(response.cancel_reason, moment):
            self.fail("a cancellation without a cause", response)
        self.watches.pop(response.watch_id, None)
        self.canceled.add(response.watch_id)

    def check_responses(self):
        for moment, response in self.stream.responses:
            number = response.watch_id
            if response.created and number == ALL_WATCHES:
                self.on_refused(response, moment)
                return  # A refused watch takes no number, so the later numbers are unknown.
            if response.created:
                self.on_created(response)
            if response.canceled:
                self.on_canceled(response, moment)
            elif number == ALL_WATCHES:
                for watch in self.watches.values():
                    self.on_progress(watch, response)
            elif number not in self.watches:
                self.fail("a response for a watch that does not exist", response)
            elif response.events:
                self.on_events(self.watches[number], response, moment)
            elif not response.created:
                self.on_progress(self.watches[number], response)

    def check(self):
        self.check_responses()
        if goal := self.stream.goal:
            watch = self.watches.get(0)
            if watch is None or watch.next_revision <= goal:
                raise Violation(f"a slow watch stops before revision {goal}: by "
                                f"{self.stream.path} at {self.stream.target}, {watch}")
            self.count("slow watches that caught up")


def check_watches(history, timeline, counts):
    for stream in history.streams:
        StreamChecker(history, timeline.store, stream, counts).check()
