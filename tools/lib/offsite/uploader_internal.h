/* uploader_internal.h - what the two threads of the uploader share.
 *
 * What        The snapshot thread surveys the bucket and chooses the history's folder. Until then
 *             the piece thread waits. Each notes its uploads in `known`.
 * Callers     uploader.c, upload_pieces.c, upload_snapshots.c.
 * Thread      see the fields.
 */
#ifndef TOOLS_LIB_OFFSITE_UPLOADER_INTERNAL_H
#define TOOLS_LIB_OFFSITE_UPLOADER_INTERNAL_H

#include "api/age/age.h"
#include "tools/lib/offsite/duty.h"
#include "tools/lib/offsite/inventory.h"
#include "tools/lib/offsite/uploader.h"

#define UPLOADER_POLL_MS 500u
#define UPLOADER_RETRY_MS 2000u

/* What is known of the bucket. */
struct uploader_known {
    uint64_t n_surveys; /* 0: nothing is */
    struct offsite_history history;
    struct chain_progress progress;
};

/* A thread with its own client. */
struct uploader_lane {
    pthread_t thread;
    struct s3 *s3; /* owned */
    atomic_bool is_failing;
    uint64_t reported_ms; /* when a failure was last logged */
};

struct uploader {
    uint64_t retention;
    struct age_recipients recipients;
    uint32_t keys; /* as in struct offsite_object */
    struct logger *log;
    struct gauge *lag_seconds;
    struct counter *failures, *sent_bytes;
    struct spool *spool;   /* owned */
    struct member *member; /* NULL: not started */
    struct uploader_lane pieces, snapshots;
    struct duty_lag lag;      /* the main thread's */
    struct member_op barrier; /* the snapshot thread's */
    /* Shared. Flags are set before `news` is signalled under the lock. */
    atomic_bool stopping, answered;
    _Atomic int64_t bucket_due_s; /* as in struct duty_view */
    pthread_mutex_t lock;
    pthread_cond_t news;
    struct uploader_known known;
};

void *upload_pieces(void *uploader);
void *upload_snapshots(void *uploader);

struct uploader_known uploader_known(struct uploader *u);
/* Note objects in the bucket, unless there was a survey since `known` was taken. Updates `known`. */
void uploader_note(struct uploader *u, struct uploader_known *known, struct offsite_set objects);
struct duty_role uploader_role(const struct uploader *u);
/* Wait for `ms`, the stop, or `flag`, which may be NULL. */
void uploader_wait(struct uploader *u, uint64_t ms, const atomic_bool *flag);
void uploader_announce(struct uploader *u, atomic_bool *flag);
/* Upload `content` as `object`, after filling in who sends it and its keys. */
MUST_CHECK enum err uploader_send(struct uploader *u, struct uploader_lane *lane,
                                  struct offsite_object *object, FILE *content, struct err_ctx *ec);
/* Count and log the result of some work on the bucket. */
void uploader_report(struct uploader *u, struct uploader_lane *lane, enum err e,
                     const struct err_ctx *ec);

#endif
