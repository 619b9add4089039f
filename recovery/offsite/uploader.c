/* uploader.c - creates and steps the uploader, and has the helpers that its jobs share. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "recovery/offsite/settings.h"
#include "recovery/offsite/uploader_internal.h"

#define POLL_MS 500u
#define RETRY_MS_MAX 30000u
#define LOG_MS 60000u /* a lasting failure is logged this often */

static const struct {
    enum err (*step)(struct job *job, struct err_ctx *ec);
    uint64_t poll_ms;
    uint64_t retry_ms_max; /* the wait after a failure doubles up to this */
} job_table[N_JOBS] = {
    [JOB_SURVEY] = {job_survey, 1000, 4000},
    [JOB_LOG] = {job_upload_piece, POLL_MS, 2000},
    [JOB_SNAPSHOT] = {job_upload_snapshot, POLL_MS, RETRY_MS_MAX},
    [JOB_RETENTION] = {job_remove, 1000, RETRY_MS_MAX},
};

uint64_t uploader_now_ms(const struct uploader *u)
{
    return clock_now_ms(u->system.clock);
}

struct uploader_position uploader_position(const struct uploader *u)
{
    return u->system.position(u->system.arg);
}

static struct plan make_plan(struct uploader *u, enum uploader_job job,
                             struct spool_snapshot *snapshot)
{
    *snapshot = spool_snapshot(u->spool);
    struct plan_input in = {.settings = &u->settings,
                            .bucket = &u->bucket,
                            .memory = &u->memory,
                            .member = uploader_position(u),
                            .wall_ms = clock_wall_ns(u->system.clock) / 1000000,
                            .is_draining = u->is_draining,
                            .snapshot = snapshot,
                            .n_requests = spool_n_requests(u->spool),
                            .archived = spool_last(u->spool)};
    pthread_mutex_lock(&u->lock);
    in.now_ms = uploader_now_ms(u);
    struct frame_summary frame;
    if (spool_next(u->spool, plan_tail(&u->settings, &u->bucket), &frame, &in.frame_added_ms)) {
        in.frame_first = frame.first;
    }
    if (u->memory.started_ms == 0) {
        u->memory.started_ms = in.now_ms;
    }
    struct plan plan = plan_make(&in, job);
    if (plan.snapshot == SNAPSHOT_NONE) {
        u->memory.snapshot_wanted_ms = 0;
    } else if (u->memory.snapshot_wanted_ms == 0) {
        u->memory.snapshot_wanted_ms = in.now_ms;
    }
    pthread_mutex_unlock(&u->lock);
    return plan;
}

struct plan job_plan(struct job *job)
{
    return make_plan(job->u, job->kind, &job->snapshot);
}

enum err job_confirm(struct job *job, struct err_ctx *ec)
{
    enum err e = job->u->system.confirm(job->u->system.arg, job->kind);
    if (e == OK) {
        return OK;
    }
    return err_set(ec, e, "no quorum has confirmed that this member's data is current: %s",
                   err_text(e));
}

static bool is_time_to_log(uint64_t *logged_ms, uint64_t now_ms)
{
    if (*logged_ms != 0 && now_ms - *logged_ms < LOG_MS) {
        return false;
    }
    *logged_ms = now_ms;
    return true;
}

static bool is_failing(const struct uploader *u, enum plan_attempt attempt, uint64_t now_ms)
{
    const struct plan_failure *failure = &u->memory.failures[attempt];
    return failure->e != OK &&
           (attempt == ATTEMPT_REMOVE || now_ms < failure->last_ms + PLAN_FAILURE_MS);
}

enum err job_note(struct job *job, enum plan_attempt attempt, enum err e, const struct err_ctx *ec)
{
    struct uploader *u = job->u;
    if (u->is_draining) {
        return e;
    }
    pthread_mutex_lock(&u->lock);
    uint64_t now_ms = uploader_now_ms(u);
    struct plan_failure *failure = &u->memory.failures[attempt];
    bool was_failing = is_failing(u, attempt, now_ms);
    if (e != OK) {
        u->errors[attempt] = *ec;
    }
    *failure =
        (struct plan_failure){e, e != OK && was_failing ? failure->first_ms : now_ms, now_ms};
    bool logs = e != OK && is_time_to_log(&u->logged_ms[attempt], now_ms);
    pthread_mutex_unlock(&u->lock);
    counter_add(u->failures, e != OK ? 1 : 0);
    if (logs) {
        log_error(u->config.log, "failed to copy backups to the bucket",
                  F_STR("url", s3_location(job->s3)), F_STR("error", ec->text));
    } else if (e == OK && was_failing) {
        log_info(u->config.log, "the bucket works again", F_STR("url", s3_location(job->s3)));
    }
    return e;
}

enum err uploader_create(const struct uploader_config *config, struct uploader_system system,
                         struct uploader **out, struct err_ctx *ec)
{
    struct uploader *u = xalloc(sizeof(*u));
    *u = (struct uploader){
        .config = *config,
        .system = system,
        .arena = xarena_create(0),
        .failures = metrics_counter(config->metrics, "pintle_backup_offsite_failures_total",
                                    "Failed uploads, listings and removals.", NULL),
        .sent_bytes = metrics_counter(config->metrics, "pintle_backup_offsite_sent_bytes_total",
                                      "Bytes of backups that this member has uploaded.", NULL),
        .spool = spool_create(),
        .lock = PTHREAD_MUTEX_INITIALIZER,
    };
    enum err e = OK;
    for (enum uploader_job job = 0; e == OK && job < N_JOBS; job++) {
        u->jobs[job] = (struct job){.u = u, .kind = job};
        e = err_wrap(ec, s3_open(config->url, &u->jobs[job].s3, ec), "--snapshot-url");
    }
    if (e == OK) {
        e = offsite_settings_read(u->arena, config, &u->settings, &u->recipients, ec);
    }
    if (e != OK) {
        uploader_destroy(&u);
        return e;
    }
    *out = u;
    return OK;
}

struct spool *uploader_spool(const struct uploader *u)
{
    return u->spool;
}

uint64_t uploader_step(struct uploader *u, enum uploader_job kind)
{
    struct job *job = &u->jobs[kind];
    struct err_ctx ec = {{0}};
    enum err e = job_table[kind].step(job, &ec);
    if (e == OK || e == ERR_END) {
        job->retry_ms = 0;
        uint64_t now_ms = uploader_now_ms(u);
        uint64_t wait_ms = e == OK && kind == JOB_LOG ? 0 : job_table[kind].poll_ms;
        return job->due_ms > now_ms ? MIN(wait_ms, job->due_ms - now_ms) : wait_ms;
    }
    /* ERR_CORRUPT can mean that an upload arrived truncated. Each retry may then leave another such
     * object in the bucket, so the back-off grows to the longest wait. */
    uint64_t limit_ms = e == ERR_CORRUPT ? RETRY_MS_MAX : job_table[kind].retry_ms_max;
    job->retry_ms = MIN(2 * MAX(job->retry_ms, POLL_MS), limit_ms);
    return job->retry_ms;
}

struct offsite_report uploader_report(struct uploader *u)
{
    struct spool_snapshot snapshot;
    uint64_t now_ms = uploader_now_ms(u);
    uint64_t safe = make_plan(u, JOB_SURVEY, &snapshot).safe;
    uint64_t lag_ms = lag_update(&u->lag, uploader_position(u).applied, safe, now_ms);
    pthread_mutex_lock(&u->lock);
    u->memory.lag_ms = lag_ms;
    enum plan_attempt failed = 0;
    while (failed < N_ATTEMPTS && !is_failing(u, failed, now_ms)) {
        failed++;
    }
    const struct err_ctx error = failed < N_ATTEMPTS ? u->errors[failed] : (struct err_ctx){0};
    pthread_mutex_unlock(&u->lock);
    struct offsite_report report = make_plan(u, JOB_SURVEY, &snapshot).report;
    report.error = error;
    if (report.faults[OFFSITE_FAULT_NO_RECIPIENTS] && is_time_to_log(&u->warned_ms, now_ms)) {
        log_error(u->config.log,
                  "this member uploads nothing, because it has no recipients, and would have to "
                  "begin plain backups; give it --snapshot-recipients, or --snapshot-unencrypted");
    }
    return report;
}

bool uploader_drain(struct uploader *u)
{
    u->is_draining = true;
    for (enum uploader_job job = 0; job < N_JOBS; job++) {
        if (job != JOB_LOG) {
            s3_cancel(u->jobs[job].s3);
        }
    }
    pthread_mutex_lock(&u->lock);
    bool is_reachable = u->memory.failures[ATTEMPT_LIST].e == OK;
    pthread_mutex_unlock(&u->lock);
    return is_reachable;
}

void uploader_cancel(struct uploader *u)
{
    s3_cancel(u->jobs[JOB_LOG].s3);
}

void uploader_destroy(struct uploader **u)
{
    if (*u != NULL) {
        for (enum uploader_job job = 0; job < N_JOBS; job++) {
            s3_close(&(*u)->jobs[job].s3);
        }
        inventory_deinit(&(*u)->bucket.objects);
        spool_destroy(&(*u)->spool);
        arena_destroy(&(*u)->arena);
        free(*u);
        *u = NULL;
    }
}
