/* rotation_files.h - the keys of a rotation.
 *
 * What        Makes new keys, and decides which keys a restore of an earlier backup brings back.
 * Callers     server/rotation.c, certificates.c and restore.c.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_KEYS_ACT_ROTATION_FILES_H
#define CONTROLLERS_CLUSTER_KEYS_ACT_ROTATION_FILES_H

#include "controllers/cluster/host/act/host.h"
#include "controllers/cluster/keys/rotation.h"

/* The last rotation whose files this server has. */
struct rotation rotation_installed(struct arena *a, const struct host *host);
/* New keys for a request of these `parts`. It may suspend the task. Nothing is written. */
struct rotation_keys rotation_make_keys(struct arena *a, const struct host *host, struct task *task,
                                        const char *const *parts);
/* The certificates that the API presents behind its own; may be "". */
const char *rotation_chain(struct arena *a, const struct host *host);

/* `keys` are those of a backup (keys.h). If this host has replaced them since, the result has its
 * CAs and its token key instead, so that running hosts go on and revoked keys stay dead. */
const struct val *rotation_keep_later_keys(struct arena *a, const struct host *host,
                                           const struct val *keys);
/* What a restore of those keys does to this host's and to the other hosts, as lines; may be "". */
const char *rotation_describe_restore(struct arena *a, const struct host *host,
                                      const struct val *keys);

#endif
