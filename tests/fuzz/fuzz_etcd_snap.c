/* fuzz_etcd_snap.c - bytes are a .snap file or its v2 store, and their members go into an engine. */
#include "recovery/migrate/etcd_snap.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct store_head head = {0};
    struct engine *engine = NULL;
    bool has_keys = false;
    bool decoded = etcd_snap_decode(input, &head, &has_keys, NULL) == OK ||
                   etcd_v2_store_decode(input, &head, &has_keys, NULL) == OK;
    if (decoded && store_head_set_position(&head, 1, 1, NULL) == OK &&
        store_head_open_members(&head, &engine, NULL) == OK) {
        engine_close(&engine);
    }
    store_head_deinit(&head);
    return 0;
}
