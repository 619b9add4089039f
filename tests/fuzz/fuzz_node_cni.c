/* A CNI file: whatever it holds, Pintle's fields can be merged in, and a second merge is idle. */
#include "api/kube/object/json.h"
#include "node/kubelet/network/cni_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const struct val *present = cni_parse(a, slice_of(data, size));
    const struct val *ranges = kube_json_parse(a, slice_str("[\"10.244.0.0/24\"]"), NULL);
    const struct val *merged = cni_merge(a, present, ranges, 1450);
    ASSERT(val_equal(merged, cni_merge(a, merged, ranges, 1450)));
    ASSERT(val_find(val_get(merged, "plugins"), "type", "ptp") != NULL);
    (void)cni_plugins(a, present);
    (void)cni_plugin_folders(a, present);
    (void)cni_limits_bandwidth(present);
    arena_destroy(&a);
    return 0;
}
