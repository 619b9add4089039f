"""What a release has to pass, in order, as data."""
import math
import re
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

from dev.runs import table
from dev.runs.needs import CONFIGURE
from dev.runs.table import Run

sys.path.append(str(table.ROOT / "tests"))
import origin  # type: ignore  # noqa: E402
import releases  # type: ignore  # noqa: E402

LAST_RELEASE: str = releases.LAST.commit
MACHINE: str = origin.machine()
PART_MINUTES_MAX = 100  # a part that hangs is ended
CORES = 2  # that the estimates are for
FUZZ_MINUTES_NEW, FUZZ_MINUTES_OTHERS, FUZZ_BUILD_MINUTES = 10, 1, 1
FUZZERS = "fuzzers"
ONLY_CGROUP_V1 = "a kill ends the whole container"
STORE, KUBE, NODE = "pintle", "pintle-kube", "pintle-node"


@dataclass(frozen=True)
class Part:
    name: str
    minutes: int  # an estimate; the part is ended after PART_MINUTES_MAX
    commands: Sequence[str] = ()  # for bash; all of them run, also after a failure
    # The released programs that must be seen running.
    uses: Sequence[str] = ()
    # The cores that it leaves idle. If there are any, the fuzzers run beside it at idle priority.
    idle_cores: float = 0
    # Patterns for the skips that no machine can avoid. They are shown with the result.
    may_skip: Sequence[str] = ()
    optional: bool = False  # it runs only if it is named
    own_build: bool = False  # it builds what it tests, so it can run before tools/release


# Builds and downloads, each with patterns for the parts that need it. Together they take over an
# hour unless they are cached. Nothing is judged here.
PREPARATION = {
    "tools/setup build demo test conformance addons emulator browser roots": "*",
    "command -v containerd || tools/setup runtime": "*",
    f"{CONFIGURE} release": "*",
    "tools/quiet cmake --build --preset release --target programs test-programs": "*",
    "tools/quiet cmake --build --preset release"
    " --target sim sim-tiny kube-sim hosts-sim failover-sim offsite-sim volumes-sim"
    " node_kubelet_pod_test_scenarios controllers_scheduler_test_choices":
        "simulators recordings",
    "tools/quiet cmake --build --preset release --target x509-probe cel-evaluate": "etcd clients",
    f"{CONFIGURE} debug": "mutants histories model",
    f"{CONFIGURE} tsan": "model",
    "tools/quiet cmake --build --preset debug --target pintle-tiny cluster-wires": "model",
    "tools/quiet cmake --build --preset tsan --target pintle-tiny cluster-wires": "model",
    "tools/quiet cmake --build --preset debug": "mutants histories",
    "tools/setup-upstream": "*",
    "tests/system/released/build": "upgrades cluster-life etcd",
    f"PROGRAM=pintle-kube tests/system/released/build {' '.join(releases.since('0.2'))}":
        "upgrades cluster-life",
    "tests/interop/build-etcds build/etcds": "upgrades etcd slow bench-store-more",
    "tests/kube/tools/conformance --prepare --with-upstream":
        "upgrades nodes recordings cgroup-v2 conformance upstream e2e* bench-plane bench-kube",
    "tests/kube/tools/conformance --prepare --with-crun": "upgrades e2e*",
    "tests/robustness/prepare": "robustness",
    "tests/interop/controller-runtime/run --prepare": "upstream",
    "tests/interop/ecosystem/run --prepare": "ecosystem",
    "tests/interop/kubebuilder/run --prepare": "ecosystem",
    "tests/kube/races --prepare": "races",
    "tools/fuzz --seconds 0": FUZZERS,
}

# The list in tests/kube that each file of results goes into.
LISTS = {"conformance": "tools/conformance.tsv", "e2e": "e2e.tsv", "e2e-csi": "e2e.tsv",
         "dual-stack": "dual-stack.tsv", "cgroup-v2": "cgroup-v2.tsv"}

# The commands of a part are the rows of tests/runs.txt with the tier release:NAME.
# The stock hosts take the files of build/dist into an emulator, where no process can be seen.
PARTS = [
    Part("simulators", 25, own_build=True),
    Part("mutants", 5, own_build=True),
    Part("slow", 35, own_build=True),
    Part("upgrades", 12, uses=[STORE, KUBE], idle_cores=1.4),
    Part("cluster-life", 70, uses=[STORE, KUBE]),
    Part("etcd", 20, uses=[STORE]),
    Part("damage", 29, uses=[STORE], idle_cores=1),
    Part("disks", 20, uses=[STORE], idle_cores=1),
    Part("store-faults", 20, uses=[STORE]),
    Part("gray-failures", 30, uses=[STORE]),
    Part("kube-faults", 10, uses=[STORE, KUBE]),
    Part("recordings", 20, uses=[KUBE], idle_cores=1),
    Part("nodes", 30, uses=[KUBE], idle_cores=1, may_skip=[ONLY_CGROUP_V1]),
    Part("clients", 15, uses=[KUBE]),
    Part("endurance", 93, uses=[KUBE], idle_cores=1.6),
    Part("lost-writes", 20, uses=[KUBE]),
    Part("conformance", 33, uses=[KUBE], idle_cores=1),
    Part("upstream", 20, uses=[STORE, KUBE], idle_cores=1.1, may_skip=[
        "its informers wait for half a minute",  # on kube-apiserver; CI runs ours
        r"^(pkg/\S+|\d+ suites of .*): .*(specs|Go tests) skipped"]),  # by their authors
    Part("ecosystem", 15, uses=[KUBE], idle_cores=1),
    Part("robustness", 4, uses=[STORE]),
    Part("races", 10, own_build=True),
    Part("histories", 62, idle_cores=1, own_build=True),
    Part("model", 22, idle_cores=1, own_build=True),
    Part("e2e", 55, uses=[KUBE], idle_cores=1),
    Part("e2e-networks", 12, uses=[KUBE], idle_cores=1),
    Part("add-ons", 15, uses=[KUBE], idle_cores=1.3),
    Part("undo", 12, uses=[STORE, KUBE]),
    Part("chart", 20, uses=[KUBE], idle_cores=1),
    Part("e2e-ipv6", 6, uses=[KUBE], idle_cores=1),
    Part("lint", 15, own_build=True),
    Part("nghttp2", 20, own_build=True),
    Part("stock-hosts", 25),
    Part("stock-hosts-more", 50),
    Part("cgroup-v2", 20, may_skip=[ONLY_CGROUP_V1, "set PINTLE_SOAK"]),
    Part("e2e-cgroup-v2", 25),
    Part("debian-12", 45, own_build=True),
    Part("debian-13", 40, own_build=True),
    Part("arm64", 40, own_build=True),
    Part("arm64-host", 10),
    Part(FUZZERS, 0, own_build=True),  # see with_fuzzers
    Part("bench-plane", 50, uses=[KUBE]),
    Part("bench-kube", 17, uses=[KUBE, NODE]),
    Part("bench-store", 22, uses=[STORE]),
    Part("bench-aging", 15, uses=[KUBE]),

    # These need another project's checkout or program, which no package has.
    Part("prometheus", 10, uses=[KUBE], optional=True),
    Part("e2e-csi", 20, uses=[KUBE], optional=True),
    # These only take measurements, or test upstream's programs.
    Part("e2e-upstream", 55, optional=True),
    Part("bench-kube-more", 60, uses=[KUBE], optional=True),
    Part("bench-store-more", 45, uses=[STORE], optional=True),
]


def with_commands(parts: Sequence[Part], runs: Sequence[Run]) -> list[Part]:
    return [replace(part, commands=[run.command()
                                    for run in table.in_tiers(runs, f"release:{part.name}")])
            for part in parts]


def steps_for(parts: Sequence[Part], preparation: Mapping[str, str]) -> list[str]:
    return [step for step, patterns in preparation.items()
            if any(fnmatchcase(part.name, each) for part in parts for each in patterns.split())]


def sources_of(harness: str, text: str) -> set[str]:
    """The harness and the modules that it calls. Nearly all call `base`, so that is left out."""
    return {harness, *(f"{name}.c" for name in re.findall(r'#include "(.+)\.h"', text)
                       if not name.startswith(("base/", "tests/")))}


def with_fuzzers(parts: Sequence[Part], new: Sequence[str], n_harnesses: int) -> list[Part]:
    """Fills in the fuzzers' part. It takes the time that they have not had beside other parts."""
    needed = len(new) * FUZZ_MINUTES_NEW + (n_harnesses - len(new)) * FUZZ_MINUTES_OTHERS
    beside = sum(part.minutes * part.idle_cores for part in parts if not part.optional)
    commands = [f"tools/fuzz --seconds {FUZZ_MINUTES_OTHERS * 60}"]
    if new:
        commands.append(f"tools/fuzz --seconds {FUZZ_MINUTES_NEW * 60} {' '.join(new)}")
    minutes = FUZZ_BUILD_MINUTES + math.ceil(max(needed - beside, 0) / CORES)
    return [replace(part, minutes=minutes, commands=commands) if part.name == FUZZERS else part
            for part in parts]
