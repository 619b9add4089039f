/* unreadable.h - stored values that cannot be decrypted or decoded.
 *
 * What        Builds the error for a get or a list that meets such values. That of a list names
 *             each of their keys, so that an administrator can remove them (write/unsafe_delete.c).
 * Callers     value.c, pages.c, outage.c.
 * Thread      the arena's owner.
 * Messages    Clients look for "corrupt object", and `status` for "cannot read the value".
 */
#ifndef API_KUBE_STORAGE_UNREADABLE_H
#define API_KUBE_STORAGE_UNREADABLE_H

#include "api/kube/object/status.h"

/* A list stops when it has met so many unreadable keys, and names those in its error. */
#define UNREADABLE_KEYS_MAX 100u
/* The reason of a cause: the value's KMS plugin has not provided its key. */
#define UNREADABLE_AWAITS_KEY "KeyUnavailable"

struct kube_resource;

/* 500, with the failure KUBE_VALUE_UNREADABLE and one cause, whose field is the key. */
struct kube_status *unreadable_value(struct arena *a, struct slice key, const char *why);
/* Adds the cause of a failure from unreadable_value to `found`. Returns false once that has
 * UNREADABLE_KEYS_MAX causes. */
bool unreadable_collect(struct arena *a, struct kube_causes *found,
                        const struct kube_status *failure);
/* Returns a list's failure, 500 StorageReadError, with the causes in `found`, which must not be
 * empty. */
struct kube_status *unreadable_list(struct arena *a, const struct kube_resource *resource,
                                    struct kube_causes found);

#endif
