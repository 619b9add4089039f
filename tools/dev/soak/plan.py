"""The parts of the gate and the extended tests, as data. tests/runs.txt has their commands."""
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

from dev.runs import needs, table
from dev.runs.table import Run

STORE, KUBE, NODE = "pintle", "pintle-kube", "pintle-node"
ONLY_CGROUP_V1 = "a kill ends the whole container"


@dataclass(frozen=True)
class Part:
    """A part of the gate, or an extended test."""
    name: str
    minutes: int  # an estimate for two cores, beside the other parts of its stage
    rows: Sequence[Run] = ()  # all of them run, also after a failure
    # Patterns for the skips that no machine can avoid. They are shown with the result.
    may_skip: Sequence[str] = ()
    needs_release: bool = False  # an extended test that takes the files of build/dist
    compresses: bool = False  # its members of this build do, unless PINTLE_COMPRESS is 0
    # The rest is for the gate. These released programs must be seen running.
    uses: Sequence[str] = ()
    # Patterns for the files below tests/ that it uses without naming them in a command. A change
    # to one of them repeats the part. Only a pattern with `test_` matches a file test_*.
    sources: str = ""
    at_idle_priority: bool = False

    @property
    def commands(self) -> list[str]:
        return [row.command() for row in self.rows]


# The parts of one stage run side by side.
Stages = Sequence[Sequence[Part]]

COMMON_SOURCES = "fixtures/* ports.py releases.py seed.py suites.py"
HOSTS = "kube/rigs/* kube/tools/* system/released/*"

# Parts can share a stage because the store's tests reserve their ports (tests/ports.py), and hosts
# have namespaces and temporary folders of their own. The simulators and the emulated host have
# clocks that count work and not real time, so they can make do with the CPU time that is left over.
GATE: Stages = [
    # On a slow machine, the suite cannot inject one of its faults, so it runs alone.
    [Part("robustness", 4, uses=[STORE], sources="robustness/*")],
    [Part("conformance", 35, uses=[KUBE], sources="kube/tools/*"),
     Part("simulators", 35, at_idle_priority=True,
          sources="*sim/* cluster/hosts/failover/* node/kubelet/pod/*.[ch] */pod/test_scenarios.c "
                  "cluster/hosts/phases.* *.cmake CMakeLists.txt")],
    [Part("upgrades", 18, uses=[STORE, KUBE],
          sources=f"{HOSTS} system/*.py fault/*.py fault/test_offsite.py kube/soak/test_upgrade.py "
                  "kube/hosts/test_settings.py system/test_snapshot.py"),
     Part("etcd", 14, uses=[STORE],
          sources="oracle/* interop/raft/* interop/x509/* system/*.py fault/*.py "
                  "system/test_lost_*.py system/test_snapshot.py raft/core/test_vectors.c")],
    [Part("damage", 11, uses=[STORE], sources="fault/*.py alter_store/*"),
     Part("stock-host", 12, at_idle_priority=True, sources="kube/stock/* kube/tools/*")],
    # Each of these two runs four clusters at once, which fill both cores.
    [Part("lost-writes", 9, uses=[KUBE],
          sources=f"{HOSTS} kube/cuts/* kube/hosts/test_lost_writes.py")],
    [Part("cluster-life", 22, uses=[KUBE],
          sources=f"{HOSTS} kube/soak/test_* kube/hosts/test_* kube/network/test_* "
                  "kube/access/test_* kube/chart/test_chart.py kube/api/test_gates.py "
                  "kube/controllers/test_planted_bugs.py")],
]

# .github/workflows/test.yml lists these names too.
EXTENDED: Stages = [[part] for part in [
    Part("simulators", 25), Part("mutants", 15), Part("fuzzers", 45), Part("slow", 35),
    Part("lint", 15), Part("races", 10), Part("histories", 62), Part("model", 22),

    # The gate has the same three parts with plain stores.
    Part("etcd", 20, compresses=True), Part("upgrades", 20, compresses=True),
    Part("robustness", 30), Part("damage", 29, compresses=True),
    Part("disks", 20), Part("store-faults", 40), Part("gray-failures", 30), Part("undo", 12),
    Part("installed", 40), Part("chart", 20),

    Part("cluster-life", 70), Part("kube-faults", 10), Part("lost-writes", 20),
    Part("endurance", 93), Part("recordings", 20), Part("clients", 15), Part("add-ons", 15),
    Part("nodes", 30, may_skip=[ONLY_CGROUP_V1]),
    Part("cgroup-v2", 20, may_skip=[ONLY_CGROUP_V1, "set PINTLE_SOAK"]),
    Part("upstream", 20, may_skip=[
        "its informers wait for half a minute",  # on kube-apiserver; CI runs ours
        r"^(pkg/\S+|\d+ suites of .*): .*(specs|Go tests) skipped"]),  # by their authors
    Part("ecosystem", 15), Part("conformance", 33), Part("e2e", 55), Part("e2e-networks", 12),
    Part("e2e-ipv6", 6), Part("e2e-cgroup-v2", 25),

    Part("nghttp2", 20), Part("debian-12", 70),
    Part("debian-13", 40),  # its roots lack Go and upstream's kubectl, so it leaves those cases out
    Part("arm64", 40),  # it leaves out what needs Go, or a system call that qemu-user lacks
    Part("stock-hosts", 75, needs_release=True), Part("arm64-host", 10, needs_release=True),
]]

# What the rows of tests/runs.txt cannot name as their needs, and patterns for the parts that need
# it. The tests would also build or download most of it by themselves, but not side by side.
PREPARATION = {
    "tools/setup build demo test conformance addons emulator browser roots": "*",
    "command -v containerd || tools/setup runtime": "*",
    "command -v npm || tools/setup npm": "clients",
    "tools/setup-upstream": "*",
    "tests/system/released/build pintle": "upgrades cluster-life etcd",
    "tests/system/released/build pintle-kube": "upgrades cluster-life",
    "tests/interop/build-etcds build/etcds": "upgrades etcd slow",
    "tests/kube/tools/conformance --prepare --with-upstream":
        "upgrades recordings cgroup-v2 conformance upstream e2e*",
    "tests/kube/tools/conformance --prepare-node": "nodes",
    "tests/kube/tools/conformance --prepare --with-crun": "upgrades e2e*",
    "tests/robustness/prepare": "robustness",
    "tests/kube/stock/run --prepare debian-13-docker.io": "stock-host",
    "tests/interop/controller-runtime/run --prepare": "upstream",
    "tests/interop/ecosystem/run --prepare": "ecosystem",
    "tests/interop/kubebuilder/run --prepare": "ecosystem",
    "tests/kube/races --prepare": "races",
    "tools/fuzz --seconds 0": "fuzzers",
}


def parts_of(stages: Stages) -> list[Part]:
    return [part for stage in stages for part in stage]


def minutes_of(stages: Stages) -> int:
    return sum(max(part.minutes for part in stage) for stage in stages)


def with_rows(stages: Stages, tier: str, runs: Sequence[Run]) -> Stages:
    return [[replace(part, rows=table.in_tiers(runs, f"{tier}:{part.name}")) for part in stage]
            for stage in stages]


def steps_for(parts: Sequence[Part], preparation: Mapping[str, str]) -> list[str]:
    """The commands that build and download what these parts need."""
    rows = [row for part in parts for row in part.rows]
    return [*(step for step, patterns in preparation.items()
              if any(fnmatchcase(part.name, each) for part in parts for each in patterns.split())),
            *(step.command for step in needs.provisions(rows) + needs.builds(rows, "tests"))]


def depends_on(part: Part, path: str) -> bool:
    """Whether this file of the repository is part of the part's tests."""
    is_test = path.rpartition("/")[2].startswith("test_")
    return any(path in row.template.split() for row in part.rows) or any(
        fnmatchcase(path, f"tests/{pattern}") and ("test_" in pattern or not is_test)
        for pattern in f"{COMMON_SOURCES} {part.sources}".split())
