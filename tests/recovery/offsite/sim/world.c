/* world.c - time, and the order in which jobs run. */
#include <malloc.h>
#include <stdio.h>
#include <unistd.h>

#include "base/hash.h"
#include "tests/recovery/offsite/sim/sim.h"

#define EPOCH_MS UINT64_C(1800000000000)
#define HEAP_KEPT_BYTES (32 << 20)

struct sim sim;

void world_open(uint64_t seed)
{
    /* Otherwise the page faults of large buffers take most of the time. */
    (void)mallopt(M_MMAP_THRESHOLD, HEAP_KEPT_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, HEAP_KEPT_BYTES);
    memset(&sim, 0, sizeof(sim));
    sim.seed = sim.rng.state = seed;
    sim.traces = getenv("PINTLE_WORLD_TRACE") != NULL;
    sim.arena = arena_create(0, SIZE_MAX);
    sim.log =
        log_create(STDOUT_FILENO, sim.traces ? LOG_DEBUG : LOG_FATAL, LOG_CONSOLE, clock_real());
    sim.now_ms = sim.stirred_ms = EPOCH_MS + below(DAY);
    sim.result.simulated_s = -(int64_t)(sim.now_ms / SECOND);
    (void)snprintf(sim.dir, sizeof(sim.dir), "%s/offsite-sim-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ASSERT(mkdtemp(sim.dir) != NULL);
}

void world_close(void)
{
    sim.traces = false;
    EACH_CLUSTER (c) {
        cluster_close(c);
    }
    for (size_t i = 0; i < sim.bucket.n; i++) {
        bytes_deinit(&sim.bucket.objects[i]->content);
        free(sim.bucket.objects[i]);
    }
    files_remove(sim.dir);
    log_destroy(&sim.log);
    arena_destroy(&sim.arena);
    sim.result.simulated_s += (int64_t)(sim.now_ms / SECOND);
}

void world_note(const char *format, ...)
{
    char text[512];
    va_list values;
    va_start(values, format);
    (void)vsnprintf(text, sizeof(text), format, values);
    va_end(values);
    sim.result.digest = cluster_hash(sim.result.digest + sim.now_ms, hash64(text, strlen(text)));
    sim.stirred_ms = sim.now_ms;
    if (sim.traces && !sim.result.failed) {
        printf("%.3f %s\n", (double)(sim.now_ms - EPOCH_MS) / 1e3, text);
    }
}

void world_violate(const char *claim, const char *format, ...)
{
    if (sim.result.failed) {
        return;
    }
    for (size_t i = 0; sim.traces && i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (o->is_present) {
            printf("  %s by %s%s\n", o->name.text, o->author->name, o->is_whole ? "" : ", cut");
        }
    }
    sim.result.failed = true;
    printf("seed %" PRIu64 ": violated: %s (at %.3f: ", sim.seed, claim,
           (double)(sim.now_ms - EPOCH_MS) / 1e3);
    va_list values;
    va_start(values, format);
    (void)vprintf(format, values);
    va_end(values);
    printf(")\n");
}

struct wakes {
    uint64_t poll_ms; /* of the next step or tick */
    uint64_t call_ms; /* of the next job that waits inside a step */
};

static void lower(uint64_t *least, uint64_t value)
{
    if (value < *least) {
        *least = value;
    }
}

static void run_member(struct sim_member *m, struct wakes *next)
{
    if (m->run.tick_ms <= sim.now_ms) {
        m->run.tick_ms = sim.now_ms + SECOND;
        member_each_second(m);
    }
    lower(&next->poll_ms, m->run.tick_ms);
    for (struct job *job = m->jobs; m->run.uploader != NULL && job < m->jobs + N_JOBS; job++) {
        if (job->wake_ms <= sim.now_ms) {
            job_resume(job);
        }
        lower(job->is_in_step ? &next->call_ms : &next->poll_ms, job->wake_ms);
    }
}

static struct wakes run_due(void)
{
    struct wakes next = {UINT64_MAX, UINT64_MAX};
    EACH_CLUSTER (c) {
        EACH_MEMBER (m, c) {
            if (is_up(m)) {
                run_member(m, &next);
            }
        }
    }
    return next;
}

/* While nothing changes, polls come late by a share of the quiet time. Hours are cheap that way. */
void world_pass(uint64_t ms)
{
    for (uint64_t end_ms = sim.now_ms + ms; sim.now_ms < end_ms && !sim.result.failed;) {
        struct wakes next = run_due();
        uint64_t pause_ms = sim.pause_ms + (sim.now_ms - sim.stirred_ms) / (sim.is_mild ? 20 : 2);
        lower(&pause_ms, sim.survey_ms / 6);
        sim.now_ms = next.poll_ms > sim.now_ms + pause_ms ? next.poll_ms : sim.now_ms + pause_ms;
        lower(&sim.now_ms, next.call_ms);
        lower(&sim.now_ms, end_ms);
    }
}

/* A request would time out, so the machines are suspended only between steps. */
void world_skip(uint64_t ms)
{
    for (unsigned i = 0; i < 100; i++) {
        uint64_t call_ms = run_due().call_ms;
        if (call_ms == UINT64_MAX) {
            sim.now_ms += ms;
            world_note("%" PRIu64 " s were skipped", ms / SECOND);
            return;
        }
        world_pass(call_ms - sim.now_ms);
    }
}
