/* contents.h - whose member a data directory holds.
 *
 * What        A copy that is written back over a directory leaves the files that it lacks, and
 *             writes etcd's store through the link `db` into store.mdb. So a store is known by its
 *             magic number, and the directory belongs to the program that has a store and a log.
 * Callers     recovery/migrate, tools/pintle, tools/pintleutl.
 * Thread      any.
 * Invariants  No file is changed.
 * Manual      docs/migrate.md
 */
#ifndef RECOVERY_MIGRATE_CONTENTS_H
#define RECOVERY_MIGRATE_CONTENTS_H

#include "recovery/migrate/swap.h"

/* A damaged store counts as a store. */
struct contents {
    bool etcd_store, etcd_log;
    bool own_store, own_log;
    int error; /* not 0: the errno that has hidden a log or etcd's store */
};

struct contents contents_read(const struct member_dirs *dirs);
/* Fails if a part is not known. Call it before files are moved or made because of `c`. */
MUST_CHECK enum err contents_check(struct contents c, struct err_ctx *ec);
/* Whether the member is etcd's. Its log may be in another directory. */
bool contents_are_etcds(struct contents c);
/* ERR_EXISTS, with the next step, if both programs have a store and a log. It includes
 * contents_check. */
MUST_CHECK enum err contents_refuse_two(struct contents c, struct err_ctx *ec);
/* The member's store in a data directory, of either program. */
struct file_path contents_store_path(const char *data_dir);

#endif
