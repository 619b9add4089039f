/* nodes.c - the Node, its Lease and its volumes. A key is a node or a pod.
 *
 * Labels, capacity and addresses that a test has given to its own Node stay.
 */
#include "api/http/fields.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "api/kube/schema/release.h"
#include "node/kubelet/pod/admission.h"
#include "node/simulated/internal.h"

#define NODES KUBE_RESOURCE(nodes)
#define LEASES KUBE_RESOURCE(leases)
#define VOLUMES KUBE_RESOURCE(persistentvolumes)
#define CLASSES KUBE_RESOURCE(storageclasses)
#define CAPACITY_ANNOTATION "pintle/simulated-capacity" /* at the last sync: "cpu=32,pods=110" */
#define LEASE_NAMESPACE "kube-node-lease"
#define LEASE_SECONDS 40
#define RENEW_US (10 * TIMESTAMP_SECOND)

static const char *const capacity[][2] = {
    {"cpu", "32"}, {"memory", "256Gi"}, {"ephemeral-storage", "1Ti"}, {"pods", "110"}};

static const char *const conditions[][3] = {
    {"MemoryPressure", "False", "KubeletHasSufficientMemory"},
    {"DiskPressure", "False", "KubeletHasNoDiskPressure"},
    {"PIDPressure", "False", "KubeletHasSufficientPID"},
    {"Ready", "True", "KubeletReady"},
};

static void add_missing(struct arena *a, struct val *map, const char *key, const char *value)
{
    if (val_get(map, key) == NULL) {
        val_put(a, map, key, val_new_str(a, value));
    }
}

/* The UIDs of the node's volumes with this order; NULL when there are none. */
static const char *ordered_volumes(const struct sync *s, const char *order)
{
    const char *list = NULL;
    OBJECTS_EACH (volume, cached_list(s->cache, s->arena, VOLUMES, "")) {
        if (str_eq(str_or(meta_label(volume, LOCAL_NODE_LABEL), ""), s->name) &&
            str_starts(str_or(meta_annotation(volume, LOCAL_ORDER_ANNOTATION), ""), order)) {
            const char *uid = meta_uid(volume);
            list = list != NULL ? str_printf(s->arena, "%s,%s", list, uid) : uid;
        }
    }
    return list;
}

static void fill_metadata(const struct sync *s, struct val *node)
{
    struct arena *a = s->arena;
    struct val *labels = val_at(node, "metadata.labels");
    add_missing(a, labels, LABEL_HOSTNAME, s->name);
    add_missing(a, labels, LABEL_OS, "linux");
    add_missing(a, labels, LABEL_ARCH, "amd64");
    add_missing(a, labels, LOCAL_STORAGE, "true");
    meta_set_annotation(a, node, LOCAL_DIRECTORY_ANNOTATION, SIMULATED_DIRECTORY);
    meta_set_annotation(a, node, LOCAL_MADE_ANNOTATION, ordered_volumes(s, LOCAL_ORDER_MAKE));
    meta_set_annotation(a, node, LOCAL_REMOVED_ANNOTATION, ordered_volumes(s, LOCAL_ORDER_REMOVE));
}

/* An allocatable amount follows a change of the capacity, unless the test has set it lower. */
static void fill_resources(struct arena *a, struct val *node)
{
    struct val *whole = val_ensure(a, node, "status.capacity", VAL_MAP);
    for (size_t i = 0; i < ARRAY_LEN(capacity); i++) {
        add_missing(a, whole, capacity[i][0], capacity[i][1]);
    }
    struct val *allocatable = val_ensure(a, node, "status.allocatable", VAL_MAP);
    const char *before = meta_annotation(node, CAPACITY_ANNOTATION);
    struct val *now = val_new_list(a);
    VAL_EACH (amount, whole) {
        const char *pair = str_printf(a, "%s=%s", amount->key, val_str(amount, ""));
        words_add(a, now, pair);
        if (before != NULL && !http_list_has(before, pair) &&
            quantity_cmp(quantities_get(allocatable, amount->key), quantity_of(amount)) > 0) {
            val_remove(allocatable, amount->key);
        }
    }
    VAL_EACH (amount, before != NULL ? allocatable : NULL) {
        if (http_list_has(before, str_printf(a, "%s=%s", amount->key, val_str(amount, "")))) {
            val_detach(allocatable, amount);
        }
    }
    quantities_fill(a, allocatable, whole);
    meta_set_annotation(a, node, CAPACITY_ANNOTATION, words_join(a, words_sort_unique(now), ","));
}

static void fill_status(const struct sync *s, struct val *node, const struct cidr *pods)
{
    struct arena *a = s->arena;
    fill_resources(a, node);
    if (!val_has(node, "status.declaredFeatures")) {
        val_set(a, node, "status.declaredFeatures", pod_declared_features(a));
    }
    if (val_find(val_at(node, "status.addresses"), "type", "InternalIP") == NULL) {
        const struct ip first = cidr_address(pods, 1);
        struct val *address = val_append_map(a, node, "status.addresses");
        val_set_str(a, address, "type", "InternalIP");
        val_set_str(a, address, "address", ip_text(a, &first));
    }
    val_set_str(a, node, "status.nodeInfo.kubeletVersion", KUBE_VERSION);
    val_set_str(a, node, "status.nodeInfo.operatingSystem", meta_label(node, LABEL_OS));
    val_set_str(a, node, "status.nodeInfo.architecture", meta_label(node, LABEL_ARCH));
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        const char *const *row = conditions[i];
        if (!meta_condition_is(node, row[0], row[1])) {
            struct val *condition =
                meta_set_condition(a, node, s->now_us, row[0], row[1], row[2], "simulated");
            timestamp_set(a, condition, "lastHeartbeatTime", s->now_us, TIMESTAMP_SECONDS);
        }
    }
}

static void renew_lease(struct sync *s, const struct val *node)
{
    struct arena *a = s->arena;
    const struct val *current = cached_get(s->cache, LEASES, LEASE_NAMESPACE, s->name);
    int64_t renewed_us = timestamp_at(current, "spec.renewTime");
    if (current != NULL && renewed_us <= s->now_us && s->now_us < renewed_us + RENEW_US) {
        sync_enqueue_at(s, s->key, renewed_us + RENEW_US);
        return;
    }
    struct val *lease = val_new_map(a);
    val_set_str(a, lease, "metadata.name", s->name);
    val_set_str(a, lease, "metadata.namespace", LEASE_NAMESPACE);
    val_append(a, lease, "metadata.ownerReferences", meta_controller_reference(a, node));
    val_set_str(a, lease, "spec.holderIdentity", s->name);
    val_set_int(a, lease, "spec.leaseDurationSeconds", LEASE_SECONDS);
    timestamp_set(a, lease, "spec.renewTime", s->now_us, TIMESTAMP_MICROS);
    action_set_apart(current != NULL ? act_patch(s, LEASES, "", current, ACTION_MERGE_PATCH, lease)
                                     : act_create(s, LEASES, lease));
    sync_enqueue_at(s, s->key, s->now_us + RENEW_US);
}

/* A binding to system:node alone does not allow these writes, and the node works without them. */
static void set_field(struct sync *s, const struct kube_resource *resource,
                      const struct val *object, const char *path, const struct val *value)
{
    struct val *next = val_clone(s->arena, object);
    val_set(s->arena, next, path, val_clone(s->arena, value));
    struct action *update =
        act_update(s, resource, resource == CLAIMS ? "status" : "", object, next);
    if (update != NULL) {
        action_set_apart(update)->harmless_code = 403;
    }
}

static void grow_volumes(struct sync *s)
{
    const struct val *class = cached_get(s->cache, CLASSES, "", "local");
    if (val_str_is(class, "provisioner", LOCAL_STORAGE) &&
        !val_has(class, "allowVolumeExpansion")) {
        set_field(s, CLASSES, class, "allowVolumeExpansion", val_new_bool(s->arena, true));
    }
    OBJECTS_EACH (claim, cached_list(s->cache, s->arena, CLAIMS, "")) {
        const struct val *volume =
            cached_get(s->cache, VOLUMES, "", val_str(claim, "spec.volumeName"));
        const struct val *size = val_at(claim, "spec.resources.requests.storage");
        if (!val_str_is(claim, "status.phase", "Bound") ||
            !str_eq(str_or(meta_label(volume, LOCAL_NODE_LABEL), ""), s->name)) {
            continue;
        }
        const struct val *granted = val_at(volume, "spec.capacity.storage");
        if (quantity_cmp(quantity_of(size), quantity_of(granted)) > 0) {
            set_field(s, VOLUMES, volume, "spec.capacity.storage", size);
        } else {
            set_field(s, CLAIMS, claim, "status.capacity.storage", granted);
        }
    }
}

static void sync_node(struct sync *s)
{
    const struct val *node = sync_object(s, NODES);
    struct cidr pods;
    if (!str_eq(str_or(meta_label(node, SIMULATED_LABEL), ""), "true") ||
        !cidr_parse(val_slice(node, "spec.podCIDR"), &pods)) {
        return;
    }
    renew_lease(s, node);
    grow_volumes(s);
    struct val *next = val_clone(s->arena, node);
    fill_metadata(s, next);
    fill_status(s, next, &pods);
    action_set_apart(act_update(s, NODES, "status", node, next));
}

static void sync_key(struct sync *s)
{
    (s->namespace[0] != '\0' ? simulated_sync_pod : sync_node)(s);
}

static void node_changed(struct sync *s, const struct val *before, const struct val *after)
{
    sync_enqueue_object(s, before, after);
    if (node_is_simulated(after) && !node_is_simulated(before)) {
        OBJECTS_EACH (pod, cached_on_node(s->cache, s->arena, PODS, meta_name(after))) {
            sync_enqueue_object(s, NULL, pod);
        }
    }
}

static void volume_changed(struct sync *s, const struct val *before, const struct val *after)
{
    const char *node = meta_label(after != NULL ? after : before, LOCAL_NODE_LABEL);
    if (node != NULL) {
        sync_enqueue(s, node);
    }
}

/* Without this, a pod that waits for the object would find it only at its next retry. */
static void input_changed(struct sync *s, const struct val *before, const struct val *after)
{
    OBJECTS_EACH (pod, cached_list(s->cache, s->arena, PODS,
                                   meta_namespace(after != NULL ? after : before))) {
        if (val_str_is(pod, "status.phase", "Pending")) {
            sync_enqueue_object(s, NULL, pod);
        }
    }
    if (s->resource == CLAIMS) {
        volume_changed(s, NULL,
                       cached_get(s->cache, VOLUMES, "", val_str(after, "spec.volumeName")));
    }
}

static const struct controller_watch watches[] = {
    {NODES, node_changed},
    {PODS, simulated_pod_changed},
    {KUBE_RESOURCE(secrets), input_changed},
    {KUBE_RESOURCE(configmaps), input_changed},
    {CLAIMS, input_changed},
    {CLASSES, NULL},
    {VOLUMES, volume_changed},
    {LEASES, NULL},
    {0},
};

const struct controller simulated_nodes_controller = {
    .name = SIMULATED_NAME,
    .agent = SIMULATED_NAME,
    .off_by_default = true,
    .watches = watches,
    .sync = sync_key,
    .state_bytes = sizeof(struct dict),
    .deinit = simulated_pods_clear,
};
