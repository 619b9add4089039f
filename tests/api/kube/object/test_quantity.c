/* Quantities: spellings, refusals, and arithmetic compared with plain integers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/quantity.h"

static struct quantity parsed(const char *text)
{
    struct quantity q = {0};
    assert_null(quantity_parse(slice_str(text), &q));
    return q;
}

static void texts_become_canonical(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const char *const rows[][3] = {
        {"a fraction gets a smaller unit", "0.5", "500m"},
        {"thousands get a larger unit", "1000k", "1M"},
        {"binary stays binary", "1.5Gi", "1536Mi"},
        {"an exponent stays one", "12.5e6", "12500e3"},
        {"a fraction of a byte is decimal", "1.1Gi", "1181116006400m"},
        {"no multiple of 1024 has no unit", "1.5Ki", "1536"},
        {"the smallest amount is a billionth", "-1e-2000000000", "-1e-9"},
        {"binary amounts are capped", "8Ei", "9223372036854775807"},
        {"decimal amounts are not capped", "1000E", "1e21"},
        {"a text that looks canonical is kept", "+1.500", "+1.500"},
        {"a unit alone is zero", "Gi", "0"},
        {"the last of many digits rounds up", "1.00000000000000000000000000000000000000000000001",
         "1000000001n"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *text = "";
        assert_null(quantity_canonical(a, slice_str(rows[i][1]), &text));
        if (!str_eq(text, rows[i][2])) {
            fail_msg("%s: %s", rows[i][0], text);
        }
    }
    arena_destroy(&a);
}

static void refusals_name_the_fault(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const char *const rows[][2] = {
        {"", "quantities must"},      {"1GB", "quantities must"},
        {"1.2.3", "quantities must"}, {"1K", "unable to parse"},
        {"1e", "unable to parse"},    {"1e99999999999", "unable to parse"}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *text = NULL;
        const char *error = quantity_canonical(a, slice_str(rows[i][0]), &text);
        assert_true(error != NULL && str_starts(error, rows[i][1]));
    }
    arena_destroy(&a);
}

static int64_t draw(uint64_t *seed)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    int64_t size = (int64_t)(*seed >> (14 + (*seed >> 20) % 50));
    return size * ((*seed >> 30) % 2 == 0 ? 1 : -1) * ((*seed >> 31) % 2 == 0 ? 1 : 1000);
}

static void arithmetic_agrees_with_integers(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    uint64_t seed = 1;
    for (unsigned i = 0; i < 5000; i++) {
        int64_t x = draw(&seed);
        int64_t y = draw(&seed);
        struct quantity qx = parsed(quantity_text(a, quantity_of_milli(x, i % 3)));
        struct quantity qy = parsed(quantity_text(a, quantity_of_milli(y, i / 3 % 3)));
        assert_int_equal(quantity_milli(quantity_add(qx, qy)), x + y);
        assert_int_equal(quantity_milli(quantity_sub(qx, qy)), x - y);
        assert_int_equal(quantity_cmp(qx, qy), (x > y) - (x < y));
        assert_int_equal(quantity_value(qx), (x + (x < 0 ? -999 : 999)) / 1000);
    }
    arena_destroy(&a);
}

static void huge_amounts_do_not_wrap(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    assert_int_equal(quantity_milli(parsed("1e999999999")), INT64_MAX);
    assert_int_equal(quantity_value(parsed("-10E")), -INT64_MAX);
    assert_int_equal(quantity_cmp(parsed("1n"), parsed("1e999999999")), -1);
    assert_string_equal(quantity_text(a, quantity_add(parsed("9E"), parsed("1n"))),
                        "9000000000000000000000000001n");
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(texts_become_canonical),
        cmocka_unit_test(refusals_name_the_fault),
        cmocka_unit_test(arithmetic_agrees_with_integers),
        cmocka_unit_test(huge_amounts_do_not_wrap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
