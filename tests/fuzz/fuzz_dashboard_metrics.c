/* fuzz_dashboard_metrics.c - any pages of metrics, separated by form feeds, give valid JSON. */
#include "base/assert.h"
#include "base/json.h"
#include "tools/pintlectl/dashboard_metrics.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct trends *trends = trends_create();
    uint64_t now_ms = 0;
    for (size_t at = 0; at < size;) {
        const uint8_t *end = memchr(data + at, '\f', size - at);
        size_t len = end != NULL ? (size_t)(end - data) - at : size - at;
        now_ms += 1000;
        (void)trends_add(trends, slice_of(data + at, len), now_ms);
        at += len + 1;
    }
    struct bytes text = {0};
    trends_json(trends, &text);
    struct json json = {.rest = bytes_slice(&text)};
    ASSERT(json_skip(&json) == OK);
    ASSERT(json_ended(&json));
    bytes_deinit(&text);
    trends_destroy(&trends);
    return 0;
}
