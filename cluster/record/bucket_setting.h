/* bucket_setting.h - decides which bucket a server of `up` uploads to, by the cluster record and by
 * that server's own flags.
 *
 * What        The record has the bucket and the public keys. A server's flags become that setting
 *             if it is the first, if it was last set on this server, or with --share-bucket. Only
 *             --share-bucket makes it *binding*. Until then, a server that has a bucket in its
 *             flags keeps that one. See cluster/README.md, "The bucket".
 * Callers     the server at its start and in its periodic pass, `up`, and a restore.
 * Thread      the arena's owner.
 * Invariants  The record has no path and no credential. A copy of a cluster has no bucket.
 */
#ifndef CLUSTER_RECORD_BUCKET_SETTING_H
#define CLUSTER_RECORD_BUCKET_SETTING_H

#include "cluster/record/record.h"

/* A server's own flags. Zeroed: it has none. */
struct bucket_flags {
    struct bucket_setting setting; /* its `url` is NULL without the flag, and "" if that is empty */
    const char *const *options;    /* those of the URL that belong to this host, as "NAME=VALUE" */
    bool shares;                   /* --share-bucket */
};

/* `url` may be NULL. `keys` are the public keys themselves, not files of them. They are NULL if
 * they could not be read, and the setting then permits no upload. */
struct bucket_flags bucket_flags_of(struct arena *a, const char *url, const char *keys,
                                    bool unencrypted);
/* Appends options, which may be NULL, to a bucket's URL. An empty URL stays empty. */
const char *bucket_url_with(struct arena *a, const char *url, const char *const *options);

/* The cluster's setting. It is zeroed if there is none, or `record` is NULL. */
struct bucket_setting bucket_setting_of(const struct cluster_record *record);
/* Whether both mean no uploads, or uploads to the same URL with the same encryption. */
bool bucket_setting_same(struct bucket_setting x, struct bucket_setting y);
/* Changes `record` as the flags of the server `name` ask. */
void bucket_setting_apply(struct cluster_record *record, const struct bucket_flags *own,
                          const char *name);
/* What the server `name` uploads to, once it has applied its flags. `record` may be NULL. */
struct bucket_setting bucket_setting_in_use(const struct cluster_record *record,
                                            const struct bucket_flags *own, const char *name);
/* For a restore, which must not bring a former bucket or key back: takes the setting of `other`,
 * which may be NULL, if that is of the same cluster, and no earlier. */
void bucket_setting_keep_later(struct cluster_record *record, const struct cluster_record *other);

#endif
