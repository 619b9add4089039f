/* The three readers of base64 and the two writers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "base/base64.h"

static void each_reader_has_its_own_rules(void **state)
{
    (void)state;
    enum err (*const readers[])(struct slice, struct bytes *) = {base64_decode, base64url_decode,
                                                                 base64_decode_any};
    /* The text, and what each reader makes of it. NULL: it is refused. */
    static const char *const rows[][4] = {
        {"", "", "", ""},
        {"Zm9v", "foo", "foo", "foo"},
        {"Zg==", "f", NULL, "f"},
        {"Zm8=", "fo", NULL, "fo"},
        {"Zg", NULL, "f", "f"},
        {"Zh", NULL, NULL, "f"},
        {"Zh==", "f", NULL, "f"},
        {"Zg=\n=", "f", NULL, NULL},
        {"Zm\r\n9v", "foo", NULL, "foo"},
        {"++//", "\xfb\xef\xff", NULL, "\xfb\xef\xff"},
        {"--__", NULL, "\xfb\xef\xff", "\xfb\xef\xff"},
        {"+-//", NULL, NULL, NULL},
        {"Z", NULL, NULL, NULL},
        {"Zg=", NULL, NULL, NULL},
        {"Z===", NULL, NULL, NULL},
        {"====", NULL, NULL, NULL},
        {"Zg==Zg==", NULL, NULL, NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        for (size_t k = 0; k < ARRAY_LEN(readers); k++) {
            const char *wanted = rows[i][k + 1];
            struct bytes raw = {0};
            bool read = readers[k](slice_str(rows[i][0]), &raw) == OK;
            if (read != (wanted != NULL) ||
                !slice_eq(bytes_slice(&raw), slice_str(wanted != NULL ? wanted : ""))) {
                fail_msg("reader %zu of %s", k, rows[i][0]);
            }
            bytes_deinit(&raw);
        }
    }
}

static void what_is_written_is_read_back(void **state)
{
    (void)state;
    uint8_t raw[200];
    for (size_t n = 0; n < sizeof(raw); n++) {
        raw[n] = (uint8_t)(n * 251);
        struct bytes padded = {0};
        struct bytes plain = {0};
        struct bytes back = {0};
        base64_encode(slice_of(raw, n), &padded);
        base64url_encode(slice_of(raw, n), &plain);
        assert_int_equal(base64_decode(bytes_slice(&padded), &back), OK);
        assert_int_equal(base64url_decode(bytes_slice(&plain), &back), OK);
        assert_int_equal(back.len, 2 * n);
        assert_memory_equal(back.data, raw, n);
        assert_memory_equal(back.data + n, raw, n);
        bytes_deinit(&padded);
        bytes_deinit(&plain);
        bytes_deinit(&back);
    }
}

/* Behind a line break, the text is read one character at a time. */
static void each_byte_in_each_place_is_read_alike_in_blocks(void **state)
{
    (void)state;
    uint8_t text[1 + 100] = {'\n'};
    for (size_t i = 256; i < sizeof(text) * 256; i++) {
        memset(text + 1, 'q', sizeof(text) - 1);
        text[i / 256] = (uint8_t)i;
        struct bytes fast = {0};
        struct bytes slow = {0};
        assert_int_equal(base64_decode(slice_of(text + 1, sizeof(text) - 1), &fast),
                         base64_decode(slice_of(text, sizeof(text)), &slow));
        assert_true(slice_eq(bytes_slice(&fast), bytes_slice(&slow)));
        bytes_deinit(&fast);
        bytes_deinit(&slow);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_reader_has_its_own_rules),
        cmocka_unit_test(what_is_written_is_read_back),
        cmocka_unit_test(each_byte_in_each_place_is_read_alike_in_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
