"""Polling for runs that share the cores with many others. Most conditions start a program, so the
pauses are long from the start."""
import os
import time

import fixtures

# The hunt for a planted fault shortens it, because many of those show only as a wait without end.
PATIENCE_S = int(os.environ.get("PINTLE_SEEDED_PATIENCE_S", 2 * fixtures.PATIENCE_S))


def wait_for(condition, what="the condition", despite=(), pause_s=0.1):
    def with_pause():
        found = None
        try:
            return (found := condition())
        finally:
            if not found:
                time.sleep(pause_s)
    return fixtures.wait_for(with_pause, what, PATIENCE_S, despite, pause_max_s=0)


def wait_to_pass(check, what):
    return wait_for(lambda: [check()], what, AssertionError, pause_s=1)[0]
