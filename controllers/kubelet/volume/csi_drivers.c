/* csi_drivers.c - greets a CSI driver, and tells the API server about all of them. */
#include "controllers/kubelet/volume/csi_drivers.h"

#include "api/kube/object/json.h"
#include "controllers/frame/action.h"
#include "controllers/frame/in_tree.h"
#include "controllers/kubelet/cluster/node_object.h"
#include "controllers/kubelet/host/duty.h"
#include "controllers/kubelet/volume/csi_calls.h"
#include "controllers/kubelet/volume/internal.h"

#define RETRY_FIRST_MS 100u
#define RETRY_MAX_MS 60000u
#define NODE_IDS "csi.volume.kubernetes.io/nodeid"

struct rpc_result csi_call(struct kubelet *k, struct task *task, struct arena *a,
                           const struct plugin *driver, const struct rpc_method *method,
                           const struct val *fields)
{
    struct val *request = val_new_map(a);
    for (const struct rpc_field *f = method->request; f != NULL && f->name != NULL; f++) {
        val_carry(a, request, fields, f->name);
    }
    return plugin_call(k, task, a, driver->endpoint, method, request, (struct rpc_options){0});
}

static const char *greet(struct kubelet *k, struct task *task, struct arena *a,
                         struct plugin *driver)
{
    struct rpc_result result = csi_call(k, task, a, driver, &csi_get_capabilities, NULL);
    unsigned abilities = csi_abilities_of(result.reply);
    if (result.error == NULL) {
        result = csi_call(k, task, a, driver, &csi_get_info, NULL);
    }
    if (result.error != NULL) {
        return result.error;
    }
    val_set_int(a, result.reply, "abilities", abilities);
    driver->details = result.reply;
    return val_str_is(result.reply, "node_id", "") ? "the driver gives no node_id" : NULL;
}

/* The CSINode's entry for a driver. Its topology goes into the patch of the Node. */
static struct val *describe(struct arena *a, const struct plugin *record, struct val *node_patch)
{
    struct val *entry = val_new_map(a);
    val_set_str(a, entry, "name", record->name);
    val_set_str(a, entry, "nodeID", val_str(record->details, "node_id"));
    VAL_EACH (segment, val_at(record->details, "accessible_topology.segments")) {
        val_push(val_ensure(a, entry, "topologyKeys", VAL_LIST), val_new_str(a, segment->key));
        meta_set_label(a, node_patch, segment->key, segment->string);
    }
    val_sort_strings(val_get(entry, "topologyKeys"));
    int64_t n_max = val_int(record->details, "max_volumes_per_node");
    if (n_max > 0) {
        val_set_int(a, entry, "allocatable.count", n_max < INT32_MAX ? n_max : INT32_MAX);
    }
    return entry;
}

static const char *write_csi_node(struct kubelet *k, struct task *task, struct arena *a,
                                  const struct val *entries)
{
    struct node_reply reply = node_read(k, task, a, KUBE_RESOURCE(csinodes), "", k->settings->name);
    struct val *object = reply.code == 404 ? val_new_map(a) : reply.object;
    if (object == NULL) {
        return reply.fault;
    }
    node_object_own(a, k->facts->node, object);
    meta_set_annotation(a, object, IN_TREE_ANNOTATION, in_tree_plugins(a));
    val_set(a, object, "spec.drivers", val_clone(a, entries));
    reply = node_write(k, task, a, KUBE_RESOURCE(csinodes), object);
    if (reply.code == 422 &&
        entries->len > 0) { /* an entry is immutable: make room for the retry */
        (void)write_csi_node(k, task, a, val_new_list(a));
    }
    return reply.fault;
}

static const char *publish(struct kubelet *k, struct task *task, struct arena *a)
{
    struct plugin_list drivers = plugins_of(k, a, &csi_driver_kind);
    struct val *patch = val_new_map(a);
    struct val *ids = val_new_map(a);
    struct val *entries = val_new_list(a);
    for (size_t i = 0; i < drivers.n; i++) {
        const struct plugin *record = &drivers.items[i];
        if (record == plugin_named(drivers, record->name)) {
            val_push(entries, describe(a, record, patch));
            val_add_nonempty(a, ids, record->name, val_str(record->details, "node_id"));
        }
    }
    const char *fault = NULL;
    if (ids->len > 0 || meta_annotation(k->facts->node, NODE_IDS) != NULL) {
        val_add(val_ensure(a, patch, "metadata.annotations", VAL_MAP), NODE_IDS,
                ids->len > 0 ? val_new_str(a, kube_json_text(a, ids)) : val_new(a, VAL_NULL));
        fault = node_call(k, task, a, "PATCH",
                          kube_path_of(a, KUBE_RESOURCE(nodes), "", k->settings->name), patch)
                    .fault;
    }
    return fault != NULL ? fault : write_csi_node(k, task, a, entries);
}

static uint64_t settle(struct kubelet *k, struct task *task, struct arena *a, bool changed)
{
    struct node_volumes *v = k->volumes;
    if (changed) {
        v->drivers_are_published = false;
        volumes_retry_all(k);
    }
    if (v->drivers_are_published || !k->facts->node_is_known || !plugins_are_known(k)) {
        return DUTY_WHEN_WOKEN;
    }
    v->drivers_are_published = true;
    const char *fault = publish(k, task, a);
    if (fault == NULL) {
        v->publish_pause_ms = 0;
        return DUTY_WHEN_WOKEN;
    }
    log_warn(k->log, "cannot update the CSINode", F_STR("error", fault));
    v->drivers_are_published = false;
    return node_back_off(&v->publish_pause_ms, RETRY_FIRST_MS, RETRY_MAX_MS);
}

static const char *const versions[] = {"1.", "v1.", NULL};
const struct plugin_kind csi_driver_kind = {"CSIPlugin", versions, greet, settle};
