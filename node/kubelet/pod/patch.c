/* patch.c - lists the fields and conditions that the kubelet owns. */
#include "node/kubelet/pod/patch.h"

#include "api/kube/object/meta.h"
#include "api/kube/object/normalize.h"

static const char *const own_fields[] = {"phase",
                                         "observedGeneration",
                                         "startTime",
                                         "qosClass",
                                         "hostIP",
                                         "hostIPs",
                                         "podIP",
                                         "podIPs",
                                         "initContainerStatuses",
                                         "containerStatuses",
                                         "ephemeralContainerStatuses",
                                         "allocatedResources",
                                         "resources",
                                         NULL};
static const char *const lasting_conditions[] = {
    "PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled",
    "AllContainersRestarting",   NULL};
static const char *const passing_conditions[] = {"PodResizePending", "PodResizeInProgress", NULL};

static void add_deletion(struct arena *a, struct val *list, const char *key, const char *value)
{
    struct val *item = val_push(list, val_new_map(a));
    val_set_str(a, item, "$patch", "delete");
    val_set_str(a, item, key, value);
}

static void clear_absent_texts(struct arena *a, struct val *v)
{
    if (!val_has(v, "reason")) {
        val_put(a, v, "reason", val_new(a, VAL_NULL));
    }
    if (!val_has(v, "message")) {
        val_put(a, v, "message", val_new(a, VAL_NULL));
    }
}

/* The server merges these lists, so old addresses have to be named. */
static void replace_addresses(struct arena *a, struct val *list, const struct val *stored)
{
    VAL_EACH (old, list != NULL ? stored : NULL) {
        if (val_find(list, "ip", val_str(old, "ip")) == NULL) {
            add_deletion(a, list, "ip", val_str(old, "ip"));
        }
    }
}

struct val *pod_status_patch(struct arena *a, const struct val *stored, const struct val *status)
{
    struct val *patch = val_new_map(a);
    val_carry(a, patch, stored, "metadata.uid");
    struct val *out = val_add(patch, "status", val_copy(a, status));
    if (!val_str_is(stored, "status.phase", val_str(status, "phase"))) {
        clear_absent_texts(a, out);
    }
    replace_addresses(a, val_get(out, "podIPs"), val_at(stored, "status.podIPs"));
    if (!val_has(out, "podIPs") && val_has(stored, "status.podIPs")) {
        val_put(a, out, "podIP", val_new(a, VAL_NULL));
        val_put(a, out, "podIPs", val_new(a, VAL_NULL));
    }
    replace_addresses(a, val_get(out, "hostIPs"), val_at(stored, "status.hostIPs"));
    struct val *conditions = val_get(out, "conditions");
    if (conditions == NULL) {
        return patch;
    }
    struct val *order = val_add(out, "$setElementOrder/conditions", val_new_list(a));
    VAL_EACH (condition, conditions) {
        val_carry(a, val_push(order, val_new_map(a)), condition, "type");
        clear_absent_texts(a, condition);
    }
    for (const char *const *type = passing_conditions; *type != NULL; type++) {
        if (val_find(conditions, "type", *type) == NULL && meta_condition(stored, *type) != NULL) {
            add_deletion(a, conditions, "type", *type);
        }
    }
    return patch;
}

static void drop_empty_members(struct val *v)
{
    VAL_EACH (child, v) {
        drop_empty_members(child);
        if (child->type >= VAL_LIST && child->len == 0) {
            val_detach(v, child);
        }
    }
}

uint64_t pod_status_digest(struct arena *a, const struct val *status)
{
    struct val *own = status != NULL ? val_clone(a, status) : val_new_map(a);
    kube_drop_zeros(own, KUBE_TYPE(core_v1_PodStatus));
    drop_empty_members(own);
    uint64_t digest = 0;
    VAL_EACH (condition, val_get(own, "conditions")) {
        const char *type = val_str(condition, "type");
        if (str_in(type, lasting_conditions) || str_in(type, passing_conditions)) {
            digest += val_hash(condition);
        }
    }
    VAL_EACH (field, own) {
        if (!str_in(field->key, own_fields)) {
            val_detach(own, field);
        }
    }
    return digest + val_hash(own);
}
