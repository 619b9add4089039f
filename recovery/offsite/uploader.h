/* uploader.h - copies a member's backups to a bucket, and removes old ones.
 *
 * What        Four jobs share one view of the bucket. Each step of a job asks plan.h what to do,
 *             and does it. The code reaches the outside only through api/s3, the spool's files and
 *             `struct uploader_system`, so the simulator can run it unchanged.
 * Callers     service.c; the simulator.
 * Thread      one for each job, and one for uploader_report. No lock is held during a call of
 *             api/s3, `confirm` or `sleep`.
 * Invariants  Only listings change the view, because the reply to an upload does not prove that the
 *             object is stored whole. Objects are added and removed only in the folder of the
 *             member's own history.
 * Manual      docs/reference/offsite.md
 */
#ifndef RECOVERY_OFFSITE_UPLOADER_H
#define RECOVERY_OFFSITE_UPLOADER_H

#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "recovery/backup/spool.h"
#include "recovery/offsite/report.h"

struct uploader; /* opaque */

enum uploader_job { JOB_SURVEY, JOB_LOG, JOB_SNAPSHOT, JOB_RETENTION, N_JOBS };

struct uploader_position {
    uint64_t history; /* the name of its history, or else the cluster's id; never 0 */
    uint64_t member;
    uint64_t applied;
    int64_t revision;
    bool leads, is_alone;
};

struct uploader_system {
    const struct clock *clock;
    struct uploader_position (*position)(void *arg);
    bool (*has_member)(void *arg, uint64_t member);
    /* A read barrier: wait until the member has applied all that its cluster has committed. */
    enum err (*confirm)(void *arg, enum uploader_job job);
    void (*sleep)(void *arg, uint64_t ms);
    void *arg;
};

/* The values of the --snapshot-* flags with these names. Everything is borrowed until
 * uploader_destroy. */
struct uploader_config {
    const char *url;
    const char *recipients; /* as age_recipients_add takes them; "": no encryption */
    bool unencrypted;
    bool require_encryption;
    const char *schedule;
    uint64_t retention;
    const char *bucket_retention; /* a duration; "": none */
    uint64_t bucket_daily;
    const char *bucket_interval; /* a duration */
    const char *store_dir;       /* holds the file that records the chosen folder */
    struct logger *log;
    struct metrics *metrics;
};

/* Nothing is sent yet, and `system` is not called. The error names the flag that is wrong. */
MUST_CHECK enum err uploader_create(const struct uploader_config *config,
                                    struct uploader_system system, struct uploader **out,
                                    struct err_ctx *ec);
/* The spool, which the backup thread fills. It lives as long as the uploader. */
struct spool *uploader_spool(const struct uploader *u);
/* Do the work of one job that is due now. Returns the milliseconds until its next step. */
uint64_t uploader_step(struct uploader *u, enum uploader_job job);
/* Call it about once a second. It never waits. */
struct offsite_report uploader_report(struct uploader *u);
/* Prepare for a stop; any thread may call it. It cancels all jobs but JOB_LOG, which then uploads
 * the remaining frames without delay. Returns whether waiting for that is worthwhile, which it is
 * not if the last listing failed. */
bool uploader_drain(struct uploader *u);
/* Any thread. Cancel JOB_LOG too. */
void uploader_cancel(struct uploader *u);
void uploader_destroy(struct uploader **u);

#endif
