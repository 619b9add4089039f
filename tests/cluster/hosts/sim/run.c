/* run.c - one seed: a cluster is set up, goes through a storm, and is repaired by `status`. */

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <malloc.h>
#include <openssl/sha.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/cluster/hosts/sim/sim.h"
#include "tests/controllers/sim/seeds.h"

#define TICK_MS 250u
#define ALLOW(call)                                                                                \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##call, 0, 1),                                         \
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

struct sim sim;
static struct sim_result *result; /* shared with the seed's process */
static FILE *terminal;

unsigned sim_below(size_t n)
{
    return (unsigned)rng_below(&sim.rng, n);
}

void sim_trace(const struct sim_host *h, const char *fmt, ...)
{
    sim.digest = sim.digest * 31 + sim.now_ms + sim.rng.state;
    if (sim.traces) {
        const char *text = NULL;
        STR_FORMAT_ARGUMENTS(text, sim.arena, fmt);
        (void)fprintf(terminal, "%7.3f %s %s\n", (double)sim.now_ms / 1000, h->label,
                      str_trim(sim.arena, text));
    }
}

static _Noreturn void end_seed(bool failed)
{
    *result = (struct sim_result){failed, sim.digest, sim.n_effects, (int64_t)(sim.now_ms / 1000)};
    _Exit(0);
}

void sim_require(bool holds, const struct sim_host *h, const char *fmt, ...)
{
    if (!holds) {
        const char *claim = NULL;
        STR_FORMAT_ARGUMENTS(claim, sim.arena, fmt);
        (void)fprintf(terminal, "seed %" PRIu64 " at %" PRIu64 " s, host %s, violated: %s\n",
                      sim.seed, sim.now_ms / 1000, h != NULL ? h->label : "-", claim);
        end_seed(true);
    }
}

SIMULATE(assert_failed, void, const char *file, int line, const char *condition)
{
    sim_require(false, NULL, "%s:%d: %s", file, line, condition);
}

static void on_system_call(int number, siginfo_t *call, void *context)
{
    sim_require(
        false, sim.process->host,
        "only the simulated system is called, and not system call %d; a debugger shows the caller",
        call->si_syscall);
}

/* The product runs here as if it were root. A call that the simulator lacks must not reach the
 * real machine.  */
static void shut_out_machine(void)
{
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        ALLOW(mmap),
        ALLOW(munmap),
        ALLOW(mremap),
        ALLOW(mprotect),
        ALLOW(madvise),
        ALLOW(brk),
        ALLOW(futex),
        ALLOW(sysinfo),
        ALLOW(write),
        ALLOW(rt_sigprocmask),
        ALLOW(rt_sigaction),
        ALLOW(sigaltstack),
        ALLOW(exit_group),

#ifdef __SANITIZE_ADDRESS__
        ALLOW(getpid),
        ALLOW(gettid),
        ALLOW(clock_gettime),
        ALLOW(ioctl),
#endif
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
    };
    const struct sigaction action = {.sa_sigaction = on_system_call, .sa_flags = SA_SIGINFO};
    ASSERT(sigaction(SIGSYS, &action, NULL) == 0);
    ASSERT(syscall(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0);
    ASSERT(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0,
                   &(struct sock_fprog){ARRAY_LEN(rules), rules}) == 0);
}

static void tick(struct task *task, void *arg)
{
    for (;; sim_sleep(TICK_MS)) {
        raft_settle();
        EACH_HOST (h) {
            unit_tick(h);
        }
    }
}

static void play(struct task *task, void *arg)
{
    tasks_start(sim.process, tick, NULL);
    storm_set_up();
    storm_run();
    sim_trace(sim.hosts, "EVENT the storm is over");
    advice_follow();
    judge_end();
    end_seed(false);
}

static _Noreturn void run_seed(uint64_t seed)
{
    static struct process world;
    sim = (struct sim){.seed = seed,
                       .now_ms = 1000,
                       .rng = {seed},
                       .arena = xarena_create(0),
                       .traces = getenv("PINTLE_WORLD_TRACE") != NULL};
    EACH_HOST (h) {
        h->label = str_printf(sim.arena, "%c", (int)('a' + (h - sim.hosts)));
        h->root = inode_create(true);
    }
    ASSERT(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    processes_init();
    shut_out_machine();
    tasks_start(&world, play, NULL);
    tasks_run();
}

struct sim_result sim_run(uint64_t seed)
{
    if (result == NULL) {
        result =
            mmap(NULL, sizeof(*result), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        terminal = stdout;
        /* Libraries read their files at the first call. Memory that is given back costs page faults. */
        SHA256((const uint8_t *)"", 0, (uint8_t[SHA256_DIGEST_LENGTH]){0});
        tzset();
        mallopt(M_TRIM_THRESHOLD, 1 << 30);
        mallopt(M_MMAP_THRESHOLD, 1 << 24);
    }
    *result = (struct sim_result){.failed = true};
    pid_t child = fork();
    if (child == 0) {
        run_seed(seed);
    }
    int status = 0;
    if (child < 0 || waitpid(child, &status, 0) != child || status != 0) {
        printf("seed %" PRIu64 " has crashed, with status %#x\n", seed, status);
    }
    return *result;
}
