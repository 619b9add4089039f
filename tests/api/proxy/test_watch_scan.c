/* The revisions that the scanner finds in a WatchResponse, in pieces of every size. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/param.h>

#include <cmocka.h>

#include "api/proxy/watch_scan.h"
#include "base/assert.h"

#define WIRE(text) text, sizeof(text) - 1
#define HEADER "\x0a\x02\x18\x09"
#define EVENT(revision) "\x5a\x07\x12\x05\x0a\x01k\x18" revision

static const struct row {
    const char *name;
    const char *wire;
    size_t len;
    int64_t header, first, last; /* header -1: malformed */
} rows[] = {
    {"a response without events has none", WIRE(HEADER "\x18\x01"), 9, 0, 0},
    {"the first and the last event count", WIRE(HEADER EVENT("\x03") EVENT("\x04") EVENT("\x07")),
     9, 3, 7},
    {"a previous value does not count", WIRE("\x5a\x08\x12\x02\x18\x05\x1a\x02\x18\x02"), 0, 5, 5},
    {"a value's bytes do not count", WIRE("\x5a\x09\x12\x07\x18\x81\x01\x2a\x02\x18\x02"), 0, 129,
     129},
    {"empty messages and fixed fields are passed",
     WIRE("\x5a\x00\x7d\x18\x18\x18\x18" EVENT("\x03")), 0, 3, 3},
    {"an event may not outgrow the response", WIRE("\x5a\x7f\x12\x00"), -1, 0, 0},
    {"a number may not outgrow its message", WIRE("\x0a\x02\x18\x81\x01"), -1, 0, 0},
    {"a tag needs its value", WIRE(HEADER "\x18"), -1, 0, 0},
    {"a group is refused", WIRE("\x0b\x0c"), -1, 0, 0},
    {"an overlong number is refused", WIRE("\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"), -1,
     0, 0},
};

static bool is_as_expected(const struct row *r, const struct watch_scan *s)
{
    if (r->header < 0 || s->is_malformed) {
        return r->header < 0 && s->is_malformed;
    }
    return s->header_revision == r->header && s->first_revision == r->first &&
           s->last_revision == r->last;
}

static void test_rows(void **state)
{
    (void)state;
    for (const struct row *r = rows; r < rows + ARRAY_LEN(rows); r++) {
        for (size_t piece = 1; piece <= r->len; piece++) {
            struct watch_scan s;
            watch_scan_begin(&s, r->len);
            for (size_t at = 0; at < r->len; at += piece) {
                watch_scan_feed(&s, slice_of(r->wire + at, MIN(piece, r->len - at)));
            }
            if (s.at != r->len || !is_as_expected(r, &s)) {
                fail_msg("%s, in pieces of %zu", r->name, piece);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_rows)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
