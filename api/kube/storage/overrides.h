/* overrides.h - built-in resources that live in another store (--etcd-servers-overrides).
 *
 * What        Each further store has a kube_storage of its own, with its own revisions, leases,
 *             feeds, journals and catalogs. The main one leads to them, and every function of this
 *             folder that is given a resource turns to the right one by itself.
 *             See api/kube/README.md, "Separate and further stores".
 * Callers     tools/pintle-kube parses; api/kube/serve adds the stores; code that handles a revision
 *             or a store without naming a resource.
 * Thread      the server's loop. The stores are added before the first task runs.
 * Invariants  Revisions of two stores are never compared.
 */
#ifndef API_KUBE_STORAGE_OVERRIDES_H
#define API_KUBE_STORAGE_OVERRIDES_H

#include "api/kube/schema/resource.h"
#include "api/kube/storage/storage.h"

#define STORAGE_OVERRIDES_MAX 8u /* the most stores besides the main one; more are refused */

struct storage_overrides {
    size_t n_stores;
    const char *const *endpoints[STORAGE_OVERRIDES_MAX];
    /* The store of each resource, by the resource's id. 0 is the main store, and 1 is the first
     * further one. */
    uint8_t places[KUBE_RESOURCE_COUNT];
    /* The flag's items that have no effect, because they name no resource that can live in another
     * store. It may be NULL. */
    const char *const *without_effect;
};

/* `items` are "GROUP/RESOURCE#URL;URL", where RESOURCE may be "*". Returns NULL or the error. */
MUST_CHECK const char *storage_overrides_parse(struct arena *a, const char *const *items,
                                               struct storage_overrides *out);

/* Give a new storage one store for each of `overrides`. All are borrowed until storage_destroy. */
void storage_add_stores(struct kube_storage *storage, const struct storage_overrides *overrides,
                        struct store *const *stores);

/* The storage that holds `resource`. NULL stands for the keys that are no objects. */
struct kube_storage *storage_of(const struct kube_storage *storage,
                                const struct kube_resource *resource);
/* Returns the storage of the store number `index`, where 0 is the main one. Returns NULL past the
 * last. */
struct kube_storage *storage_at(const struct kube_storage *storage, size_t index);

/* `call` for the storage that holds `resource`, valid until the end of the enclosing block. */
#define STORAGE_CALL_FOR(call, resource)                                                           \
    (&(const struct storage_call){storage_of((call)->storage, resource), (call)->task,             \
                                  (call)->arena})

#endif
