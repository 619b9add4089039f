/* fuzz_node_rpc.c - any bytes are a reply of the runtime or are refused. */
#include "node/kubelet/cri/cri.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct slice bytes = slice_of(data, size);
    (void)cri_items_copy(a, cri_item_of(a, rpc_decode(a, cri_container_status.reply, bytes), ""));
    (void)cri_items_copy(a, cri_item_of(a, rpc_decode(a, cri_pod_sandbox_status.reply, bytes), ""));
    (void)cri_items_of(a, rpc_decode(a, cri_list_containers.reply, bytes));
    (void)cri_stats_of(a, rpc_decode(a, cri_list_container_stats.reply, bytes));
    (void)cri_runtime_of(a, rpc_decode(a, cri_status.reply, bytes));
    const struct val *images = rpc_decode(a, cri_list_images.reply, bytes);
    (void)cri_images_of(a, images);
    struct bytes again = {0};
    ASSERT(rpc_encode(&again, cri_list_images.reply, images) == NULL);
    ASSERT(images == NULL ||
           val_equal(images, rpc_decode(a, cri_list_images.reply, bytes_slice(&again))));
    bytes_deinit(&again);
    arena_destroy(&a);
    return 0;
}
