/* span_cache.h - keeps what a walk of the older logs has found, for the next start.
 *
 * What        The walk reads one header for each second of writes, which after a reboot is a day's
 *             worth of random reads. So its result is saved beside the store. The file is a copy of
 *             the structs, and no part of any format: it is ignored unless everything fits.
 * Callers     backup_watch.c.
 * Thread      the backup's.
 */
#ifndef RECOVERY_BACKUP_SPAN_CACHE_H
#define RECOVERY_BACKUP_SPAN_CACHE_H

#include "recovery/backup/restorable.h"

/* `signature` stands for the files that were walked. A failure only costs the next start a walk. */
void span_cache_save(const char *store_dir, uint64_t signature, const struct restorable *r);
/* false: nothing was saved for these files, and *out is unchanged. */
bool span_cache_load(const char *store_dir, uint64_t signature, struct restorable *out);

#endif
