/* upkeep.c - the table of periodic tasks, and the loop that runs one.
 *
 * Periodic tasks start together unless one needs another's objects. The server is ready when each has had
 * its first pass, and the essential ones have succeeded. The others may fail for long, for example
 * at an admission webhook whose pods need a ready server.
 */
#include <stdlib.h>

#include "api/kube/storage/view.h"
#include "api/kube/upkeep/internal.h"
#include "api/task/long_work.h"
#include "api/task/visit.h"
#include "base/mem.h"

#define ONCE UINT64_MAX
#define TEN_SECONDS 10000u
#define MINUTE 60000u
#define HOUR 3600000u
#define RETRY_FIRST_MS 10u /* doubles with each failure */
#define RETRY_MAX_MS 5000u

struct periodic_task {
    const char *name;
    upkeep_fn *run;
    uint64_t interval_ms;
    bool essential;
    upkeep_fn *after[2];
};

static const struct periodic_task periodic_tasks[] = {
    {"namespaces", upkeep_namespaces, MINUTE, true, {NULL}},
    {"service range", upkeep_service_cidr, TEN_SECONDS, false, {NULL}},
    {"priority levels", upkeep_priority_levels, MINUTE, true, {NULL}},
    {"flow schemas", upkeep_flow_schemas, MINUTE, true, {NULL}},
    {"flow status", upkeep_flow_status, ONCE, false, {upkeep_priority_levels, upkeep_flow_schemas}},
    {"priority classes", upkeep_priority_classes, ONCE, true, {NULL}},
    {"API services", upkeep_api_services, ONCE, true, {NULL}},
    {"resource metrics", upkeep_resource_metrics, TEN_SECONDS, false, {NULL}},
    {"cluster roles", upkeep_cluster_roles, ONCE, true, {NULL}},
    {"cluster role bindings", upkeep_cluster_role_bindings, ONCE, true, {NULL}},
    {"roles", upkeep_roles, ONCE, true, {upkeep_namespaces}},
    {"role bindings", upkeep_role_bindings, ONCE, true, {upkeep_namespaces}},
    {"service", upkeep_service, TEN_SECONDS, false, {upkeep_namespaces, upkeep_service_cidr}},
    {"endpoints", upkeep_endpoints, TEN_SECONDS, false, {upkeep_namespaces}},
    {"authentication settings", upkeep_authentication, MINUTE, false, {upkeep_namespaces}},
    {"token tracking", upkeep_token_tracking, MINUTE, false, {upkeep_namespaces}},
    {"identity", upkeep_identity, MINUTE, false, {upkeep_namespaces}},
    {"expired identities", upkeep_expired_identities, HOUR, false, {upkeep_identity}},
    {"compaction", upkeep_compact, ONCE /* or as configured */, false, {NULL}},
};

struct runner {
    struct kube_upkeep *upkeep;
    const struct periodic_task *periodic;
    struct task *task; /* NULL before its start and after its end */
    uint64_t interval_ms;
    bool started;
    _Atomic bool settled; /* readiness and other periodic tasks do not wait for it any more */
    bool succeeded;       /* at least once */
    bool due;             /* the next pass should not wait */
};

struct kube_upkeep {
    struct kube_server *server;
    struct kube_upkeep_config config;
    struct upkeep_memory memory;
    struct runner runners[ARRAY_LEN(periodic_tasks)];
    struct kube_view *flow_schemas, *priority_levels;
};

static struct runner *runner_of(struct kube_upkeep *upkeep, upkeep_fn *run)
{
    struct runner *runner = upkeep->runners;
    while (runner->periodic->run != run) {
        runner++;
    }
    return runner;
}

static void make_due(struct runner *runner)
{
    runner->due = true;
    if (runner->task != NULL) {
        task_wake(runner->task);
    }
}

static bool run_pass(struct runner *runner)
{
    struct kube_upkeep *upkeep = runner->upkeep;
    struct upkeep_pass pass = {.r = kube_request_create(upkeep->server, runner->task),
                               .config = &upkeep->config,
                               .memory = &upkeep->memory,
                               .first = !runner->succeeded};
    runner->due = false;
    const struct kube_status *failure = runner->periodic->run(&pass);
    bool succeeded = failure == NULL;
    if (!succeeded && failure->code != 409) {
        log_warn(upkeep->server->log, "a periodic task failed",
                 F_STR("duty", runner->periodic->name), F_STR("error", failure->message));
    }
    kube_request_release(&pass.r);
    runner->succeeded = runner->succeeded || succeeded;
    runner->settled = runner->succeeded || !runner->periodic->essential;
    return succeeded;
}

static void start_runners(struct kube_upkeep *upkeep);

static void run_periodic(struct task *task, void *arg)
{
    struct runner *runner = arg;
    uint64_t retry_ms = RETRY_FIRST_MS;
    uint64_t pause_ms = 0;
    runner->due = true;
    while (task_sleep_unless(task, &runner->due, pause_ms)) {
        bool succeeded = run_pass(runner);
        start_runners(runner->upkeep);
        pause_ms = succeeded ? runner->interval_ms : retry_ms;
        retry_ms = succeeded ? RETRY_FIRST_MS : 2 * retry_ms;
        retry_ms = retry_ms < RETRY_MAX_MS ? retry_ms : RETRY_MAX_MS;
    }
    if (runner->periodic->run == upkeep_endpoints) {
        runner->upkeep->memory.withdrawn = true;
        (void)run_pass(runner); /* after a failure the lease expires by itself */
    }
    runner->task = NULL;
}

static void start_runners(struct kube_upkeep *upkeep)
{
    for (size_t i = 0; i < ARRAY_LEN(periodic_tasks); i++) {
        struct runner *runner = &upkeep->runners[i];
        bool may_start = !runner->started;
        for (size_t k = 0;
             k < ARRAY_LEN(periodic_tasks[i].after) && periodic_tasks[i].after[k] != NULL; k++) {
            may_start = may_start && runner_of(upkeep, periodic_tasks[i].after[k])->settled;
        }
        if (may_start) {
            runner->started = true;
            runner->task = task_start(upkeep->server->tasks, run_periodic, runner);
            task_describe(runner->task, "upkeep of", periodic_tasks[i].name);
        }
    }
}

static void on_flow_change(void *upkeep, const struct val *before, const struct val *after)
{
    (void)before;
    (void)after;
    make_due(runner_of(upkeep, upkeep_flow_status));
}

static struct kube_view *follow_flow_control(struct kube_upkeep *upkeep,
                                             const struct kube_resource *resource)
{
    static const char *const names_only[] = {NULL};
    const struct view_config config = {
        .resource = resource, .paths = names_only, .changed = on_flow_change, .arg = upkeep};
    return view_open(upkeep->server->storage, &config);
}

struct kube_upkeep *kube_upkeep_create(struct kube_server *server,
                                       const struct kube_upkeep_config *config)
{
    struct kube_upkeep *upkeep = xcalloc(1, sizeof(*upkeep));
    upkeep->server = server;
    if (server->primary != server) {
        return upkeep;
    }
    upkeep->config = *config;
    for (size_t i = 0; i < ARRAY_LEN(periodic_tasks); i++) {
        upkeep->runners[i] = (struct runner){.upkeep = upkeep,
                                             .periodic = &periodic_tasks[i],
                                             .interval_ms = periodic_tasks[i].interval_ms};
    }
    if (config->compaction_interval_ms != 0) {
        runner_of(upkeep, upkeep_compact)->interval_ms = config->compaction_interval_ms;
    }
    upkeep->flow_schemas = follow_flow_control(upkeep, KUBE_RESOURCE(flowschemas));
    upkeep->priority_levels =
        follow_flow_control(upkeep, KUBE_RESOURCE(prioritylevelconfigurations));
    start_runners(upkeep);
    return upkeep;
}

void kube_upkeep_destroy(struct kube_upkeep **upkeep)
{
    if (*upkeep != NULL) {
        view_close(&(*upkeep)->flow_schemas);
        view_close(&(*upkeep)->priority_levels);
        free(*upkeep);
        *upkeep = NULL;
    }
}

bool kube_upkeep_ready(const struct kube_upkeep *upkeep)
{
    upkeep = upkeep->server->primary->upkeep;
    for (size_t i = 0; i < ARRAY_LEN(periodic_tasks); i++) {
        if (!upkeep->runners[i].settled) {
            return false;
        }
    }
    return true;
}

void kube_upkeep_withdraw(struct kube_upkeep *upkeep)
{
    if (upkeep->server->primary == upkeep->server) {
        upkeep->memory.withdrawn = true;
        make_due(runner_of(upkeep, upkeep_endpoints));
    }
}

struct drop {
    struct kube_upkeep *upkeep;
    struct arena *arena;
    const char *address, *fault;
};

static void drop_server(struct task *task, void *arg)
{
    struct drop *drop = arg;
    struct upkeep_pass pass = {.r = kube_request_create(drop->upkeep->server, task)};
    const struct kube_status *failure = upkeep_end_master_lease(&pass, drop->address);
    drop->fault = failure != NULL ? str_copy(drop->arena, failure->message) : NULL;
    kube_request_release(&pass.r);
    make_due(runner_of(drop->upkeep, upkeep_endpoints));
}

const char *kube_upkeep_drop_server(struct kube_upkeep *upkeep, struct task *task, struct arena *a,
                                    const char *address)
{
    struct kube_server *primary = upkeep->server->primary;
    struct drop drop = {primary->upkeep, a, address, NULL};
    task_visit(task, primary->tasks, drop_server, &drop);
    return drop.fault;
}
