/* test_scenarios.c - every scenario with simulated time, also with a death at each of its calls. */
#include <glob.h>
#include <stdlib.h>

#include "tests/node/kubelet/pod/simulation.h"

#define SAMPLE_STRIDE 17u /* odd, so that each kind of fault has its turn */

/* A death changes their outcome: it loses a postStart hook's failure and the reason for a stop, and
 * it ends a back-off and a halt. */
static const char *const undisturbed[] = {
    "halt.jsonl",         "halt-unheard.jsonl",    "hooks.jsonl",
    "lost-sandbox.jsonl", "restart-backoff.jsonl", NULL};

static void scenario_ends_as_recorded(void **state)
{
    const char *path = *state;
    unsigned n_calls = sim_play(path, 0, SIM_KUBELET_BEFORE);
    bool exhaustive = getenv("PINTLE_EVERY_FAULT") != NULL;
    for (unsigned i = 0; i < n_calls * SIM_N_FAULTS && !str_in(basename(path), undisturbed);
         i += exhaustive ? 1 : SAMPLE_STRIDE) {
        sim_play(path, 1 + i / SIM_N_FAULTS, (enum sim_fault)(i % SIM_N_FAULTS));
    }
}

int main(void)
{
    glob_t found;
    if (glob("tests/kube/scenarios/*/*.jsonl", 0, NULL, &found) != 0) {
        return 1;
    }
    int n_failed = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const struct CMUnitTest tests[] = {{.name = basename(found.gl_pathv[i]),
                                            .test_func = scenario_ends_as_recorded,
                                            .initial_state = found.gl_pathv[i]}};
        n_failed += cmocka_run_group_tests(tests, NULL, NULL);
    }
    globfree(&found);
    return n_failed;
}
