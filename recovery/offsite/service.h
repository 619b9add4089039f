/* service.h - runs the uploader (uploader.h) in a server, with real threads and a real member.
 *
 * What        Each of the uploader's jobs has its own thread, so that neither a large snapshot nor
 *             a long removal delays the log's upload or the report.
 * Callers     tools/pintle/serve.c. All but offsite_create accept NULL, which is "no bucket".
 * Thread      main.
 * Invariants  Neither the member nor its backups wait for the bucket.
 */
#ifndef RECOVERY_OFFSITE_SERVICE_H
#define RECOVERY_OFFSITE_SERVICE_H

#include "raft/member/member.h"
#include "recovery/offsite/uploader.h"

/* How long a stop waits for the upload of the last piece. It does not wait if the last listing
 * failed. */
#define OFFSITE_STOP_MS 500u

struct offsite; /* opaque */

/* *out is NULL if the URL is empty. Nothing is sent yet. The error names the flag that is wrong. */
MUST_CHECK enum err offsite_create(const struct uploader_config *config, struct offsite **out,
                                   struct err_ctx *ec);
/* The spool, which the backup thread fills. It lives until offsite_destroy. */
struct spool *offsite_spool(const struct offsite *o);
/* Start the threads. A second call does nothing. */
void offsite_start(struct offsite *o, struct member *member);
/* A cluster that a restore has replaced must upload nothing, or its history would be the bucket's
 * latest. A request that is under way goes on. */
void offsite_pause(struct offsite *o, bool is_paused);
/* Call it about once a second after offsite_start. It updates the metrics and returns the report,
 * even while a request to the bucket hangs. */
struct offsite_report offsite_tick(struct offsite *o);
/* After backup_stop. */
void offsite_stop(struct offsite *o);
/* After member_close and backup_destroy. */
void offsite_destroy(struct offsite **o);

#endif
