/* backup.h - scheduled snapshots, and the archive of the log between them.
 *
 * What        A thread writes a snapshot whenever one is due. With an archive, it also appends the
 *             applied entries to that snapshot's log once a second.
 * Callers     tools/pintle/serve.c. All but backup_create, backup_tick and backup_error accept NULL,
 *             which is "no schedule".
 * Thread      main, except backup_applied and backup_request.
 * Invariants  The member never waits for a backup, and a failed backup never stops it. Entries that
 *             cannot be archived leave a gap, and an extra snapshot then begins a new log.
 * Manual      docs/backup.md
 */
#ifndef RECOVERY_BACKUP_BACKUP_H
#define RECOVERY_BACKUP_BACKUP_H

#include "raft/member/member.h"
#include "recovery/backup/folder.h"
#include "recovery/backup/spool.h"

#define BACKUP_TICK_MS 1000u

struct backup; /* opaque */

/* Everything is borrowed until backup_destroy. */
struct backup_config {
    const char *schedule; /* a duration or a cron expression; "": none */
    struct backup_folder folder;
    const char *store_dir; /* of the member; may be NULL */
    bool archives_log;
    bool keeps_undo_log; /* undo_log.h; archives_log takes its place */
    struct spool *spool; /* is told what there is to upload; may be NULL; needs archives_log */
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
/* Between member_open and member_start, with the store's applied index. */
void backup_store_opened(struct backup *b, uint64_t index);
/* Once the member serves, or has found no quorum. A second call does nothing. */
void backup_start(struct backup *b, struct member *member);
/* Every BACKUP_TICK_MS after backup_start: report a backup that hangs. */
void backup_tick(struct backup *b);
/* The last failure since the last confirmed snapshot; its text is empty without one. */
struct err_ctx backup_error(struct backup *b);
/* Member loop, for each entry, with the store's revision after it. */
void backup_applied(struct backup *b, const struct raft_entry *entry, int64_t revision);
/* Any thread. Save and upload a snapshot now, because the attachment has changed. */
void backup_request(struct backup *b);
/* After member_stop: give up a snapshot under way, and archive the last entries. */
void backup_stop(struct backup *b);
/* After member_close. */
void backup_destroy(struct backup **b);

#endif
