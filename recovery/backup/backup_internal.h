/* backup_internal.h - the state of the backup thread.
 *
 * What        backup.c has the thread's loop, and decides when to save a snapshot. The other files
 *             each have one of its jobs, and their functions are listed below.
 * Callers     recovery/backup/backup*.c.
 * Thread      the backup's, unless a field says otherwise.
 */
#ifndef RECOVERY_BACKUP_BACKUP_INTERNAL_H
#define RECOVERY_BACKUP_BACKUP_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <zstd.h>

#include "recovery/backup/archiver.h"
#include "recovery/backup/backup.h"
#include "recovery/backup/budget.h"
#include "recovery/backup/restorable.h"
#include "recovery/backup/retention.h"
#include "recovery/backup/schedule.h"
#include "recovery/backup/undo_log.h"

/* The two logs that can be open. PREVIOUS belongs to the last complete snapshot. NEWEST is open
 * only while the next snapshot is being written, and then becomes PREVIOUS. */
enum { PREVIOUS, NEWEST, N_LOGS };

struct open_log {
    FILE *file; /* NULL: it is closed. After the label, it is written through its descriptor. */
    struct file_path path;
    uint64_t bytes;   /* of its label and its whole frames */
    bool has_remains; /* of a failed write, which lie beyond `bytes` */
    bool has_pending; /* the pending frame is written */
};

/* backup_log.c */
struct log_state {
    struct open_log files[N_LOGS];
    struct bytes pending;      /* a frame that some open log still lacks */
    struct time_point written; /* the point at the end of the last frame */
    uint64_t due_ms;           /* when to archive next, on the monotonic clock */
    /* An earlier process's, to be offered for upload once its log has proven to be this store's. */
    struct spool_snapshot found;
    unsigned n_read_failures; /* in a row */
    bool is_failing;          /* the last write has failed */
    bool is_busy;             /* backup_archive is running, and must not be entered again */
};

/* backup_room.c */
struct room_state {
    struct retention_sizes sizes; /* at the last count, plus what the logs have grown since */
    uint64_t saving_bytes;        /* of the snapshot under way, so far */
    uint64_t free_bytes;          /* on the disk, when the last budget was made */
    /* A snapshot took `bytes` when the store used `store_bytes`. */
    struct {
        uint64_t bytes, store_bytes;
        uint64_t measured_ms; /* 0: it is only a guess */
    } sample;
    /* Removed backups had this much more than the disk has got back, at the time `removed_ms`. */
    uint64_t owed_bytes, removed_ms;
    uint64_t peaks[2], peak_ms; /* the largest budgets since `peak_ms`, and in the period before */
    bool lacked_room;           /* the last attempt at a snapshot ran out of disk space */
    bool is_shared;
    uint64_t device; /* for which `is_shared` holds */
};

/* backup_watch.c */
struct watch_state {
    uint64_t due_ms;
    uint64_t signature;           /* of the files from which `restorable` was made */
    struct restorable restorable; /* of the present series */
    struct backup_report report;
    uint64_t sequence;      /* of the newest backup that this process has known; 0: none */
    int64_t last_success_s; /* of the newest usable, complete backup; 0: there is none */
    bool is_lost;           /* the backup `sequence` can no longer be used */
    bool has_tried;         /* an attempt at a backup has ended since one was last usable */
};

/* backup_scrub.c */
struct scrub_state {
    uint64_t due_ms, pass_ms; /* when the next step and the next pass begin */
    uint64_t passed;          /* the sequence of the last backup of this pass */
    char *stem;               /* owned; of the backup that is being read; NULL: none */
    FILE *snapshot;           /* NULL: it is done, and the log is being read */
    ZSTD_DStream *zstd;
    size_t frame_left; /* 0 at the end of a frame */
    struct log_walk log;
};

struct backup {
    struct backup_config config;
    struct arena *arena; /* of the schedule */
    struct cron schedule;
    struct gauge *last_success, *failing;
    struct counter *failures;
    struct member *member;     /* NULL: not attached */
    struct archiver *archiver; /* owned; NULL: no log is kept */
    uint64_t opened_index;     /* of the store, before this run applied anything */
    bool is_started;
    pthread_t thread;
    int64_t n_idle_ticks; /* calls of backup_tick since `n_steps` last changed */
    uint64_t n_steps_seen;
    struct member_op op;
    /* Only the backup thread uses the following group. */
    struct retention retention;
    bool is_in_catalog; /* a call of retention.h is reading a file, so nothing may be removed */
    struct log_state log;
    struct room_state room;
    struct watch_state watch;
    struct scrub_state scrub;
    struct spool_snapshot saving; /* of the snapshot under way */
    enum backup_kind saving_kind;
    bool is_saving;
    bool lacks_attachment; /* the newest snapshot was saved without its attachment */
    struct {
        uint64_t n_extra;
        uint64_t saved_ms;      /* when the last extra snapshot was begun, or the thread started */
        uint64_t missing_bytes; /* as in the report */
        bool is_saving, is_absent;
    } undo;
    /* Shared between threads. A flag is set under the lock before `wake` is signalled. */
    atomic_bool stopping, answered, is_requested, is_behind;
    /* A failure has ended that only a new snapshot can clear. It does not wake the thread. */
    atomic_bool wants_snapshot;
    _Atomic uint64_t n_steps; /* grows while the thread makes progress */
    pthread_mutex_t lock;
    struct err_ctx error;        /* see backup_error */
    struct backup_report report; /* see backup_report */
    pthread_cond_t wake;
};

static inline bool logs_for_undo(const struct backup *b)
{
    return b->config.keeps_undo_log && !b->config.archives_log;
}

static inline uint64_t wall_ms(void)
{
    return clock_wall_ns(clock_real()) / 1000000u;
}

static inline uint64_t now_ms(void)
{
    return clock_now_ms(clock_real());
}

static inline void close_file(FILE **file)
{
    if (*file != NULL) {
        (void)fclose(*file); /* the data was flushed already, or the file is being abandoned */
        *file = NULL;
    }
}

/* --- backup.c --- */

/* Records the error for backup_error and the gauge. NULL clears it, after a successful backup. */
void backup_set_error(struct backup *b, const struct err_ctx *ec);
void backup_count_failure(struct backup *b, const struct err_ctx *ec);
void backup_report_failure(struct backup *b, const struct err_ctx *ec); /* also logs it */
/* Called between the steps of a long read of the store or of a file. It shows backup_tick progress
 * and archives the waiting entries. Returns false if the read should end because the member stops. */
bool backup_keep_pace(void *arg);
/* The same for a read within a call of retention.h, during which no backup may be removed. */
bool backup_keep_pace_in_catalog(void *arg);
/* Submits an operation to the member loop, and waits for the answer. */
MUST_CHECK enum err backup_ask_member(struct backup *b, enum member_op_kind kind);

/* --- backup_snapshot.c --- */

/* Saves a snapshot and begins its log. `began_ms` is the Unix time of its read barrier. */
MUST_CHECK enum err backup_save(struct backup *b, enum backup_kind kind, uint64_t began_ms,
                                struct err_ctx *ec);

/* --- backup_log.c --- */

/* Call it after retention_open. It continues the newest backup's log, if that is possible. */
void backup_log_resume(struct backup *b);
/* Call it before a snapshot, to end the check of a log that is being continued. false: the store is
 * behind that log and not confirmed, so no snapshot may be saved yet. */
MUST_CHECK bool backup_log_settle(struct backup *b, bool is_confirmed);
/* Creates NEWEST, which gets all entries that are not archived yet. */
MUST_CHECK enum err backup_log_begin(struct backup *b, const char *stem, struct backup_label label,
                                     struct err_ctx *ec);
void backup_log_close(struct backup *b, size_t i);
/* Archives the waiting entries if that is due. With `is_last`, it does not wait for that. */
void backup_archive(struct backup *b, bool is_last);

/* --- backup_room.c --- */

/* Counts the sizes in the catalog. Call it after the catalog was refreshed. */
void backup_room_count(struct backup *b);
struct budget backup_room_budget(struct backup *b);
uint64_t backup_room_held(const struct backup *b);
/* Notes that a snapshot of the present store takes `bytes`. */
void backup_room_sample(struct backup *b, uint64_t bytes, bool is_measured);
/* What a snapshot of the present store is expected to take. */
uint64_t backup_room_expected(const struct backup *b);
/* The most that a snapshot of that kind can get, if everything that may give way does. */
uint64_t backup_room_obtainable(struct backup *b, enum backup_kind kind);
/* Whether a further backup fits into the budget only if a scheduled snapshot goes. */
bool backup_room_costs_scheduled(struct backup *b);
/* Removes what exceeds the budget, so that `bytes` more fit. ERR_NO_DISK: the disk has no room for
 * them. ERR_BUSY: they are for a log, and the budget has none until the next snapshot is done. */
MUST_CHECK enum err backup_room_make(struct backup *b, uint64_t bytes, bool for_log,
                                     struct err_ctx *ec);

/* --- backup_watch.c --- */

/* Looks whether the files are still there, keeps the budget, and publishes the report. It does the
 * first only every few seconds, unless `is_urgent`. */
void backup_watch(struct backup *b, bool is_urgent);

/* --- backup_scrub.c --- */

/* Verifies a part of the old backups, at the pace of the store's scrub. Call it each tick. */
void backup_scrub(struct backup *b);
void backup_scrub_close(struct backup *b);

/* --- backup_undo.c --- */

/* Measures the disk of the backups. If that fails, the disk counts as full. */
struct undo_disk backup_undo_disk(struct backup *b);
/* Closes and removes an undo log. `i` is PREVIOUS or NEWEST. */
void backup_undo_drop(struct backup *b, size_t i, const char *reason);
/* Frees `bytes` and enforces the budget, as retention_trim_undo does. If the member keeps neither an
 * undo log nor an archive, all undo logs of its store are removed. */
struct undo_holdings backup_undo_trim(struct backup *b, uint64_t bytes);
/* Call it each tick. It removes undo logs if the disk is short or they exceed their budget. Returns
 * whether to save a snapshot now, in order to begin a new undo log. */
bool backup_undo_tend(struct backup *b);

#endif
