/* fuzz_kube_connect_streams.c - bytes of a pod or a kubelet, as a page and as SPDY frames. */
#include "api/kube/connect/rewrite.h"
#include "api/kube/connect/status_guard.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct rewrite_rule rule = {"/proxy", "@"};
    struct slice in = slice_of(data, size);
    struct rewrite_html page = {0};
    struct bytes out = {0};
    rewrite_html(&page, &rule, in, &out);
    ASSERT(page.held.len <= REWRITE_LINK_BYTES);
    if (size > 0 && memchr(data, '@', size) == NULL) { /* prefixes are all that changes */
        ASSERT(out.len + page.held.len >= size);
        ASSERT((out.len + page.held.len - size) % strlen(rule.prefix) == 0);
    }
    bytes_deinit(&page.held);
    bytes_reset(&out);

    struct status_guard guard = {.is_waiting = true};
    status_guard_from_client(&guard, in);
    status_guard_from_server(&guard, in, &out);
    ASSERT(out.len == size || out.len == size + 9); /* a frame with one byte */
    bytes_reset(&out);

    struct spdy_reader reader = {0};
    for (struct spdy_event event; spdy_read(&reader, &in, &event);) {
        bytes_add(&out, event.data.data, event.data.len);
    }
    ASSERT(in.len == 0);
    bytes_deinit(&out);
    return 0;
}
