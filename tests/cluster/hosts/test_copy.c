/* test_copy.c - what `up` does on a directory that may be a copy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/members/copy.h"

static void only_a_copy_or_a_renamed_worker_gets_a_new_key(void **state)
{
    static const struct {
        const char *claim, *role;
        struct copy_request request;
        bool is_clone;
        enum copy_course wanted;
    } rows[] = {
        // clang-format off
        {"the unit of a copy starts", "worker", {.name = "d"}, true, COPY_NONE},
        {"an operator is told", "worker", {.by_service = true, .name = "d"}, true, COPY_REFUSE},
        {"a copy needs another name", "worker", {.has_token = true, .name = "d"}, true, COPY_REFUSE},
        {"with one it joins", "server", {.has_token = true, .name = "e"}, true, COPY_JOIN_ANEW},
        {"but not at its original's address", "server", {.has_token = true, .name = "e", .has_foreign_address = true}, true, COPY_REFUSE},
        {"a moved host goes on", "server", {.same_host = true, .name = "d"}, true, COPY_SAME_HOST},
        {"and may say so again", "server", {.same_host = true, .name = "d"}, false, COPY_NONE},
        {"a worker's new name counts", "worker", {.has_token = true, .name = "e", .is_renamed = true}, false, COPY_JOIN_ANEW},
        {"a server's does not", "server", {.has_token = true, .name = "e", .is_renamed = true}, false, COPY_NONE},
        {"nor a new host name", "worker", {.has_token = true, .name = "e"}, false, COPY_NONE},
        // clang-format on
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct host_state host = host_state_empty(*state);
        host.identity.name = "d";
        host.identity.role = rows[i].role;
        host.is_clone = rows[i].is_clone;
        const char *refusal = NULL;
        if (copy_course_of(&host, &rows[i].request, &refusal) != rows[i].wanted) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(only_a_copy_or_a_renamed_worker_gets_a_new_key, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
