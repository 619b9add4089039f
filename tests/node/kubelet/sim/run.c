/* run.c - one seed: its process, its disk, its clocks and its verdict. */
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <uv.h>

#include "base/hash.h"
#include "node/kubelet/volume/csi_notes.h"
#include "tests/controllers/sim/seeds.h"
#include "tests/node/kubelet/host/isolate.h"
#include "tests/node/kubelet/host/scratch.h"
#include "tests/node/kubelet/sim/sim.h"
#include "tests/sim/random.h"

#define DISK "/run/disk"
#define EPOCH_S 1800000000

struct sim sim;
static struct sim_result *result; /* shared with the seed's process */
static struct rng rng;
static uint64_t present_seed;
static bool traces;

unsigned sim_below(unsigned n)
{
    return (unsigned)rng_below(&rng, n);
}

void sim_trace(const char *subject, const char *what, const char *detail)
{
    result->digest = result->digest * 31 + sim.now_ms + rng.state + hash64(what, strlen(what));
    result->n_requests += str_starts(what, "Node");
    if (traces) {
        printf("%7.2f %s %s %s\n", (double)sim.now_ms / 1000, subject, what, detail);
    }
}

void sim_require(bool holds, const char *subject, const char *claim)
{
    if (!holds) {
        printf("seed %" PRIu64 " at %" PRIu64 " s, %s, violated: %s\n", present_seed,
               sim.now_ms / 1000, subject, claim);
        _Exit(0);
    }
}

struct val *sim_yaml(const char *fmt, ...)
{
    const char *text = NULL;
    STR_FORMAT_ARGUMENTS(text, sim.arena, fmt);
    return yaml(sim.arena, text);
}

void sim_write(const char *path, const char *text)
{
    put_file(sim.arena, path, text);
}

void sim_bind(const char *source, const char *target)
{
    struct stat status;
    sim_require(stat(source, &status) == 0, source, "nothing is removed below a mount");
    if (S_ISDIR(status.st_mode)) {
        ASSERT(file_make_dirs(sim.arena, target, 0750) == NULL);
    } else {
        sim_write(target, "");
    }
    ASSERT(mount(source, target, NULL, MS_BIND, NULL) == 0);
}

void sim_boot(void)
{
    (void)umount2(ROOT, MNT_DETACH); /* the first boot finds none */
    sim_bind(DISK, ROOT);
}

/* On a loop, only skipped time passes. */
SIMULATE(uv_now, uint64_t, const uv_loop_t *loop)
{
    return 1;
}

SIMULATE(clock_gettime, int, clockid_t clock, struct timespec *now)
{
    if (sim.arena == NULL) { /* for the first seed */
        return timespec_get(now, TIME_UTC) != 0 ? 0 : -1;
    }
    *now = (struct timespec){EPOCH_S + (time_t)(sim.now_ms / 1000),
                             (long)(sim.now_ms % 1000) * 1000000};
    return 0;
}

static _Noreturn void run_seed(uint64_t seed)
{
    ASSERT(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    rng.state = present_seed = seed;
    ASSERT(mkdir(DISK, 0750) == 0);
    sim_boot();
    story_play();
    result->simulated_s = (int64_t)(sim.now_ms / 1000);
    result->failed = false;
    _Exit(0);
}

struct sim_result sim_run(uint64_t seed)
{
    if (result == NULL) {
        isolate_or_skip();
        ASSERT(mount("tmpfs", "/sys", "tmpfs", 0, NULL) == 0); /* hides the host's loop devices */
        result =
            mmap(NULL, sizeof(*result), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        traces = getenv("PINTLE_WORLD_TRACE") != NULL;
        mallopt(M_TRIM_THRESHOLD, 1 << 30); /* memory that is given back costs page faults */
        sim.arena = xarena_create(0);
        csi_digest(sim.arena, ""); /* OpenSSL's first call is slow */
    }
    *result = (struct sim_result){.failed = true};
    ASSERT(mount("tmpfs", "/run", "tmpfs", 0, NULL) == 0);
    pid_t child = fork();
    if (child == 0) {
        run_seed(seed);
    }
    int status = 0;
    if (child < 0 || waitpid(child, &status, 0) != child || status != 0) {
        printf("seed %" PRIu64 " has crashed, with status %#x\n", seed, status);
    }
    ASSERT(umount2("/run", MNT_DETACH) == 0);
    return *result;
}
