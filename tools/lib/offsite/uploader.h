/* uploader.h - copies a member's backups to a bucket.
 *
 * What        One thread uploads the archived log in pieces. Another uploads snapshots and removes
 *             old objects, so that neither delays the log. Both read the spool (backup/spool.h).
 * Callers     tools/pintle/serve.c. All but uploader_create accept NULL, which is "no bucket".
 * Thread      main.
 * Invariants  Neither the member nor its backups wait for the bucket. Objects are added to, and
 *             removed from, the folder of the member's own history only.
 * Manual      docs/offsite.md
 */
#ifndef TOOLS_LIB_OFFSITE_UPLOADER_H
#define TOOLS_LIB_OFFSITE_UPLOADER_H

#include "raft/member/member.h"
#include "tools/lib/backup/spool.h"

#define UPLOADER_STOP_MS 500u /* for the last piece, unless the last request failed */

struct uploader; /* opaque */

/* The logger and the metrics are borrowed until uploader_destroy. */
struct uploader_config {
    const char *url;        /* "": none */
    const char *recipients; /* as age_recipients_add takes them; "": no encryption */
    uint64_t retention;     /* as chain_expire takes it */
    struct logger *log;
    struct metrics *metrics;
};

/* *out is NULL without a URL. Nothing is sent yet. The error names the flag that is wrong. */
MUST_CHECK enum err uploader_create(const struct uploader_config *config, struct uploader **out,
                                    struct err_ctx *ec);
/* For the member's backups to fill. It lives as long as the uploader. */
struct spool *uploader_spool(const struct uploader *u);
/* A second call does nothing. */
void uploader_start(struct uploader *u, struct member *member);
/* About once a second after uploader_start: update the gauge, also while a request hangs.
 * Returns its value in milliseconds. */
uint64_t uploader_tick(struct uploader *u);
/* The bucket is known to have a snapshot that was due or requested at this Unix time. */
int64_t uploader_newest_due_s(const struct uploader *u);
/* After backup_stop. */
void uploader_stop(struct uploader *u);
/* After member_close and backup_destroy. */
void uploader_destroy(struct uploader **u);

#endif
