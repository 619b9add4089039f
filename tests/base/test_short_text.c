/* test_short_text.c - every byte of every length counts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/short_text.h"

static void agrees_with_slice_eq(void **state)
{
    (void)state;
    assert_true(short_text_eq(slice_of(NULL, 0), slice_str("")));
    for (size_t len = 1; len <= 40; len++) {
        /* Blocks of the exact size let the sanitizer see a read past the end. */
        uint8_t *x = xcalloc(len, 1);
        uint8_t *y = xcalloc(len, 1);
        assert_true(short_text_eq(slice_of(x, len), slice_of(y, len)));
        assert_false(short_text_eq(slice_of(x, len), slice_of(y, len - 1)));
        for (size_t at = 0; at < len; at++) {
            y[at] = 1;
            assert_false(short_text_eq(slice_of(x, len), slice_of(y, len)));
            y[at] = 0;
        }
        free(x);
        free(y);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(agrees_with_slice_eq)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
