/* A KubeletConfiguration: one that is accepted is accepted again with its defaults. */
#include "node/kubelet/host/config.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct val *config = val_new_map(a);
    if (node_config_merge(a, config, slice_of(data, size)) == NULL &&
        node_config_complete(a, config, &(struct config_remarks){0}) == NULL) {
        ASSERT(node_config_complete(a, config, &(struct config_remarks){0}) == NULL);
    }
    arena_destroy(&a);
    return 0;
}
