/* records.h - what a controller remembers by name between syncs.
 *
 * What        Plain structs in a heap dict, each in one block with a copy of its key.
 * Callers     controllers.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_RECORDS_H
#define CONTROLLERS_FRAME_RECORDS_H

#include "base/dict.h"
#include "controllers/frame/settings.h"

/* The record under `key`, or NULL. */
void *records_find(const struct dict *records, const char *key);
/* The same, but a missing record is added with `size` zero bytes. */
void *records_ensure(struct dict *records, const char *key, size_t size);
void records_remove(struct dict *records, const char *key);
/* Free all records. The dict is empty and usable afterwards. It also serves as the `deinit` of
 * a controller whose whole state is one such dict. */
void records_clear(void *records);

#endif
