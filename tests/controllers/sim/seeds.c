/* seeds.c - run the seeds of a simulator. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/controllers/sim/seeds.h"

#define SKIPPED 77
#define USAGE                                                                                      \
    "options: [--seeds N] [--from SEED] [--failures N] [--twice]\n"                                \
    "  --seeds     how many to run (200)\n"                                                        \
    "  --from      the first one (taken from the clock)\n"                                         \
    "  --failures  stop after so many failed seeds (1)\n"                                          \
    "  --twice     run each seed again and compare the runs\n"                                     \
    "PINTLE_WORLD_TRACE=1 prints each step.\n"

struct options {
    int64_t n_seeds, first, failures_max;
    bool twice;
};

static bool read_options(char **arguments, struct options *o)
{
    for (; *arguments != NULL; arguments++) {
        int64_t *number = NULL;
        if (str_eq(*arguments, "--twice")) {
            o->twice = true;
            continue;
        }
        number = str_eq(*arguments, "--seeds") ? &o->n_seeds : number;
        number = str_eq(*arguments, "--from") ? &o->first : number;
        number = str_eq(*arguments, "--failures") ? &o->failures_max : number;
        arguments++;
        if (number == NULL || *arguments == NULL || !str_to_int(*arguments, number) ||
            *number < 1) {
            return false;
        }
    }
    return true;
}

static int run_seeds(const struct options *o, volatile uint64_t *seed)
{
    int64_t n_run = 0;
    int64_t n_failed = 0;
    struct sim_result total = {0};
    for (; n_run < o->n_seeds && n_failed < o->failures_max; n_run++) {
        *seed = (uint64_t)o->first + (uint64_t)n_run;
        struct sim_result result = sim_run(*seed);
        if (o->twice && sim_run(*seed).digest != result.digest) {
            printf("seed %" PRIu64 ": the second run differs\n", *seed);
            result.failed = true;
        }
        n_failed += result.failed;
        total.n_requests += result.n_requests;
        total.simulated_s += result.simulated_s;
    }
    printf("%" PRId64 " seeds, %" PRId64 " failed, %zu requests, %" PRId64 " simulated hours\n",
           n_run, n_failed, total.n_requests, total.simulated_s / 3600);
    return n_failed > 0;
}

/* The seeds run in a child, so that even after a crash the seed can be named. */
int main(int argc, char **argv)
{
    struct options o = {200, (int64_t)(clock_wall_ns(clock_real()) / 1000), 1, false};
    if (argc < 1 || !read_options(argv + 1, &o)) {
        (void)fputs(USAGE, stderr);
        return 2;
    }
    setlinebuf(stdout);
    printf("--from %" PRId64 " --seeds %" PRId64 "\n", o.first, o.n_seeds);
    uint64_t *seed =
        mmap(NULL, sizeof(*seed), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(seed != MAP_FAILED);
    pid_t child = fork();
    if (child == 0) {
        ASSERT(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
        return run_seeds(&o, seed);
    }
    int status = 0;
    ASSERT(child > 0 && waitpid(child, &status, 0) == child);
    if (WIFEXITED(status) && WEXITSTATUS(status) == SKIPPED) {
        return SKIPPED;
    }
    if (status != 0) {
        printf("repeat the last seed: PINTLE_WORLD_TRACE=1 %s --seeds 1 --from %" PRIu64 "\n",
               argv[0], *seed);
    }
    return status != 0;
}
