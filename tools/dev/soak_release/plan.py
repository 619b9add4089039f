"""What a release has to pass, in order, as data."""
import math
import re
from collections.abc import Sequence
from dataclasses import dataclass

LAST_RELEASE = "a8b6bc6e"
MINUTES_MAX, PART_MINUTES_MAX = 360, 100
CORES = 2  # that the estimates are for
FUZZ_MINUTES_CHANGED, FUZZ_MINUTES_OTHERS, FUZZ_BUILD_MINUTES = 10, 1, 1
FUZZERS = "fuzzers"
STORE, KUBE, NODE = "pintle", "pintle-kube", "pintle-node"


@dataclass(frozen=True)
class Part:
    name: str
    minutes: int  # an estimate; the part is ended after PART_MINUTES_MAX
    commands: Sequence[str]  # for bash; all of them run, also after a failure
    # The released programs that must be seen running.
    uses: Sequence[str] = ()
    # The cores that it leaves idle. If there are any, the fuzzers run beside it at idle priority.
    idle_cores: float = 0
    # Patterns for the skips that no machine can avoid. They are shown with the result.
    may_skip: Sequence[str] = ()
    optional: bool = False  # it does not fit into MINUTES_MAX, and runs only if it is named


# Builds and downloads, which are quick once they are cached. Nothing is judged here.
PREPARATION = [
    "tools/setup build demo test conformance addons emulator",
    "command -v containerd || tools/setup runtime",
    "tools/quiet cmake --preset release",
    "tools/quiet cmake --build --preset release --target programs test-programs"
    " sim kube-sim hosts-sim failover-sim",
    "tools/setup-upstream",
    "tests/system/released/build",
    f"PROGRAM=pintle-kube tests/system/released/build 0463d11 {LAST_RELEASE}",
    "tests/interop/build-etcds build/etcds",
    "tests/kube/tools/conformance --prepare --with-upstream",
    "tests/robustness/prepare",
    "tests/interop/controller-runtime/run --prepare",
    "tests/kube/races --prepare",
    "tools/fuzz --seconds 0",
]

PYTHON = "/usr/bin/python3"
UPSTREAM = "${TMPDIR:-/tmp}/kubernetes-conformance/upstream"  # of the release that Pintle serves
SIM, SEEDS = "build/release/tests/sim/sim", "--from $((PINTLE_SEED * 1000000))"
STOCK = "readme debian-12 debian-13-docker.io upgrade kubeadm reboot purge"
# The list in tests/kube that each file of results goes into.
LISTS = {"conformance": "tools/conformance.tsv", "e2e": "e2e.tsv", "e2e-csi": "e2e.tsv",
         "dual-stack": "dual-stack.tsv", "cgroup-v2": "cgroup-v2.tsv"}


def results(name: str) -> str:
    return f"--results $SOAK_TABLES/{name}.results"


def benchmarks(*names: str) -> list[str]:
    return [f"bench/record --build $PINTLE_BINARY_DIR --into $SOAK_TABLES {name}" for name in names]


# The simulators and ThreadSanitizer need builds of their own. The stock hosts take the files of
# build/dist into an emulator, where no process can be seen.
PARTS = [
    Part("simulators", 2, [
        *(f"{SIM} {mode} --seconds 15" for mode in (
            "", "--long", "--gray", "--mistakes", "--hours", "--ranks")),
        *(f"build/release/tests/{name}-sim --seeds 1000 {SEEDS}"
          for name in ("kube", "hosts", "failover"))]),
    Part("upgrades", 12, [f"PINTLE_SOAK=1 {PYTHON} tests/system/test_upgrade.py -v",
                          f"PINTLE_SOAK=1 {PYTHON} tests/kube/test_journey.py -v",
                          "tests/kube/soak/run test_upgrade.py"], [STORE, KUBE], 1.4),
    Part("guides", 5, [f"tests/kube/soak/run test_{name}.py" for name in ("guide", "store_guide")],
         [STORE, KUBE], 1.4),
    Part("endurance", 93, [f"{PYTHON} tests/kube/addons/endurance.py -v"], [KUBE], 1.6),
    Part("conformance", 33, [
        "RESULTS=$SOAK_TABLES/conformance.results tests/kube/check-release conformance"],
        [KUBE], 1),
    Part("upstream", 20, ["tests/kube/check-release", "tests/interop/controller-runtime/run"],
         [STORE, KUBE], 1.1, may_skip=[
             "its informers wait for half a minute",  # on kube-apiserver; tools/test runs ours
             r"^(pkg/\S+|\d+ suites of .*): .*(specs|Go tests) skipped"]),  # by their authors
    Part("robustness", 4, ["tests/robustness/run --runs 2 --jobs 2"], [STORE]),
    Part("races", 10, ["tests/kube/races"]),
    Part("e2e", 55, [f"tests/kube/e2e --without hostpathplugin {results('e2e')}"], [KUBE], 1),
    Part("e2e-networks", 12, [
        "tests/kube/e2e --vxlan --only Netpol --jobs 4",
        f"tests/kube/e2e --families=46 {results('dual-stack')}"], [KUBE], 1),
    Part("add-ons", 15, ["tests/kube/addons/run"], [KUBE], 1.3),
    Part("stock-hosts", 25, [f"tests/kube/stock/run {STOCK}"]),
    Part(FUZZERS, 0, []),  # see with_fuzzers
    Part("bench-plane", 31, [f"PINTLE_UPSTREAM={UPSTREAM} {command}"
                             for command in benchmarks("control-plane")], [KUBE]),
    Part("bench-kube", 10, benchmarks(
        "large-cluster", "nodes", "hosts --archive build/dist/pintle-kube-*-linux-amd64.tar.gz"),
        [KUBE, NODE]),
    Part("bench-store", 11, benchmarks("store", "store-failover"), [STORE]),

    Part("lint", 15, ["tools/lint --all-go"], optional=True),
    Part("e2e-csi", 20, [f"tests/kube/e2e --only '\\thostpathplugin\\t' {results('e2e-csi')}"],
         [KUBE], optional=True),
    Part("e2e-ipv6", 6, ["tests/kube/e2e --families=6"], [KUBE], optional=True),
    Part("e2e-cgroup-v2", 25, [
        f"tests/kube/e2e-cgroup-v2 --without patience --batch 9 {results('cgroup-v2')}"],
        optional=True),
    Part("stock-hosts-more", 50, [f"tests/kube/stock/run --but {STOCK}"], optional=True),
    Part("bench-kube-more", 55, benchmarks(
        "encryption", "tenants", "probes", "dead-node", "idle-disk"), [KUBE], optional=True),
    Part("bench-store-more", 45, benchmarks(
        "migration", "gray-failures", "crowds", "uploads", "idle-cluster", "cold-store"),
        [STORE], optional=True),
]


def sources_of(harness: str, text: str) -> set[str]:
    """The harness and the modules that it calls. Nearly all call `base`, so that is left out."""
    return {harness, *(f"{name}.c" for name in re.findall(r'#include "(.+)\.h"', text)
                       if not name.startswith(("base/", "tests/")))}


def with_fuzzers(parts: Sequence[Part], changed: Sequence[str], n_harnesses: int) -> list[Part]:
    """Fills in the fuzzers' part. It takes the time that they have not had beside other parts."""
    needed = (len(changed) * FUZZ_MINUTES_CHANGED
              + (n_harnesses - len(changed)) * FUZZ_MINUTES_OTHERS)
    beside = sum(part.minutes * part.idle_cores for part in parts if not part.optional)
    commands = [f"tools/fuzz --seconds {FUZZ_MINUTES_OTHERS * 60}"]
    if changed:
        commands.append(f"tools/fuzz --seconds {FUZZ_MINUTES_CHANGED * 60} {' '.join(changed)}")
    minutes = FUZZ_BUILD_MINUTES + math.ceil(max(needed - beside, 0) / CORES)
    return [Part(FUZZERS, minutes, commands) if part.name == FUZZERS else part for part in parts]
