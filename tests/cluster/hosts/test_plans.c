/* test_plans.c - what `up`, `restore` and `reset` do in each phase, also after a crash. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/members/reset.h"
#include "cluster/restore/plan.h"
#include "cluster/up/first_up.h"
#include "tests/cluster/hosts/life.h"
#include "tests/cluster/hosts/phases.h"

#define RANDOM "0123456789abcdef0123456789abcdef"
#define N_PHASES (PHASE_RESETTING + 1)

static struct host_state host_in(struct arena *a, enum host_phase phase)
{
    struct host_state state =
        life_server(a, "a", life_record(a, phase == PHASE_STORE_LOST ? 1 : 3));
    bool has_joined = phase != PHASE_PLAIN && phase != PHASE_HALF_JOINED;
    state.identity.name = has_joined ? "a" : "";
    state.identity.role = phase == PHASE_WORKER ? "worker" : "server";
    state.has_store = phase == PHASE_PLAIN || phase == PHASE_SERVER || phase >= PHASE_REMOVED;
    state.has_keys = state.has_served = phase != PHASE_WORKER && phase != PHASE_HALF_JOINED;
    state.has_credentials = phase != PHASE_PLAIN && phase != PHASE_FOUNDING;
    state.record = phase == PHASE_FOUNDING ? NULL : state.record;
    state.is_removed = phase == PHASE_REMOVED;
    state.is_clone = phase == PHASE_CLONE;
    state.unfinished = phase == PHASE_RESTORING   ? TASK_RESTORE_FILE
                       : phase == PHASE_RESETTING ? TASK_RESET
                                                  : TASK_NONE;
    state = phase == PHASE_EMPTY ? host_state_empty(a) : state;
    assert_int_equal(host_phase_of(&state), phase);
    return state;
}

static void apply(struct arena *a, struct host_state *state, const struct host_action *action)
{
    enum host_action_kind kind = action->kind;
    enum host_phase before = host_phase_of(state);
    state->unfinished = kind == HOST_MARK ? action->task : state->unfinished;
    state->identity = kind == HOST_SAVE_IDENTITY ? *action->identity : state->identity;
    state->identity.name = kind == HOST_DROP_IDENTITY ? "" : state->identity.name;
    state->record = kind == HOST_SAVE_RECORD ? action->record : state->record;
    state->has_flags |= kind == HOST_SAVE_FLAGS;
    state->has_credentials |= kind == HOST_SAVE_CREDENTIALS;
    state->has_keys |= kind == HOST_SAVE_KEYS || kind == HOST_CREATE_KEYS;
    state->has_store |= kind == HOST_INSTALL_STORE;
    state->has_store &= kind != HOST_SET_STORE_ASIDE && kind != HOST_DROP_STORE;
    if (kind == HOST_DROP_FILES) {
        enum host_task task = state->unfinished;
        *state = host_state_empty(a);
        state->unfinished = task;
    }
    if (!host_may_move(before, host_phase_of(state))) {
        fail_msg("%s leads from %s to %s", host_action_name(kind), host_phase_name(before),
                 host_phase_name(host_phase_of(state)));
    }
}

static struct host_state after(struct arena *a, struct host_state state,
                               const struct host_plan *plan, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        apply(a, &state, &plan->actions[i]);
    }
    return state;
}

static void expect(struct arena *a, const char *claim, struct host_plan plan, const char *wanted)
{
    const char *text = life_text(a, &plan);
    if (plan.refusal != NULL ? wanted[0] != '!' || strstr(text, wanted + 1) == NULL
                             : !str_eq(text, wanted)) {
        fail_msg("%s: %s", claim, text);
    }
}

/* "!" and a part of the refusal, or the actions. */
#define WIPE "mark clean-node drop-store drop-identity drop-runtime drop-files mark"

static const struct {
    enum host_phase phase;
    const char *up, *reset;
} by_phase[] = {
    {PHASE_EMPTY, "save-flags save-identity", "!no cluster"},
    {PHASE_PLAIN, "save-flags save-identity", "!only copy"},
    {PHASE_HALF_JOINED, "!join was cut short",
     "disable-service mark drop-store drop-identity drop-runtime drop-files mark"},
    {PHASE_FOUNDING, "",
     "disable-service mark drop-store drop-identity drop-runtime drop-files mark"},
    {PHASE_SERVER, "", "leave disable-service drop-backups " WIPE},
    {PHASE_STORE_LOST, "", "!only copy"},
    {PHASE_WORKER, "", "leave disable-service drop-backups " WIPE},
    {PHASE_REMOVED, "", "disable-service drop-backups " WIPE},
    {PHASE_CLONE, "", "disable-service " WIPE},
    {PHASE_RESTORING, "!restore was cut short", "leave disable-service drop-backups " WIPE},
    {PHASE_RESETTING, "!reset was cut short", "disable-service " WIPE},
};

static void up_and_reset_go_by_the_phase(void **state)
{
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(by_phase); i++) {
        const struct host_state host = host_in(a, by_phase[i].phase);
        const char *name = host_phase_name(by_phase[i].phase);
        expect(a, name, first_up_plan(a, &host, &(struct up_request){.name = "a"}), by_phase[i].up);
        expect(a, name, reset_plan(&host, false), by_phase[i].reset);
        struct host_state former_node = host;
        former_node.runs_node = false;
        former_node.node_has_run = true;
        expect(a, name, reset_plan(&former_node, false), by_phase[i].reset);
    }
}

static void a_join_never_leads_back_and_sets_an_older_store_aside_first(void **state)
{
    struct arena *a = *state;
    struct up_request request = {.name = "a", .token_role = "server", .trusts_token = true};
    const struct cluster_record *first = life_record(a, 3);
    const struct cluster_record *later = life_restored(a, first, "c", 9, false);
    struct host_state host = life_server(a, "a", first);
    expect(a, "later", first_up_joined(a, &host, &request, later),
           "save-credentials set-store-aside save-record save-flags save-identity");
    host.record = later;
    expect(a, "earlier", first_up_joined(a, &host, &request, first), "!has followed a restore");
    request.token_role = "worker";
    expect(a, "role", first_up_plan(a, &host, &request), "!is a server");
    request.trusts_token = false;
    expect(a, "CA", first_up_plan(a, &host, &request), "!another cluster");
}

static void a_join_that_is_cut_short_founds_nothing(void **state)
{
    struct arena *a = *state;
    const struct up_request request = {.name = "d", .token_role = "server", .trusts_token = true};
    const struct host_state empty = host_state_empty(a);
    const struct host_plan plan = first_up_joined(a, &empty, &request, life_record(a, 3));
    for (size_t n = 1; n < plan.n_actions; n++) {
        struct host_state host = after(a, empty, &plan, n);
        assert_non_null(first_up_plan(a, &host, &(struct up_request){.name = "d"}).refusal);
        const struct host_plan again = first_up_joined(a, &host, &request, life_record(a, 3));
        host = after(a, host, &again, again.n_actions);
        assert_int_equal(host_phase_of(&host), PHASE_JOINING);
        assert_true(host.has_keys);
    }
}

static struct restore_request request_for(struct arena *a, bool has_file)
{
    return (struct restore_request){.file = has_file ? "backup" : NULL,
                                    .record = has_file ? life_record(a, 3) : NULL,
                                    .authority = "ca",
                                    .has_flags = has_file,
                                    .name = "new",
                                    .random = RANDOM,
                                    .now_s = LIFE_NOW_S};
}

#define FROM_STORE "mark refound-store drop-certificate save-record save-identity mark"
#define FROM_FILE "stage-store stop-service mark set-store-aside install-store save-keys "
#define END "drop-certificate save-record save-identity mark"

static const struct {
    const char *claim;
    enum host_phase phase;
    bool has_file, force, copy;
    enum call_outcome others;
    const char *plan;
} restores[] = {
    {"a file is checked before anything stops", PHASE_SERVER, true, .others = CALL_PORT_CLOSED,
     .plan = FROM_FILE END},
    {"a new host takes the flags", PHASE_EMPTY, true, .others = CALL_SILENT,
     .plan = FROM_FILE "save-flags " END},
    {"silent servers do not hold it up", PHASE_SERVER, .others = CALL_SILENT,
     .plan = "stop-service " FROM_STORE},
    {"a working server forbids it", PHASE_SERVER, true, .plan = "!still works"},
    {"so does one that refuses the call", PHASE_EMPTY, true, .others = CALL_UNAUTHORIZED,
     .plan = "!still works"},
    {"but not with --force", PHASE_SERVER, true, .force = true, .plan = FROM_FILE END},
    {"a worker needs a file", PHASE_WORKER, .plan = "!give the file"},
    {"so does a server without a store", PHASE_JOINING, .plan = "!give the file"},
    {"half a backup is no survivor", PHASE_RESTORING, .force = true, .plan = "!same file"},
    {"a reset has to finish", PHASE_RESETTING, true, .force = true, .plan = "!reset"},
    {"a copy needs a spare host", PHASE_WORKER, true, .copy = true, .plan = "!outside any cluster"},
    {"a copy needs a file", PHASE_EMPTY, .copy = true, .plan = "!needs the file"},
};

static void a_restore_is_refused_or_has_this_order(void **state)
{
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(restores); i++) {
        const struct host_state host = host_in(a, restores[i].phase);
        struct restore_request request = request_for(a, restores[i].has_file);
        struct server_probe probes[] = {life_silence(a, "a", CALL_PORT_CLOSED),
                                        life_silence(a, "b", restores[i].others),
                                        life_silence(a, "c", restores[i].others)};
        if (restores[i].others == CALL_ANSWERED) {
            probes[1] = life_answer(a, "b", life_record(a, 3), NULL);
        }
        request.force = restores[i].force;
        request.copy = restores[i].copy;
        request.probes = probes;
        request.n_probes = request.copy ? 0 : ARRAY_LEN(probes);
        expect(a, restores[i].claim, restore_plan(a, &host, &request), restores[i].plan);
    }
}

static void only_a_sole_server_goes_back_while_it_works(void **state)
{
    struct arena *a = *state;
    for (size_t n = 1; n <= 3; n += 2) {
        const struct host_state host = life_server(a, "a", life_record(a, n));
        const struct server_probe own = life_answer(a, "a", host.record, NULL);
        struct restore_request request = request_for(a, true);
        request.probes = &own;
        request.n_probes = 1;
        assert_int_equal(restore_plan(a, &host, &request).refusal == NULL, n == 1);
    }
}

static void an_unreadable_file_lifts_no_guard(void **state)
{
    struct arena *a = *state;
    struct host_state host = life_server(a, "a", life_record(a, 3));
    host.unread[STATE_MACHINE] = "error"; /* as a clone, it would remove its original */
    expect(a, "reset", reset_plan(&host, false), "!add --force");
    const struct host_plan forced = reset_plan(&host, true);
    assert_true(host_plan_has(&forced, HOST_DROP_STORE) && !host_plan_has(&forced, HOST_LEAVE));

    struct restore_request request = request_for(a, true);
    host.record = life_record(a, 1);
    const struct server_probe original = life_answer(a, "a", host.record, NULL);
    request.probes = &original;
    request.n_probes = 1;
    expect(a, "original", restore_plan(a, &host, &request), "!still works");

    request.n_probes = 0;
    host.record = NULL;
    host.has_store = false;
    host.unread[STATE_RECORD] = "error";
    assert_null(restore_plan(a, &host, &request).refusal);
    request.authority = "another";
    expect(a, "foreign", restore_plan(a, &host, &request), "!another cluster");
}

static void a_plain_snapshot_has_to_be_of_this_cluster(void **state)
{
    static const struct {
        const char *claim;
        struct restore_content content;
        int64_t founded_minor;
        bool fits;
    } rows[] = {
        {"its own", {"sum", "x", true, .compresses = false}, 37, true},
        {"another's", {"sum", "y", true, .compresses = false}, 0, false},
        {"from before the record", {"sum", NULL, true, .compresses = false}, 0, true},
        {"this cluster has always had one", {"sum", NULL, true, .compresses = false}, 37, false},
        {"no Kubernetes", {"sum", NULL, false, .compresses = false}, 0, false},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_record *record = life_record(a, 1);
        record->founded_minor = rows[i].founded_minor;
        const struct host_state host = life_server(a, "a", record);
        const struct restore_request request = {"snapshot", .content = rows[i].content,
                                                .force = true, .random = RANDOM};
        expect(a, rows[i].claim, restore_plan(a, &host, &request),
               rows[i].fits ? "stage-store stop-service mark set-store-aside install-store " END
                            : "!another cluster");
    }
}

static void force_overrules_the_histories_that_it_has_seen(void **state)
{
    struct arena *a = *state;
    const struct cluster_record *seen =
        life_restored(a, life_record(a, 3), "b", 2 * LIFE_NOW_S, false);
    const struct server_probe probe = life_answer(a, "b", seen, NULL);
    struct restore_request request = request_for(a, true);
    request.force = true;
    request.probes = &probe;
    request.n_probes = 1;
    struct host_state host = host_state_empty(a);
    const struct host_plan plan = restore_plan(a, &host, &request);
    host = after(a, host, &plan, plan.n_actions);
    assert_true(record_is_newer(host.record, seen));
    assert_true(str_in(history_name(a, seen), host.record->history.overruled));
}

static void a_copy_knows_nothing_of_its_original(void **state)
{
    struct arena *a = *state;
    struct restore_request request = request_for(a, true);
    request.copy = true;
    struct host_state host = host_state_empty(a);
    const struct host_plan plan = restore_plan(a, &host, &request);
    assert_false(host_plan_has(&plan, HOST_SAVE_KEYS));
    host = after(a, host, &plan, plan.n_actions);
    assert_string_equal(host.record->id, RANDOM);
    assert_string_equal(host.record->history.copy_of, "x");
    assert_string_equal(host.record->names, "");
    assert_int_equal(host.record->n_servers, 0);
}

/* In between, the host is as it was or starts nothing. */
static void check_restore_is_repeatable(struct arena *a, enum host_phase phase,
                                        const struct restore_request *request)
{
    const struct host_state before = host_in(a, phase);
    const struct host_plan plan = restore_plan(a, &before, request);
    for (size_t n = 0; n < plan.n_actions; n++) {
        struct host_state host = after(a, before, &plan, n);
        assert_true(host_unfinished_error(&host) != NULL ||
                    (host.record == before.record && host.has_store == before.has_store));
        const struct host_plan undo = restore_undo(&before, &plan, n);
        const struct host_state undone = after(a, host, &undo, undo.n_actions);
        assert_true(undo.refusal != NULL || host_phase_of(&undone) == phase);
        const struct host_plan again = restore_plan(a, &host, request);
        assert_null(again.refusal);
        host = after(a, host, &again, again.n_actions);
        assert_true(host.has_store && host.has_keys && host.record->restored);
        assert_int_equal(host.unfinished, TASK_NONE);
    }
}

static void a_restore_that_is_cut_short_can_be_repeated(void **state)
{
    struct arena *a = *state;
    for (unsigned i = 0; i < 3 * N_PHASES; i++) {
        struct restore_request request = request_for(a, i % 3 > 0);
        request.copy = i % 3 == 2;
        check_restore_is_repeatable(a, (enum host_phase)(i / 3), &request);
    }
}

static void a_reset_that_is_cut_short_can_be_repeated(void **state)
{
    struct arena *a = *state;
    for (enum host_phase phase = PHASE_PLAIN; phase < N_PHASES; phase++) {
        const struct host_state before = host_in(a, phase);
        const struct host_plan plan = reset_plan(&before, true);
        for (size_t n = 0; n < plan.n_actions; n++) {
            struct host_state host = after(a, before, &plan, n);
            const struct host_plan again = reset_plan(&host, host.unfinished != TASK_RESET);
            assert_null(again.refusal);
            host = after(a, host, &again, again.n_actions);
            assert_int_equal(host_phase_of(&host), PHASE_EMPTY);
        }
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(up_and_reset_go_by_the_phase, a),
        cmocka_unit_test_prestate(a_join_never_leads_back_and_sets_an_older_store_aside_first, a),
        cmocka_unit_test_prestate(a_join_that_is_cut_short_founds_nothing, a),
        cmocka_unit_test_prestate(a_restore_is_refused_or_has_this_order, a),
        cmocka_unit_test_prestate(only_a_sole_server_goes_back_while_it_works, a),
        cmocka_unit_test_prestate(an_unreadable_file_lifts_no_guard, a),
        cmocka_unit_test_prestate(a_plain_snapshot_has_to_be_of_this_cluster, a),
        cmocka_unit_test_prestate(force_overrules_the_histories_that_it_has_seen, a),
        cmocka_unit_test_prestate(a_copy_knows_nothing_of_its_original, a),
        cmocka_unit_test_prestate(a_restore_that_is_cut_short_can_be_repeated, a),
        cmocka_unit_test_prestate(a_reset_that_is_cut_short_can_be_repeated, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
