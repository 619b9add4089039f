/* survivor.h - the state of a stopped member after a lost quorum, with its whole log applied.
 *
 * What        It serves to compare the surviving members, and to found a new cluster from one.
 *             Entries that the member does not know to be committed are applied too, because the
 *             cluster may have committed and acknowledged them. They are applied to a scratch copy
 *             in the member's directory.
 * Callers     tools/pintleutl/recover.c, tools/pintle/takeover.c, cluster/system.
 * Thread      one. The directory is locked until survivor_close.
 */
#ifndef RECOVERY_MIGRATE_SURVIVOR_H
#define RECOVERY_MIGRATE_SURVIVOR_H

#include "raft/member/member.h"
#include "recovery/migrate/form.h"
#include "recovery/migrate/own_member.h"

/* The position of a log's last entry. The log with the higher term is the more up to date, and with
 * equal terms the longer one (Raft paper, 5.4.1). */
struct log_end {
    uint64_t term, index;
};

struct survivor {
    struct member_swap swap;
    struct own_member own;
    struct file_path scratch;
    struct store_sizes sizes; /* of its store; `plain_bytes` includes the applied entries */
    /* Whether the new cluster's store is compressed. It is as the member's own store, unless the
     * caller changes it. */
    bool compresses;
    struct form_limit limit;
    uint64_t history; /* the name of its history; 0: none */
    struct log_end end;
    int64_t revision;
    uint32_t digest;             /* the result of HashKV */
    struct member_info *members; /* owned */
    const struct member_info *self;
    size_t n_voters;
};

/* `s` is zeroed. Call survivor_close after an error too. ERR_LOCKED: the member runs.
 * ERR_NO_DISK: there is no room for the scratch copy, which says nothing about the member. */
MUST_CHECK enum err survivor_open(struct survivor *s, const char *data_dir, const char *wal_dir,
                                  struct err_ctx *ec);
/* The two halves of survivor_open. The first fills in `own`, `sizes`, `compresses`, `history` and
 * `end`. The second applies only the first `n_entries` of own.entries; `end` stays that of the
 * whole log. */
MUST_CHECK enum err survivor_read(struct survivor *s, const char *data_dir, const char *wal_dir,
                                  struct err_ctx *ec);
MUST_CHECK enum err survivor_apply(struct survivor *s, size_t n_entries, struct err_ctx *ec);
/* Make the survivor the only member of a cluster with a new id. The old files are kept in
 * s->swap.kept. It gets the name and peer URLs of `as`, or keeps its own if `as` is NULL.
 * ERR_INVALID: `as` is NULL, and the member has none of its own because it was removed from its
 * cluster. */
MUST_CHECK enum err survivor_found_cluster(struct survivor *s, const struct member_peer *as,
                                           uint64_t bump, uint64_t *cluster_id, struct err_ctx *ec);
/* A random id for a new cluster or member. */
uint64_t survivor_random_id(void);
/* Accepts a zeroed struct. */
void survivor_close(struct survivor *s);

#endif
