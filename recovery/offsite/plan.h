/* plan.h - what a member lists, uploads, removes and reports.
 *
 * What        Members elect no uploader. Each uploads what the bucket still lacks when its patience
 *             ends, and the leader has the least. So one uploads, and another does when it fails to.
 * Callers     the uploader.
 * Thread      any: plan_make is pure.
 * Decision    docs/decisions/0104-backups-by-listing.md
 */
#ifndef RECOVERY_OFFSITE_PLAN_H
#define RECOVERY_OFFSITE_PLAN_H

#include "base/cron.h"
#include "recovery/offsite/inventory.h"
#include "recovery/offsite/policy.h"
#include "recovery/offsite/uploader.h"

#define PLAN_INTERVAL_MS 3000u    /* the default of --snapshot-bucket-interval */
#define PLAN_SURVEYS_PER_LEASE 3u /* so a report outlasts a failed survey */
#define PLAN_FAILURE_MS 120000u   /* a failed upload that is not tried again is then forgotten */

/* Times are monotonic unless a field says otherwise, and 0 stands for "never". */

struct plan_settings {
    struct policy policy; /* without the member */
    uint32_t keys;        /* as in struct offsite_object */
    bool unencrypted;
    struct cron schedule;
    uint64_t interval_ms; /* between the leader's pieces */
    uint64_t survey_ms;
};

/* What listings have shown of one history's folder. Zeroed: none is chosen. */
struct plan_bucket {
    struct offsite_history history;
    struct inventory objects; /* with the pieces folded into runs */
    struct policies policies; /* of present members */
    bool is_foreign;          /* it has entries that the store lacks, so nothing in it is touched */
    bool follows_encrypted;   /* it has no snapshot, and the newest in other folders is encrypted */
    uint64_t chosen_ms;       /* when it was last compared with the other branches */
    uint64_t surveyed_ms;     /* when the last listing of its snapshots began */
    uint64_t looked_ms;       /* when the last listing of its newest pieces ended */
    uint64_t audited_ms;      /* when the last listing of all its pieces ended */
    uint64_t n_audited;       /* the objects in that listing */
};

enum plan_attempt {
    ATTEMPT_LIST,
    ATTEMPT_PIECE,
    ATTEMPT_SNAPSHOT,
    ATTEMPT_POLICY,
    ATTEMPT_REMOVE,
    N_ATTEMPTS
};

/* What the uploader remembers of its own work. */
struct plan_memory {
    uint64_t started_ms;
    uint64_t piece_sent_ms;
    uint64_t snapshot_wanted_ms; /* since when the bucket has lacked a snapshot */
    uint64_t n_requests;         /* of the last snapshot that this member has seen arrive */
    uint64_t requested_index;    /* of the last requested one; older ones lack its attachment */
    uint64_t lag_ms;
    struct plan_failure {
        enum err e;
        uint64_t first_ms, last_ms;
    } failures[N_ATTEMPTS]; /* since the last success */
};

struct plan_input {
    const struct plan_settings *settings;
    const struct plan_bucket *bucket;
    const struct plan_memory *memory;
    struct uploader_position member;
    uint64_t now_ms, wall_ms;
    bool is_draining;
    /* The local files. */
    const struct spool_snapshot *snapshot;
    uint64_t n_requests;
    uint64_t archived;       /* the last index in the archived log */
    uint64_t frame_first;    /* of the first frame beyond plan_tail; 0: there is none */
    uint64_t frame_added_ms; /* of the same */
};

enum plan_listing {
    LIST_NOTHING,
    LIST_NEW_PIECES,
    LIST_SNAPSHOTS, /* also the policies and the new pieces */
    LIST_ALL,
};

enum plan_snapshot {
    SNAPSHOT_NONE,
    SNAPSHOT_WAIT, /* one is missing, but another member or the log goes first */
    SNAPSHOT_SAVE, /* one is missing, and this member's is too old to help */
    SNAPSHOT_UPLOAD,
};

struct plan {
    uint64_t tail;     /* as plan_tail gives it */
    uint64_t safe;     /* a restore reaches this index */
    uint64_t audit_ms; /* between listings of all pieces */
    bool surveys, audits, states_policy;
    enum plan_listing look; /* comes before the next piece */
    bool uploads_piece;
    uint64_t piece_due_ms; /* 0: no piece waits */
    enum plan_snapshot snapshot;
    struct inventory expired;       /* owned; snapshots */
    uint64_t pieces_expired_before; /* an index */
    struct offsite_report report;
};

/* The index after which the next piece begins. */
uint64_t plan_tail(const struct plan_settings *settings, const struct plan_bucket *bucket);
/* What has expired is filled in only for JOB_RETENTION, whose caller frees it. */
struct plan plan_make(const struct plan_input *in, enum uploader_job job);

#endif
