/* service.h - runs the uploader beside a real member.
 *
 * What        A thread for each job, so that neither a large snapshot nor a long removal delays the
 *             log or the report.
 * Callers     tools/pintle/serve.c. All but offsite_create accept NULL, which is "no bucket".
 * Thread      main.
 * Invariants  Neither the member nor its backups wait for the bucket.
 */
#ifndef RECOVERY_OFFSITE_SERVICE_H
#define RECOVERY_OFFSITE_SERVICE_H

#include "raft/member/member.h"
#include "recovery/offsite/uploader.h"

#define OFFSITE_STOP_MS 500u /* for the last piece, unless the last listing failed */

struct offsite; /* opaque */

/* *out is NULL if the URL is empty. Nothing is sent yet. The error names the flag that is wrong. */
MUST_CHECK enum err offsite_create(const struct uploader_config *config, struct offsite **out,
                                   struct err_ctx *ec);
/* For the member's backups to fill. It lives until offsite_destroy. */
struct spool *offsite_spool(const struct offsite *o);
/* A second call does nothing. */
void offsite_start(struct offsite *o, struct member *member);
/* About once a second after offsite_start: update the metrics, also while a request hangs. */
struct offsite_report offsite_tick(struct offsite *o);
/* After backup_stop. */
void offsite_stop(struct offsite *o);
/* After member_close and backup_destroy. */
void offsite_destroy(struct offsite **o);

#endif
