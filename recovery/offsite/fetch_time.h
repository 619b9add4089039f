/* fetch_time.h - finds the entry that a bucket's history had reached at a time.
 *
 * What        It lists the whole history, since any later name may show that a clock went back. It
 *             downloads only the pieces near that time (chain_prove).
 * Callers     fetch.c; recovery/changes.
 * Thread      one.
 */
#ifndef RECOVERY_OFFSITE_FETCH_TIME_H
#define RECOVERY_OFFSITE_FETCH_TIME_H

#include "recovery/backup/restorable.h"
#include "recovery/offsite/download.h"

/* ERR_END: the bucket cannot prove that time, and the text names the nearest ones that it can.
 * Damaged pieces are logged. */
MUST_CHECK enum err fetch_time_find(struct downloader *bucket, struct offsite_history history,
                                    uint64_t time_ms, struct logger *log,
                                    struct restorable_point *out, struct err_ctx *ec);

#endif
