/* bucket.h - a cluster's backups in a bucket: what a server uploads, and what a restore downloads.
 *
 * What        The store does the work (tools/lib/offsite). These backups hold the cluster's keys, so
 *             they leave the host encrypted unless a flag says otherwise.
 * Callers     `server`, `up` and `restore`.
 * Thread      main. The functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_BUCKET_H
#define TOOLS_PINTLE_KUBE_CLUSTER_BUCKET_H

#include "tools/lib/offsite/fetch.h"
#include "tools/pintle-kube/program.h"

#define BUCKET_FLAGS "backup-url", "backup-recipients", "backup-unencrypted"
#define BUCKET_KEYS_SUM "backup-keys.sum" /* of the keys that the bucket is known to have */
#define BUCKET_DOWNLOAD "download" /* a folder; it holds a decrypted backup during a restore */

extern const struct option_group bucket_upload_options, bucket_download_options;

/* Refuse flags that are malformed, or would upload in the clear unasked. */
void bucket_check_flags(const struct program *p);

/* Zeroed at the start. */
struct bucket_watch {
    unsigned n_ticks;
    uint64_t keys_sum;   /* 0: the file has not been read */
    int64_t requested_s; /* a backup of those keys, which is not yet in the bucket; 0: none */
};

/* Call it every second. Whether the keys have changed: the log that goes to the bucket may then hold
 * objects that the keys of the last snapshot cannot decrypt. */
bool bucket_wants_backup(struct bucket_watch *watch, const struct program *p, int64_t newest_due_s);

/* Download what the argument of `restore` names. NULL: it is no URL. The files have no names left,
 * and their paths are valid only in this program. */
const struct offsite_result *bucket_download(struct program *p);

#endif
