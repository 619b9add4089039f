/* survivor.h - what a stopped member holds, with every entry of its log applied.
 *
 * What        Entries that the member does not know to be committed count too: the others may have
 *             acknowledged them. They are applied to a scratch copy in the member's directory.
 * Callers     tools/pintleutl/recover.c, tools/pintle/takeover.c, cluster/system.
 * Thread      one. The directory is locked until survivor_close.
 */
#ifndef RECOVERY_MIGRATE_SURVIVOR_H
#define RECOVERY_MIGRATE_SURVIVOR_H

#include "raft/member/member.h"
#include "recovery/migrate/own_member.h"

/* Of a log's last entry. The higher term is fresher, then the higher index (Raft, 5.4.1). */
struct log_end {
    uint64_t term, index;
};

struct survivor {
    struct member_swap swap;
    struct own_member own;
    struct file_path scratch;
    struct store_sizes sizes; /* of its own store, but with the plain size after the entries */
    bool compresses;          /* in a new cluster; as its own store, unless the caller changes it */
    uint64_t history;         /* its name; 0: none */
    struct log_end end;
    int64_t revision;
    uint32_t digest;             /* HashKV */
    struct member_info *members; /* owned */
    const struct member_info *self;
    size_t n_voters;
};

/* `s` is zeroed. Call survivor_close after an error too. ERR_LOCKED: the member runs.
 * ERR_NO_DISK: there is no room for the scratch copy, which says nothing about the member. */
MUST_CHECK enum err survivor_open(struct survivor *s, const char *data_dir, const char *wal_dir,
                                  struct err_ctx *ec);
/* Its two halves. The first fills in `own`, `sizes`, `compresses`, `history` and `end`. The second
 * applies only the first `n_entries` of own.entries; `end` stays that of the whole log. */
MUST_CHECK enum err survivor_read(struct survivor *s, const char *data_dir, const char *wal_dir,
                                  struct err_ctx *ec);
MUST_CHECK enum err survivor_apply(struct survivor *s, size_t n_entries, struct err_ctx *ec);
/* Make it the only member of a cluster with a new id. The old files are kept in s->swap.kept.
 * It has the name and peer URLs of `as`, or with NULL its own; ERR_INVALID: it was removed, so it
 * has none. */
MUST_CHECK enum err survivor_found_cluster(struct survivor *s, const struct member_peer *as,
                                           uint64_t bump, uint64_t *cluster_id, struct err_ctx *ec);
/* For a new cluster or member. */
uint64_t survivor_random_id(void);
/* Accepts a zeroed struct. */
void survivor_close(struct survivor *s);

#endif
