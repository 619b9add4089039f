/* client_side.h - what a client writes when the server refuses its server-side apply.
 *
 * What        A three-way merge with the rules of `kubectl apply`. The manager's entry in
 *             managedFields says what was applied before, and is kept true for the next apply.
 * Callers     cluster/manifests.
 * Thread      the arena's owner.
 * Invariants  `live` is an object as a server has sent it, with its metadata. `type` is NULL for a
 *             custom resource. The members of maps may be sorted by key, as in fields.h.
 */
#ifndef API_KUBE_FIELDS_CLIENT_SIDE_H
#define API_KUBE_FIELDS_CLIENT_SIDE_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

/* Returns the body for an update: `live` with the fields of `config` merged in. It lacks the fields
 * that `config` sets to null, and those that an earlier apply by `manager` or kubectl named and
 * `config` no longer does. */
struct val *fields_merge_client_side(struct arena *a, const struct kube_type *type,
                                     const char *manager, const struct val *live,
                                     const struct val *config);

/* Returns a merge patch that leaves `manager` with a single entry in managedFields, of the
 * operation Apply. Returns NULL if none is needed. With `config` and `type`, the entry has the
 * fields of `config`. Otherwise it has all that the manager has applied or updated, where a
 * Secret's stringData counts as its data. */
struct val *fields_record_as_applied(struct arena *a, const struct kube_type *type,
                                     const char *manager, const struct val *live,
                                     const struct val *config);

#endif
