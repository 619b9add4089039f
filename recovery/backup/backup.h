/* backup.h - scheduled snapshots, and the archive of the log between them.
 *
 * What        A thread writes a snapshot of the store whenever the schedule says so. If the log is
 *             archived, the thread also copies the applied entries from the write-ahead log to the
 *             newest snapshot's log file once a second (archive.h). A snapshot is "confirmed" if a
 *             read barrier just before it has shown that the member was up to date with its cluster.
 * Callers     tools/pintle. All but backup_create, backup_tick, backup_error and backup_report accept
 *             NULL, which is "no schedule".
 * Thread      main, unless a function says otherwise.
 * Invariants  The member never waits for a backup, and a failed backup never stops it. Entries that
 *             cannot be archived leave a gap, and an extra snapshot then begins a new log.
 * Design      README.md
 * Manual      docs/backup.md
 */
#ifndef RECOVERY_BACKUP_BACKUP_H
#define RECOVERY_BACKUP_BACKUP_H

#include "raft/member/member.h"
#include "recovery/backup/folder.h"
#include "recovery/backup/report.h"
#include "recovery/backup/spool.h"

#define BACKUP_TICK_MS 1000u

struct backup; /* opaque */

/* Everything is borrowed until backup_destroy. */
struct backup_config {
    const char *schedule; /* a duration or a cron expression; "": none */
    struct backup_folder folder;
    const char *store_dir, *wal_dir; /* of the member */
    int64_t quota_bytes;             /* of the store; INT64_MAX: none */
    bool archives_log;
    /* Keep a best-effort log in spare disk space (undo_log.h). Ignored if archives_log is set. */
    bool keeps_undo_log;
    /* Gives the share of the disk that has to stay free, or this host evicts pods. It is called with
     * `attach_arg` on the backup thread. If it is NULL, UNDO_EVICTION_SHARE is assumed. */
    double (*eviction_share)(void *arg);
    uint64_t scrub_interval_ms; /* of the store's scrub; 0: backups are not scrubbed either */
    uint64_t scrub_bytes_per_s; /* 0: no limit */
    /* Is told of new frames and snapshots, for upload to a bucket. May be NULL. Needs
     * archives_log. */
    struct spool *spool;
    /* Gives the attachment of each snapshot (attachment.h). May be NULL. A failure is logged and
     * counted, and the snapshot is saved without it. */
    enum err (*attach)(void *arg, struct bytes *out, struct err_ctx *ec);
    void *attach_arg;
    struct logger *log;
    struct metrics *metrics;
};

/* *out is NULL without a schedule. ERR_INVALID names the flag that is wrong. */
MUST_CHECK enum err backup_create(const struct backup_config *config, struct backup **out,
                                  struct err_ctx *ec);
/* Between member_open and member_start. The member is borrowed until backup_stop. */
void backup_attach(struct backup *b, struct member *member);
/* Once the member serves, or has found no quorum. A second call does nothing. */
void backup_start(struct backup *b);
/* Call it every BACKUP_TICK_MS after backup_start. It reports a failure if the backup thread
 * hangs. */
void backup_tick(struct backup *b);
/* The last failure since the last confirmed snapshot; its text is empty without one. */
struct err_ctx backup_error(struct backup *b);
/* What the backup directory can restore, as of a few seconds ago. */
struct backup_report backup_report(struct backup *b);
/* The member loop calls this for each entry that it has applied, with the store's revision after
 * that entry. `was_current`: no client could know of the entry before that. */
void backup_applied(struct backup *b, const struct raft_entry *entry, int64_t revision,
                    bool was_current);
/* Member loop. No entry beyond the applied ones had been acknowledged `age_ms` ago. */
void backup_confirmed(struct backup *b, uint64_t age_ms);
/* Any thread. Save and upload a snapshot now, because the attachment has changed. Does nothing
 * without a bucket. */
void backup_request(struct backup *b);
/* After member_stop: give up a snapshot under way, and archive the last entries. */
void backup_stop(struct backup *b);
/* After member_close. */
void backup_destroy(struct backup **b);

#endif
