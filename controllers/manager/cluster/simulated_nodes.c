/* simulated_nodes.c - the Node and its Lease. A key is a node, and stands for its pods too.
 *
 * Labels, capacity and addresses that a test has given to its own Node stay.
 */
#include "api/kube/object/built_ins.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/well_known.h"
#include "api/kube/schema/release.h"
#include "controllers/manager/cluster/simulated.h"

#define NODES KUBE_RESOURCE(nodes)
#define LEASES KUBE_RESOURCE(leases)
#define VOLUMES KUBE_RESOURCE(persistentvolumes)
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
    meta_set_annotation(a, node, LOCAL_DIRECTORY_ANNOTATION, "/simulated");
    meta_set_annotation(a, node, LOCAL_MADE_ANNOTATION, ordered_volumes(s, LOCAL_ORDER_MAKE));
    meta_set_annotation(a, node, LOCAL_REMOVED_ANNOTATION, ordered_volumes(s, LOCAL_ORDER_REMOVE));
}

static void fill_status(const struct sync *s, struct val *node, const struct cidr *pods)
{
    struct arena *a = s->arena;
    struct val *whole = val_ensure(a, node, "status.capacity", VAL_MAP);
    for (size_t i = 0; i < ARRAY_LEN(capacity); i++) {
        add_missing(a, whole, capacity[i][0], capacity[i][1]);
    }
    quantities_fill(a, val_ensure(a, node, "status.allocatable", VAL_MAP), whole);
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

static void sync_node(struct sync *s)
{
    const struct val *node = sync_object(s, NODES);
    struct cidr pods;
    if (!str_eq(str_or(meta_label(node, SIMULATED_LABEL), ""), "true") ||
        !cidr_parse(val_slice(node, "spec.podCIDR"), &pods)) {
        return;
    }
    renew_lease(s, node);
    struct val *next = val_clone(s->arena, node);
    fill_metadata(s, next);
    fill_status(s, next, &pods);
    action_set_apart(act_update(s, NODES, "status", node, next));
    simulated_sync_pods(s, next);
}

static void pod_changed(struct sync *s, const struct val *before, const struct val *after)
{
    const char *node = val_str(after != NULL ? after : before, "spec.nodeName");
    if (node[0] != '\0') {
        sync_enqueue(s, node);
    }
}

static void volume_changed(struct sync *s, const struct val *before, const struct val *after)
{
    const char *node = meta_label(after != NULL ? after : before, LOCAL_NODE_LABEL);
    if (node != NULL) {
        sync_enqueue(s, node);
    }
}

static const struct controller_watch watches[] = {
    {NODES, sync_enqueue_object},
    {KUBE_RESOURCE(pods), pod_changed},
    {VOLUMES, volume_changed},
    {LEASES, NULL},
    {0},
};

const struct controller simulated_nodes_controller = {
    .name = SIMULATED_NAME,
    .agent = SIMULATED_NAME,
    .off_by_default = true,
    .watches = watches,
    .sync = sync_node,
};
