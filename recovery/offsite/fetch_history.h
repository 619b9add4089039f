/* fetch_history.h - which of a bucket's histories a restore takes.
 *
 * What        The one that --history names, the latest, or the only one. A folder without snapshots
 *             and pieces is no history.
 * Callers     fetch.c.
 * Thread      one.
 */
#ifndef RECOVERY_OFFSITE_FETCH_HISTORY_H
#define RECOVERY_OFFSITE_FETCH_HISTORY_H

#include "api/s3/s3.h"
#include "base/log.h"
#include "recovery/offsite/object.h"

/* `wanted` is a name, "latest" or "". Warns if another history has later writes. ERR_NOT_FOUND;
 * ERR_INVALID lists the histories to choose from. */
MUST_CHECK enum err fetch_history_choose(struct s3 *s3, const char *wanted, struct logger *log,
                                         struct offsite_history *out, struct err_ctx *ec);

#endif
