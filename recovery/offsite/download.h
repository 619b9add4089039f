/* download.h - downloads one object, decrypts it, and verifies the checksum in its name.
 *
 * What        The bytes are streamed to the sink before the checksum is known, so the caller may
 *             rely on them only after the call has returned OK.
 * Callers     fetch.c; recovery/changes.
 * Thread      one.
 */
#ifndef RECOVERY_OFFSITE_DOWNLOAD_H
#define RECOVERY_OFFSITE_DOWNLOAD_H

#include "api/age/age.h"
#include "api/s3/s3.h"
#include "recovery/offsite/fetch_progress.h"
#include "recovery/offsite/prefetch.h"

struct downloader {
    struct s3 *s3; /* owned */
    struct age_identities identities;
    struct prefetch *prefetch;       /* the caller's; may be NULL */
    struct fetch_progress *progress; /* the caller's; may be NULL */
};

/* `identity_files` ends with NULL, and may be NULL. Call downloader_close after an error too. */
MUST_CHECK enum err downloader_open(struct downloader *d, const char *url,
                                    const char *const *identity_files, struct err_ctx *ec);
void downloader_close(struct downloader *d);
/* ERR_CORRUPT: this object is damaged, missing or for another key, but others may be usable. */
MUST_CHECK enum err download(struct downloader *d, const struct offsite_object *object,
                             struct byte_sink out, struct err_ctx *ec);
/* Replace `out` by the piece's content. A piece that cannot be used is logged and marked
 * `is_spoiled`, which is no error. */
MUST_CHECK enum err download_piece(struct downloader *d, struct offsite_object *piece,
                                   struct logger *log, struct bytes *out, struct err_ctx *ec);
MUST_CHECK enum err download_to_file(struct downloader *d, const struct offsite_object *object,
                                     const char *path, struct err_ctx *ec);

#endif
