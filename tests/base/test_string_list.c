/* Arrays of strings. The sanitizer build sees what is not freed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "base/mem.h"
#include "base/string_list.h"
#include "base/text.h"

static void a_list_is_sorted_by_bytes_and_freed(void **state)
{
    (void)state;
    char **list = xcalloc(4, sizeof(*list));
    list[0] = xstrdup("ab");
    list[1] = xstrdup("a");
    list[2] = xstrdup("B");
    qsort(list, 3, sizeof(*list), string_list_order);
    assert_string_equal(list[0], "B");
    assert_string_equal(list[1], "a");
    assert_string_equal(list[2], "ab");
    string_list_free(list);
    string_list_free(NULL);
}

static void only_a_union_leaves_out_what_the_list_has(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const char *const *list = STRINGS("b", "b");
    const char *const *more = STRINGS("a", "b", "a");
    assert_string_equal(str_join(a, string_list_concat(a, list, more), ""), "bbaba");
    assert_string_equal(str_join(a, string_list_union(a, list, more), ""), "bba");
    assert_null(string_list_concat(a, NULL, NULL)[0]);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_list_is_sorted_by_bytes_and_freed),
                                       cmocka_unit_test(only_a_union_leaves_out_what_the_list_has)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
