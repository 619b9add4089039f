/* ledger.c - the checkpoint of device plugins, and the choice of devices.
 *
 *     {"Data": {"PodDeviceEntries": [...], "RegisteredDevices": {...}}, "Checksum": N}
 *
 * Upstream refuses the file unless N is the hash of Data as Go's spew package prints it. */
#include "node/kubelet/device/ledger.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/device/calls.h"
#include "node/kubelet/pod/go_hash.h"

static const char *const entry_names[] = {"PodUID", "ContainerName", "ResourceName", NULL};

static void add_id(struct arena *a, struct val *entry, int64_t node, const char *id)
{
    struct val *by_node = val_get(entry, "DeviceIDs");
    val_append_str(a, by_node, str_printf(a, "%" PRId64, node), id);
}

static int64_t node_of(const struct val *ids)
{
    int64_t node = 0;
    return ids->key != NULL && str_to_int(ids->key, &node) ? node : -1;
}

static int by_numa_node(const struct val *x, const struct val *y)
{
    return (node_of(x) > node_of(y)) - (node_of(x) < node_of(y));
}

static struct val *new_entry(struct arena *a, const char *const *names, struct slice answer)
{
    struct val *entry = val_new_map(a);
    for (size_t i = 0; entry_names[i] != NULL; i++) {
        val_add(entry, entry_names[i], val_new_str(a, names[i]));
    }
    val_add(entry, "DeviceIDs", val_new_map(a));
    val_set_str(a, entry, "AllocResp", str_base64(a, answer, BASE64_PADDED));
    return entry;
}

static bool answer_of(struct arena *a, const struct val *entry, struct slice *answer)
{
    return str_unbase64(a, slice_str(val_str(entry, "AllocResp")), BASE64_PADDED, answer);
}

struct val *ledger_decode(struct arena *a, struct slice text, const struct val **registered)
{
    const struct val *data = val_get(kube_json_parse(a, text, NULL), "Data");
    const struct val *resources = val_get(data, "RegisteredDevices");
    struct val *ledger = val_new_list(a);
    VAL_EACH (stored, val_get(data, "PodDeviceEntries")) {
        const char *const *names =
            STRINGS(val_str(stored, "PodUID"), val_str(stored, "ContainerName"),
                    val_str(stored, "ResourceName"));
        struct slice answer;
        if (!answer_of(a, stored, &answer)) {
            return NULL;
        }
        struct val *entry = val_push(ledger, new_entry(a, names, answer));
        VAL_EACH (ids, val_get(stored, "DeviceIDs")) {
            VAL_EACH (id, ids) {
                add_id(a, entry, node_of(ids), val_str(id, ""));
            }
        }
        val_sort(val_get(entry, "DeviceIDs"), by_numa_node);
    }
    *registered = val_is(resources, VAL_MAP) ? resources : NULL;
    return val_is(data, VAL_MAP) ? ledger : NULL;
}

static void print_entry(struct arena *a, struct bytes *out, const struct val *entry)
{
    struct slice answer;
    bool decoded = answer_of(a, entry, &answer);
    ASSERT(decoded);
    bytes_add_str(out, "{");
    for (const char *const *name = entry_names; *name != NULL; name++) {
        bytes_printf(out, "%s:(string)%s ", *name, val_str(entry, *name));
    }
    bytes_add_str(out, "DeviceIDs:(checkpoint.DevicesPerNUMA)");
    go_print_tree(out, val_get(entry, "DeviceIDs"));
    bytes_add_str(out, " AllocResp:");
    go_print_bytes(out, answer);
    bytes_add_str(out, entry->next != NULL ? "} " : "}");
}

const char *ledger_encode(struct arena *a, const struct val *ledger, struct val *registered)
{
    struct bytes printed = {0};
    val_sort_keys(registered);
    bytes_add_str(&printed,
                  "(checkpoint.checkpointData){PodDeviceEntries:([]checkpoint.PodDevicesEntry)[");
    VAL_EACH (entry, ledger) {
        print_entry(a, &printed, entry);
    }
    bytes_add_str(&printed, "] RegisteredDevices:(map[string][]string)");
    go_print_tree(&printed, registered);
    bytes_add_str(&printed, "}");
    struct val *file = val_new_map(a);
    val_set(a, file, "Data.PodDeviceEntries", val_clone(a, ledger));
    val_set(a, file, "Data.RegisteredDevices", val_clone(a, registered));
    val_set_int(a, file, "Checksum", go_hash_take(&printed));
    return kube_json_text(a, file);
}

const struct val *ledger_find(const struct val *ledger, const struct device_need *need)
{
    VAL_EACH (entry, ledger) {
        if (val_str_is(entry, "PodUID", meta_uid(need->pod)) &&
            val_str_is(entry, "ContainerName", val_str(need->container, "name")) &&
            val_str_is(entry, "ResourceName", need->resource)) {
            return entry;
        }
    }
    return NULL;
}

struct val *ledger_entry(struct arena *a, const struct device_need *need, const struct val *ids,
                         const struct val *devices, struct slice answer)
{
    struct val *entry = new_entry(
        a, STRINGS(meta_uid(need->pod), val_str(need->container, "name"), need->resource), answer);
    struct dict by_id = dict_of_elements(a, devices, "ID");
    VAL_EACH (id, ids) {
        const struct val *nodes = val_at(dict_get(&by_id, val_slice(id, "")), "topology.nodes");
        VAL_EACH (node, nodes) {
            add_id(a, entry, val_int(node, "ID"), id->string);
        }
        if (nodes == NULL) {
            add_id(a, entry, -1, id->string);
        }
    }
    val_sort(val_get(entry, "DeviceIDs"), by_numa_node);
    return entry;
}

struct val *ledger_ids(struct arena *a, const struct val *entry)
{
    struct val *all = val_new_list(a);
    struct dict seen = {.arena = a};
    VAL_EACH (ids, val_get(entry, "DeviceIDs")) {
        VAL_EACH (id, ids) {
            if (dict_add(&seen, val_slice(id, ""))) {
                val_push(all, val_copy(a, id));
            }
        }
    }
    return all;
}

bool ledger_add_answer(struct arena *a, const struct val *entry, struct val *extras)
{
    struct slice encoded;
    const struct val *answer =
        answer_of(a, entry, &encoded) ? rpc_decode(a, device_answer, encoded) : NULL;
    VAL_EACH (part, answer) {
        struct val *all = val_ensure(a, extras, part->key, part->type);
        const char *key = str_eq(part->key, "CDI_devices") ? "name" : "container_path";
        if (part->type == VAL_MAP) {
            quantities_fill(a, all, part);
            continue;
        }
        VAL_EACH (item, part) {
            if (val_find(all, key, val_str(item, key)) == NULL) {
                val_push(all, val_clone(a, item));
            }
        }
    }
    return answer != NULL;
}

struct val *device_healthy_ids(struct arena *a, const struct val *devices)
{
    struct val *ids = val_new_list(a);
    VAL_EACH (device, devices) {
        if (val_str_is(device, "health", "Healthy")) {
            val_push(ids, val_new_str(a, val_str(device, "ID")));
        }
    }
    return ids;
}

/* The devices of init containers that have ended by then, and that no other container keeps. */
static struct dict reusable_for(struct arena *a, const struct val *ledger,
                                const struct device_need *need)
{
    struct dict reusable = {.arena = a};
    POD_EACH_CONTAINER (container, need->pod) {
        const struct device_need theirs = {need->pod, container, need->resource, 0};
        bool ends = str_eq(*container_list, "initContainers") && !pod_is_sidecar(container);
        VAL_EACH (id, ledger_ids(a, ledger_find(ledger, &theirs))) {
            if (ends) {
                dict_add(&reusable, val_slice(id, ""));
            } else {
                dict_remove(&reusable, val_slice(id, ""));
            }
        }
    }
    return reusable;
}

struct device_offer device_offer(struct arena *a, const struct val *ledger,
                                 const struct device_need *need, const struct val *healthy)
{
    struct dict reusable = reusable_for(a, ledger, need);
    struct dict taken = {.arena = a};
    VAL_EACH (entry, ledger) {
        bool same = val_str_is(entry, "ResourceName", need->resource);
        VAL_EACH (id, same ? ledger_ids(a, entry) : NULL) {
            dict_add(&taken, val_slice(id, ""));
        }
    }
    struct device_offer offer = {val_new_list(a), val_new_list(a)};
    VAL_EACH (id, healthy) {
        if (offer.kept->len < need->n && dict_remove(&reusable, val_slice(id, "")) != NULL) {
            val_push(offer.kept, val_clone(a, id));
        } else if (dict_add(&taken, val_slice(id, ""))) {
            val_push(offer.free, val_clone(a, id));
        }
    }
    return offer;
}

struct val *device_choose(struct arena *a, struct device_offer offer, const struct val *preferred,
                          int64_t n)
{
    struct val *chosen = val_clone(a, offer.kept);
    struct dict left = dict_of_elements(a, offer.free, "");
    const struct val *sources[] = {preferred, offer.free};
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        VAL_EACH (id, sources[i]) {
            if (chosen->len < n && dict_remove(&left, val_slice(id, "")) != NULL) {
                val_push(chosen, val_clone(a, id));
            }
        }
    }
    return chosen;
}
