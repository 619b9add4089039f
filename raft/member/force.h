/* force.h - --force-new-cluster, which makes this member the only voter of a new lineage.
 *
 * What        Treats the whole log as committed, and appends entries that make this member a voter
 *             and remove all others. The cluster and member ids stay. The file FORCING beside the
 *             log (the "note") makes the steps atomic. It first records that the entries are being
 *             written, and then holds the new lineage's name (history.h) until the store has it
 *             too.
 * Callers     recover.c and history_name.c, in the order of the functions below.
 * Thread      main, in member_open.
 * Invariants  A log with one of these entries never returns to the old cluster, whose leader may
 *             have other entries of the same index and term. So the next start finishes an
 *             interrupted forced start, with or without the flag.
 * Source      raft/README.md, "Forced starts"
 */
#ifndef RAFT_MEMBER_FORCE_H
#define RAFT_MEMBER_FORCE_H

#include "engine/history_name.h"
#include "raft/member/member.h"
#include "wal/wal.h"

struct force {
    /* The contents of the file FORCING. */
    uint64_t first_index; /* of the forced entries; 0: no forced start is unfinished */
    uint64_t name, origin;
    uint64_t store_name; /* the old name, which the store has until its next commit */

    uint64_t opened_name; /* the name that the store had when this process opened it */
    uint64_t last_index;  /* the log's last index after forcing; 0: this start is not forced */
};

/* The log as it was read. */
struct force_log {
    const struct raft_entry *entries; /* They include all entries that the store has not applied. */
    size_t n_entries;
    struct wal_hard_state hard_state;
};

/* Reads FORCING. If it holds a new name that the store or the log's folder lacks yet, this replaces
 * the old name in *stored and *noted, which are their lineages, and returns true. */
bool force_open(struct member *m, struct history *stored, struct history *noted);

/* Call it once the log is open. It sets cfg.force_new_cluster if an interrupted forced start has
 * already changed the log. */
MUST_CHECK enum err force_resume(struct member *m, struct err_ctx *ec);

/* Appends the forced entries and commits the whole log. Returns ERR_INVALID, and changes nothing,
 * if this member was removed from its cluster. */
MUST_CHECK enum err force_append(struct member *m, const struct force_log *log, struct err_ctx *ec);

/* Gives the member a new lineage, unless it had no peers anyway or this start is not forced. */
MUST_CHECK enum err force_finish(struct member *m, struct err_ctx *ec);

/* Whether the forced entries are not all applied yet. Until they are, the links still lead to the
 * old cluster, and its messages must be dropped. */
bool force_is_applying(const struct member *m);

#endif
