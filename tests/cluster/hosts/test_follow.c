/* test_follow.c - which server and which record a node follows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/record/follow.h"

#define A "https://a:1"
#define B "https://b:1"
#define C "https://c:1"
#define OWN "https://127.0.0.1:1"
#define NAME "https://api.example.com:443"

/* `servers` has a letter for each. */
static struct cluster_record *record(struct arena *a, int epoch, int generation,
                                     const char *servers)
{
    struct cluster_record *r = record_parse(
        a, slice_str(str_printf(a,
                                "{\"id\":\"ours\",\"serviceRanges\":\"10.96.0.0/16\",\"domain\":"
                                "\"d\",\"endpoint\":\"" NAME "\",\"epoch\":%d,\"generation\":%d}",
                                epoch, generation)));
    for (; *servers != '\0'; servers++) {
        struct server_entry *server = record_add_server(a, r);
        server->name = server->member = str_printf(a, "%c", *servers);
        server->url = str_printf(a, "https://%c:1", *servers);
    }
    return r;
}

static struct server_probe answer(struct arena *a, const char *url,
                                  const struct cluster_record *theirs, bool has_leader)
{
    struct server_report *report = xarena_calloc(a, 1, sizeof(*report));
    assert_true(shape_decode(a, report_shape, NULL, report));
    report->member = "any";
    report->has_leader = has_leader;
    report->record = *theirs;
    return (struct server_probe){.url = url, CALL_ANSWERED, "", report};
}

static struct server_probe silence(const char *url)
{
    return (struct server_probe){.url = url, CALL_SILENT, "timeout", NULL};
}

static struct follow_view view_of(enum follow_role role, const struct cluster_record *known)
{
    return (struct follow_view){.role = role,
                                .name = "n",
                                .cluster = "ours",
                                .own_url = role != FOLLOW_AS_WORKER ? OWN : NULL,
                                .current = role != FOLLOW_AS_WORKER ? OWN : A,
                                .host_copy = known,
                                .running = known};
}

/* As in "use 2, to https://b:1, host, node, restart". */
static const char *plan_text(struct arena *a, const struct follow_view *view,
                             const struct server_probe *probes, size_t n)
{
    static const char *const words[] = {[FOLLOW_SAVE_HOST_COPY] = "host",
                                        [FOLLOW_SAVE_NODE_COPY] = "node",
                                        [FOLLOW_USE_SERVERS] = "use",
                                        [FOLLOW_RESTART] = "restart"};
    const struct follow_plan plan = follow_plan(a, view, probes, n);
    const char *steps[FOLLOW_ACTIONS_MAX + 1] = {NULL};
    for (size_t i = 0; i < plan.n; i++) {
        const struct follow_action *action = &plan.actions[i];
        size_t n_urls = 0;
        STRINGS_EACH (url, action->urls) {
            n_urls++;
        }
        steps[i] = words[action->kind];
        steps[i] = n_urls > 0 ? str_printf(a, "%s %zu", steps[i], n_urls) : steps[i];
        steps[i] =
            action->url != NULL ? str_printf(a, "%s, to %s", steps[i], action->url) : steps[i];
    }
    return str_join(a, steps, ", ");
}

static void each_poll_has_its_plan(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct cluster_record *known = record(a, 5, 10, "ab");
    const struct cluster_record *restored = record(a, 6, 3, "c");
    const struct cluster_record *ancestor = record(a, 4, 99, "ab");
    struct cluster_record *changed = record(a, 5, 11, "ab");
    struct cluster_record *foreign = record(a, 7, 11, "ab");
    changed->domain = "other";
    foreign->id = "theirs";
    const struct {
        const char *claim;
        enum follow_role role;
        struct server_probe probes[3];
        const char *plan;
    } rows[] = {
        {"a quiet poll writes nothing", FOLLOW_AS_WORKER, {answer(a, A, known, true)}, "use 2"},
        {"a new server needs no restart",
         FOLLOW_AS_WORKER,
         {answer(a, A, record(a, 5, 11, "abc"), true)},
         "use 3, host, node"},
        {"a lagging server takes nothing back",
         FOLLOW_AS_WORKER,
         {answer(a, A, record(a, 5, 9, "a"), true)},
         "use 2"},
        {"new settings are saved before the restart",
         FOLLOW_AS_WORKER,
         {answer(a, A, changed, true)},
         "use 2, host, node, restart"},
        {"a server's node leaves the host's copy alone",
         FOLLOW_AS_SERVER,
         {answer(a, OWN, changed, true)},
         "use 3, node, restart"},
        {"a server without a leader is left for one with",
         FOLLOW_AS_WORKER,
         {answer(a, A, known, false), answer(a, B, known, true)},
         "use 2, to " B},
        {"but not for another without",
         FOLLOW_AS_WORKER,
         {answer(a, A, known, false), answer(a, B, known, false)},
         "use 2"},
        {"the cluster's name serves when no address does",
         FOLLOW_AS_WORKER,
         {silence(A), silence(B), answer(a, NAME, known, true)},
         "use 3, to " NAME},
        {"a worker follows a restore",
         FOLLOW_AS_WORKER,
         {silence(A), silence(B), answer(a, NAME, restored, true)},
         "host, node, restart"},
        {"but not while its own history serves",
         FOLLOW_AS_WORKER,
         {answer(a, A, restored, true), answer(a, B, known, true)},
         "use 2, to " B},
        {"it never returns to an ancestor",
         FOLLOW_AS_WORKER,
         {answer(a, A, ancestor, true), silence(B)},
         "use 2"},
        {"nor goes to another cluster",
         FOLLOW_AS_WORKER,
         {answer(a, A, foreign, true), silence(B)},
         "use 2"},
        {"a server's node waits for its server",
         FOLLOW_AS_SERVER,
         {silence(OWN), answer(a, A, restored, true), answer(a, B, ancestor, true)},
         "use 3"},
        {"a plain node believes its server",
         FOLLOW_AS_PLAIN,
         {answer(a, OWN, ancestor, true)},
         "node, restart"},
        {"and no other", FOLLOW_AS_PLAIN, {silence(OWN), answer(a, A, restored, true)}, "use 3"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct follow_view view = view_of(rows[i].role, known);
        size_t n = 0;
        while (n < ARRAY_LEN(rows[i].probes) && rows[i].probes[n].url != NULL) {
            n++;
        }
        const char *plan = plan_text(a, &view, rows[i].probes, n);
        if (!str_eq(plan, rows[i].plan)) {
            fail_msg("%s: %s", rows[i].claim, plan);
        }
    }
    arena_destroy(&a);
}

static void the_hosts_copy_decides_on_the_history(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct follow_view view = view_of(FOLLOW_AS_SERVER, record(a, 5, 10, "a"));
    view.node_copy = record(a, 5, 11, "ab");
    assert_ptr_equal(follow_record(&view), view.node_copy);
    view.running = view.node_copy = record(a, 6, 11, "ab");
    assert_ptr_equal(follow_record(&view), view.host_copy);
    const struct server_probe probe = silence(OWN);
    assert_string_equal(plan_text(a, &view, &probe, 1), "use 2, restart");
    view.role = FOLLOW_AS_PLAIN;
    assert_ptr_equal(follow_record(&view), view.node_copy);
    view.cluster = "another";
    assert_ptr_equal(follow_record(&view), view.host_copy);
    arena_destroy(&a);
}

static void workers_spread_and_try_names_last(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct follow_view view = view_of(FOLLOW_AS_WORKER, record(a, 0, 1, "abc"));
    view.current = NULL;
    int n_on[3] = {0};
    for (int i = 0; i < 300; i++) {
        view.name = str_printf(a, "worker-%d", i);
        n_on[follow_first_servers(a, &view).url[strlen("https://")] - 'a']++;
    }
    assert_true(n_on[0] > 50 && n_on[1] > 50 && n_on[2] > 50);
    view.current = C;
    const char *const *order = follow_search_order(a, &view);
    assert_string_equal(order[0], C);
    assert_string_equal(order[3], NAME);
    assert_null(order[4]);
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_poll_has_its_plan),
        cmocka_unit_test(the_hosts_copy_decides_on_the_history),
        cmocka_unit_test(workers_spread_and_try_names_last),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
