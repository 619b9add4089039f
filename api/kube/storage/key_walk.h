/* key_walk.h - the values below a prefix, as the store has them.
 *
 * What        Visits raw values without decoding them, for work that an unreadable value must not
 *             stop. Pages are read at different revisions, and other tasks run between them.
 * Callers     reencrypt.c, survey.c.
 * Thread      the call's task.
 */
#ifndef API_KUBE_STORAGE_KEY_WALK_H
#define API_KUBE_STORAGE_KEY_WALK_H

#include "api/kube/storage/storage.h"
#include "api/store/store.h"

/* Is called for each key. The arena of `page` lasts only for the present page of keys. Returning a
 * failure ends the walk. */
typedef struct kube_status *key_visitor(const struct storage_call *page, struct store_kv kv,
                                        void *arg);

/* Visits each key below `prefix`, which ends with a slash. Any failure is returned as a 500. */
struct kube_status *storage_walk(const struct storage_call *call, const char *prefix,
                                 key_visitor *visit, void *arg);

#endif
