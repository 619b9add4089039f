"""The suites, and the results that are expected of them. go.mod has their versions."""
from dataclasses import dataclass, field

CLI_UTILS, FLUX, KUEUE = "sigs.k8s.io/cli-utils", "github.com/fluxcd/pkg/ssa", "sigs.k8s.io/kueue"
KUEUE_TESTS = "test/integration/singlecluster"


@dataclass(frozen=True)
class Suite:
    name: str
    module: str
    package: str
    n_tests: int  # with fewer, the run fails
    under: str = "envtest"  # the command of pintle-kube that runs it
    ginkgo: bool = True
    programs: dict = field(default_factory=dict)  # the package of each program that it starts
    failures: dict = field(default_factory=dict)  # the reason for each test that must fail
    left_out: str = ""  # for -test.skip: a test whose result does not depend on the server


LENIENT_APPLY = ("The test first expects upstream's error `field not declared in schema`, for a "
                 "manager of a CRD's older version. Pintle deliberately applies the object.")
# Its last poll is due at the moment of its deadline. If the poll comes first, the client's rate
# limiter refuses to send it. The test fails half of the time, with upstream's API server too.
RACY_WAIT = "TestWaitForSet_JobWithTTL/NotFound_Job_without_TTL_option_is_treated_as_error"

SUITES = [
    # Two tests need a pull to fail, so the nodes have only those of its images that really exist.
    Suite("cli-utils", CLI_UTILS, "test/e2e", 43,
          under="sandbox --nodes=2 --images=nginx:*,registry.k8s.io/pause:*"),
    Suite("flux-ssa", FLUX, "", 119, ginkgo=False, left_out=RACY_WAIT, failures={
        "TestApply_MigrateAPIVersion": LENIENT_APPLY,
        "TestApplyAll_MigrateAPIVersion": LENIENT_APPLY,
        "TestApply_MigrateAPIVersion_RealWorldExternalSecrets": LENIENT_APPLY}),
    Suite("flux-jsondiff", FLUX, "jsondiff", 115, ginkgo=False),
    Suite("kueue-webhooks", KUEUE, f"{KUEUE_TESTS}/webhook/core", 228),
    Suite("kueue-conversion", KUEUE, f"{KUEUE_TESTS}/conversion", 2),
    Suite("kueue-controllers", KUEUE, f"{KUEUE_TESTS}/controller/core", 51),
    Suite("kueue-pods", KUEUE, f"{KUEUE_TESTS}/controller/jobs/pod", 37),
    Suite("kueue-kueuectl", KUEUE, f"{KUEUE_TESTS}/kueuectl", 46,
          programs={"kubectl-kueue": "cmd/kueuectl"}),
]
