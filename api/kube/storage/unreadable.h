/* unreadable.h - stored values that cannot be decrypted or decoded.
 *
 * What        Their failure for a get, and for a list, which names each such key so that an
 *             administrator can remove them (write/unsafe_delete.c).
 * Callers     value.c, pages.c, outage.c.
 * Thread      the arena's owner.
 * Messages    Clients look for "corrupt object", and `status` for "cannot read the value".
 */
#ifndef API_KUBE_STORAGE_UNREADABLE_H
#define API_KUBE_STORAGE_UNREADABLE_H

#include "api/kube/object/status.h"

#define UNREADABLE_KEYS_MAX 100u /* in the failure of one list; it ends there */
/* The reason of a cause: the value's KMS plugin has not provided its key. */
#define UNREADABLE_AWAITS_KEY "KeyUnavailable"

struct kube_resource;

/* 500, with the failure KUBE_VALUE_UNREADABLE and one cause, whose field is the key. */
struct kube_status *unreadable_value(struct arena *a, struct slice key, const char *why);
/* Copy the cause of such a failure. Returns false once `found` is full. */
bool unreadable_collect(struct arena *a, struct kube_causes *found,
                        const struct kube_status *failure);
/* 500 StorageReadError. `found` is not empty. */
struct kube_status *unreadable_list(struct arena *a, const struct kube_resource *resource,
                                    struct kube_causes found);

#endif
