/* cache.h - the controllers' view of the cluster.
 *
 * What        Normalized, read-only trees of the watched resources, indexed by namespace, owner and
 *             node. Each has kind and apiVersion, and none has managedFields.
 * Callers     controllers read it; manager.c fills it through cache_table.h.
 * Thread      the manager's.
 * Lifetime    A tree is valid until a `changed` callback has seen it as `before`.
 * Invariants  Each resource lags behind the server by itself. The order of a list depends only on
 *             the history of changes. In a manager's cache, objects share parts, and the members of
 *             a map may be in another order than the server's.
 */
#ifndef CONTROLLERS_FRAME_CACHE_H
#define CONTROLLERS_FRAME_CACHE_H

#include "api/kube/object/val.h"
#include "api/kube/schema/resource.h"
#include "controllers/frame/objects.h"

struct kube_cache; /* opaque */

/* NULL when absent. The namespace of a cluster-wide object is "". */
const struct val *cached_get(const struct kube_cache *cache, const struct kube_resource *resource,
                             const char *namespace, const char *name);
/* The namespace "" stands for all objects. */
struct objects cached_list(const struct kube_cache *cache, struct arena *a,
                           const struct kube_resource *resource, const char *namespace);
size_t cached_count(const struct kube_cache *cache, const struct kube_resource *resource,
                    const char *namespace);
/* Objects of any namespace with an owner reference to `uid`, be it a controller's or not. */
struct objects cached_owned_by(const struct kube_cache *cache, struct arena *a,
                               const struct kube_resource *resource, const char *uid);
/* Objects of a namespace that have no controller. */
struct objects cached_orphans(const struct kube_cache *cache, struct arena *a,
                              const struct kube_resource *resource, const char *namespace);
size_t cached_count_orphans(const struct kube_cache *cache, const struct kube_resource *resource,
                            const char *namespace);
/* The pods of a namespace that have a label. Only a manager's cache has this index. */
struct objects cached_pods_labeled(const struct kube_cache *cache, struct arena *a,
                                   const char *namespace, const char *key, const char *value);
size_t cached_count_pods_labeled(const struct kube_cache *cache, const char *namespace,
                                 const char *key, const char *value);
/* Objects by spec.nodeName, which must not be "". */
struct objects cached_on_node(const struct kube_cache *cache, struct arena *a,
                              const struct kube_resource *resource, const char *node);

/* The resources that the server's discovery lists, each in its preferred version. A cursor starts
 * at 0, and NULL ends the walk. One that is not built in has only names, scope and verbs.
 * The pointers stay valid as long as the cache. */
const struct kube_resource *cached_next_resource(const struct kube_cache *cache, size_t *cursor);
/* The served resource for a reference, whose version does not count; NULL when there is none. */
const struct kube_resource *cached_resource_of(const struct kube_cache *cache,
                                               const char *api_version, const char *kind);
/* Whether the resource is watched and has been listed. */
bool cached_is_loaded(const struct kube_cache *cache, const struct kube_resource *resource);
/* Group versions whose discovery fails, separated by commas; "" when there are none. */
const char *cached_discovery_failures(const struct kube_cache *cache);

#endif
