/* test_owner.c - which flags may open the directory of member 1. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "raft/member/owner.h"

static void flags_are_compared_with_the_list(void **state)
{
    (void)state;
    char text[][8] = {"a", "b", "", "url-a", "url-a2", "url-b", "url-c"};
    char *urls[][3] = {{text[3], text[4], NULL}, {text[5], NULL}, {text[6], NULL}};
    const struct member_info members[] = {
        {.id = 1, .name = text[0], .peer_urls = urls[0]},
        {.id = 2, .name = text[1], .peer_urls = urls[1]},
        {.id = 3, .name = text[2], .peer_urls = urls[2]},
    };
    const struct {
        const char *claim;
        uint64_t id;
        const char *name, *url;
        enum err want;
    } rows[] = {
        {"the usual flags pass", 1, "a", "url-a", OK},
        {"one of several URLs is enough", 1, "a", "url-a2", OK},
        {"a member may be renamed", 1, "new", "url-a", OK},
        {"also to a name that is in use", 1, "b", "url-a", OK},
        {"a member may move", 1, "a", "url-new", OK},
        {"a member may move and be renamed", 1, "new", "url-new", OK},
        {"a list without the owner proves nothing", 9, "b", "url-b", OK},
        {"an owner that never ran may have any name", 3, "b", "url-new", OK},
        {"a peer's flags are refused", 1, "b", "url-b", ERR_FOREIGN},
        {"a peer's URL is refused under the own name", 1, "a", "url-b", ERR_FOREIGN},
        {"a peer's name is refused at an unknown URL", 1, "b", "url-new", ERR_FOREIGN},
        {"the URL of a member that never ran is refused", 1, "c", "url-c", ERR_FOREIGN},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *const flag[] = {rows[i].url, NULL};
        const struct owner_claim claim = {rows[i].id, rows[i].name, flag, false};
        if (owner_check(members, ARRAY_LEN(members), &claim, NULL) != rows[i].want) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void a_member_that_moves_is_known_by_its_name(void **state)
{
    (void)state;
    char text[][8] = {"a", "same", "url-a", "url-b", "url-c"};
    char *urls[][2] = {{text[2], NULL}, {text[3], NULL}, {text[4], NULL}};
    const struct member_info members[] = {
        {.id = 1, .name = text[0], .peer_urls = urls[0]},
        {.id = 2, .name = text[1], .peer_urls = urls[1]},
        {.id = 3, .name = text[1], .peer_urls = urls[2]},
    };
    const struct {
        const char *claim;
        uint64_t id;
        const char *name, *url;
        enum err want;
    } rows[] = {
        {"it may take a peer's address", 1, "a", "url-b", OK},
        {"a peer's directory is refused", 2, "a", "url-a", ERR_FOREIGN},
        {"also at a new address", 2, "a", "url-new", ERR_FOREIGN},
        {"a name that two members have proves nothing", 2, "same", "url-c", ERR_FOREIGN},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *const flag[] = {rows[i].url, NULL};
        const struct owner_claim claim = {rows[i].id, rows[i].name, flag, true};
        if (owner_check(members, ARRAY_LEN(members), &claim, NULL) != rows[i].want) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(flags_are_compared_with_the_list),
        cmocka_unit_test(a_member_that_moves_is_known_by_its_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
