"""Runs a command under a memory limit that counts the page cache."""
import contextlib
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def memory_limit(mib: int) -> Iterator[list[str]]:
    """Yields the words to put before the command. They keep its process id. It needs root.

    With cgroup v1, the group is made inside this process's own. With v2, systemd makes it.
    """
    own = re.search(r"^\d+:memory:(.*)$", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    if own is None:
        yield ["systemd-run", "--quiet", "--scope", f"--property=MemoryMax={mib}M",
               "--property=MemorySwapMax=0"]
        return
    group = Path(tempfile.mkdtemp(prefix="pintle-bench-", dir=f"/sys/fs/cgroup/memory{own[1]}"))
    try:
        (group / "memory.limit_in_bytes").write_text(str(mib << 20))
        (group / "memory.swappiness").write_text("0")
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        group.rmdir()
