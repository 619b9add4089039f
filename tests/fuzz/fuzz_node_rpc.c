/* fuzz_node_rpc.c - any bytes are a reply of the runtime or are refused. */
#include "controllers/kubelet/cri/cri.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    (void)rpc_decode(a, cri_container_status.reply, slice_of(data, size));
    const struct val *images = rpc_decode(a, cri_list_images.reply, slice_of(data, size));
    struct bytes again = {0};
    rpc_encode(&again, cri_list_images.reply, images);
    ASSERT(images == NULL ||
           val_equal(images, rpc_decode(a, cri_list_images.reply, bytes_slice(&again))));
    bytes_deinit(&again);
    arena_destroy(&a);
    return 0;
}
