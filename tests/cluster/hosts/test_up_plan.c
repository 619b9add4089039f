/* test_up_plan.c - the steps of `up`, and the way back from each of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/up/kept_flags.h"
#include "cluster/up/up_plan.h"

static const char *const names[] = {
    [UP_ASK] = "ask",
    [UP_INSTALL] = "install",
    [UP_RUNTIME] = "runtime",
    [UP_DROP_RUNTIME] = "drop-runtime",
    [UP_RESTORE_PROGRAMS] = "programs",
    [UP_NOTE_FLAGS] = "note",
    [UP_SAVE_FLAGS] = "save",
    [UP_STOP] = "stop",
    [UP_LOCK] = "lock",
    [UP_ENROL] = "enrol",
    [UP_UNLOCK] = "unlock",
    [UP_START_UNIT] = "start",
    [UP_RESTART_UNIT] = "restart",
    [UP_VERIFY] = "verify",
    [UP_SUPERVISE] = "supervise",
    [UP_WITHDRAW] = "withdraw",
    [UP_LEAVE] = "leave",
    [UP_DISABLE] = "disable",
    [UP_CLEAN_NODE] = "clean",
    [UP_DROP_NEW_FILES] = "drop",
    [UP_RESTORE_IDENTITY] = "identity",
    [UP_RESTORE_FLAGS] = "flags",
};

static const char *text_of(struct arena *a, struct up_steps steps)
{
    const char *words[UP_STEPS_MAX + 1] = {0};
    for (size_t i = 0; i < steps.n_steps; i++) {
        words[i] = names[steps.steps[i]];
    }
    return steps.refusal != NULL ? "refused" : str_join(a, words, " ");
}

static struct cluster_record *cluster(struct arena *a)
{
    const struct requested_settings requested = {
        .service_ranges = "10.96.0.0/16", .names = STRINGS("api.example"), .has_nodes = true};
    struct cluster_record *record =
        requested_seed(a, &requested, (struct record_seed){"x", 1, true, true, false});
    assert_null(requested_apply(a, &requested, record));
    return record;
}

/* Without a role the host is new. Otherwise its service runs well. */
static struct up_facts facts_of(struct arena *a, const char *role, const char *wanted)
{
    struct host_state *state = xarena_alloc(a, sizeof(*state));
    *state = host_state_empty(a);
    bool has_joined = role != NULL;
    if (has_joined) {
        state->identity.name = "a";
        state->identity.role = role;
        state->record = cluster(a);
        state->authority = "ca";
        state->has_store = state->has_keys = str_eq(role, "server");
    }
    return (struct up_facts){.state = state,
                             .request = {.name = "a", .trusts_token = true},
                             .wanted = str_split(a, wanted, ' '),
                             .requested.has_nodes = true,
                             .runs_node = true,
                             .by_service = true,
                             .runs = has_joined,
                             .is_active = has_joined,
                             .is_enabled = has_joined,
                             .is_healthy = has_joined};
}

static const char *steps_for(struct arena *a, const struct up_facts *facts)
{
    return text_of(a, up_plan(a, facts).steps);
}

/* The way back when the last of `steps` has failed. */
static const char *undo_of(struct arena *a, const struct up_facts *facts, struct up_steps steps,
                           struct up_failure failure)
{
    const struct up_plan plan = up_plan(a, facts);
    for (size_t i = 0; i < steps.n_steps; i++) {
        failure.begun |= 1u << steps.steps[i];
    }
    return text_of(a, up_plan_undo(facts, &plan, failure));
}

static const char *undo_for(struct arena *a, const struct up_facts *facts, bool is_certain)
{
    return undo_of(a, facts, up_plan(a, facts).steps,
                   (struct up_failure){.is_certain = is_certain, .has_store = true});
}

static void the_same_line_again_has_no_steps(void **state)
{
    struct arena *a = *state;
    struct up_facts facts = facts_of(a, "server", "--v=2 --tls-san=api.example --enable=vxlan");
    facts.kept = str_split(a, "--v=2", ' ');
    facts.requested.names = str_split(a, "api.example", ' ');
    facts.requested.enable = str_split(a, "vxlan", ' ');
    assert_string_equal(steps_for(a, &facts), "");
    facts.request.token_role = "server";
    facts.token_is_spent = true;
    assert_string_equal(steps_for(a, &facts), "");
    facts.token_is_spent = false; /* the cluster was restored at another address */
    assert_string_equal(steps_for(a, &facts), "ask");
    facts.token_is_spent = true;
    facts.is_healthy = false; /* its certificate may have expired */
    assert_string_equal(steps_for(a, &facts), "ask");
}

static void a_change_never_leaves_a_running_host_stopped(void **state)
{
    struct arena *a = *state;
    struct up_facts facts = facts_of(a, "server", "--v=2");
    assert_string_equal(steps_for(a, &facts), "note save restart verify");
    assert_true(up_plan(a, &facts).checks_server);
    assert_false(up_plan(a, &facts).checks_node);
    assert_string_equal(undo_for(a, &facts, true), "flags restart");
    assert_string_equal(undo_for(a, &facts, false), "flags restart");
    const struct up_steps on_full_disk = {.steps = {UP_NOTE_FLAGS, UP_SAVE_FLAGS}, .n_steps = 2};
    assert_string_equal(undo_of(a, &facts, on_full_disk, (struct up_failure){.is_certain = true}),
                        "flags");

    facts.kept = facts.wanted; /* killed behind "save" */
    facts.is_pending = true;
    assert_string_equal(steps_for(a, &facts), "restart verify");
    assert_string_equal(undo_for(a, &facts, true), "flags restart");
    facts.by_service = facts.runs = facts.is_active = facts.is_healthy = false; /* and rebooted */
    assert_string_equal(undo_for(a, &facts, true), "flags");
}

static void a_host_without_a_majority_keeps_its_new_flags(void **state)
{
    struct arena *a = *state;
    struct up_facts facts = facts_of(a, "server", "--advertise-address=192.0.2.9");
    facts.is_healthy = facts.is_active = false;
    assert_string_equal(steps_for(a, &facts), "note save stop start verify");
    assert_string_equal(undo_for(a, &facts, false), "");
    facts.runs = facts.is_enabled = false;
    assert_string_equal(undo_for(a, &facts, true), "disable flags");
}

static void a_host_of_a_cluster_starts_without_any_check(void **state)
{
    struct arena *a = *state;
    struct network_use lan = {.kind = NETWORK_VITAL, .text = "the LAN"};
    assert_true(cidr_parse(slice_str("10.96.3.0/24"), &lan.range));
    STRINGS_EACH (role, STRINGS("server", "worker")) {
        struct up_facts facts = facts_of(a, *role, "--cluster-cidr=0.0.0.0/1 --node-flag=--typo");
        facts.kept = facts.wanted;
        facts.requested.pod_ranges = "0.0.0.0/1";
        facts.own_networks = &lan;
        facts.by_service = facts.runs = facts.is_active = facts.is_healthy = false;
        const struct up_plan plan = up_plan(a, &facts);
        assert_string_equal(text_of(a, plan.steps), "lock supervise");
        assert_false(plan.checks_server || plan.checks_node);
        assert_string_equal(undo_for(a, &facts, true), "");
    }
}

static void a_changed_range_is_checked_against_all_hosts(void **state)
{
    struct arena *a = *state;
    struct network_use worker = {.kind = NETWORK_HOST, .text = "the host w"};
    assert_true(cidr_parse(slice_str("10.100.0.7/32"), &worker.range));
    struct up_facts facts = facts_of(a, "server", "--service-cluster-ip-range=10.96.0.0/12");
    facts.requested.service_ranges = "10.96.0.0/12";
    assert_non_null(strstr(up_plan(a, &facts).changes[0], "to \"10.96.0.0/12\""));
    facts.cluster_networks = &worker;
    assert_non_null(strstr(up_plan(a, &facts).steps.refusal, "the host w"));
    facts.state = facts_of(a, "worker", "").state;
    assert_non_null(strstr(up_plan(a, &facts).steps.refusal, "give it on a server"));
}

static void a_failed_first_start_leaves_nothing(void **state)
{
    struct arena *a = *state;
    struct up_facts facts = facts_of(a, NULL, "");
    assert_string_equal(steps_for(a, &facts), "stop lock enrol unlock start verify");
    assert_true(str_in("--service-cluster-ip-range=10.96.0.0/16", up_plan(a, &facts).flags));
    assert_string_equal(undo_for(a, &facts, false), "disable clean drop flags");

    facts.request.token_role = "server";
    const struct up_plan plan = up_plan(a, &facts);
    const struct up_steps rest = up_plan_joined(a, &facts, &plan, cluster(a), NULL);
    struct up_failure failure = {1u << UP_ASK, .has_name = true, .is_certain = true};
    assert_string_equal(undo_of(a, &facts, plan.steps, failure), "withdraw drop");
    assert_string_equal(undo_of(a, &facts, rest, failure), "leave disable clean drop flags");
    failure.is_certain = false;
    assert_string_equal(undo_of(a, &facts, rest, failure), "");
    failure.has_store = true;
    assert_false(up_undo_goes_on(UP_LEAVE, failure));
}

static void an_archive_is_installed_first_and_taken_back_last(void **state)
{
    struct arena *a = *state;
    struct up_facts facts = facts_of(a, NULL, "");
    facts.install.effect = INSTALL_FIRST;
    assert_true(str_starts(steps_for(a, &facts), "install stop "));
    assert_true(str_ends(undo_for(a, &facts, true), " programs"));

    facts = facts_of(a, "server", "");
    facts.install.effect = INSTALL_UPGRADE;
    assert_true(str_starts(steps_for(a, &facts), "install restart verify"));
    assert_string_equal(undo_for(a, &facts, true), "flags programs restart");
    assert_string_equal(undo_for(a, &facts, false), "flags programs restart");
    facts.install.effect = INSTALL_QUIET;
    assert_string_equal(steps_for(a, &facts), "install");
    assert_string_equal(undo_for(a, &facts, true), "flags programs");

    facts.install.effect = INSTALL_FIRST; /* it has run in the foreground */
    facts.is_active = facts.is_enabled = false;
    assert_string_equal(undo_for(a, &facts, true), "disable flags programs");
    facts.install.refusal = "a package";
    assert_string_equal(steps_for(a, &facts), "refused");
}

static void the_runtime_comes_after_its_programs_and_goes_before_them(void **state)
{
    struct arena *a = *state;
    struct up_facts facts = facts_of(a, NULL, "");
    facts.install.effect = INSTALL_FIRST;
    facts.runtime_change = "choose";
    assert_true(str_starts(steps_for(a, &facts), "install runtime stop "));
    assert_true(str_ends(undo_for(a, &facts, true), " clean drop flags drop-runtime programs"));

    facts = facts_of(a, "server", "");
    facts.runtime_change = "restart";
    assert_string_equal(steps_for(a, &facts), "runtime verify");
}

/* Each host, command, step that fails, and kind of failure. */
static void no_way_back_removes_what_was_there(void **state)
{
    struct arena *a = *state;
    static const char *const roles[] = {NULL, "server", "worker"};
    for (unsigned bits = 0; bits < 9u << 8; bits++) {
        struct up_facts facts = facts_of(a, roles[(bits >> 8) % 3], bits & 1 ? "--v=2" : "");
        struct host_state host = *facts.state;
        facts.state = &host;
        facts.request.token_role = roles[(bits >> 8) / 3];
        host.has_store = bits & 2;
        host.record = bits & 4 ? cluster(a) : NULL;
        facts.by_service = bits & 8;
        facts.is_pending = bits & 16;
        facts.is_healthy = facts.is_healthy && (bits & 32) && facts.by_service;
        const struct up_plan plan = up_plan(a, &facts);
        bool asks = plan.course == UP_JOIN && plan.steps.refusal == NULL;
        const struct up_steps steps =
            asks ? up_plan_joined(a, &facts, &plan, cluster(a), NULL) : plan.steps;
        struct up_failure failure = {asks ? 1u << UP_ASK : 0, asks, bits & 64, bits & 128};
        for (size_t i = 0; i < steps.n_steps; i++) {
            failure.begun |= 1u << steps.steps[i];
            const char *undo = text_of(a, up_plan_undo(&facts, &plan, failure));
            bool gives_name_back =
                strstr(undo, "leave") != NULL || strstr(undo, "withdraw") != NULL;
            assert_false(host.has_store && strstr(undo, "drop") != NULL);
            assert_false(gives_name_back && (host.has_store || host_has_joined(&host)));
            assert_false(strstr(undo, "clean") != NULL && (host.has_store || host.record != NULL));
        }
    }
}

static void only_lasting_flags_are_kept(void **state)
{
    struct arena *a = *state;
    const char *const *words =
        str_split(a, "--join=x --dry-run=true --unset=v --unset=--tls-san --name=a", ' ');
    assert_string_equal(str_join(a, kept_flags_lasting(a, words), " "), "--unset=tls-san --name=a");
}

static int create_arena(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int destroy_arena(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_same_line_again_has_no_steps),
        cmocka_unit_test(a_change_never_leaves_a_running_host_stopped),
        cmocka_unit_test(a_host_without_a_majority_keeps_its_new_flags),
        cmocka_unit_test(a_host_of_a_cluster_starts_without_any_check),
        cmocka_unit_test(a_changed_range_is_checked_against_all_hosts),
        cmocka_unit_test(a_failed_first_start_leaves_nothing),
        cmocka_unit_test(an_archive_is_installed_first_and_taken_back_last),
        cmocka_unit_test(the_runtime_comes_after_its_programs_and_goes_before_them),
        cmocka_unit_test(no_way_back_removes_what_was_there),
        cmocka_unit_test(only_lasting_flags_are_kept),
    };
    return cmocka_run_group_tests(tests, create_arena, destroy_arena);
}
