/* test_supervise.c - the supervisor of the server a, step by step. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/host/supervise.h"
#include "tests/cluster/hosts/life.h"

struct rig {
    struct arena *arena;
    struct host_state state;
    struct supervision memory;
    struct supervise_input in;
    struct server_probe probes[2], own;
    struct server_report *b;
    struct host_plan plan;
};

/* b and c serve. */
static struct rig *rig_create(struct arena *a)
{
    struct rig *r = xarena_calloc(a, 1, sizeof(*r));
    r->arena = a;
    r->state = life_server(a, "a", life_record(a, 3));
    r->in = (struct supervise_input){.state = &r->state,
                                     .now_ms = 1,
                                     .address = "192.0.2.1",
                                     .peer_url = "a",
                                     .member_name = "own"};
    r->probes[0] = life_answer(a, "b", r->state.record, &r->b);
    r->probes[1] = life_answer(a, "c", r->state.record, NULL);
    r->own = life_answer(a, "a", r->state.record, NULL);
    return r;
}

static const char *execute(struct rig *r)
{
    for (size_t i = 0; i < r->plan.n_actions; i++) {
        const struct host_action *action = &r->plan.actions[i];
        enum host_action_kind kind = action->kind;
        r->state.served = kind == HOST_SAVE_SERVED ? *action->served : r->state.served;
        r->state.record = kind == HOST_SAVE_RECORD ? action->record : r->state.record;
        r->state.has_store &= kind != HOST_SET_STORE_ASIDE;
        r->in.server.runs |= kind == HOST_START_SERVER;
        r->in.server.runs &= kind != HOST_STOP_SERVER && kind != HOST_KILL_SERVER;
        r->in.node.runs = kind == HOST_START_NODE || (r->in.node.runs && kind != HOST_STOP_NODE);
    }
    return life_text(r->arena, &r->plan);
}

static const char *step(struct rig *r, uint64_t later_ms)
{
    r->in.now_ms += later_ms;
    const struct supervise_needs needs = supervise_needs(&r->memory, &r->in);
    r->in.surveyed = needs.survey;
    r->in.probes = r->probes;
    r->in.n_probes = needs.survey ? 2 : 0;
    r->in.own = needs.own ? &r->own : NULL;
    r->plan = supervise_step(r->arena, &r->memory, &r->in);
    r->in.server.has_ended = r->in.node.has_ended = false;
    return execute(r);
}

static const char *answer(struct rig *r, enum call_outcome outcome)
{
    const struct membership_answer reply = {outcome, "error", r->b->members, r->b->n_members};
    r->plan = supervise_admitted(r->arena, &r->memory, &r->in, &reply);
    return execute(r);
}

static struct rig *serving(struct arena *a)
{
    struct rig *r = rig_create(a);
    assert_string_equal(step(r, 0), "start-server");
    assert_string_equal(step(r, 20), "ready");
    assert_string_equal(step(r, 250), "");
    assert_string_equal(step(r, SUPERVISE_SURVEY_MS), "");
    return r;
}

static void restore_on_c(struct rig *r, bool forced)
{
    const struct cluster_record *record =
        life_restored(r->arena, r->state.record, "c", LIFE_NOW_S, forced);
    r->probes[1] = life_answer(r->arena, "c", record, NULL);
}

static void a_forced_restore_kills_the_server_before_its_store_moves(void **state)
{
    struct rig *r = serving(*state);
    restore_on_c(r, true);
    assert_string_equal(step(r, SUPERVISE_SURVEY_MS), "kill-server");
    assert_string_equal(step(r, 250), "warn set-store-aside save-record");
    assert_string_equal(step(r, 250), "save-served ask-membership");
    assert_string_equal(r->plan.actions[1].text, r->probes[1].url);
    assert_string_equal(answer(r, CALL_FAILED), "warn");
    assert_string_equal(step(r, 250), "ask-membership");
    assert_string_equal(answer(r, CALL_ANSWERED), "save-keys start-server");
    assert_string_equal(r->plan.actions[1].text, "own=a,b=b,c=c");
}

static void a_write_just_before_the_kill_keeps_the_store(void **state)
{
    for (int writes = 0; writes < 2; writes++) {
        struct rig *r = serving(*state);
        struct cluster_record *own = life_restored(r->arena, r->state.record, "a", 1, false);
        struct cluster_record *twin = life_restored(r->arena, r->state.record, "c", 1, false);
        own->history.digest = twin->history.digest = "file";
        own->history.unwritten = true;
        r->state.record = own;
        r->probes[1] = life_answer(r->arena, "c", twin, NULL);
        assert_string_equal(step(r, SUPERVISE_SURVEY_MS), "kill-server");
        own->history.unwritten = !writes;
        assert_string_equal(step(r, 250),
                            writes ? "warn start-server" : "warn set-store-aside save-record");
    }
}

static void a_server_notes_the_last_write_of_its_own_side(void **state)
{
    struct rig *r = serving(*state);
    r->b->served.written_s = 60;
    assert_string_equal(step(r, SUPERVISE_SURVEY_MS), "save-served");
    r->b->record.epoch++;
    r->b->served.written_s = 120;
    assert_string_equal(step(r, SUPERVISE_SURVEY_MS), "warn");
    assert_int_equal(r->state.served.written_s, 60);
}

static void a_disk_that_returns_with_a_former_member_is_no_removal(void **state)
{
    struct rig *r = rig_create(*state);
    r->state.store_member = "former";
    assert_string_equal(step(r, 0), "save-served ask-membership");
    assert_string_equal(answer(r, CALL_REMOVED), "save-served give-up");
    assert_true(r->state.has_store);
    assert_string_equal(answer(r, CALL_ANSWERED), "warn set-store-aside save-keys start-server");
}

static void a_server_whose_member_was_removed_stays_out(void **state)
{
    struct rig *r = serving(*state);
    r->in.wants_node = r->in.node.runs = true;
    r->b->members[0] = r->b->members[--r->b->n_members];
    r->in.server = (struct child_facts){.has_ended = true, .status = HOST_EXIT_REMOVED};
    assert_string_equal(step(r, 250), "");
    assert_string_equal(step(r, 250), "save-served stop-node clean-node save-served give-up");
    assert_int_equal(r->plan.actions[4].number, HOST_EXIT_REMOVED);
}

static void only_a_failed_first_start_ends_the_supervisor(void **state)
{
    const struct child_facts failure = {.has_ended = true, .status = 1};
    struct rig *r = rig_create(*state);
    step(r, 0);
    r->in.server = failure;
    assert_string_equal(step(r, 20), "give-up");
    assert_true(r->memory.failed);
    r = serving(*state);
    r->in.server = failure;
    assert_string_equal(step(r, 20), "");
    assert_string_equal(step(r, 100), "start-server");
}

static void a_node_that_keeps_failing_is_started_more_slowly(void **state)
{
    struct rig *r = rig_create(*state);
    r->in.only_node = r->in.wants_node = true;
    assert_string_equal(step(r, 0), "start-node");
    for (uint64_t pause_ms = 100; pause_ms < 1000; pause_ms *= 2) {
        r->in.node = (struct child_facts){.has_ended = true, .status = 1};
        assert_string_equal(step(r, 1), "");
        assert_string_equal(step(r, pause_ms - 1), "");
        assert_string_equal(step(r, 1), "start-node");
    }
}

static void a_former_node_cleans_up_once_the_server_serves(void **state)
{
    struct rig *r = rig_create(*state);
    r->state.node_has_run = true;
    assert_null(strstr(step(r, 0), "start-node"));
    r = serving(*state);
    r->state.node_has_run = true;
    for (int status = 1; status >= 0; status--) {
        assert_string_equal(step(r, 250), "start-node");
        assert_string_equal(r->plan.actions[0].text, "--cleanup");
        r->in.node = (struct child_facts){.has_ended = true, .status = status};
        r->state.node_has_run = status != 0;
        assert_string_equal(step(r, 1), "");
    }
    assert_string_equal(step(r, 500), "");
}

static void a_clone_and_an_unfinished_host_run_nothing(void **state)
{
    struct rig *r = rig_create(*state);
    r->in.wants_node = r->in.waits = true;
    assert_string_equal(step(r, 0), "");
    r->in.waits = false;
    assert_string_equal(step(r, 250), "start-node start-server");
    r->state.is_clone = true;
    assert_string_equal(step(r, 250), "stop-server stop-node clean-node warn");
    assert_string_equal(step(r, 250), "");
    r->state.unfinished = TASK_RESET;
    assert_string_equal(step(r, 250), "give-up");
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_forced_restore_kills_the_server_before_its_store_moves, a),
        cmocka_unit_test_prestate(a_write_just_before_the_kill_keeps_the_store, a),
        cmocka_unit_test_prestate(a_server_notes_the_last_write_of_its_own_side, a),
        cmocka_unit_test_prestate(a_disk_that_returns_with_a_former_member_is_no_removal, a),
        cmocka_unit_test_prestate(a_server_whose_member_was_removed_stays_out, a),
        cmocka_unit_test_prestate(only_a_failed_first_start_ends_the_supervisor, a),
        cmocka_unit_test_prestate(a_node_that_keeps_failing_is_started_more_slowly, a),
        cmocka_unit_test_prestate(a_former_node_cleans_up_once_the_server_serves, a),
        cmocka_unit_test_prestate(a_clone_and_an_unfinished_host_run_nothing, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
