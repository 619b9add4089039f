/* fetch.h - restores a store from a bucket, at a revision or a time.
 *
 * What        Downloads the newest snapshot that is not beyond the target, and applies the pieces
 *             of the log that follow it. A damaged object is skipped if other objects lead past it.
 * Callers     pintleutl's restore and verify; pintle-kube's restore.
 * Thread      one.
 * Invariants  The bucket is only read. A store that stops short of what was asked for is an error.
 *             So is a time whose state the bucket cannot prove (fetch_time.h).
 */
#ifndef RECOVERY_OFFSITE_FETCH_H
#define RECOVERY_OFFSITE_FETCH_H

#include "base/files.h"
#include "base/log.h"
#include "recovery/offsite/object.h"

/* The strings are the values of the command's flags. NULL or "": the flag was not given. */
struct offsite_request {
    const char *url;
    const char *const *identity_files; /* ended by NULL */
    const char *history;               /* a name or "latest"; needed if the bucket has several */
    const char *revision;              /* a number, or "latest", which is the default */
    const char *time;                  /* RFC 3339 */
    struct logger *log;                /* is told of progress, damage and later histories */
    bool is_sequential;                /* start no threads, and so fetch nothing ahead */
};

struct offsite_result {
    /* The downloaded snapshot that the restore began with. It has the attachment. */
    struct file_path snapshot;
    struct file_path store; /* a store file without a final checksum */
    struct offsite_history history;
    int64_t revision;
    uint64_t time_ms;   /* Unix time; the store holds no later write */
    uint64_t backup_ms; /* the time of the newest object that was used, by offsite_time_of */
    size_t n_pieces, n_damaged;
};

/* Both files are in the new directory `scratch`, which the caller removes (janitor.h).
 * The error names an object that is missing or damaged, and the last revision that can be reached. */
MUST_CHECK enum err offsite_fetch(const struct offsite_request *request, const char *scratch,
                                  struct offsite_result *out, struct err_ctx *ec);

#endif
