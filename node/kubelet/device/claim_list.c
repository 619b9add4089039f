/* claim_list.c - the checkpoint of dynamic resources, and the devices that a container gets.
 *
 *     {"Data": "JSON of the list, with a kind and a version", "Checksum": CRC-32 of Data} */
#include "node/kubelet/device/claim_list.h"

#include <zlib.h>

#include "api/kube/object/json.h"
#include "controllers/frame/meta.h"

#define LIST "ClaimInfoStateList"

static int64_t checksum(struct slice data)
{
    return (int64_t)crc32_z(0, data.data, data.len);
}

struct val *claim_list_decode(struct arena *a, struct slice text)
{
    const struct val *file = kube_json_parse(a, text, NULL);
    struct slice data = val_slice(file, "Data");
    const struct val *content = kube_json_parse(a, data, NULL);
    if (content == NULL || val_int(file, "Checksum") != checksum(data)) {
        return NULL;
    }
    struct val *list = val_new_list(a);
    VAL_EACH (record, val_get(content, LIST)) {
        if (record->type != VAL_MAP) {
            return NULL;
        }
        struct val *copy = val_push(list, val_clone(a, record));
        val_ensure(a, copy, "PodUIDs", VAL_MAP);
        val_ensure(a, copy, "DriverState", VAL_MAP);
    }
    return list;
}

const char *claim_list_encode(struct arena *a, const struct val *list)
{
    struct val *content = val_new_map(a);
    val_set_str(a, content, "kind", "DRACheckpoint");
    val_set_str(a, content, "apiVersion", "checkpoint.dra.kubelet.k8s.io/v1");
    VAL_EACH (record, val_add(content, LIST, val_clone(a, list))) {
        val_remove(record, "prepared");
    }
    const char *data = kube_json_text(a, content);
    struct val *file = val_new_map(a);
    val_set_str(a, file, "Data", data);
    val_set_int(a, file, "Checksum", checksum(slice_str(data)));
    return kube_json_text(a, file);
}

struct val *claim_list_find(const struct val *list, const char *namespace, const char *name)
{
    VAL_EACH (record, list) {
        if (val_str_is(record, "Namespace", namespace) && val_str_is(record, "ClaimName", name)) {
            return record;
        }
    }
    return NULL;
}

struct val *claim_record_of(struct arena *a, const struct val *claim)
{
    struct val *record = val_new_map(a);
    val_set_str(a, record, "ClaimUID", meta_uid(claim));
    val_set_str(a, record, "ClaimName", meta_name(claim));
    val_set_str(a, record, "Namespace", meta_namespace(claim));
    val_ensure(a, record, "PodUIDs", VAL_MAP);
    struct val *drivers = val_ensure(a, record, "DriverState", VAL_MAP);
    VAL_EACH (result, val_at(claim, "status.allocation.devices.results")) {
        val_put(a, drivers, val_str(result, "driver"), val_new_map(a));
    }
    return record;
}

/* For an element of spec.resourceClaims. "": it needs no claim. NULL: that is not known yet. */
static const char *name_of(const struct val *pod, const struct val *pod_claim)
{
    if (val_has(pod_claim, "resourceClaimName")) {
        return val_str(pod_claim, "resourceClaimName");
    }
    const struct val *generated =
        val_find(val_at(pod, "status.resourceClaimStatuses"), "name", val_str(pod_claim, "name"));
    return generated != NULL ? val_str(generated, "resourceClaimName") : NULL;
}

const char *claims_of_pod(struct arena *a, const struct val *pod, struct val *claims)
{
    VAL_EACH (pod_claim, val_at(pod, "spec.resourceClaims")) {
        const char *name = name_of(pod, pod_claim);
        if (name == NULL) {
            return str_printf(a, "pod \"%s\": ResourceClaim not created yet", meta_key(a, pod));
        }
        val_put(a, claims, name, val_new_bool(a, !val_has(pod_claim, "resourceClaimName")));
    }
    val_put(a, claims, val_str(pod, "status.extendedResourceClaimStatus.resourceClaimName"),
            val_new_bool(a, false));
    val_remove(claims, "");
    return NULL;
}

/* A driver may name a subrequest, as "request/subrequest". */
static bool serves(const struct val *device, const char *request)
{
    size_t len = strlen(request);
    VAL_EACH (served, val_get(device, "RequestNames")) {
        const char *name = val_str(served, "");
        if (str_starts(name, request) && (name[len] == '\0' || name[len] == '/')) {
            return true;
        }
    }
    return len == 0 || val_count(device, "RequestNames") == 0;
}

static struct val *resource_of(struct arena *a, const char *driver, const struct val *device)
{
    struct val *resource = val_new_map(a);
    val_set_str(a, resource, "driver_name", driver);
    for (const char *const *key = STRINGS("PoolName", "DeviceName", "ShareID"); *key != NULL;
         key++) {
        val_add_nonempty(a, resource, *key, val_str(device, *key));
    }
    struct val *ids = val_add(resource, "CDI_devices", val_new_list(a));
    VAL_EACH (id, val_get(device, "CDIDeviceIDs")) {
        val_set_str(a, val_push(ids, val_new_map(a)), "name", val_str(id, ""));
    }
    return resource;
}

static struct val *claim_of_request(struct arena *a, const struct val *record, const char *request)
{
    if (record == NULL) {
        return NULL;
    }
    struct val *claim = val_new_map(a);
    val_set_str(a, claim, "claim_name", val_str(record, "ClaimName"));
    val_set_str(a, claim, "claim_namespace", val_str(record, "Namespace"));
    struct val *resources = val_add(claim, "claim_resources", val_new_list(a));
    VAL_EACH (driver, val_get(record, "DriverState")) {
        VAL_EACH (device, val_get(driver, "Devices")) {
            if (serves(device, request)) {
                val_push(resources, resource_of(a, driver->key, device));
            }
        }
    }
    return claim;
}

struct val *claim_of_use(struct arena *a, const struct val *list, const struct val *pod,
                         const struct val *use)
{
    const char *name =
        name_of(pod, val_find(val_at(pod, "spec.resourceClaims"), "name", val_str(use, "name")));
    return claim_of_request(a,
                            name != NULL ? claim_list_find(list, meta_namespace(pod), name) : NULL,
                            val_str(use, "request"));
}

struct val *claims_of_container(struct arena *a, const struct val *list, const struct val *pod,
                                const struct val *container)
{
    struct val *out = val_new_list(a);
    VAL_EACH (use, val_at(container, "resources.claims")) {
        struct val *claim = claim_of_use(a, list, pod, use);
        if (claim != NULL) {
            val_push(out, claim);
        }
    }
    const struct val *extended = val_at(pod, "status.extendedResourceClaimStatus");
    const struct val *record =
        claim_list_find(list, meta_namespace(pod), val_str(extended, "resourceClaimName"));
    VAL_EACH (mapping, record != NULL ? val_get(extended, "requestMappings") : NULL) {
        if (val_str_is(mapping, "containerName", val_str(container, "name"))) {
            val_push(out, claim_of_request(a, record, val_str(mapping, "requestName")));
        }
    }
    return out;
}
