/* test_history.c - when servers give up their data for that of a restored one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "base/mem.h"
#include "tools/pintle-kube/cluster/history.h"

static const struct val *parse(struct arena *a, const char *text)
{
    const char *error = NULL;
    const struct val *v = kube_json_parse(a, slice_str(text), &error);
    assert_non_null(v);
    return v;
}

/* These servers were restored at 1000 and have a leader. Another one was restored at 1100. */
static bool yields_at(int now_s)
{
    struct arena *a = arena_create(4096, 1u << 20);
    char *restored = xasprintf("{\"time\":%d,\"record\":{\"epoch\":1100,\"unforced\":"
                               "{\"epoch\":1100,\"parent\":1,\"time\":1100}}}",
                               now_s);
    bool yields = history_yields(parse(a, "{\"epoch\":1000}"),
                                 parse(a, "[{\"hasLeader\":true,\"record\":{\"epoch\":1000}}]"),
                                 parse(a, restored));
    free(restored);
    arena_destroy(&a);
    return yields;
}

static void a_repeated_restore_counts_only_while_it_is_recent(void **state)
{
    (void)state;
    assert_true(yields_at(1130));
    assert_false(yields_at(1100 + 86400));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repeated_restore_counts_only_while_it_is_recent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
