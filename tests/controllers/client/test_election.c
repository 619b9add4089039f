/* test_election.c - a leader against a slow server in this process, with simulated time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controllers/client/election.h"

#define TICK_MS 100u

struct scene {
    struct kube_client client;
    struct metrics *metrics;
    struct http_exchange *waiting; /* a request for the Lease; may be NULL */
    uint64_t asked_ms;
    bool stop;
};

static void serve(void *arg, struct http_exchange *exchange, const struct http_request *request)
{
    struct scene *s = arg;
    if (strstr(request->path, "/leases/") == NULL) {
        http_respond(exchange, 404, "application/json", NULL, slice_str("{}"));
        return;
    }
    assert_null(s->waiting);
    s->waiting = exchange;
    s->asked_ms = loop_now_ms(s->client.loop);
}

static void tick(struct scene *s, uint64_t delay_ms)
{
    if (s->waiting != NULL && loop_now_ms(s->client.loop) >= s->asked_ms + delay_ms) {
        http_respond(s->waiting, 200, "application/json", NULL, slice_str("{}"));
        s->waiting = NULL;
    }
    loop_skip(s->client.loop, TICK_MS);
}

static void run_election(struct task *task, void *arg)
{
    static const struct controller *const none[] = {NULL};
    static const struct controller_settings settings = {0};
    static const struct election_config config = {.namespace = "n",
                                                  .leases = {"l"},
                                                  .identity = "me",
                                                  .lease_ms = 15000,
                                                  .renew_deadline_ms = 10000,
                                                  .retry_ms = 2000};
    struct scene *s = arg;
    struct runner_config work = {
        .client = &s->client, .metrics = s->metrics, .controllers = none, .settings = &settings};
    election_run(task, &config, &work, &s->stop);
}

/* A renewal takes two calls. Two renewals of 4.6 s fit the deadline only without a pause. */
static void a_leader_outlasts_slow_renewals(void **state)
{
    (void)state;
    struct scene s = {.client = {.loop = loop_create(0),
                                 .log = log_create(2, LOG_FATAL, LOG_CONSOLE, clock_real()),
                                 .agent = "t"},
                      .metrics = metrics_create()};
    kube_client_connect_local(&s.client, (struct http_handler){.handle = serve, .arg = &s});
    struct task_pool *tasks = task_pool_create(s.client.loop);
    struct task *task = task_start(tasks, run_election, &s);
    const struct gauge *leads =
        metrics_gauge(s.metrics, "leader_election_master_status", "", "name=\"l\"");
    for (unsigned ms = 0; ms < 60000; ms += TICK_MS) {
        tick(&s, 2100);
        assert_true(ms < 6000 || gauge_value(leads) > 0);
    }

    s.stop = true;
    task_wake(task);
    while (task_pool_count(tasks) > 0) {
        tick(&s, 0);
    }
    tick(&s, 0);
    kube_client_deinit(&s.client);
    task_pool_destroy(&tasks);
    loop_destroy(&s.client.loop);
    metrics_destroy(&s.metrics);
    log_destroy(&s.client.log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_leader_outlasts_slow_renewals)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
