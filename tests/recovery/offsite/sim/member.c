/* member.c - a member's process: the real uploader, with a coroutine for each of its threads. */
#include <stdio.h>

#include "base/stack.h"
#include "tests/recovery/offsite/sim/sim.h"

#define STACK_BYTES ((size_t)1 << 20)
#define DRAIN_MS 500u

uint64_t member_wall_ms(const struct sim_member *m)
{
    return sim.now_ms + (uint64_t)m->skew_ms;
}

static uint64_t wall_ns(void *member)
{
    return member_wall_ms(member) * 1000000;
}

/* The machine has booted just before the process. */
static uint64_t monotonic_ns(void *member)
{
    const struct sim_member *m = member;
    return (sim.now_ms - m->run.started_ms + 2 * SECOND) * 1000000;
}

static struct uploader_position position(void *member)
{
    const struct sim_member *m = member;
    return (struct uploader_position){.history = m->cluster->history,
                                      .member = m->id,
                                      .applied = m->applied,
                                      .revision = m->cluster->log[m->applied].revision,
                                      .leads = m->cluster->leader == m,
                                      .is_alone = sim.n_members == 1};
}

static bool has_member(void *member, uint64_t id)
{
    const struct sim_member *m = member;
    EACH_MEMBER (other, m->cluster) {
        if (other->id == id) {
            return true;
        }
    }
    return false;
}

static enum err confirm(void *member, enum uploader_job job)
{
    (void)job;
    struct sim_member *m = member;
    job_wait(cluster_serves(m) ? 2 : 7 * SECOND);
    if (m->run.is_killed || !cluster_serves(m)) {
        return m->run.is_killed ? ERR_STOPPED : ERR_TIMEOUT;
    }
    archiver_catch_up(m);
    return OK;
}

static void sleep_for(void *member, uint64_t ms)
{
    (void)member;
    job_wait(ms);
}

void job_wait(uint64_t ms)
{
    sim.job->wake_ms = sim.now_ms + ms;
    task_stack_leave(sim.job->stack);
}

static void run_job(void *arg)
{
    for (struct job *job = arg;;) {
        job->is_in_step = true;
        job->step_began_ms = sim.now_ms;
        uint64_t wait_ms = uploader_step(job->member->run.uploader, job->kind);
        job->is_in_step = false;
        job_wait(wait_ms > 0 ? wait_ms : 1);
    }
}

void job_resume(struct job *job)
{
    bool has_waited = job->is_in_step;
    sim.job = job;
    task_stack_enter(job->stack);
    sim.job = NULL;
    if (has_waited && !job->is_in_step) {
        judge_report(job->member);
    }
}

static void start_uploader(struct sim_member *m)
{
    const struct retention_flags *retention = &m->flags.retention;
    if (retention->span_ms > 0) {
        (void)snprintf(m->run.span_text, sizeof(m->run.span_text), "%" PRIu64 "s",
                       retention->span_ms / SECOND);
    }
    m->run.metrics = metrics_create();
    const struct uploader_config config = {.url = SIM_URL,
                                           .recipients = restore_recipient(m->flags.key),
                                           .unencrypted = m->flags.unencrypted,
                                           .schedule = sim.schedule,
                                           .retention = retention->count,
                                           .bucket_retention = m->run.span_text,
                                           .bucket_daily = retention->n_days,
                                           .bucket_interval = sim.piece_interval,
                                           .store_dir = m->dir,
                                           .log = sim.log,
                                           .metrics = m->run.metrics};
    const struct uploader_system system = {&m->clock, position, has_member, confirm, sleep_for, m};
    ASSERT(uploader_create(&config, system, &m->run.uploader, &(struct err_ctx){{0}}) == OK);
    for (enum uploader_job kind = 0; kind < N_JOBS; kind++) {
        struct job *job = &m->jobs[kind];
        *job = (struct job){.member = m, .kind = kind, .stack = job->stack};
        if (job->stack == NULL) {
            job->stack = task_stack_create(STACK_BYTES, run_job, job);
        }
    }
}

void member_boot(struct sim_member *m)
{
    if (is_up(m)) {
        return;
    }
    const struct flags *f = &m->flags;
    world_note("%s starts: count %" PRIu64 ", span %" PRIu64 " s, %" PRIu64 " days, key %u%s",
               m->name, f->retention.count, f->retention.span_ms / SECOND, f->retention.n_days,
               f->key, f->unencrypted ? ", unencrypted" : "");
    m->clock = (struct clock){monotonic_ns, wall_ns, m};
    m->run = (struct process){.started_ms = sim.now_ms, .tick_ms = sim.now_ms + below(SECOND)};
    start_uploader(m);
    m->run.spool = uploader_spool(m->run.uploader);
    archiver_start(m);
    cluster_elect(m->cluster, false);
}

/* The jobs of a killed process run to the end of their steps, which frees their memory. The bucket
 * takes no more requests from them. */
static void stop_uploader(struct sim_member *m, bool is_clean)
{
    if (uploader_drain(m->run.uploader) && is_clean) {
        world_pass(DRAIN_MS);
    }
    m->run.is_killed = true;
    uploader_cancel(m->run.uploader);
    for (struct job *job = m->jobs; job < m->jobs + N_JOBS; job++) {
        while (job->is_in_step) {
            job_resume(job);
        }
    }
    uploader_destroy(&m->run.uploader);
    metrics_destroy(&m->run.metrics);
}

void member_halt(struct sim_member *m, bool is_clean)
{
    if (!is_up(m)) {
        return;
    }
    world_note("%s %s", m->name, is_clean ? "stops" : "crashes");
    if (is_clean) {
        archiver_flush(m);
    }
    m->run.tick_ms = UINT64_MAX;
    stop_uploader(m, is_clean);
    m->run = (struct process){0};
    if (!is_clean && m->applied > 2) {
        m->applied -= below(3); /* the store had not been flushed */
    }
    cluster_elect(m->cluster, false);
}

void member_each_second(struct sim_member *m)
{
    uint64_t commit = m->cluster->commit;
    if (cluster_serves(m)) {
        if (commit > m->applied + 5 && one_in(2)) {
            world_note("%s catches up from the leader's snapshot", m->name);
            archiver_skip_ahead(m);
        }
        if (!m->run.has_announced) {
            m->run.has_announced = true;
            cluster_commit(m->cluster, ANNOUNCEMENT);
        }
        archiver_catch_up(m);
    }
    archiver_tick(m);
    judge_report(m);
}
