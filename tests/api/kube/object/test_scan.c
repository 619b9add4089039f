/* Skipping a value, with quotes, backslashes and brackets at every place of a block. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/scan.h"

#define TEXT_BYTES_MAX 40u

static unsigned draw(uint64_t *random, unsigned bound)
{
    *random = *random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(*random >> 33) % bound;
}

static struct val *draw_value(struct arena *a, uint64_t *random, unsigned depth)
{
    if (depth == 0) {
        static const char alphabet[] = "\"\\\\{}[]a\n";
        char text[TEXT_BYTES_MAX] = {0};
        for (unsigned i = draw(random, TEXT_BYTES_MAX); i-- > 0;) {
            text[i] = alphabet[draw(random, sizeof(alphabet) - 1)];
        }
        return val_new_str(a, text);
    }
    struct val *map = val_new_map(a);
    struct val *list = val_add(map, "k", val_new_list(a));
    for (unsigned n = draw(random, 5); n > 0; n--) {
        val_push(list, draw_value(a, random, draw(random, depth)));
    }
    return map;
}

static void a_value_ends_where_it_was_written_to_end(void **state)
{
    (void)state;
    uint64_t random = 1;
    for (unsigned round = 0; round < 5000; round++) {
        struct arena *a = xarena_create(0);
        const char *json = kube_json_text(a, draw_value(a, &random, 4));
        const char *twice = str_join(a, STRINGS(json, json), ",");
        unsigned len = (unsigned)strlen(json);
        assert_int_equal(kube_scan_value(slice_of(twice, len + draw(&random, len))).len, len);
        assert_int_equal(kube_scan_value(slice_of(twice, draw(&random, len))).len, 0);
        arena_destroy(&a);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_value_ends_where_it_was_written_to_end)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
