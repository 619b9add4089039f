/* Any bytes as a member's WatchResponse. The first byte is the size of the pieces. The scanner must
 * find the same in any pieces, and agree with the reader of whole responses. */
#include <sys/param.h>

#include "api/proxy/watch_scan.h"
#include "api/proxy/watch_view.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct watch_scan scan(struct slice response, size_t piece_bytes)
{
    struct watch_scan s;
    watch_scan_begin(&s, response.len);
    for (size_t at = 0; at < response.len; at += piece_bytes) {
        watch_scan_feed(&s, slice_of(response.data + at, MIN(piece_bytes, response.len - at)));
    }
    ASSERT(s.at == s.len);
    return s;
}

static void compare_with_view(const struct watch_scan *s, struct slice response)
{
    struct watch_view v;
    if (watch_view_read(response, &v) == OK) {
        ASSERT(s->header_revision == v.header_revision);
        int64_t last = v.n_events > 0 ? v.events[v.n_events - 1].revision : 0;
        ASSERT(last == 0 || s->last_revision == last);
        ASSERT(last == 0 || s->first_revision != 0);
    }
    watch_view_deinit(&v);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    struct slice response = slice_of(data + 1, size - 1);
    struct watch_scan whole = scan(response, response.len);
    struct watch_scan cut = scan(response, data[0] + 1u);
    ASSERT(whole.is_malformed == cut.is_malformed);
    ASSERT(whole.header_revision == cut.header_revision);
    ASSERT(whole.first_revision == cut.first_revision);
    ASSERT(whole.last_revision == cut.last_revision);
    if (!whole.is_malformed) {
        compare_with_view(&whole, response);
    }
    return 0;
}
