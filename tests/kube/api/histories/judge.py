"""The history of one resource, and which answers it allows. It does no I/O."""
import bisect
import collections
import itertools


class History:
    """It begins with the `states` at the revision `start`. The state of an absent key is None."""

    def __init__(self, start, states):
        self.start, self.changes = start, []
        self.by_key = {state.seen.key: [(start, state)] for state in states}

    def last_revision(self):
        return self.changes[-1][0] if self.changes else self.start

    def add(self, revision, key, state):
        assert revision > self.last_revision(), f"{key} at {revision} is out of order"
        self.changes.append((revision, key, state))
        self.by_key.setdefault(key, []).append((revision, state))

    def at(self, key, revision):
        versions = self.by_key.get(key, [])
        index = bisect.bisect(versions, revision, key=lambda version: version[0])
        return versions[index - 1][1] if index else None

    def check_writes(self, answered, deleted, uncertain):
        """`uncertain` has the stamps of writes, and the keys of deletions, that got an error."""
        recorded = [state for _, _, state in self.changes
                    if state and not state.is_deleting and state.seen.stamp not in uncertain]
        in_order = sorted(answered, key=lambda state: state.seen.revision)
        for found, expected in itertools.zip_longest(recorded, in_order):
            assert found == expected, f"the history has {found} in place of {expected}"
        gone = collections.Counter(key for _, key, state in self.changes if state is None)
        wanted = collections.Counter(deleted)
        assert not wanted - gone, f"the history lacks the deletions {wanted - gone}"
        assert set(gone - wanted) <= uncertain, f"nobody has deleted {gone - wanted}"

    def check_get(self, key, least, seen):
        later = [state for revision, state in self.by_key.get(key, []) if revision > least]
        allowed = [state and state.seen for state in (self.at(key, least), *later)]
        assert seen in allowed, f"a get of {key} after {least} shows {seen}"

    def check_cell(self, seen, path, cell):
        state = next(state for _, state in self.by_key[seen.key]
                     if state and state.seen.stamp == seen.stamp)
        assert state.fields[path] == (cell or ""), f"a table shows {cell!r} for {state}"

    def check_list(self, query, revision, items, is_complete):
        states = (self.at(key, revision) for key in sorted(self.by_key))
        matches = [state.seen for state in states if query.matches(state)]
        if not is_complete:
            del matches[len(items):]
        for found, expected in itertools.zip_longest(items, matches):
            assert found == expected, f"{query} at {revision}: {found} in place of {expected}"

    def events_between(self, query, start, end):
        for revision, key, after in self.changes:
            if not start < revision <= end:
                continue
            before = self.at(key, revision - 1)
            if query.matches(after):
                yield "MODIFIED" if query.matches(before) else "ADDED", revision, after.seen
            elif query.matches(before):
                yield "DELETED", revision, before.seen._replace(revision=revision)

    def check_watch(self, query, start, events):
        """An event is its type, its revision and what it shows. No change follows its bookmark."""
        position = start
        for kind, revision, _ in events:
            assert revision > position or (kind, revision) == ("BOOKMARK", position), (
                f"{query}: {kind} at {revision} follows {position}")
            position = revision
        changes = [event for event in events if event[0] != "BOOKMARK"]
        due = self.events_between(query, start, position)
        for found, expected in itertools.zip_longest(changes, due):
            assert found == expected, f"{query} from {start}: {found} in place of {expected}"
