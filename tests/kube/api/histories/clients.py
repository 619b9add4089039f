"""Writers, readers and watchers. Each does one step at a time, and notes what the judge needs."""
import contextlib
import http.client
import json
import socket
import time

from histories import objects, wire
from histories.judge import History
from histories.query import Query, draw_query

LAST_NAME = "last"  # its write ends the recording of a round
PAGES_MAX = 12
COLUMNS = {"secrets": "type", "widgets": "spec.color", "gadgets": "spec.color"}  # of cell 1


class Actor:
    def __init__(self, run, dice):
        self.run, self.dice = run, dice
        self.connections = [wire.Connection(api) for api in run.apis for _ in range(2)]

    def close(self):
        for connection in self.connections:
            connection.close()

    def connection(self):
        return self.dice.choice(self.connections)

    def look_at(self, query, item, generation):
        seen = objects.seen_of(item)
        if not query.shape:
            objects.check_content(query.resource, query.served, item, generation)
        elif query.shape == "Table" and query.resource in COLUMNS:
            self.run.note(query.resource, History.check_cell, seen, COLUMNS[query.resource],
                          item["cells"][1])
        return seen


class Writer(Actor):
    """No other one writes its names."""

    def __init__(self, run, dice, number):
        super().__init__(run, dice)
        self.number = number

    def step(self):
        dice = self.dice
        query = Query(dice.choice(objects.RESOURCES), dice.choice(objects.NAMESPACES),
                      dice.choice(("v1", "v2")))
        name = f"w{self.number}-{dice.randrange(objects.N_NAMES)}"
        if dice.random() < 0.15:
            self.delete(query, name)
        else:
            self.write(query, name)
        time.sleep(dice.choice((0, 0, 0, 0.002, 0.03)))

    def delete(self, query, name):
        path = objects.collection(query.resource, query.namespace, query.served)
        status, data = self.connection().call("DELETE", f"{path}/{name}?gracePeriodSeconds=0")
        if status == 200:
            self.run.deleted[query.resource].append(f"{query.namespace}/{name}")
        elif status != 404:
            self.run.uncertain[query.resource].add(f"{query.namespace}/{name}")
            self.run.excuse(query, status, data)

    def write(self, query, name):
        """Patches the object, or else creates it. Returns its state if that has succeeded."""
        run, resource, connection = self.run, query.resource, self.connection()
        path = objects.collection(resource, query.namespace, query.served)
        stamp, least = f"s{next(run.stamps)}", run.newest()
        generation = run.generations[resource, connection.port]

        def body(is_new):
            return objects.draw(self.dice, resource, query.served, name, stamp, generation, is_new)
        target = f"{path}/{name}/status" if resource == "pods" else f"{path}/{name}"
        status, data = connection.call("PATCH", target, body(is_new=False))
        if status == 404:
            run.note(resource, History.check_get, f"{query.namespace}/{name}", least, None)
            status, data = connection.call("POST", path, body(is_new=True))
        if status not in (200, 201):
            run.uncertain[resource].add(stamp)
            run.excuse(query, status, data)
            return None
        item = json.loads(data)
        assert self.look_at(query, item, generation).stamp == stamp, f"{stamp} was not written"
        state = objects.state_of(resource, item)
        if not state.is_deleting:
            run.answered[resource].append(state)
        run.reach(state.seen.revision)
        run.counts["writes"] += 1
        return state


class Reader(Actor):
    def step(self):
        query = draw_query(self.dice)
        if self.dice.random() < 0.15:
            self.get(Query(query.resource, self.dice.choice(objects.NAMESPACES), query.served))
        else:
            self.list(query)

    def get(self, query):
        run, dice, connection = self.run, self.dice, self.connection()
        name = f"w{dice.randrange(objects.N_WRITERS)}-{dice.randrange(objects.N_NAMES)}"
        least, generation = run.newest(), run.generations[query.resource, connection.port]
        path = objects.collection(query.resource, query.namespace, query.served)
        status, data = connection.call("GET", f"{path}/{name}")
        if status not in (200, 404):
            run.excuse(query, status, data)
            return
        seen = self.look_at(query, json.loads(data), generation) if status == 200 else None
        run.note(query.resource, History.check_get, f"{query.namespace}/{name}", least, seen)

    def page(self, query, options, least):
        """Returns the revision, the token and what it has seen; None after a failure."""
        run, connection = self.run, self.connection()
        generation = run.generations[query.resource, connection.port]
        try:
            status, data = connection.call("GET", query.path(options), None, query.headers(True))
        except (http.client.IncompleteRead, ConnectionError):
            connection.close()  # a list that fails after its head is reset
            if query.resource != objects.CONVERTED and not run.stoppable:
                run.excuse_expiry(query, least, "a reset")
            return None
        if status == 410:
            return run.excuse_expiry(query, least, "a list")
        if status != 200:
            return run.excuse(query, status, data)
        revision, token, items = wire.decode_list(query, data)
        if options["limit"] and options.get("resourceVersion") != 0:
            assert len(items) <= options["limit"], f"{query}: a page has {len(items)} items"
        return revision, token, [self.look_at(query, item, generation)
                                 for item in items if objects.is_ours(item)]

    def list(self, query):
        run, dice = self.run, self.dice
        match = dice.choice(("", "", "", "Exact", "NotOlderThan"))
        least = run.some_revision(dice) if match else run.newest()
        options = {"limit": dice.choice(("", "", 1, 7, 30, 500)), "resourceVersionMatch": match,
                   "resourceVersion": least if match else dice.choice(("", "", 0))}
        page = self.page(query, options, least)
        if page is None:
            return
        revision, token, items = page
        assert revision == least if match == "Exact" else revision >= least, (
            f"{query} with {options} is at {revision}, after {least}")
        for _ in range(PAGES_MAX):
            options = {"limit": options["limit"], "continue": token}
            if not token or (page := self.page(query, options, revision)) is None:
                break
            assert page[0] == revision, f"{query}: a page at {page[0]} continues {revision}"
            token = page[1]
            items += page[2]
        run.reach(revision)
        run.note(query.resource, History.check_list, query, revision, items, not token)


class Watcher(Actor):
    """A step is the life of one informer, which resumes a few times on any server."""

    def stream(self, query, options, pause_s=0):
        """Yields each event's type and item, and the generation that its schema has at least."""
        with contextlib.closing(self.connection()) as connection:
            connection.connect()
            if pause_s:
                connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            generation = self.run.generations[query.resource, connection.port]
            path = query.path({"watch": "true", **options})
            with connection.open("GET", path, None, query.headers(False)) as response:
                if response.status != 200:
                    self.run.excuse(query, response.status, response.read())
                    time.sleep(int(response.headers.get("Retry-After", 1)))
                    return
                time.sleep(pause_s)
                for kind, item in wire.events_of(query, response):
                    assert kind != "ERROR" or item["code"] == 410, f"{query}: {item}"
                    if kind in ("ERROR", "BOOKMARK") or objects.is_ours(item):
                        yield kind, item, generation

    def open(self, query, **options):
        options |= {"allowWatchBookmarks": "true", "timeoutSeconds": self.dice.choice((1, 3, 3))}
        return self.stream(query, options, self.dice.choice((0, 0, 0, 2)))

    def take_initial_events(self, query, stream):
        """Returns the revision at which they end; None if the stream ends first."""
        least, items = self.run.newest(), []
        for kind, item, generation in stream:
            if kind == "ERROR":
                return self.run.excuse_expiry(query, least, item["message"])
            if kind == "BOOKMARK":
                start = int(item["metadata"]["resourceVersion"])
                assert start >= least, f"{query}: initial events at {start}, after {least}"
                self.run.note(query.resource, History.check_list, query, start, items, True)
                return start
            items.append(self.look_at(query, item, generation))
        return None

    def take_changes(self, query, stream, start, events):
        """Adds some to `events`. Returns whether the watch may resume."""
        enough = len(events) + self.dice.choice((3, 30, 1000, 1000))
        with contextlib.closing(stream):
            for kind, item, generation in stream:
                if kind == "ERROR":
                    position = events[-1][1] if events else start
                    self.run.excuse_expiry(query, position, item["message"])
                    return False
                seen = None if kind == "BOOKMARK" else self.look_at(query, item, generation)
                events.append((kind, int(item["metadata"]["resourceVersion"]), seen))
                self.run.counts["events" if seen else "bookmarks"] += 1
                if len(events) == enough:
                    break
        return not self.run.ending.is_set()

    def step(self):
        query, events = draw_query(self.dice), []
        if self.dice.random() < 0.35:
            stream = self.open(query, sendInitialEvents="true", resourceVersionMatch="NotOlderThan")
            start = self.take_initial_events(query, stream)
        else:
            start = self.run.some_revision(self.dice)
            stream = self.open(query, resourceVersion=start)
        if start is None:
            stream.close()
            return
        while self.take_changes(query, stream, start, events) and self.dice.random() < 0.6:
            stream = self.open(query, resourceVersion=events[-1][1] if events else start)
        self.run.note(query.resource, History.check_watch, query, start, events)

    def record(self, resource, history):
        """Makes the history from one watch without a selector, until the round is closed."""
        query, position = Query(resource), history.start
        while self.run.is_recording(resource):
            options = {"resourceVersion": position, "timeoutSeconds": 3,
                       "allowWatchBookmarks": "true"}
            for kind, item, generation in self.stream(query, options):
                assert kind != "ERROR", f"the history of {resource} is lost: {item}"
                position = int(item["metadata"]["resourceVersion"])
                if kind != "BOOKMARK":
                    state = None if kind == "DELETED" else objects.state_of(resource, item)
                    history.add(position, self.look_at(query, item, generation).key, state)
