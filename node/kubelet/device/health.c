/* health.c - the health of a pod's devices, as its containers' allocatedResourcesStatus. */
#include "node/kubelet/device/claim_list.h"
#include "node/kubelet/device/internal.h"
#include "node/kubelet/device/ledger.h"

static void add_status(struct arena *a, struct val *statuses, const char *name, struct val *devices)
{
    if (devices->len > 0) {
        struct val *status = val_push(statuses, val_new_map(a));
        val_set_str(a, status, "name", name);
        val_add(status, "resources", devices);
    }
}

static struct val *of_plugin(const struct kubelet *k, struct arena *a,
                             const struct device_need *need)
{
    const struct device_resource *r = dict_get(&k->devices->resources, slice_str(need->resource));
    struct val *ids = ledger_ids(a, ledger_find(k->devices->ledger, need));
    struct val *devices = val_new_list(a);
    struct dict listed = {.arena = a};
    VAL_EACH (device, ids->len > 0 && r != NULL && r->live ? r->devices : NULL) {
        dict_put(&listed, val_slice(device, "ID"), device);
    }
    val_sort_strings(ids);
    VAL_EACH (id, ids) {
        const struct val *device = dict_get(&listed, val_slice(id, ""));
        struct val *entry = val_push(devices, val_new_map(a));
        val_set_str(a, entry, "resourceID", val_str(id, ""));
        val_set_str(a, entry, "health",
                    device == NULL                            ? "Unknown"
                    : val_str_is(device, "health", "Healthy") ? "Healthy"
                                                              : "Unhealthy");
    }
    return devices;
}

static struct val *of_claim(const struct kubelet *k, struct arena *a, const struct val *claim)
{
    struct val *devices = val_new_list(a);
    VAL_EACH (device, val_get(claim, "claim_resources")) {
        const struct val *cdi = val_first(val_get(device, "CDI_devices"));
        const char *id =
            cdi != NULL ? val_str(cdi, "name")
                        : str_printf(a, "%s/%s/%s", val_str(device, "driver_name"),
                                     val_str(device, "PoolName"), val_str(device, "DeviceName"));
        if (val_find(devices, "resourceID", id) == NULL) {
            const struct val *verdict = dra_health_of(k, a, device);
            struct val *entry = val_push(devices, val_new_map(a));
            val_set_str(a, entry, "resourceID", id);
            val_set_str(a, entry, "health",
                        verdict != NULL ? val_str(verdict, "health") : "Unknown");
            val_add_nonempty(a, entry, "message", val_str(verdict, "message"));
        }
    }
    return devices;
}

const struct val *devices_health(const struct kubelet *k, struct arena *a, const struct val *pod)
{
    const struct node_devices *d = k->devices;
    if (d == NULL || d->ledger->len + d->claims->len == 0) {
        return NULL;
    }
    struct val *by_container = val_new_map(a);
    VAL_EACH (container, val_at(pod, "spec.containers")) {
        struct val *statuses =
            val_put(a, by_container, val_str(container, "name"), val_new_list(a));
        VAL_EACH (request, val_at(container, "resources.requests")) {
            if (resource_is_extended(request->key)) {
                const struct device_need need = {pod, container, request->key, 0};
                add_status(a, statuses, request->key, of_plugin(k, a, &need));
            }
        }
        VAL_EACH (use, val_at(container, "resources.claims")) {
            const char *request = val_str(use, "request");
            add_status(a, statuses,
                       str_printf(a, "claim:%s%s%s", val_str(use, "name"),
                                  request[0] != '\0' ? "/" : "", request),
                       of_claim(k, a, claim_of_use(a, d->claims, pod, use)));
        }
    }
    return by_container;
}
