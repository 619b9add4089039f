/* test_membership.c - what one pass of the membership controller does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/cluster/hosts/views.h"

static const char *pass(struct arena *a, const struct cluster_view *view, uint64_t now_ms,
                        struct membership_memory *memory)
{
    struct cluster_view *asked = arena_dup(a, view, sizeof(*view));
    for (size_t i = 0; i < view->record->n_servers; i++) {
        asked->servers[i].report =
            membership_needs_report(view, i) ? view->servers[i].report : NULL;
    }
    struct membership_plan plan;
    membership_pass(a, asked, true, now_ms, memory, &plan);
    return plan_text(a, 0, &plan);
}

static void a_pass_follows_from_the_cluster(void **state)
{
    static const struct {
        const char *claim, *servers, *at_once;
        const char *later; /* after the wait for Nodes; NULL: the same */
    } rows[] = {
        {"silence removes nobody", "an bdn cdn", "", NULL},
        {"a second server stays a learner", "a bl", "", NULL},
        {"a third one makes both vote", "a bl cl", "promote c", NULL},
        {"and then the other", "a bl c", "promote b", NULL},
        {"a learner that is down does not count", "a bl cld", "", NULL},
        {"nor one whose address another has", "a bl clw", "", NULL},
        {"a plain learner gets no vote", "a b clp", "", NULL},
        {"the only voter hands over first", "ax bl", "promote b", NULL},
        {"and then goes", "ax b", "remove a", NULL},
        {"the last voter stays", "ax bld", "record a b", NULL},
        {"also if all are marked", "ax bx", "record a bx", NULL},
        {"a marked member goes", "a bx c", "remove b", NULL},
        {"one at a time", "a bx cx d e", "remove b", NULL},
        {"a mark that would cost the majority is withdrawn", "a bx cd", "record a b c", NULL},
        {"the name is barred before the Node goes", "a bxgn c", "bar b, delete b, record a c",
         NULL},
        {"that goes on after a crash", "a bxgnr c", "delete b, record a c", NULL},
        {"a server of up outlasts its member", "a bg", "", NULL},
        {"a plain one does not", "a bgp", "record a", NULL},
        {"a deleted Node takes its server", "an bm cn", "", "record an bx cn"},
        {"also if it was the only one", "a b cm", "", "record a b cx"},
        {"also one of two", "an blm", "", "record an bx"},
        {"but not at the majority's cost", "an bm cdn", "", "record an b cn"},
        {"nor one that runs no node", "an bmo cn", "record an b cn", NULL},
        {"whose Node is forgotten beforehand", "an bno cn", "record an b cn", NULL},
        {"nor the only server", "am", "", "record a"},
        {"all Nodes take nobody", "am bm cm", "record a b c", NULL},
        {"nor do most", "an bm cm", "record an b c", NULL},
        {"nor all that there are", "a b c dm em", "record a b c d e", NULL},
        {"nor a late one after the others", "ah bh cm", "record a b c", NULL},
        {"two of five take theirs", "an bn cn dm em", "", "record an bn cn dx ex"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct cluster_view *view = view_of(*state, rows[i].servers);
        struct membership_memory memory = {0};
        ASSERT_ROW(rows[i].claim, pass(*state, view, 1, &memory), rows[i].at_once);
        ASSERT_ROW(rows[i].claim, pass(*state, view, 1 + MEMBERSHIP_NODE_WAIT_MS, &memory),
                   str_or(rows[i].later, rows[i].at_once));
    }
}

static void each_further_deleted_node_begins_the_wait_again(void **state)
{
    struct arena *a = *state;
    struct membership_memory memory = {0};
    assert_string_equal(pass(a, view_of(a, "an bn cn dn em"), 1, &memory), "");
    const struct cluster_view *view = view_of(a, "an bn cn dm em");
    assert_string_equal(pass(a, view, MEMBERSHIP_NODE_WAIT_MS, &memory), "");
    assert_string_equal(pass(a, view, MEMBERSHIP_NODE_WAIT_MS + 1, &memory), "");
}

static void a_mark_is_withdrawn_if_the_store_keeps_refusing(void **state)
{
    const struct cluster_view *view = view_of(*state, "a bx c");
    struct membership_memory memory = {0};
    assert_string_equal(pass(*state, view, 1, &memory), "remove b");
    assert_string_equal(pass(*state, view, 1 + MEMBERSHIP_LEAVE_MS, &memory), "record a b c");
}

static void any_server_keeps_its_own_entry_and_only_that(void **state)
{
    struct arena *a = *state;
    struct membership_memory memory = {0};
    struct cluster_view *view = view_of(a, "a bx cg");
    view->leads = false;
    assert_string_equal(pass(a, view, 1, &memory), "");
    view->self.name = "c";
    view->peer_url = "https://new:2380";
    assert_string_equal(pass(a, view, 1, &memory), "move a, record c bx");
    view->self.member = "removed";
    assert_string_equal(pass(a, view, 1, &memory), "");
}

static void a_member_moves_only_with_the_key_of_its_name(void **state)
{
    struct cluster_view view = *view_of(*state, "a b c");
    view.peer_url = "https://192.0.2.99:2380";
    view.own_holder = &(struct holder){.key = "ours"};
    view.own_key = "ours";
    assert_string_equal(pass(*state, &view, 1, &(struct membership_memory){0}), "move a");
    view.own_key = "another";
    assert_string_equal(pass(*state, &view, 1, &(struct membership_memory){0}), "");
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_pass_follows_from_the_cluster, a),
        cmocka_unit_test_prestate(a_member_moves_only_with_the_key_of_its_name, a),
        cmocka_unit_test_prestate(each_further_deleted_node_begins_the_wait_again, a),
        cmocka_unit_test_prestate(a_mark_is_withdrawn_if_the_store_keeps_refusing, a),
        cmocka_unit_test_prestate(any_server_keeps_its_own_entry_and_only_that, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
