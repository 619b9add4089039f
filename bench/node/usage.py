"""The CPU time and the memory of a host's programs, from its /proc."""
import collections
import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

NODE, DAEMON, SHIMS = "the node's programs", "containerd", "shims"
GROUPS = {"pintle-kube": NODE, "kubelet": NODE, "kube-proxy": NODE, "containerd": DAEMON,
          "containerd-shim-runc-v2": SHIMS}
CHILDREN = {NODE: NODE, DAEMON: "CNI plugins and starts of shims", SHIMS: "runc or crun"}
TICK_MS = 1000 / os.sysconf("SC_CLK_TCK")
KERNEL_STACK_KIB = 16


def processes(root: str) -> Iterator[tuple[str, Path]]:
    """All but those of the pods and the rig, each with its group."""
    for folder in Path(root, "proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if group := GROUPS.get((folder / "exe").readlink().name):
                yield group, folder


def cpu_ms(root: str) -> dict[str, float]:
    """The total also has the kernel's threads, the control plane and the containers' setup."""
    user, nice, system, _, _, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    ticks = collections.Counter({"all": user + nice + system + hard + soft})
    for group, folder in processes(root):
        times = list(map(int, (folder / "stat").read_text().rpartition(")")[2].split()[11:15]))
        ticks[group] += sum(times[:2])
        ticks[CHILDREN[group]] += sum(times[2:])
    return {group: count * TICK_MS for group, count in ticks.items()}


def memory_mib(root: str) -> dict[str, float]:
    """Resident pages, of which shared ones count once, with page tables and kernel stacks."""
    sizes = dict.fromkeys(("all", NODE, DAEMON, SHIMS), 0.0)
    for group, folder in processes(root):
        text = (folder / "smaps_rollup").read_text() + (folder / "status").read_text()
        found = {name: int(number) for name, number in re.findall(r"(?m)^(\w+):\s+(\d+)", text)}
        for name in "all", group:
            sizes[name] += (found["Pss"] + found["VmPTE"]
                            + found["Threads"] * KERNEL_STACK_KIB) / 1024
    return sizes
