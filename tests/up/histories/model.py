"""What the clients of a history did, and which states a restore may therefore give for a time.

All times here are by the true clock.
"""
import dataclasses
import math

TOLERANCE_S = 3


@dataclasses.dataclass
class Request:
    sent: float
    acknowledged: float = math.inf


@dataclasses.dataclass
class Write(Request):
    """One transaction. Its key `receipt` is unique, so the store shows whether it happened."""
    receipt: str = ""
    changes: dict = None  # the value None deletes the key
    revision: int = None


@dataclasses.dataclass
class User:
    added: Request
    deleted: Request = dataclasses.field(default_factory=lambda: Request(math.inf))


class Model:
    def __init__(self):
        self.writes, self.users = [], {}
        self.happened = []  # the writes that took effect, by revision; set by settle()

    def settle(self, revisions):
        """Takes the revision of each receipt in the store, once no further write can succeed."""
        for write in self.writes:
            found = revisions.get(write.receipt)
            assert write.revision in (None, found), f"{write} is stored at revision {found}"
            write.revision = found
        self.happened = sorted((w for w in self.writes if w.revision), key=lambda w: w.revision)
        assert [w.revision for w in self.happened] == list(range(2, len(self.happened) + 2))

    def content(self, revision):
        """The value and the revision of each key."""
        pairs = {}
        for write in self.happened[:revision - 1]:
            pairs |= {key: (value, write.revision) for key, value in write.changes.items()}
        return {key: pair for key, pair in pairs.items() if pair[0] is not None}

    def check(self, moment, absences, revision, users):
        """Fails unless the state can be that of `moment`. During each (from, to) of `absences`, the
        member that archived it was down or cut off, and so applied nothing that was sent then."""
        assert 1 <= revision <= len(self.happened) + 1, f"there was no revision {revision}"
        kept, dropped = self.happened[:revision - 1], self.happened[revision - 1:]
        last_sent = max((w.sent for w in kept), default=0)
        first_dropped = min((w.acknowledged for w in dropped), default=math.inf)

        def check_one(what, request, is_there):
            if is_there:
                applied = max([request.sent, *(b for a, b in absences if a <= request.sent <= b)])
                assert applied <= moment, f"it has {what}, applied {applied - moment:.3f} s later"
                assert request.sent <= first_dropped, f"it has {what}, but not an earlier write"
            else:
                age = moment - request.acknowledged
                assert age <= TOLERANCE_S, f"it lacks {what}, acknowledged {age:.3f} s earlier"
                assert request.acknowledged >= last_sent, f"it lacks {what}, but has a later write"

        for write in self.happened:
            check_one(f"revision {write.revision}", write, write.revision <= revision)
        assert users <= set(self.users), f"it has the users {users}"
        for name, user in self.users.items():
            if name in users:
                check_one(f"the user {name}", user.added, True)
                check_one(f"the deletion of {name}", user.deleted, False)
            elif user.deleted.sent > min(moment, first_dropped):
                check_one(f"the user {name}", user.added, False)
