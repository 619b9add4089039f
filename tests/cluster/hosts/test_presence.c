/* test_presence.c - hosts with one key check in, and one of them is left. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/members/presence.h"
#include "tests/cluster/hosts/views.h"

#define STEP_MS 500u
#define SETTLE_MS (4u * PRESENCE_WAIT_MS)

struct runner {
    struct presence presence;
    struct machine here;
    bool is_on;
    bool has_held;
};

struct world {
    struct arena *a;
    struct cluster_view *view;
    struct name_view name;
    struct runner hosts[3];
    uint64_t now_ms;
    unsigned starts, writes;
};

static void start(struct world *w, size_t i, struct identity identity, const char *id,
                  const char *address)
{
    struct runner *host = &w->hosts[i];
    *host = (struct runner){.here = {.id = id, .address = address}, .is_on = true};
    host->presence = presence_begin(&identity, host->here, false);
    host->presence.next.name = "w";
    host->presence.next.key = "k";
    host->presence.next.instance = str_printf(w->a, "%u", ++w->starts);
}

static void check_in(struct world *w, struct runner *host)
{
    const struct caller caller = {CALLER_JOINED_NODE, "w", .key = "k"};
    struct membership_plan plan;
    struct check_in_answer answer;
    presence_prepare(&host->presence, host->here, w->now_ms);
    assert_int_equal(
        presence_judge(w->a, w->view, &caller, &host->presence.next, &w->name, &plan, &answer).code,
        0);
    if (plan.n_actions > 0) {
        const struct holder *holder = plan.actions[0].holder;
        w->name.holder = holder_decode(w->a, holder->key, holder_details(w->a, holder));
        w->writes++;
    }
    presence_hear(&host->presence, &answer, 0, w->now_ms);
}

/* A letter for each host: Holds, Waits, Copy, Removed, or a dash if it is off. */
static const char *run(struct world *w, uint64_t duration_ms)
{
    char *text = str_copy(w->a, "---");
    for (uint64_t end_ms = w->now_ms + duration_ms; w->now_ms < end_ms; w->now_ms += STEP_MS) {
        for (size_t i = 0; i < ARRAY_LEN(w->hosts); i++) {
            struct runner *host = &w->hosts[i];
            if (host->is_on && host->presence.due_ms <= w->now_ms) {
                check_in(w, host);
            }
            host->has_held = host->has_held || host->presence.standing == STANDING_HOLDS;
            text[i] = "HWCR-"[host->is_on ? host->presence.standing : 4];
        }
    }
    return text;
}

/* The first host runs on the machine "m" at the address "1". */
static struct world world_of(struct arena *a)
{
    struct world w = {.a = a, .view = view_of(a, "a"), .name.holder = holder_decode(a, "k", NULL)};
    start(&w, 0, (struct identity){0}, "m", "1");
    assert_string_equal(run(&w, SETTLE_MS), "H--");
    assert_int_equal(w.writes, 1);
    return w;
}

static void a_second_host_runs_only_in_place_of_the_first(void **state)
{
    static const struct {
        const char *claim, *id, *address;
        bool first_runs, moved;
        const char *at_once, *later;
    } rows[] = {
        {"a reboot does not wait", "m", "1", false, false, "-H-", "-H-"},
        {"nor one without a lasting id", "", "1", false, false, "-H-", "-H-"},
        {"a new address is the same host", "m", "2", false, false, "-W-", "-H-"},
        {"and so is a new id", "n", "1", false, false, "-W-", "-H-"},
        {"both are a copy", "n", "2", false, false, "-C-", "-C-"},
        {"unless the operator knows better", "n", "2", false, true, "-W-", "-H-"},
        {"who may be wrong", "n", "2", true, true, "HW-", "HC-"},
        {"a copy with the same id", "m", "2", true, false, "HW-", "HC-"},
        {"one behind another router", "n", "1", true, false, "HW-", "HC-"},
        {"one that differs in nothing", "m", "1", true, false, "HH-", "CH-"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct world w = world_of(*state);
        struct identity identity = w.hosts[0].presence.identity;
        identity.moved = rows[i].moved;
        w.hosts[0].is_on = rows[i].first_runs;
        start(&w, 1, identity, rows[i].id, rows[i].address);
        ASSERT_ROW(rows[i].claim, run(&w, STEP_MS), rows[i].at_once);
        ASSERT_ROW(rows[i].claim, run(&w, SETTLE_MS), rows[i].later);
        assert_int_equal(w.hosts[1].has_held, rows[i].later[1] == 'H');
    }
}

static void of_two_copies_that_start_together_one_runs(void **state)
{
    struct world w = world_of(*state);
    w.hosts[0].is_on = false;
    start(&w, 1, w.hosts[0].presence.identity, "m", "2");
    start(&w, 2, w.hosts[0].presence.identity, "m", "3");
    assert_string_equal(run(&w, SETTLE_MS), "-HC");
    assert_false(w.hosts[2].has_held);
    w.hosts[0].is_on = true;
    assert_string_equal(run(&w, SETTLE_MS), "CHC");
}

static void a_copy_of_the_memory_is_found_too(void **state)
{
    struct world w = world_of(*state);
    w.hosts[1] = w.hosts[0];
    w.hosts[1].here.address = "2";
    assert_string_equal(run(&w, SETTLE_MS), "HC-");
}

static void a_host_whose_address_comes_and_goes_keeps_running(void **state)
{
    struct world w = world_of(*state);
    for (unsigned i = 1; i < 60; i++) {
        w.hosts[0].here.address = i % 2 == 0 ? "1" : "2";
        assert_string_equal(run(&w, (uint64_t)i * STEP_MS), "H--");
    }
}

static void the_node_tells_the_machine_of_an_earlier_releases_host(void **state)
{
    struct arena *a = *state;
    struct world w = {.a = a, .view = view_of(a, "a"), .name.holder = holder_decode(a, "k", NULL)};
    w.name.node = (struct node_view){NODE_PRESENT, .machine = {.id = "m", .address = "1"}};
    start(&w, 1, (struct identity){0}, "n", "2");
    assert_string_equal(run(&w, SETTLE_MS), "-C-");
    start(&w, 0, (struct identity){0}, "m", "1");
    assert_string_equal(run(&w, SETTLE_MS), "HC-");
}

static void only_the_hosts_own_history_can_remove_it(void **state)
{
    struct arena *a = *state;
    struct world w = world_of(a);
    struct cluster_record *restored = record_copy(a, w.view->record);
    w.view->record = restored;
    w.name.holder = *holder_removed(a, &w.name.holder);
    restored->epoch = 1;
    assert_string_equal(run(&w, SETTLE_MS), "H--");
    restored->epoch = 0;
    assert_string_equal(run(&w, SETTLE_MS), "R--");
    presence_hear(&w.hosts[0].presence, NULL, 0, w.now_ms);
    assert_int_equal(w.hosts[0].presence.standing, STANDING_REMOVED);
    restored->epoch = 1;
    assert_string_equal(run(&w, SETTLE_MS), "H--");
}

static void only_a_working_server_takes_its_name(void **state)
{
    static const struct {
        const char *claim, *servers, *held_by, *wanted, *details;
    } rows[] = {
        {"after a restore", "b a", "j", "give b to k", NULL},
        {"from a replacement that is no member", "b a", "j", "give b to k", "{\"joining\":true}"},
        {"not through another server", "a b", "j", "", NULL},
        {"nor while it leaves", "bx a", "j", "", NULL},
        {"after an upgrade it names its machine", "b a", "k", "give b to k", NULL},
        {"which its copy cannot", "a b", "k", "", NULL},
    };
    struct arena *a = *state;
    const struct caller caller = {CALLER_ADMINISTRATOR, "", .key = ""};
    const struct check_in request = {
        .name = "b", .key = "k", .instance = "1", .machine = {.id = "m", .address = "1"}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct name_view name = {.holder =
                                           holder_decode(a, rows[i].held_by, rows[i].details)};
        struct membership_plan plan;
        struct check_in_answer answer;
        int code =
            presence_judge(a, view_of(a, rows[i].servers), &caller, &request, &name, &plan, &answer)
                .code;
        ASSERT_ROW(rows[i].claim, plan_text(a, code, &plan), rows[i].wanted);
        assert_string_equal(answer.standing, "holds");
    }
}

/* The backup has the key on the machine "m" at the address "1". */
static void a_restored_server_is_no_copy_of_the_machine_in_its_backup(void **state)
{
    static const char *const rows[][2] = {{"b", "waits"}, {"a", "copy"}, {"", "copy"}};
    struct arena *a = *state;
    const struct caller caller = {CALLER_ADMINISTRATOR, "", .key = ""};
    const struct check_in request = {
        .name = "b", .key = "k", .instance = "2", .machine = {.id = "n", .address = "2"}};
    struct name_view name = {.holder = holder_decode(a, "k", NULL)};
    name.holder.machine = (struct machine){.id = "m", .address = "1"};
    name.holder.instance = "1";
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_view *view = view_of(a, "b a");
        struct cluster_record *record = record_copy(a, view->record);
        record->history.by = rows[i][0];
        view->record = record;
        struct membership_plan plan;
        struct check_in_answer answer;
        assert_int_equal(presence_judge(a, view, &caller, &request, &name, &plan, &answer).code, 0);
        assert_string_equal(answer.standing, rows[i][1]);
    }
}

static void without_an_answer_a_host_starts(void **state)
{
    struct world w = world_of(*state);
    start(&w, 0, w.hosts[0].presence.identity, "m", "2");
    presence_hear(&w.hosts[0].presence, NULL, 0, w.now_ms);
    assert_int_equal(w.hosts[0].presence.standing, STANDING_HOLDS);
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_second_host_runs_only_in_place_of_the_first, a),
        cmocka_unit_test_prestate(of_two_copies_that_start_together_one_runs, a),
        cmocka_unit_test_prestate(a_copy_of_the_memory_is_found_too, a),
        cmocka_unit_test_prestate(a_host_whose_address_comes_and_goes_keeps_running, a),
        cmocka_unit_test_prestate(the_node_tells_the_machine_of_an_earlier_releases_host, a),
        cmocka_unit_test_prestate(only_the_hosts_own_history_can_remove_it, a),
        cmocka_unit_test_prestate(only_a_working_server_takes_its_name, a),
        cmocka_unit_test_prestate(a_restored_server_is_no_copy_of_the_machine_in_its_backup, a),
        cmocka_unit_test_prestate(without_an_answer_a_host_starts, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
