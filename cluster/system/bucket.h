/* bucket.h - a host's files about the cluster's backups in a bucket.
 *
 * What        The store does the uploads (recovery/offsite). This asks for a backup when the keys
 *             change, and downloads one for a restore.
 * Callers     `server` and `restore`.
 * Thread      main.
 */
#ifndef CLUSTER_SYSTEM_BUCKET_H
#define CLUSTER_SYSTEM_BUCKET_H

#include "cluster/host/act/host.h"
#include "recovery/offsite/fetch.h"

#define BUCKET_KEYS_SUM "backup-keys.sum" /* of the keys that the bucket is known to have */
#define BUCKET_DOWNLOAD "download" /* a folder; it holds a decrypted backup during a restore */

/* Zeroed at the start. */
struct bucket_watch {
    unsigned n_ticks;
    uint64_t keys_sum;  /* 0: the file has not been read */
    bool has_requested; /* a backup of those keys, which is not yet in the bucket */
};

/* Call it every second. Whether the keys have changed: the log that goes to the bucket may then hold
 * objects that the keys of the last snapshot cannot decrypt. */
bool bucket_wants_backup(struct bucket_watch *watch, const struct host *host, bool awaits_request);

/* Whether a snapshot with this host's present keys is known to have arrived. */
bool bucket_has_keys(struct arena *a, const struct host *host);

/* `out` is zeroed. Its files have no names left, and their paths are valid only in this program. */
MUST_CHECK const char *bucket_download(struct arena *a, const struct host *host,
                                       const struct offsite_request *request,
                                       struct offsite_result *out);

#endif
