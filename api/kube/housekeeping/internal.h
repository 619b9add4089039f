/* internal.h - the periodic tasks of this folder and their tools.
 *
 * What        A periodic task makes one pass over one concern and can be repeated without harm. housekeeping.c
 *             runs each in a task of its own, and again after a failure or an interval.
 * Callers     api/kube/housekeeping only.
 * Thread      the server's loop, in a task.
 */
#ifndef API_KUBE_HOUSEKEEPING_INTERNAL_H
#define API_KUBE_HOUSEKEEPING_INTERNAL_H

#include "api/kube/housekeeping/housekeeping.h"
#include "api/kube/schema/resource.h"
#include "api/kube/storage/overrides.h"
#include "api/kube/write/write.h"
#include "api/store/store.h"

/* What periodic tasks remember between passes. */
struct housekeeping_memory {
    char holder_uid[KUBE_UID_BYTES]; /* the UID in the holder of this server's identity Lease */
    bool announced;                  /* the store or the endpoints may still name this server */
    /* The store's lease on the key that announces this server as an endpoint of the `kubernetes`
     * service. It is 0 if not known. */
    int64_t master_lease;
    bool withdrawn; /* shutdown has begun */
    /* When the shutdown first tried to delete that announcing key, or 0 if it has not yet. */
    uint64_t withdrawal_began_ms;
    struct compaction {
        int64_t version;  /* the version of the store's key compact_rev_key at the last pass */
        int64_t revision; /* the store's revision at the last pass */
    } compactions[1 + STORAGE_OVERRIDES_MAX];
};

struct housekeeping_pass {
    struct kube_request *r; /* a request that acts as the server's own user */
    const struct kube_housekeeping_config *config;
    struct housekeeping_memory *memory;
    bool first; /* no pass of this periodic task has succeeded yet */
};

typedef struct kube_status *housekeeping_fn(const struct housekeeping_pass *pass);

/* bootstrap.c: these create the default objects that the folder objects/ defines. */
housekeeping_fn housekeeping_namespaces, housekeeping_priority_classes, housekeeping_api_services,
    housekeeping_cluster_roles, housekeeping_cluster_role_bindings, housekeeping_roles,
    housekeeping_role_bindings, housekeeping_priority_levels, housekeeping_flow_schemas;
/* flow_status.c */
housekeeping_fn housekeeping_flow_status;
/* service.c */
housekeeping_fn housekeeping_service_cidr, housekeeping_service, housekeeping_endpoints;
struct kube_status *housekeeping_end_master_lease(const struct housekeeping_pass *pass,
                                                  const char *address);
/* config_maps.c */
housekeeping_fn housekeeping_authentication, housekeeping_token_tracking;
/* identity.c */
housekeeping_fn housekeeping_identity, housekeeping_expired_identities;
/* resource_metrics.c */
housekeeping_fn housekeeping_resource_metrics;
/* compact.c */
housekeeping_fn housekeeping_compact;

/* --- ensure.c --- */

/* Changes `current` to match `wanted` where it must. Returns false if an update cannot do that, so
 * that the object has to be deleted and created again. */
typedef bool housekeeping_merge(struct arena *a, struct val *current, const struct val *wanted);

/* Creates `wanted`, or merges it into the existing object. If `merge` is NULL, an existing object
 * stays as it is. */
struct kube_status *housekeeping_ensure(struct kube_request *r,
                                        const struct kube_resource *resource,
                                        const struct val *wanted, housekeeping_merge *merge);
/* Delete `object` unless it has changed since it was read. */
struct kube_status *housekeeping_delete(struct kube_request *r,
                                        const struct kube_resource *resource,
                                        const struct val *object);
/* Give `object` this condition in its status, unless it has it already. */
struct kube_status *housekeeping_set_condition(struct kube_request *r,
                                               const struct kube_resource *resource,
                                               const struct val *object, struct val *condition,
                                               const char *manager);

typedef struct kube_status *housekeeping_visit(struct kube_request *r, const struct val *item,
                                               const void *arg);
/* Visit the items in several tasks, so that their writes share disk syncs. Returns one failure. */
struct kube_status *housekeeping_each(struct kube_request *r, const struct val *items,
                                      housekeeping_visit *visit, const void *arg);

/* Parses a printf-formatted YAML literal. The arguments are not escaped, so they must not come from
 * users. */
struct val *housekeeping_yaml(struct arena *a, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Copy the members of the map at `path` that `to` lacks. */
void housekeeping_add_members(struct arena *a, struct val *to, const struct val *from,
                              const char *path);
/* Copy the elements of the list at `path` that `to` lacks. */
void housekeeping_add_elements(struct arena *a, struct val *to, const struct val *from,
                               const char *path);

/* A direct call of the store, for keys that hold no Kubernetes object. */
struct housekeeping_store_call {
    struct store_call call;
    bool done;
};
/* Prepare `wait`, which is zero or was used before, for one operation. */
struct store_call *housekeeping_store_begin(struct kube_request *r,
                                            struct housekeeping_store_call *wait);
/* Suspends the task until the store has answered. The caller frees the result with
 * store_call_deinit. */
struct kube_status *housekeeping_store_await(struct kube_request *r,
                                             struct housekeeping_store_call *wait);

#endif
