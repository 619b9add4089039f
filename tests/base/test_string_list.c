/* Arrays of strings. The sanitizer build sees what is not freed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "base/mem.h"
#include "base/string_list.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_list_is_sorted_by_bytes_and_freed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
