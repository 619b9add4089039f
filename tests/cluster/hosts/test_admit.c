/* test_admit.c - who gets a name or a member, and what a removal does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/cluster/hosts/views.h"

#define HOLDER_REVISION 10
#define HERE                                                                                       \
    {                                                                                              \
        .id = "m", .address = "1"                                                                  \
    }
#define ELSEWHERE                                                                                  \
    {                                                                                              \
        .id = "n", .address = "2"                                                                  \
    }
#define WORKER_TOKEN                                                                               \
    {                                                                                              \
        CALLER_WORKER_TOKEN, "", "", .token_revision = HOLDER_REVISION - 1                         \
    }
#define NEW_TOKEN                                                                                  \
    {                                                                                              \
        CALLER_WORKER_TOKEN, "", "", .token_revision = HOLDER_REVISION + 1                         \
    }
#define SERVER_TOKEN                                                                               \
    {                                                                                              \
        CALLER_SERVER_TOKEN, "", "", .has_proof = true                                             \
    }
#define ADMIN                                                                                      \
    {                                                                                              \
        CALLER_ADMINISTRATOR, "", .key = ""                                                        \
    }
#define NODE(name, own)                                                                            \
    {                                                                                              \
        CALLER_JOINED_NODE, name, .key = (own)                                                     \
    }

enum held { FREE, HELD, JOINING, REMOVED, REPLACED, OLD_HELD, OLD_REMOVED };

/* By the key "k" on the machine HERE, as it comes back from the store. */
static struct holder holder_of(struct arena *a, enum held held)
{
    const struct holder none = holder_decode(a, NULL, NULL);
    struct holder *holder = holder_replaced(a, &none, "k", (struct machine)HERE);
    holder->joining = held == JOINING;
    holder = held == REMOVED || held == REPLACED ? holder_removed(a, holder) : holder;
    holder = held == REPLACED ? holder_replaced(a, holder, "j", (struct machine)ELSEWHERE) : holder;
    struct holder stored = holder_decode(a, held == OLD_REMOVED ? "" : holder->key,
                                         held == OLD_HELD ? NULL : holder_details(a, holder));
    stored.revision = HOLDER_REVISION;
    return held == FREE ? none : stored;
}

static void a_certificate_counts_while_the_holder_allows_it(void **state)
{
    static const struct {
        enum held held;
        int joined, plain;
    } rows[] = {{FREE, 0, 0},         {HELD, 0, 0},     {REMOVED, 401, 401},
                {REPLACED, 401, 401}, {OLD_HELD, 0, 0}, {OLD_REMOVED, 401, 0}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct holder holder = holder_of(*state, rows[i].held);
        const struct caller joined = NODE("w", "k");
        const struct caller plain = {CALLER_PLAIN_NODE, "w", .key = ""};
        assert_int_equal(admit_request(*state, &joined, &holder).code, rows[i].joined);
        assert_int_equal(admit_request(*state, &plain, &holder).code, rows[i].plain);
    }
}

static void a_join_gets_only_a_free_name(void **state)
{
    static const struct {
        const char *claim, *servers;
        struct caller caller;
        struct join_request request;
        enum held held;
        enum node_existence node;
        const char *wanted;
    } rows[] = {
        // clang-format off
        {"a new name", "a", WORKER_TOKEN, {"w", "k", false, HERE}, FREE, NODE_ABSENT, "give w to k joining"},
        {"the same join again", "a", WORKER_TOKEN, {"w", "k", false, HERE}, JOINING, NODE_ABSENT, ""},
        {"it counts before there is a Node", "a", WORKER_TOKEN, {"w", "j", false, HERE}, JOINING, NODE_ABSENT, "409"},
        {"a deleted Node frees it", "a", WORKER_TOKEN, {"w", "j", false, HERE}, HELD, NODE_ABSENT, "give w to j joining"},
        {"a Node holds it", "a", WORKER_TOKEN, {"w", "j", false, HERE}, FREE, NODE_PRESENT, "409"},
        {"and so may one that cannot be read", "a", WORKER_TOKEN, {"w", "j", false, HERE}, FREE, NODE_UNKNOWN, "503"},
        {"a copy gets no certificate", "a", NODE("w", "k"), {"w", "k", false, ELSEWHERE}, HELD, NODE_PRESENT, "409"},
        {"a host that names no machine does", "a", NODE("w", "k"), {"w", "k", false, {0}}, HELD, NODE_PRESENT, ""},
        {"a node from after the backup", "a", NODE("w", "k"), {"w", "k", false, HERE}, FREE, NODE_PRESENT, "give w to k"},
        {"a node only renews", "a", NODE("v", "k"), {"w", "k", false, HERE}, FREE, NODE_ABSENT, "403"},
        {"not once it is removed", "a", NODE("w", "k"), {"w", "k", false, HERE}, REMOVED, NODE_ABSENT, "401"},
        {"nor does its old token help", "a", WORKER_TOKEN, {"w", "k", false, HERE}, REMOVED, NODE_ABSENT, "410"},
        {"whoever has removed it", "a", WORKER_TOKEN, {"w", "k", false, HERE}, OLD_REMOVED, NODE_ABSENT, "410"},
        {"a new token does", "a", NEW_TOKEN, {"w", "k", false, HERE}, REMOVED, NODE_ABSENT, "give w to k joining"},
        {"and a new key", "a", WORKER_TOKEN, {"w", "j", false, HERE}, REMOVED, NODE_ABSENT, "give w to j joining"},
        {"a worker's token makes no server", "a", WORKER_TOKEN, {"b", "j", true, HERE}, FREE, NODE_ABSENT, "403"},
        {"nor takes a server's name", "a bd", WORKER_TOKEN, {"b", "j", false, HERE}, HELD, NODE_ABSENT, "409"},
        {"a dead server is replaced", "a bd", SERVER_TOKEN, {"b", "j", true, HERE}, HELD, NODE_PRESENT, "give b to j joining"},
        {"by only one host", "a bd", SERVER_TOKEN, {"b", "j", true, HERE}, JOINING, NODE_PRESENT, "409"},
        {"which has time to start", "a bdlu", SERVER_TOKEN, {"b", "j", true, HERE}, HELD, NODE_PRESENT, "409"},
        {"and keeps it from the replaced one", "a bd", SERVER_TOKEN, {"b", "k", true, HERE}, REPLACED, NODE_PRESENT, "410"},
        {"a running one is not", "a b", SERVER_TOKEN, {"b", "j", true, HERE}, HELD, NODE_PRESENT, "409"},
        {"nor one that is leaving", "a bdx", SERVER_TOKEN, {"b", "j", true, HERE}, HELD, NODE_PRESENT, "503"},
        {"a removed server's node stays out", "a", ADMIN, {"b", "k", false, HERE}, REMOVED, NODE_ABSENT, "410"},
        {"unless it has restored the cluster", "b", ADMIN, {"b", "k", false, HERE}, REMOVED, NODE_ABSENT, "give b to k"},
        {"nine servers are all", "a b c d e f g h i", SERVER_TOKEN, {"j", "j", true, HERE}, FREE, NODE_ABSENT, "409"},
        // clang-format on
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct name_view name = {holder_of(a, rows[i].held), {.existence = rows[i].node}};
        struct membership_plan plan;
        int code = admit_join(a, view_of(a, rows[i].servers), &rows[i].caller, &rows[i].request,
                              &name, &plan)
                       .code;
        ASSERT_ROW(rows[i].claim, plan_text(a, code, &plan), rows[i].wanted);
    }
}

static void a_new_member_replaces_only_its_predecessors(void **state)
{
    static const struct {
        const char *claim, *servers, *name, *address;
        enum held held;
        const char *wanted;
    } rows[] = {
        {"a new server", "a", "b", "b", JOINING, "add new, record a b, give b to k"},
        {"one that has lost its store", "a bd c", "b", "e", HELD,
         "remove b, add new, record a c b"},
        {"one at a dead server's address", "a bd c", "e", "b", HELD,
         "remove b, add new, record a c e"},
        {"not beside its twin", "a b c", "b", "e", HELD, "410"},
        {"not after its removal", "a c", "b", "b", REMOVED, "410"},
        {"not during it", "a bdx c", "b", "b", HELD, "503"},
        {"not in the place of the last voter", "al bd", "b", "b", HELD, "409"},
        {"a plain server allows one learner", "ap bl", "c", "c", HELD, "503"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct member_request request = {rows[i].name,
                                               "k",
                                               str_printf(a, "https://%s:6443", rows[i].address),
                                               str_printf(a, "https://%s:2380", rows[i].address),
                                               HERE,
                                               "new"};
        const struct holder holder = holder_of(a, rows[i].held);
        struct membership_plan plan;
        int code = admit_member(a, view_of(a, rows[i].servers), &request, &holder, &plan).code;
        ASSERT_ROW(rows[i].claim, plan_text(a, code, &plan), rows[i].wanted);
    }
}

static void a_removal_happens_or_changes_nothing(void **state)
{
    static const struct {
        const char *claim, *servers;
        struct caller caller;
        struct remove_request request;
        enum held held;
        enum node_existence node;
        const char *wanted;
    } rows[] = {
        // clang-format off
        {"a worker", "a", ADMIN, {"w", "", HERE, false}, HELD, NODE_PRESENT, "bar w, delete w; gone"},
        {"one of kubeadm", "a", ADMIN, {"w", "", HERE, false}, FREE, NODE_PRESENT, "bar w, delete w; gone"},
        {"a repetition ends it", "a", ADMIN, {"w", "", HERE, false}, REMOVED, NODE_PRESENT, "delete w; gone"},
        {"an unknown name", "a", ADMIN, {"w", "", HERE, false}, FREE, NODE_ABSENT, "404"},
        {"a worker by itself", "a", NODE("w", "k"), {"w", "k", HERE, false}, HELD, NODE_ABSENT, "bar w; gone"},
        {"not by its copy", "a", NODE("w", "k"), {"w", "k", ELSEWHERE, false}, HELD, NODE_PRESENT, "; gone"},
        {"nor by one that may be", "a", NODE("w", "k"), {"w", "k", {.id = "m", .address = "2"}, false}, HELD, NODE_PRESENT, "409"},
        {"not by another", "a", NODE("v", "k"), {"w", "", HERE, false}, HELD, NODE_PRESENT, "403"},
        {"a server is marked", "a b c", ADMIN, {"b", "", HERE, false}, HELD, NODE_ABSENT, "record a bx c"},
        {"also a dead one", "a bd c", ADMIN, {"b", "", HERE, false}, HELD, NODE_ABSENT, "record a bx c"},
        {"not while another is down", "a b cd", ADMIN, {"b", "", HERE, false}, HELD, NODE_ABSENT, "409"},
        {"or leaving with it", "a b cx dd", ADMIN, {"b", "", HERE, false}, HELD, NODE_ABSENT, "409"},
        {"a learner always is", "a bl c dd", ADMIN, {"b", "", HERE, false}, HELD, NODE_ABSENT, "record a bx c d"},
        {"the only voter with a successor", "a bl", ADMIN, {"a", "", HERE, false}, HELD, NODE_ABSENT, "record ax b"},
        {"not without one", "a bld", ADMIN, {"a", "", HERE, false}, HELD, NODE_ABSENT, "409"},
        {"not by its node", "a b c", NODE("b", "k"), {"b", "k", HERE, false}, HELD, NODE_ABSENT, "403"},
        {"not by the host that it has replaced", "a b c", ADMIN, {"b", "k", HERE, false}, REPLACED, NODE_ABSENT, "; gone"},
        {"waiting renews no mark", "a b c", ADMIN, {"b", "", HERE, true}, HELD, NODE_ABSENT, "409"},
        {"and spares a successor", "a c", ADMIN, {"b", "", HERE, true}, JOINING, NODE_ABSENT, "; gone"},
        // clang-format on
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct name_view name = {holder_of(a, rows[i].held), {.existence = rows[i].node}};
        struct membership_plan plan;
        bool gone = false;
        int code = admit_remove(a, view_of(a, rows[i].servers), &rows[i].caller, &rows[i].request,
                                &name, &plan, &gone)
                       .code;
        ASSERT_ROW(rows[i].claim,
                   str_printf(a, "%s%s", plan_text(a, code, &plan), gone ? "; gone" : ""),
                   rows[i].wanted);
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_certificate_counts_while_the_holder_allows_it, a),
        cmocka_unit_test_prestate(a_join_gets_only_a_free_name, a),
        cmocka_unit_test_prestate(a_new_member_replaces_only_its_predecessors, a),
        cmocka_unit_test_prestate(a_removal_happens_or_changes_nothing, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
