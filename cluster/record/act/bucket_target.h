/* bucket_target.h - completes the cluster's bucket (bucket_setting.h) with this host's files.
 *
 * What        A host names its access keys and its bucket's CA in its own --backup-url. Where it
 *             does not, the files below in its data directory count, if they exist.
 * Callers     the server, at its start and in its periodic pass.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RECORD_ACT_BUCKET_TARGET_H
#define CLUSTER_RECORD_ACT_BUCKET_TARGET_H

#include "cluster/host/act/host.h"

#define BUCKET_CREDENTIALS "s3-credentials"
#define BUCKET_CA "s3-ca.crt"

/* What this host's store is to be started with. `record` may be NULL. `name` is NULL for a plain
 * `server`, which goes by its flags alone. */
struct bucket_setting bucket_target_of(struct arena *a, const struct host *host,
                                       const struct cluster_record *record, const char *name);

#endif
