/* migrate.h - converts a stopped member's data from etcd's format to Pintle's, and back.
 *
 * What        Import and export keep the member's identity, vote and unapplied entries, so it stays
 *             a member of its cluster. migrate_found instead makes a founding member of a new
 *             cluster from a store alone, as a restore does.
 * Callers     tools/pintle/takeover.c; tools/pintleutl.
 * Thread      one.
 * Invariants  The files that are converted are kept unchanged.
 * Manual      docs/migrate.md
 */
#ifndef RECOVERY_MIGRATE_MIGRATE_H
#define RECOVERY_MIGRATE_MIGRATE_H

#include "base/log.h"
#include "raft/member/member.h"
#include "recovery/migrate/form.h"
#include "recovery/migrate/store_file.h"
#include "recovery/migrate/swap.h"

struct migration {
    const char *data_dir;
    const char *wal_dir; /* "": in the data directory */
    struct logger *log;
    bool drop_v2_keys;   /* import: go on although keys of the v2 API are left behind */
    bool compresses;     /* import: --compress-values */
    int64_t quota_bytes; /* the server's; 0: it is not known */
    bool for_kubernetes; /* import: the server is pintle-kube, which reserves a part of the quota */
    unsigned etcd_minor; /* export: for etcd 3.N; 0: for the cluster's version */
};

/* Convert etcd's directory in place, after undoing or finishing an interrupted conversion. A
 * directory without files of etcd is left alone. From one with a complete member of Pintle, any
 * remains of etcd are moved away (contents.h). ERR_LOCKED: a server runs; ERR_NO_SPACE: the
 * converted store would fill the quota (growth.h). Errors name the next step. */
MUST_CHECK enum err migrate_import(const struct migration *m, struct err_ctx *ec);
/* Whether the files that an import replaced are still kept. */
bool migrate_keeps_original(const char *data_dir);

/* Convert our directory in place. Does nothing to a directory of etcd. */
MUST_CHECK enum err migrate_export(const struct migration *m, struct err_ctx *ec);
/* Write a data directory for etcd into `target`, which is absent or empty; ERR_EXISTS. */
MUST_CHECK enum err migrate_export_copy(const struct migration *m, const char *target,
                                        struct err_ctx *ec);
/* Write a snapshot of the store with every entry of the log applied; ERR_EXISTS. */
MUST_CHECK enum err migrate_export_snapshot(const struct migration *m, const char *target,
                                            struct err_ctx *ec);

#define FOUNDING_TERM 1u

struct founding {
    uint64_t cluster_id;
    const struct member_peer *peers;
    size_t n_peers;
    uint64_t member_id;
    uint64_t bump; /* raises the revision; see store_file_write_lmdb */
    bool check_sum;
    bool compresses; /* whether to compress the store's values (form.h) */
    struct form_limit limit;
};
/* Write the durable store and log of a founding member into the empty directories `to`. With n
 * founders, the store is at entry n of term 1, as if it had applied one entry to add each of them.
 * The log begins after that entry. `file` is freshly opened. */
MUST_CHECK enum err migrate_found(struct store_file *file, const struct founding *founding,
                                  const struct member_dirs *to, struct err_ctx *ec);

#endif
