"""Judges a history. It is a pure function, so a kept history can be judged again."""
import collections

from .check_causes import check_causes
from .check_leases import check_leases
from .check_replies import check_replies
from .check_watches import check_watches
from .timeline import Timeline


def check(history):
    """Raises Violation, or returns how much of each kind it has checked."""
    timeline, counts = Timeline(history), collections.Counter()
    for each in check_replies, check_causes, check_leases, check_watches:
        each(history, timeline, counts)
    return counts
