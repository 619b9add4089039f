"""One round of one row: a fresh cluster, the load, the fault. It runs in namespaces of its own."""
import dataclasses
import json
import sys
import time
from pathlib import Path

from . import lab
from .figures import Figures, WatchState, Write, figures_of
from .rows import ROWS


@dataclasses.dataclass(frozen=True)
class Trial:
    row: str
    size: int
    program: str
    client: str
    seconds: float

    def run(self, scratch: Path, logs: Path | None) -> Figures:
        return Figures(**lab.run_isolated(__name__, vars(self), scratch, logs))

    def measure(self, home: Path) -> Figures:
        row = ROWS[self.row]
        cluster = lab.Lab([self.program, *row.flags], self.size, home, row.slow_disks)
        for member in cluster.leader_first():
            lab.wait_for(lambda: member.call("kv/range", key="AA=="), f"a read at {member.name}")
        clients = lab.Clients(cluster, self.client, "load")

        def all_clients_work() -> bool:
            return all(len({r["client"] for r in clients.records(kind) if r["revision"] > 1})
                       > self.size for kind in ("write", "watch"))
        lab.wait_for(all_clients_work, "a write and an event at each client")
        members, term = cluster.leader_first(), cluster.term()
        touched = {member.index for member in row.cause(cluster, members)}
        start = time.monotonic()
        (home / "fault.log").write_text(
            f"{self.row} began at {time.time():.3f} (monotonic {start:.3f}); "
            f"leader first: {' '.join(member.name for member in members)}\n")
        time.sleep(self.seconds)
        clients.finish()
        cluster.check_alive()
        writes = [Write(r["client"], r["began"] - start, r["ended"] - start, r["revision"])
                  for r in clients.records("write")]
        states = [WatchState(r["client"], r["at"] - start, r["state"] == "open", r["revision"])
                  for r in clients.records("watch")]
        return figures_of(writes, states, self.size, touched, cluster.term() - term, self.seconds)


if __name__ == "__main__":
    try:
        print(json.dumps(vars(Trial(**json.loads(sys.argv[2])).measure(Path(sys.argv[1])))))
    except lab.Failure as failure:
        sys.exit(str(failure))
