/* service.c - see service.h. */
#include "recovery/offsite/service.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/background.h"
#include "base/condition.h"
#include "base/mem.h"
#include "base/thread.h"
#include "engine/history_name.h"
#include "recovery/offsite/metrics.h"

#define NS_PER_MS 1000000
#define NS_PER_S 1000000000
#define PAUSE_MS 1000u

struct worker {
    struct offsite *o;
    pthread_t thread;
    struct member_op barrier;
    atomic_bool answered;
};

struct offsite {
    struct uploader *uploader; /* owned */
    struct member *member;     /* NULL: not started */
    struct logger *log;
    struct offsite_metrics metrics;
    struct worker workers[N_JOBS];
    /* Shared between threads. A flag is set under the lock before `wake` is signalled. */
    atomic_bool stopping, is_paused;
    pthread_mutex_t lock;
    pthread_cond_t wake;
};

static struct timespec after_ms(clockid_t clock, uint64_t ms)
{
    struct timespec t;
    clock_gettime(clock, &t);
    int64_t ns = t.tv_nsec + (int64_t)ms * NS_PER_MS;
    return (struct timespec){.tv_sec = t.tv_sec + ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
}

static void announce(struct offsite *o, atomic_bool *flag)
{
    pthread_mutex_lock(&o->lock);
    *flag = true;
    pthread_cond_broadcast(&o->wake);
    pthread_mutex_unlock(&o->lock);
}

/* --- struct uploader_system --- */

/* The history of a cluster with etcd members has no name, so the cluster's id names its folder. */
static struct uploader_position position(void *offsite)
{
    struct member *member = ((struct offsite *)offsite)->member;
    const struct engine *engine = member_engine(member);
    uint64_t name = engine_history_name(engine).name;
    size_t n_members = 0;
    free(engine_members(engine, &n_members));
    return (struct uploader_position){.history = name != 0 ? name : member_cluster_id(member),
                                      .member = member_id(member),
                                      .applied = engine_applied_index(engine),
                                      .revision = engine_revision(engine),
                                      .leads = member_status(member).is_leader,
                                      .is_alone = n_members == 1};
}

static bool has_member(void *offsite, uint64_t id)
{
    const struct offsite *o = offsite;
    size_t n = 0;
    struct member_info *members = engine_members(member_engine(o->member), &n);
    bool found = false;
    for (size_t i = 0; i < n; i++) {
        found |= members[i].id == id;
    }
    free(members);
    return found;
}

static void on_answered(struct member_op *op)
{
    struct worker *w = CONTAINER_OF(op, struct worker, barrier);
    announce(w->o, &w->answered);
}

/* A read barrier. A stop ends the wait while the member may still hold `w->barrier`, so that
 * operation must not be submitted again after the stop. */
static enum err confirm(void *offsite, enum uploader_job job)
{
    struct offsite *o = offsite;
    struct worker *w = &o->workers[job];
    if (o->stopping) {
        return ERR_STOPPED;
    }
    w->barrier = (struct member_op){.kind = MEMBER_READ_INDEX, .done = on_answered};
    enum err e = member_submit(o->member, &w->barrier);
    if (e != OK) {
        return e;
    }
    pthread_mutex_lock(&o->lock);
    while (!w->answered && !o->stopping) {
        pthread_cond_wait(&o->wake, &o->lock);
    }
    pthread_mutex_unlock(&o->lock);
    return atomic_exchange(&w->answered, false) ? w->barrier.err : ERR_STOPPED;
}

static void sleep_ms(void *offsite, uint64_t ms)
{
    struct offsite *o = offsite;
    struct timespec until = after_ms(CLOCK_MONOTONIC, ms);
    pthread_mutex_lock(&o->lock);
    for (int timed_out = 0; timed_out == 0 && !o->stopping;) {
        timed_out = pthread_cond_timedwait(&o->wake, &o->lock, &until);
    }
    pthread_mutex_unlock(&o->lock);
}

/* --- lifecycle --- */

static void *work(void *worker)
{
    struct worker *w = worker;
    struct offsite *o = w->o;
    enum uploader_job job = (enum uploader_job)(w - o->workers);
    background_thread();
    while (!o->stopping) {
        sleep_ms(o, o->is_paused ? PAUSE_MS : uploader_step(o->uploader, job));
    }
    for (bool has_more = job == JOB_LOG && !o->is_paused; has_more;) {
        has_more = uploader_step(o->uploader, job) == 0;
    }
    return NULL;
}

enum err offsite_create(const struct uploader_config *config, struct offsite **out,
                        struct err_ctx *ec)
{
    if (config->url[0] == '\0') {
        return config->recipients[0] != '\0'
                   ? err_set(ec, ERR_INVALID, "--snapshot-recipients needs --snapshot-url")
                   : OK;
    }
    struct offsite *o = xalloc(sizeof(*o));
    *o = (struct offsite){
        .log = config->log, .metrics.registry = config->metrics, .lock = PTHREAD_MUTEX_INITIALIZER};
    condition_init(&o->wake);
    const struct uploader_system system = {clock_real(), position, has_member,
                                           confirm,      sleep_ms, o};
    enum err e = uploader_create(config, system, &o->uploader, ec);
    if (e != OK) {
        offsite_destroy(&o);
        return e;
    }
    /* Until the first report, the lag is shown as 1 ms, because 0 would claim that the bucket has
     * every write. */
    offsite_metrics_show(&o->metrics, &(struct offsite_report){.lag_ms = 1});
    *out = o;
    return OK;
}

struct spool *offsite_spool(const struct offsite *o)
{
    return o != NULL ? uploader_spool(o->uploader) : NULL;
}

void offsite_start(struct offsite *o, struct member *member)
{
    static const char *const names[N_JOBS] = {[JOB_SURVEY] = "upload-survey",
                                              [JOB_LOG] = "upload-log",
                                              [JOB_SNAPSHOT] = "upload-snapshot",
                                              [JOB_RETENTION] = "upload-expiry"};
    if (o == NULL || o->member != NULL) {
        return;
    }
    o->member = member;
    (void)offsite_tick(o);
    for (size_t i = 0; i < N_JOBS; i++) {
        o->workers[i].o = o;
        thread_start(&o->workers[i].thread, names[i], work, &o->workers[i]);
    }
}

void offsite_pause(struct offsite *o, bool is_paused)
{
    if (o != NULL) {
        o->is_paused = is_paused;
    }
}

struct offsite_report offsite_tick(struct offsite *o)
{
    if (o == NULL) {
        return (struct offsite_report){0};
    }
    struct offsite_report report = uploader_report(o->uploader);
    offsite_metrics_show(&o->metrics, &report);
    return report;
}

void offsite_stop(struct offsite *o)
{
    if (o == NULL || o->member == NULL) {
        return;
    }
    uint64_t wait_ms = uploader_drain(o->uploader) ? OFFSITE_STOP_MS : 0;
    announce(o, &o->stopping);
    struct timespec until = after_ms(CLOCK_REALTIME, wait_ms);
    for (size_t i = 0; i < N_JOBS; i++) {
        if (pthread_timedjoin_np(o->workers[i].thread, NULL, &until) != 0) {
            uploader_cancel(o->uploader);
            ASSERT(pthread_join(o->workers[i].thread, NULL) == 0);
        }
    }
    struct offsite_report report = uploader_report(o->uploader);
    if (report.lag_ms > 0) {
        log_warn(o->log, "stopping before the last writes are known to be in the bucket",
                 F_INT("revision", position(o).revision),
                 F_INT("bucket-revision", report.coverage.to.revision));
    }
}

void offsite_destroy(struct offsite **o)
{
    if (*o != NULL) {
        uploader_destroy(&(*o)->uploader);
        free(*o);
        *o = NULL;
    }
}
