/* fuzz_top.c - the keys that `top` takes from requests and events, and the rows that they make. */
#include "api/etcd/top.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const methods[] = {"/etcdserverpb.KV/Put", "/etcdserverpb.KV/Txn",
                                          "/etcdserverpb.Watch/Watch"};
    const struct slice input = slice_of(data, size);
    struct top_table table = {0};
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        struct top_label label;
        top_label_init(&label, methods[i], input, input);
        top_label_set_key(&label, top_request_key(methods[i], input));
        top_count(&table, &label, &(struct top_counts){.calls = 1});
        top_label_set_key(&label, top_event_key(input));
        top_count(&table, &label, &(struct top_counts){.sent_bytes = size});
    }
    struct arena *arena = xarena_create(1024);
    ASSERT(top_finish(&table, 1, arena)->n_rows <= 1 + ARRAY_LEN(methods));
    arena_destroy(&arena);
    top_deinit(&table);
    return 0;
}
