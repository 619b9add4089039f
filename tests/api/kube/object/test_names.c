/* Name formats, compared with the regular expressions that their messages quote. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <regex.h>

#include "api/kube/object/names.h"

static void compare_short_texts(struct arena *a, enum name_format format)
{
    static const char alphabet[] = "aZ0-_.*%:";
    static const char marker[] = "validation is '";
    const char *quoted =
        strstr(name_check(format, slice_str("?")).messages[0], marker) + strlen(marker);
    regex_t regex;
    assert_int_equal(
        regcomp(&regex, str_printf(a, "^(%.*s)$", (int)(strlen(quoted) - strlen("')")), quoted),
                REG_EXTENDED | REG_NOSUB),
        0);
    for (size_t number = 0; number < 8000; number++) {
        char text[8] = {0};
        for (size_t rest = number, i = 0; rest > 0; rest = (rest - 1) / strlen(alphabet)) {
            text[i++] = alphabet[(rest - 1) % strlen(alphabet)];
        }
        if (name_is_valid(format, text) != (regexec(&regex, text, 0, NULL, 0) == 0)) {
            fail_msg("\"%s\" against %s", text, quoted);
        }
    }
    regfree(&regex);
}

static void scans_agree_with_their_expressions(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    static const enum name_format formats[] = {NAME_DNS_SUBDOMAIN,    NAME_DNS_SUBDOMAIN_UNDERSCORE,
                                               NAME_DNS_WILDCARD,     NAME_DNS_LABEL,
                                               NAME_DNS_1035_LABEL,   NAME_QUALIFIED,
                                               NAME_LABEL_VALUE,      NAME_C_IDENTIFIER,
                                               NAME_CONDITION_REASON, NAME_HTTP_HEADER,
                                               NAME_PERCENT};
    for (size_t i = 0; i < ARRAY_LEN(formats); i++) {
        compare_short_texts(a, formats[i]);
    }
    arena_destroy(&a);
}

static void lengths_and_hidden_bytes_count(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    assert_true(name_is_valid(NAME_QUALIFIED, str_printf(a, "%0253d/%063d", 0, 0)));
    assert_int_equal(name_check(NAME_QUALIFIED, slice_str(str_printf(a, "%0254d/%064d", 0, 0))).n,
                     2);
    assert_int_equal(name_check(NAME_PORT, slice_str("--______________")).n, NAME_FAULTS_MAX);
    for (enum name_format format = 0; format < NAME_ANY; format++) {
        assert_int_not_equal(name_check(format, slice_of("a\0b", 3)).n, 0);
    }
    assert_int_equal(name_check_prefix(a, NAME_DNS_LABEL, slice_str("web-")).n, 0);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scans_agree_with_their_expressions),
        cmocka_unit_test(lengths_and_hidden_bytes_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
