/* device_extended.c - extended resources, such as example.com/gpu, that a DeviceClass provides.
 *
 * On a node that does not list such a resource, the pod needs a ResourceClaim for it. Nodes differ
 * in what they list, so a cycle drafts a claim for each combination that it meets. If a draft wins,
 * the scheduler creates it and tries again. From then on it is a claim like any other.
 * A claim's name is made from its requests, so the next cycle finds it.
 */
#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/quota.h"
#include "base/hash.h"
#include "controllers/scheduler/devices.h"

#define IMPLICIT_PREFIX "deviceclass.resource.kubernetes.io/"
#define NAME_STEM_MAX 200 /* of the pod's name */

/* Of two classes for one resource the newer one counts, and then the first by name. */
static bool overrides(const struct val *class, const struct val *other)
{
    int64_t lead = timestamp_at(class, "metadata.creationTimestamp") -
                   timestamp_at(other, "metadata.creationTimestamp");
    return lead > 0 || (lead == 0 && strcmp(meta_name(class), meta_name(other)) < 0);
}

static const struct val *class_for(struct cycle *c, const char *resource)
{
    if (str_starts(resource, IMPLICIT_PREFIX)) {
        return cached_get(c->sync->cache, KUBE_RESOURCE(deviceclasses), "",
                          resource + strlen(IMPLICIT_PREFIX));
    }
    const struct val *found = NULL;
    OBJECTS_EACH (class, cached_list(c->sync->cache, c->arena, KUBE_RESOURCE(deviceclasses), "")) {
        if (val_str_is(class, "spec.extendedResourceName", resource) &&
            (found == NULL || overrides(class, found))) {
            found = class;
        }
    }
    return found;
}

struct dict extended_classes(struct cycle *c)
{
    struct dict classes = {.arena = c->arena};
    for (const struct other_request *r = c->pod->demand.others; r != NULL; r = r->next) {
        const struct val *class = r->amount > 0 ? class_for(c, r->name) : NULL;
        if (class != NULL) {
            dict_put(&classes, slice_str(r->name), class);
        }
    }
    return classes;
}

bool extended_is_claimed(const struct cycle *c, const struct sched_node *node, const char *resource)
{
    return c->devices != NULL && dict_get(&c->devices->classes, slice_str(resource)) != NULL &&
           quantity_sign(quantities_get(val_at(node->object, "status.allocatable"), resource)) == 0;
}

/* The requests for one resource. */
struct drafting {
    struct arena *arena;
    const char *resource, *class;
    struct val *requests, *mappings;
    struct val *spare; /* the request that init containers share; may be NULL */
};

static int64_t count_for(const struct drafting *d, const struct val *container)
{
    return quantity_value(quantities_get(val_at(container, "resources.requests"), d->resource));
}

static const char *request_name(const struct drafting *d, const struct val *container, size_t index)
{
    size_t rank = 0;
    VAL_EACH (request, val_at(container, "resources.requests")) {
        rank += strcmp(request->key, d->resource) < 0;
    }
    return str_printf(d->arena, "container-%zu-request-%zu", index, rank);
}

static struct val *add_request(struct drafting *d, const char *name, int64_t count)
{
    struct val *request = val_new_map(d->arena);
    val_set_str(d->arena, request, "name", name);
    val_set_str(d->arena, request, "exactly.deviceClassName", d->class);
    val_set_str(d->arena, request, "exactly.allocationMode", "ExactCount");
    val_set_int(d->arena, request, "exactly.count", count);
    val_push(d->requests, request);
    return request;
}

static void add_mapping(struct drafting *d, const struct val *container, const char *request)
{
    struct val *mapping = val_new_map(d->arena);
    val_set_str(d->arena, mapping, "containerName", val_str(container, "name"));
    val_set_str(d->arena, mapping, "resourceName", d->resource);
    val_set_str(d->arena, mapping, "requestName", request);
    val_push(d->mappings, mapping);
}

struct member {
    const struct val *container;
    bool stays; /* it is no plain init container */
};

/* An init container borrows the devices of the containers that start after it. */
static void draft_init_container(struct drafting *d, const struct member *members, size_t index)
{
    const struct val *container = members[index].container;
    int64_t missing = count_for(d, container);
    for (size_t i = index; missing > 0 && members[i].container != NULL; i++) {
        int64_t count = members[i].stays ? count_for(d, members[i].container) : 0;
        if (count > 0) {
            add_mapping(d, container, request_name(d, members[i].container, i));
            missing -= count;
        }
    }
    if (missing <= 0) {
        return;
    }
    if (d->spare == NULL) {
        d->spare = add_request(d, request_name(d, container, index), missing);
    }
    val_set_int(d->arena, d->spare, "exactly.count",
                MAX(missing, val_int(d->spare, "exactly.count")));
    add_mapping(d, container, val_str(d->spare, "name"));
}

static void draft_resource(struct drafting *d, const struct val *pod)
{
    size_t n = 0;
    size_t n_all = val_count(pod, "spec.initContainers") + val_count(pod, "spec.containers");
    struct member *members = xarena_calloc(d->arena, n_all + 1, sizeof(*members));
    VAL_EACH (container, val_at(pod, "spec.initContainers")) {
        members[n++] = (struct member){container, pod_is_sidecar(container)};
    }
    VAL_EACH (container, val_at(pod, "spec.containers")) {
        members[n++] = (struct member){container, true};
    }
    for (size_t i = 0; i < n; i++) {
        const struct val *container = members[i].container;
        if (!members[i].stays) {
            draft_init_container(d, members, i);
        } else if (count_for(d, container) > 0) {
            const char *name = request_name(d, container, i);
            add_request(d, name, count_for(d, container));
            add_mapping(d, container, name);
        }
    }
}

struct val *extended_draft(struct cycle *c, const struct sched_node *node, struct val **mappings)
{
    struct arena *a = c->arena;
    const struct val *pod = c->pod->object;
    struct val *claim = val_new_map(a);
    struct val *requests = val_ensure(a, claim, "spec.devices.requests", VAL_LIST);
    *mappings = val_new_list(a);
    DICT_EACH (entry, &c->devices->classes) {
        const char *resource = str_of_slice(a, entry->key);
        if (extended_is_claimed(c, node, resource)) {
            draft_resource(
                &(struct drafting){a, resource, meta_name(entry->value), requests, *mappings, NULL},
                pod);
        }
    }
    if (requests->len == 0) {
        return NULL;
    }
    const char *text = str_printf(a, "%s%s", c->pod->uid, kube_json_text(a, requests));
    int stem = (int)strnlen(meta_name(pod), NAME_STEM_MAX);
    stem -= meta_name(pod)[stem - 1] == '.'; /* no part of a name may begin with a dash */
    val_set_str(a, claim, "metadata.name",
                str_printf(a, "%.*s-extended-resources-%08" PRIx32, stem, meta_name(pod),
                           (uint32_t)hash64(text, strlen(text))));
    val_set_str(a, claim, "metadata.namespace", c->pod->namespace);
    val_put(a, val_ensure(a, claim, "metadata.annotations", VAL_MAP), ANNOTATION_EXTENDED_CLAIM,
            val_new_str(a, "true"));
    struct val *owner = meta_controller_reference(a, pod);
    val_remove(owner, "blockOwnerDeletion"); /* as upstream */
    val_append(a, claim, "metadata.ownerReferences", owner);
    return claim;
}
