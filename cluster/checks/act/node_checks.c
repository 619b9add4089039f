/* node_checks.c - see node_checks.h. */
#include "cluster/checks/act/node_checks.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cluster/host/act/datadir.h"
#include "cluster/runtime/act/runtime_watch.h"
#include "node/kubelet/cluster/problem.h"
#include "node/kubelet/device/rpc_server.h"
#include "node/kubelet/host/facts.h"

#define PERIOD_MS 3600000u
#define RETRY_FIRST_MS 10000u
#define RETRY_MAX_MS 300000u
/* The wait after a change of the firewall, which loads its rules in many transactions. */
#define SETTLE_MS 2000u
/* While another program keeps changing the rules, the gap between two rounds grows to this. */
#define GAP_MAX_MS 600000u
#define CALL_MS 30000u
#define LOOK_MS 10u

static const struct rpc_field ask_request[] = {RPC_ONE(1, "age_ms", INT), {0}};
static const struct rpc_field ask_reply[] = {RPC_ONE(1, "findings", STRING), {0}};
static const struct rpc_method ask_method = {"/pintle.v1.Node/Check", ask_request, ask_reply};

struct node_checks {
    struct node_checks_config config;
    struct rpc_channel *runtime; /* owned */
    struct rpc_server *server;   /* owned; may be NULL */
    struct nft_listener rules;
    struct node_problem faults, warnings;
    struct runtime_watch runtime_use;
    struct periodic periodic;

    uint64_t due_ms;
    uint64_t retry_ms, gap_ms;
    bool minds_rules;   /* the last round sent probes, so a firewall change can alter its result */
    bool rules_changed; /* the firewall has changed since the last round */
    struct task *round; /* NULL between rounds */
    uint64_t began_ms;  /* of the running round, or else the last one */
    bool gives_up;      /* the running round is being abandoned */
    bool stopping;

    char *result; /* owned: the findings of the last whole round; NULL at first */
    uint64_t result_began_ms;
};

static uint64_t now_ms(const struct node_checks *c)
{
    return loop_now_ms(c->config.host->loop);
}

static const char *pressure_of(const struct node_facts *facts)
{
    return facts->pressure[PRESSURE_DISK]     ? "disk space"
           : facts->pressure[PRESSURE_MEMORY] ? "memory"
           : facts->pressure[PRESSURE_PID]    ? "process ids"
                                              : NULL;
}

static void remove_test_pods(struct node_checks *c, struct task *task, struct arena *a)
{
    const struct sandbox_maker maker = {c->config.kubelet, c->runtime, task, a, &c->stopping};
    const char *error = sandboxes_remove(&maker);
    if (error != NULL) {
        log_warn(c->config.host->log, "cannot remove the test pods", F_STR("error", error));
    }
}

static struct findings *examine(struct node_checks *c, struct task *task, struct arena *a)
{
    struct kubelet *k = c->config.kubelet;
    const struct sandbox_maker maker = {k, c->runtime, task, a, &c->gives_up};
    struct check_facts facts = {.skipped = c->config.needs.skipped, .name = k->settings->name};
    if (!str_in(CHECK_SMOKE_TEST, facts.skipped)) {
        facts.smoke_test = smoke_test_run(&maker, &c->config.smoke_test);
    }
    remove_test_pods(c, task, a);
    c->minds_rules = facts.smoke_test.n_probes > 0;
    facts.machine = check_facts_read(a, task, &c->config.needs, &c->gives_up);
    facts.pressure = pressure_of(k->facts);
    facts.taints = checks_taints(a, k->facts->node);
    return checks_run(a, &facts);
}

/* Updates the Node's conditions. Suspects are shown only together with a fault. That fault may be
 * one that the Node shows in a condition of the kubelet's, and not in this one. */
static void publish(struct node_checks *c, struct arena *a, const struct findings *findings)
{
    const struct host *host = c->config.host;
    const char *failure = findings_failure(a, findings);
    node_problem_set(
        &c->faults,
        failure != NULL ? findings_message(a, findings, FINDING_FAULT | FINDING_SUSPECT) : NULL);
    node_problem_set(&c->warnings, findings_message(a, findings, FINDING_WARNING));
    if (failure != NULL) {
        log_warn(host->log, "the host has failed its checks", F_STR("findings", failure));
        return;
    }
    log_info(host->log, "the host has passed its checks",
             F_STR("test-pod", str_or(findings->proven, "none")),
             F_UINT("took-ms", now_ms(c) - c->began_ms));
    if (!datadir_has(a, host, NODE_CHECKS_BINDING) && findings->proven != NULL) {
        /* If this fails, the next round tries again. */
        (void)!datadir_write(a, host, NODE_CHECKS_BINDING, slice_str(""));
    }
}

static void schedule(struct node_checks *c, uint64_t due_ms)
{
    c->due_ms = due_ms < c->due_ms ? due_ms : c->due_ms;
    periodic_wake(&c->periodic);
}

/* Schedules a round because the firewall has changed. While a round runs, this does nothing: the
 * round covers the changes that come before its probes, and calls this again at its end for later
 * ones. */
static void on_rules_change(void *arg)
{
    struct node_checks *c = arg;
    if (c->round != NULL || c->rules_changed || !c->minds_rules ||
        !nft_listener_take_change(&c->rules)) {
        return;
    }
    c->rules_changed = true;
    uint64_t quiet_ms = now_ms(c) - c->began_ms;
    c->gap_ms = quiet_ms > 2 * c->gap_ms + RETRY_FIRST_MS ? 0 : c->gap_ms;
    uint64_t gap_ms = task_back_off(&c->gap_ms, SETTLE_MS, GAP_MAX_MS);
    schedule(c, now_ms(c) + (gap_ms > quiet_ms + SETTLE_MS ? gap_ms - quiet_ms : SETTLE_MS));
}

/* The pause until the next round. After a fault it backs off to RETRY_MAX_MS. After a mere warning
 * it backs off to the full period, because a warning may be permanent, as on a worker behind
 * NAT. */
static uint64_t pause_after(struct node_checks *c, struct arena *a, const struct findings *findings)
{
    bool has_failed = findings->undecided != NULL || findings_have(findings, FINDING_FAULT);
    if (!has_failed && findings_message(a, findings, FINDING_WARNING) == NULL) {
        c->retry_ms = 0;
        return PERIOD_MS;
    }
    return task_back_off(&c->retry_ms, RETRY_FIRST_MS, has_failed ? RETRY_MAX_MS : PERIOD_MS);
}

static void run_round(struct node_checks *c, struct task *task, struct arena *a)
{
    c->round = task;
    c->began_ms = now_ms(c);
    c->due_ms = UINT64_MAX;
    c->gives_up = c->rules_changed = false;
    const struct findings *findings = examine(c, task, a);
    c->round = NULL;
    if (c->gives_up) {
        return;
    }
    if (findings->undecided == NULL) {
        publish(c, a, findings);
    }
    free(c->result);
    c->result = xstrdup(findings_encode(a, findings));
    c->result_began_ms = c->began_ms;
    uint64_t due_ms = now_ms(c) + pause_after(c, a, findings);
    c->due_ms = due_ms < c->due_ms ? due_ms : c->due_ms;
    on_rules_change(c);
}

static uint64_t keep_checking(void *arg, struct task *task, struct arena *a)
{
    struct node_checks *c = arg;
    if (c->stopping || c->config.kubelet->facts->shutting_down) {
        return c->stopping ? PERIODIC_WHEN_WOKEN : RETRY_FIRST_MS;
    }
    if (now_ms(c) >= c->due_ms) {
        run_round(c, task, a);
    }
    return c->due_ms > now_ms(c) ? c->due_ms - now_ms(c) : 0;
}

static void give_up_round(struct node_checks *c)
{
    if (c->round != NULL) {
        c->gives_up = true;
        task_wake(c->round);
    }
}

static const char *answer(void *arg, struct task *task, struct arena *a, const struct val *request,
                          struct val *reply)
{
    struct node_checks *c = arg;
    uint64_t age_ms = (uint64_t)val_int(request, "age_ms");
    uint64_t since_ms = age_ms < now_ms(c) ? now_ms(c) - age_ms : 0;
    if (c->began_ms < since_ms) {
        give_up_round(c);
        schedule(c, 0);
    }
    while (c->result == NULL || c->result_began_ms < since_ms) {
        if (c->stopping || c->config.kubelet->facts->shutting_down || !task_sleep(task, LOOK_MS)) {
            return "the node is stopping";
        }
    }
    val_set_str(a, reply, "findings", c->result);
    return NULL;
}

const char *node_checks_prepare(struct arena *a, struct task *task, const struct check_needs *needs)
{
    check_facts_load_modules(a, task, needs);
    const struct check_facts facts = {.skipped = needs->skipped,
                                      .machine.cgroups = check_facts_cgroups(a, "")};
    return findings_message(a, checks_run(a, &facts), FINDING_FAULT);
}

struct node_checks *node_checks_start(const struct node_checks_config *config)
{
    static const struct rpc_handler handlers[] = {{&ask_method, .run = answer}, {0}};
    const struct host *host = config->host;
    struct node_checks *c = xcalloc(1, sizeof(*c));
    c->config = *config;
    c->config.smoke_test.rules = &c->rules;
    const char *endpoint = val_str(config->kubelet->settings->config, "containerRuntimeEndpoint");
    c->runtime = rpc_channel_create(config->kubelet->loop, endpoint, CALL_MS);
    node_problem_start(&c->faults, config->kubelet, FINDINGS_FAULT_CONDITION, "FailedHostCheck");
    node_problem_start(&c->warnings, config->kubelet, FINDINGS_WARNING_CONDITION,
                       "HostCheckWarning");
    runtime_watch_start(&c->runtime_use, config->kubelet, config->needs.skipped);
    nft_listener_start(&c->rules, config->nft, NFT_HOST_TABLES, on_rules_change, c);
    periodic_start(&c->periodic, host->tasks, keep_checking, c);
    const struct rpc_server_config server = {
        host->loop, host->tasks, datadir_path(host->arena, host, NODE_CHECKS_SOCKET), handlers, c};
    const char *error = rpc_server_open(host->arena, &server, &c->server);
    if (error != NULL) {
        log_warn(host->log, "`up` cannot ask for the host's checks", F_STR("error", error));
    }
    return c;
}

void node_checks_stop(struct task *task, struct node_checks *c)
{
    if (c == NULL) {
        return;
    }
    c->stopping = true;
    give_up_round(c);
    nft_listener_stop(&c->rules);
    rpc_server_close(task, c->server);
    while (c->round != NULL) {
        task_await_for(task, &(bool){false}, LOOK_MS);
    }
    rpc_channel_stop(c->runtime);
}

void node_checks_destroy(struct node_checks **checks)
{
    struct node_checks *c = *checks;
    *checks = NULL;
    if (c != NULL) {
        rpc_server_destroy(&c->server);
        rpc_channel_destroy(&c->runtime);
        node_problem_deinit(&c->faults);
        node_problem_deinit(&c->warnings);
        runtime_watch_deinit(&c->runtime_use);
        free(c->result);
        free(c);
    }
}

const char *node_checks_clean(struct arena *a, struct task *task, struct kubelet *k)
{
    return sandboxes_remove(&(struct sandbox_maker){k, k->runtime, task, a, &(bool){false}});
}

struct findings *node_checks_ask(struct arena *a, const struct host *host, int64_t age_ms,
                                 uint64_t timeout_ms, const char **error)
{
    struct rpc_channel *channel =
        rpc_channel_create(host->loop, datadir_path(a, host, NODE_CHECKS_SOCKET), timeout_ms);
    struct val *request = val_new_map(a);
    val_set_int(a, request, "age_ms", age_ms);
    const struct rpc_result result = rpc_call_with(channel, host->task, a, &ask_method, request,
                                                   (struct rpc_options){.cancel = host->stopping});
    rpc_channel_destroy(&channel);
    struct findings *findings = findings_parse(a, val_str(result.reply, "findings"));
    *error = findings == NULL ? str_or(result.description, "its answer is malformed") : NULL;
    return findings;
}
