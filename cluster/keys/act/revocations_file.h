/* revocations_file.h - a server's own copy of cluster/keys/revocations.h, which outlasts its store.
 *
 * What        The running server keeps the file up to date. While it is stopped, a restore or the
 *             supervisor adds what a store knows before that store is set aside.
 * Callers     revocations_pass.c, cluster/restore/act, cluster/host/act/execute.c.
 * Thread      the arena's owner. The calls block.
 */
#ifndef CLUSTER_KEYS_ACT_REVOCATIONS_FILE_H
#define CLUSTER_KEYS_ACT_REVOCATIONS_FILE_H

#include "cluster/host/act/host.h"
#include "cluster/keys/revocations.h"

#define REVOCATIONS_FILE "pki/revocations.json"
#define REVOCATIONS_FOUND_MAX 10u /* a restore looks in fewer places */

/* The states that a restore has found, that of its backup first. */
struct revocations_found {
    struct revocations *states[REVOCATIONS_FOUND_MAX];
    size_t n;
    const struct revocations *newest; /* the result of revocations_keep; NULL: nothing is known */
    const char *unread;               /* why this host's file or store was skipped; else NULL */
    struct store_position position;   /* of this host's store, which revocations_keep has read */
};

/* `state` may be NULL. */
void revocations_add(struct revocations_found *found, struct revocations *state);
/* NULL if the file is absent, and after an error, which works as in base/files.h. */
struct revocations *revocations_load(struct arena *a, const struct host *host, const char **error);
MUST_CHECK const char *revocations_save(struct arena *a, const struct host *host,
                                        const struct revocations *state);
/* Merge `found`, the file and the stopped store, and write the result to the file. What cannot be
 * read is skipped, because the damage may be the reason for a restore. */
MUST_CHECK const char *revocations_keep(struct arena *a, const struct host *host,
                                        struct revocations_found *found);

#endif
