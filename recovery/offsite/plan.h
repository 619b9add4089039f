/* plan.h - decides what a member lists, uploads, removes and reports.
 *
 * What        The members elect no uploader. Each uploads what the bucket still lacks after a
 *             delay, its "patience", and the leader's is the shortest. So normally the leader
 *             uploads, and a follower takes over if it fails to.
 *
 *             There are three kinds of listing. A "survey" lists the snapshots and the members'
 *             policies, and chooses the folder. A "look" lists the newest pieces. An "audit" lists
 *             all pieces, and must precede any removal.
 * Callers     the uploader.
 * Thread      any: plan_make is pure.
 * Design      recovery/README.md, "Backups in a bucket"
 */
#ifndef RECOVERY_OFFSITE_PLAN_H
#define RECOVERY_OFFSITE_PLAN_H

#include "base/cron.h"
#include "recovery/offsite/inventory.h"
#include "recovery/offsite/policy.h"
#include "recovery/offsite/uploader.h"

#define PLAN_INTERVAL_MS 3000u /* the default of --snapshot-bucket-interval */
/* A report relies on a survey for this many intervals (policy.h's `lease_s`), so one failed survey
 * does not void it. */
#define PLAN_SURVEYS_PER_LEASE 3u
#define PLAN_FAILURE_MS 120000u /* a failed upload that is not retried is forgotten after this */

/* Times are monotonic unless a field says otherwise, and 0 stands for "never". */

struct plan_settings {
    struct policy policy; /* this member's; its field `member` is not set */
    uint32_t keys;        /* as in struct offsite_object */
    bool unencrypted;
    /* Without keys or `unencrypted`, the member only continues backups that are plain already. */
    bool requires_encryption;
    struct cron schedule;
    uint64_t interval_ms; /* between the leader's uploads of pieces */
    uint64_t survey_ms;
};

enum plan_precedent { PRECEDENT_NONE, PRECEDENT_PLAIN, PRECEDENT_ENCRYPTED };

/* The uploader's view of the bucket: what listings have shown of one history's folder. Zeroed: no
 * folder is chosen yet. */
struct plan_bucket {
    struct offsite_history history;
    struct inventory objects; /* with consecutive pieces merged into runs (chain_extend) */
    struct policies policies; /* only those of the cluster's present members */
    /* The folder has entries that the store lacks, so nothing is added to it or removed from it. */
    bool is_foreign;
    /* While the folder has no snapshot: how the newest snapshot in the other folders is stored. */
    enum plan_precedent precedent;
    uint64_t chosen_ms;   /* when a survey last chose this folder among the branches */
    uint64_t surveyed_ms; /* when the last listing of its snapshots began */
    uint64_t looked_ms;   /* when the last listing of its newest pieces ended */
    uint64_t audited_ms;  /* when the last listing of all its pieces ended */
    uint64_t n_audited;   /* the objects in that listing */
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
    uint64_t snapshot_wanted_ms; /* since when a snapshot has been needed; 0: none is */
    /* How many calls of backup_request the uploaded snapshots have satisfied. */
    uint64_t n_requests;
    /* The index of the last snapshot that was uploaded on request. Older snapshots lack its new
     * attachment. */
    uint64_t requested_index;
    uint64_t lag_ms;
    struct plan_failure {
        enum err e;
        uint64_t first_ms, last_ms;
    } failures[N_ATTEMPTS]; /* of each kind of attempt, since its last success */
};

struct plan_input {
    const struct plan_settings *settings;
    const struct plan_bucket *bucket;
    const struct plan_memory *memory;
    struct uploader_position member;
    uint64_t now_ms, wall_ms;
    bool is_draining;
    /* The remaining fields describe the local backups, as the spool has them. */
    const struct spool_snapshot *snapshot;
    uint64_t n_requests;
    uint64_t archived;       /* the last index in the archived log */
    uint64_t frame_first;    /* the first index of the first frame beyond plan_tail; 0: none */
    uint64_t frame_added_ms; /* when that frame was added to the spool */
};

enum plan_listing {
    LIST_NOTHING,
    LIST_NEW_PIECES,
    LIST_SNAPSHOTS, /* also the policies and the new pieces */
    LIST_ALL,
};

enum plan_snapshot {
    SNAPSHOT_NONE,
    SNAPSHOT_WAIT, /* one is needed, but another member or the log's upload goes first */
    SNAPSHOT_SAVE, /* one is needed, and the local one is too old, so a new one must be saved */
    SNAPSHOT_UPLOAD,
};

struct plan {
    uint64_t tail;     /* as plan_tail gives it */
    uint64_t safe;     /* the last index that a restore from the bucket reaches */
    uint64_t audit_ms; /* between listings of all pieces */
    bool surveys, audits, states_policy;
    enum plan_listing look; /* the listing to make before the next piece is uploaded */
    bool uploads_piece;
    uint64_t piece_due_ms; /* 0: no piece waits */
    enum plan_snapshot snapshot;
    struct inventory expired;       /* owned; the snapshots to remove */
    uint64_t pieces_expired_before; /* pieces that end before this index are to be removed */
    struct offsite_report report;
};

/* The index after which the next piece begins. */
uint64_t plan_tail(const struct plan_settings *settings, const struct plan_bucket *bucket);
/* Make the plan. `expired` and `pieces_expired_before` are filled in only for JOB_RETENTION, and
 * the caller then frees `expired`. */
struct plan plan_make(const struct plan_input *in, enum uploader_job job);

#endif
