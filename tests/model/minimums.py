"""How much must have happened before a run may pass. A run that checks nothing finds nothing."""
from .client import PATHS

ON_EACH_PATH = {"Put": 5, "DeleteRange": 1, "Txn": 10, "Range": 10, "LeaseKeepAlive": 1,
                "events": 100, "watches from the past": 1, "progress": 1,
                "events of slow readers": 10, "slow watches that caught up": 1}
FAULTS = ("kill", "kill_all", "restart", "pause", "cut_leader", "cut_follower", "defragment",
          "move_leader", "shrink_and_grow", "enable_authentication")
# These marks of base/rare.h show that the requests were large for the server.
MARKS = ("a job pauses", "a deletion takes several steps", "a compare takes several steps",
         "a reply leaves a range for later", "the hub pauses while it matches",
         "a watcher's stream is full", "the events of one revision are too large to encode")

MINIMUMS = {
    **{f"{path}: {what}": n for path in PATHS for what, n in ON_EACH_PATH.items()},
    **{f"fault: {name}": 1 for name in FAULTS},
    **{f"mark: {name}": 1 for name in MARKS},
    "grpc: RangeStream": 5, "grpc: fragments": 1, "watches canceled by their clients": 1,
    "compacted watches": 1, "error: OUT_OF_RANGE": 1, "error: DEADLINE_EXCEEDED": 5,
    "error: PERMISSION_DENIED": 1, "revisions": 200, "writes applied without a reply": 1,
    "refused writes": 1, "expired leases": 1, "revoked leases": 1,
    "snapshots for a lagging member": 1}


def shortfalls(counts, n_rounds):
    """Chance decides what a round reaches, so the minimums are due once in five rounds."""
    factor = max(1, n_rounds // 5)
    return [f"{name}: {counts[name]} of {n * factor}" for name, n in MINIMUMS.items()
            if counts[name] < n * factor]
