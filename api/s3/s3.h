/* s3.h - a blocking client for a folder in an S3-compatible bucket.
 *
 * What        Put, get, list and delete below the prefix of a URL. Names are relative to the prefix:
 *             with s3://bucket/prod, "a/b" is the object "prod/a/b".
 * Callers     recovery/offsite; the tools' commands for buckets.
 * Thread      one at a time, except s3_cancel. Never an event loop: every call waits.
 * Invariants  Credentials come from AWS_* variables and the shared files, which are read again for
 *             each request. No metadata service is asked, and no error holds a secret.
 * Errors      A request is tried at least S3_ATTEMPTS times before it ends with one of the first two.
 *               ERR_IO        no connection, a server error, throttling or an unreadable answer
 *               ERR_TIMEOUT   nothing moved for the URL's timeout
 *               ERR_PERM      credentials are missing or refused
 *               ERR_INVALID   no such bucket, an untrusted certificate, or another refusal
 *               ERR_NOT_FOUND no such object
 *               ERR_EXISTS    the server shows another object of that name
 *               ERR_NO_DISK   the bucket is full, or over its quota
 *               ERR_CANCELED  after s3_cancel
 * Manual      docs/reference/buckets.md
 */
#ifndef API_S3_S3_H
#define API_S3_S3_H

#include "base/byte_sink.h"

#define S3_ATTEMPTS 4u

struct s3;        /* opaque */
struct s3_upload; /* opaque */

struct s3_object {
    const char *name; /* a folder's name ends with '/' */
    uint64_t size;
    int64_t modified_s; /* Unix time by the server's clock; 0 for a folder */
};

struct s3_listing {
    const char *prefix; /* only names that begin with it; may be NULL */
    const char *after;  /* only names that sort after it; may be NULL */
    bool folds;         /* report the names in a subfolder once, as that folder */
    /* An error ends the listing and is returned. `each` may use the client. */
    enum err (*each)(void *arg, const struct s3_object *object, struct err_ctx *ec);
    void *arg;
};

/* Whether `text` begins with "s3://", in either case. */
bool s3_is_url(const char *text);
/* Whether the same call may succeed later although nobody changes a setting. */
bool s3_is_transient(enum err e);

/* `url` is s3://BUCKET[/PREFIX][?OPTION=VALUE&...], with the options endpoint, region, profile,
 * credentials-file, ca-file, addressing (path or virtual), timeout, sse and sse-kms-key-id. Only the
 * URL is checked: nothing is read or sent. ERR_INVALID. */
MUST_CHECK enum err s3_open(const char *url, struct s3 **out, struct err_ctx *ec);
void s3_close(struct s3 **s3);
/* "s3://BUCKET/PREFIX" without options, for messages. Valid until s3_close. */
const char *s3_location(const struct s3 *s3);
/* Keep retrying after transient errors, beyond S3_ATTEMPTS, until a request has made no progress
 * for `ms`. That applies only once the server has answered as S3 does, so a wrong endpoint still
 * fails quickly. Once it has accepted a request, missing or refused credentials are waited out too. */
void s3_set_patience(struct s3 *s3, uint64_t ms);
/* Any thread. The call under way and all later ones end with ERR_CANCELED. */
void s3_cancel(struct s3 *s3);

/* Begin a new object of up to `bytes`. It appears whole or not at all, and is sent with its
 * checksums. ERR_EXISTS if the name is taken; a server without conditional writes overwrites it.
 *
 * It goes in at most 1,000 parts of one size. A part of up to 32 MiB is held in memory, and a larger
 * one in an unnamed file beside the path `beside`, which may be NULL for an object below 32 GB.
 * Giving up would lose the parts that have arrived. So the more there are, the longer a transient
 * error is retried, and missing or refused credentials are waited out for five minutes once the
 * server has accepted the upload's first request. Other calls on `s3` are allowed meanwhile. */
struct s3_upload *s3_upload_begin(struct s3 *s3, const char *name, uint64_t bytes,
                                  const char *beside);
struct byte_sink s3_upload_sink(struct s3_upload *upload);
/* Finish the upload, so that the object appears. It frees *upload and leaves NULL. After an error
 * the parts are dropped. */
MUST_CHECK enum err s3_upload_commit(struct s3_upload **upload, struct err_ctx *ec);
/* Drop the parts. That is tried briefly even after s3_cancel. Accepts NULL. */
void s3_upload_abort(struct s3_upload **upload);
/* Drop the parts of unfinished uploads whose names begin with `prefix`, if they began at least
 * `age_s` ago by the server's clock. A killed process leaves such parts, and they are billed. */
MUST_CHECK enum err s3_drop_unfinished(struct s3 *s3, const char *prefix, uint64_t age_s,
                                       struct err_ctx *ec);

/* Write an object to `sink`, each byte once: a broken transfer resumes where it ended. The sink's
 * error ends the call and is returned. The sink must not use `s3`. */
MUST_CHECK enum err s3_get(struct s3 *s3, const char *name, struct byte_sink sink,
                           struct err_ctx *ec);
/* Visit objects over as many pages as it takes. Most servers list in bytewise order; not all do. */
MUST_CHECK enum err s3_list(struct s3 *s3, const struct s3_listing *listing, struct err_ctx *ec);
/* An object that is missing is no error. */
MUST_CHECK enum err s3_delete(struct s3 *s3, const char *name, struct err_ctx *ec);

#endif
