/* A container's log, of CRI or Docker: the output is the same however the file is cut into pieces.
 * The same bytes as the query of /logs/: no argument of journalctl is a bare word. */
#include "base/url_escape.h"
#include "node/kubelet/serve/log_query.h"
#include "node/kubelet/serve/log_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_as_query(struct slice text)
{
    struct arena *a = xarena_create(0);
    struct val *parameters = val_new_map(a);
    const char *query = str_of_slice(a, text);
    for (struct url_param param; url_query_next(a, &query, &param);) {
        val_add(parameters, (const char *)param.key.data, val_new_slice(a, param.value));
    }
    VAL_EACH (option, log_query_parse(a, parameters, "").options) {
        ASSERT(str_starts(option->string, "--"));
    }
    arena_destroy(&a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_as_query(slice_of(data, size));
    struct log_reader readers[2] = {{.timestamps = true}, {.timestamps = true}};
    struct bytes whole = {0};
    struct bytes bytewise = {0};
    log_reader_feed(&readers[0], slice_of(data, size), &whole);
    for (size_t i = 0; i < size; i++) {
        log_reader_feed(&readers[1], slice_of(data + i, 1), &bytewise);
    }
    ASSERT(slice_eq(bytes_slice(&whole), bytes_slice(&bytewise)));
    log_reader_deinit(&readers[0]);
    log_reader_deinit(&readers[1]);
    bytes_deinit(&whole);
    bytes_deinit(&bytewise);
    return 0;
}
