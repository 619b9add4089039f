/* force.h - --force-new-cluster: this member becomes the only voter of a new history.
 *
 * What        Takes the whole log for committed, and appends entries that promote this member and
 *             remove all others. The ids stay. The note FORCING beside the log makes the steps
 *             atomic: it says that the entries are being written, and then holds the new name
 *             until the store has it too.
 * Callers     recover.c and history_name.c, in the order of the functions below.
 * Thread      main, in member_open.
 * Invariants  A log with one of these entries never returns to the old cluster, whose leader may
 *             have other entries of the same index and term. The next start finishes an
 *             interrupted one, with or without the flag.
 * Source      docs/decisions/0047-forced-starts.md
 */
#ifndef RAFT_MEMBER_FORCE_H
#define RAFT_MEMBER_FORCE_H

#include "engine/history_name.h"
#include "raft/member/member.h"
#include "wal/wal.h"

struct force {
    /* The note. */
    uint64_t first_index; /* of the entries that are being written; 0: none are */
    uint64_t name, origin;
    uint64_t store_name; /* that the store had, and may still have */

    uint64_t opened_name; /* the store's at this start */
    uint64_t last_index;  /* of the entries of this start; 0: it was not forced */
};

/* The log as it was read. */
struct force_log {
    const struct raft_entry *entries; /* at least all that are not applied */
    size_t n_entries;
    struct wal_hard_state hard_state;
};

/* Read the note, and give the new name to the histories of store and log if they lack it yet.
 * Returns whether there is such a name. */
bool force_open(struct member *m, struct history *stored, struct history *noted);

/* The log is open. Set cfg.force_new_cluster if an interrupted start has changed the log. */
MUST_CHECK enum err force_resume(struct member *m, struct err_ctx *ec);

/* Append the entries. ERR_INVALID: this member was removed, and nothing is changed. */
MUST_CHECK enum err force_append(struct member *m, const struct force_log *log, struct err_ctx *ec);

/* Begin the new history, unless the member was alone already. */
MUST_CHECK enum err force_finish(struct member *m, struct err_ctx *ec);

/* Whether the entries are still to be applied. Until then the links lead to the old cluster. */
bool force_is_applying(const struct member *m);

#endif
