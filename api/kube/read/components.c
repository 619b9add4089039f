/* components.c - componentstatuses: the health of the store, found by a linearizable read.
 *
 * Upstream also probes a scheduler and a controller manager on fixed local ports. They often run
 * elsewhere, which is why the resource is deprecated, so they are not listed here.
 */
#include "api/kube/read/read_internal.h"

#define STORE_COMPONENT "etcd-0"

static struct stored probe_store(struct kube_request *r)
{
    struct arena *a = r->arena;
    int64_t revision = 0;
    const struct kube_status *failure = storage_revision(STORAGE_CALL(r), &revision);
    struct val *component = val_new_map(a);
    val_set_str(a, component, "metadata.name", STORE_COMPONENT);
    struct val *condition = val_append_map(a, component, "conditions");
    val_set_str(a, condition, "type", "Healthy");
    val_set_str(a, condition, "status", failure == NULL ? "True" : "False");
    val_set_str(a, condition, "message", failure == NULL ? "ok" : failure->message);
    return (struct stored){.json = storage_encode(a, r->resource, component)};
}

struct kube_status *read_component(struct kube_request *r)
{
    if (!str_eq(r->name, STORE_COMPONENT)) {
        return kube_not_found(r->arena, "", r->resource->singular, r->name);
    }
    struct stored component = probe_store(r);
    return kube_reply_stored(r, 200, &component);
}

struct kube_status *read_components(struct kube_request *r, const struct filter *filter)
{
    struct stored component = probe_store(r);
    bool selected = filter_matches(filter, r->arena, component.json);
    return kube_reply_list(r, &component, selected ? 1 : 0, 0);
}
