/* bucket.h - the flags for a cluster's backups in a bucket.
 *
 * What        The store does the work (recovery/offsite). These backups hold the cluster's keys, so
 *             they leave the host encrypted unless a flag says otherwise.
 * Callers     `server`, `up` and `restore`.
 * Thread      main. The functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_BUCKET_H
#define TOOLS_PINTLE_KUBE_CLUSTER_BUCKET_H

#include "cluster/system/bucket.h"
#include "tools/pintle-kube/program.h"

extern const struct option_group bucket_upload_options, bucket_download_options;

/* Merges the flags that `up` was given with the kept ones (cluster/up/kept_flags.h). A change of
 * the bucket starts from the one that this server uses, and gets --share-bucket. */
const char *const *bucket_merge_flags(const struct flag_set *given, const char *const *kept);

/* Refuse flags that are malformed, or would upload in the clear unasked. */
void bucket_check_flags(const struct program *p);

/* What the argument and the flags of `restore` ask for. NULL: the argument is no URL. */
const struct offsite_request *bucket_request_of(struct program *p);

#endif
