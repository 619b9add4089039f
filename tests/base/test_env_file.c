/* test_env_file.c - systemd's rules for a file of variables, and the causes that are named. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/env_file.h"

static void files_are_read_as_by_systemd(void **state)
{
    (void)state;
    const struct {
        const char *text, *variables, *line, *cause;
    } rows[] = {
        {"", "", NULL, NULL},
        {"# A=1\n ; B=2\n\n# caf\xe9\n", "", NULL, NULL},
        {" A \t= 1 2 \t\r\nB=\rA=3", "A=1 2|B=|A=3", NULL, NULL},
        {"A=\nB=\nC=", "A=|B=|C=", NULL, NULL},
        {"A='1 #\\\n' \"2\\$\\x\\\"\\\n\" 3'4'", "A=1 #\\\n2$\\x\"3'4'", NULL, NULL},
        {"A=1,\\\n 2\\ \nB=\\\\\\x#$A", "A=1, 2 |B=\\x#$A", NULL, NULL},
        {"#A=1,\\\n#  2\\\n\nB=1\\", "B=1", NULL, NULL},
        {"A=1\nB: 2\nC=3", "A=1|C=3", "line 2", "ignores this line"},
        {"flag-name='1\nA=2'\n1A=2\n=3", "", "line 1", "ignores this line"},
        {"\n\nexport A=1", "", "line 3", "`export`"},
        {"\xef\xbb\xbfZ=1\nB=2", "B=2", "line 1", "byte-order mark"},
        {"A=1 # one", "A=1 # one", "line 1", "comment behind a value"},
        {"A='1' # one", "A=1# one", "line 1", "comment behind a value"},
        {"A=1\nB=\"2\nC=3\\", "A=1|B=2\nC=3", "line 2", "not closed"},
        {"# one \\\nA=1", "A=1", "line 1", "ends with a backslash"},
        {"A\nB=1\nC=caf\xe9", "", "line 3", "whole file"},
        {"A=\xef\xbf\xbe", "", "line 1", "whole file"},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct env_file file = env_file_parse(a, slice_str(rows[i].text));
        assert_string_equal(str_join(a, file.variables, "|"), rows[i].variables);
        if (rows[i].line == NULL) {
            assert_string_equal(str_or(file.problem, ""), "");
        } else {
            assert_true(str_starts(str_or(file.problem, ""), rows[i].line));
            assert_non_null(strstr(str_or(file.problem, ""), rows[i].cause));
        }
    }
    const struct env_file wide = env_file_parse(a, slice_of("A=1\nB\0=\0", 8));
    assert_null(env_file_get(&wide, "A"));
    assert_non_null(strstr(wide.problem, "UTF-16"));
    const struct env_file twice = env_file_parse(a, slice_str("A=1\nA=2\nAB=3"));
    assert_string_equal(env_file_get(&twice, "A"), "2");
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(files_are_read_as_by_systemd)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
