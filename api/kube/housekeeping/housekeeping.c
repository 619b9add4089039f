/* housekeeping.c - the table of periodic tasks, and the loop that runs one.
 *
 * Periodic tasks start together unless one needs another's objects. The server is ready when each has had
 * its first pass, and the essential ones have succeeded. The others may fail for long, for example
 * at an admission webhook whose pods need a ready server.
 */
#include <stdlib.h>

#include "api/kube/housekeeping/internal.h"
#include "api/kube/storage/view.h"
#include "api/task/long_work.h"
#include "api/task/visit.h"
#include "base/back_off.h"
#include "base/mem.h"

#define ONCE UINT64_MAX
#define TEN_SECONDS 10000u
#define MINUTE 60000u
#define HOUR 3600000u
#define RETRY_FIRST_MS 10u /* doubles with each failure */
#define RETRY_MAX_MS 5000u
#define WITHDRAWAL_MS 5000u /* of retries at a stop; over: the master lease is left to expire */
#define WITHDRAWAL_PAUSE_MS 250u

struct periodic_task {
    const char *name;
    housekeeping_fn *run;
    uint64_t interval_ms;
    bool essential;
    housekeeping_fn *after[2];
};

static const struct periodic_task periodic_tasks[] = {
    {"namespaces", housekeeping_namespaces, MINUTE, true, {NULL}},
    {"service range", housekeeping_service_cidr, TEN_SECONDS, false, {NULL}},
    {"priority levels", housekeeping_priority_levels, MINUTE, true, {NULL}},
    {"flow schemas", housekeeping_flow_schemas, MINUTE, true, {NULL}},
    {"flow status",
     housekeeping_flow_status,
     ONCE,
     false,
     {housekeeping_priority_levels, housekeeping_flow_schemas}},
    {"priority classes", housekeeping_priority_classes, ONCE, true, {NULL}},
    {"API services", housekeeping_api_services, ONCE, true, {NULL}},
    {"resource metrics", housekeeping_resource_metrics, TEN_SECONDS, false, {NULL}},
    {"cluster roles", housekeeping_cluster_roles, ONCE, true, {NULL}},
    {"cluster role bindings", housekeeping_cluster_role_bindings, ONCE, true, {NULL}},
    {"roles", housekeeping_roles, ONCE, true, {housekeeping_namespaces}},
    {"role bindings", housekeeping_role_bindings, ONCE, true, {housekeeping_namespaces}},
    {"service",
     housekeeping_service,
     TEN_SECONDS,
     false,
     {housekeeping_namespaces, housekeeping_service_cidr}},
    {"endpoints", housekeeping_endpoints, TEN_SECONDS, false, {housekeeping_namespaces}},
    {"authentication settings",
     housekeeping_authentication,
     MINUTE,
     false,
     {housekeeping_namespaces}},
    {"token tracking", housekeeping_token_tracking, MINUTE, false, {housekeeping_namespaces}},
    {"identity", housekeeping_identity, MINUTE, false, {housekeeping_namespaces}},
    {"expired identities", housekeeping_expired_identities, HOUR, false, {housekeeping_identity}},
    {"compaction", housekeeping_compact, ONCE /* or as configured */, false, {NULL}},
};

struct runner {
    struct kube_housekeeping *housekeeping;
    const struct periodic_task *periodic;
    struct task *task; /* NULL before its start and after its end */
    uint64_t interval_ms;
    bool started;
    _Atomic bool settled; /* readiness and other periodic tasks do not wait for it any more */
    bool succeeded;       /* at least once */
    bool due;             /* the next pass should not wait */
};

struct kube_housekeeping {
    struct kube_server *server;
    struct kube_housekeeping_config config;
    struct housekeeping_memory memory;
    struct runner runners[ARRAY_LEN(periodic_tasks)];
    struct kube_view *flow_schemas, *priority_levels;
};

static struct runner *runner_of(struct kube_housekeeping *housekeeping, housekeeping_fn *run)
{
    struct runner *runner = housekeeping->runners;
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
    struct kube_housekeeping *housekeeping = runner->housekeeping;
    struct housekeeping_pass pass = {.r = kube_request_create(housekeeping->server, runner->task),
                                     .config = &housekeeping->config,
                                     .memory = &housekeeping->memory,
                                     .first = !runner->succeeded};
    runner->due = false;
    const struct kube_status *failure = runner->periodic->run(&pass);
    bool succeeded = failure == NULL;
    if (!succeeded && failure->code != 409) {
        log_warn(housekeeping->server->log, "a periodic task failed",
                 F_STR("duty", runner->periodic->name), F_STR("error", failure->message));
    }
    kube_request_release(&pass.r);
    runner->succeeded = runner->succeeded || succeeded;
    runner->settled = runner->succeeded || !runner->periodic->essential;
    return succeeded;
}

/* The time counts from the first attempt, so a store without a quorum delays the stop by only one
 * timeout. */
static void finish_withdrawal(struct runner *runner)
{
    struct housekeeping_memory *memory = &runner->housekeeping->memory;
    struct loop *loop = task_loop(runner->task);
    memory->withdrawn = true;
    while ((memory->withdrawal_began_ms == 0 ||
            loop_now_ms(loop) < memory->withdrawal_began_ms + WITHDRAWAL_MS) &&
           !run_pass(runner)) {
        (void)task_await_for(runner->task, &runner->due, WITHDRAWAL_PAUSE_MS);
    }
}

static void start_runners(struct kube_housekeeping *housekeeping);

static void run_periodic(struct task *task, void *arg)
{
    struct runner *runner = arg;
    uint64_t retry_ms = RETRY_FIRST_MS;
    uint64_t pause_ms = 0;
    runner->due = true;
    while (task_sleep_unless(task, &runner->due, pause_ms)) {
        bool succeeded = run_pass(runner);
        start_runners(runner->housekeeping);
        pause_ms = succeeded ? runner->interval_ms : retry_ms;
        retry_ms = succeeded ? RETRY_FIRST_MS : back_off_next(retry_ms, 0, RETRY_MAX_MS);
    }
    if (runner->periodic->run == housekeeping_endpoints) {
        finish_withdrawal(runner);
    }
    runner->task = NULL;
}

static void start_runners(struct kube_housekeeping *housekeeping)
{
    for (size_t i = 0; i < ARRAY_LEN(periodic_tasks); i++) {
        struct runner *runner = &housekeeping->runners[i];
        bool may_start = !runner->started;
        for (size_t k = 0;
             k < ARRAY_LEN(periodic_tasks[i].after) && periodic_tasks[i].after[k] != NULL; k++) {
            may_start = may_start && runner_of(housekeeping, periodic_tasks[i].after[k])->settled;
        }
        if (may_start) {
            runner->started = true;
            runner->task = task_start(housekeeping->server->tasks, run_periodic, runner);
            task_describe(runner->task, "housekeeping of", periodic_tasks[i].name);
        }
    }
}

static void on_flow_change(void *housekeeping, const struct val *before, const struct val *after)
{
    (void)before;
    (void)after;
    make_due(runner_of(housekeeping, housekeeping_flow_status));
}

static struct kube_view *follow_flow_control(struct kube_housekeeping *housekeeping,
                                             const struct kube_resource *resource)
{
    static const char *const names_only[] = {NULL};
    const struct view_config config = {
        .resource = resource, .paths = names_only, .changed = on_flow_change, .arg = housekeeping};
    return view_open(housekeeping->server->storage, &config);
}

struct kube_housekeeping *kube_housekeeping_create(struct kube_server *server,
                                                   const struct kube_housekeeping_config *config)
{
    struct kube_housekeeping *housekeeping = xcalloc(1, sizeof(*housekeeping));
    housekeeping->server = server;
    if (server->primary != server) {
        return housekeeping;
    }
    housekeeping->config = *config;
    for (size_t i = 0; i < ARRAY_LEN(periodic_tasks); i++) {
        housekeeping->runners[i] = (struct runner){.housekeeping = housekeeping,
                                                   .periodic = &periodic_tasks[i],
                                                   .interval_ms = periodic_tasks[i].interval_ms};
    }
    if (config->compaction_interval_ms != 0) {
        runner_of(housekeeping, housekeeping_compact)->interval_ms = config->compaction_interval_ms;
    }
    housekeeping->flow_schemas = follow_flow_control(housekeeping, KUBE_RESOURCE(flowschemas));
    housekeeping->priority_levels =
        follow_flow_control(housekeeping, KUBE_RESOURCE(prioritylevelconfigurations));
    start_runners(housekeeping);
    return housekeeping;
}

void kube_housekeeping_destroy(struct kube_housekeeping **housekeeping)
{
    if (*housekeeping != NULL) {
        view_close(&(*housekeeping)->flow_schemas);
        view_close(&(*housekeeping)->priority_levels);
        free(*housekeeping);
        *housekeeping = NULL;
    }
}

bool kube_housekeeping_ready(const struct kube_housekeeping *housekeeping)
{
    housekeeping = housekeeping->server->primary->housekeeping;
    for (size_t i = 0; i < ARRAY_LEN(periodic_tasks); i++) {
        if (!housekeeping->runners[i].settled) {
            return false;
        }
    }
    return true;
}

void kube_housekeeping_withdraw(struct kube_housekeeping *housekeeping)
{
    if (housekeeping->server->primary == housekeeping->server) {
        housekeeping->memory.withdrawn = true;
        make_due(runner_of(housekeeping, housekeeping_endpoints));
    }
}

struct drop {
    struct kube_housekeeping *housekeeping;
    struct arena *arena;
    const char *address, *error;
};

static void drop_server(struct task *task, void *arg)
{
    struct drop *drop = arg;
    struct housekeeping_pass pass = {.r = kube_request_create(drop->housekeeping->server, task)};
    const struct kube_status *failure = housekeeping_end_master_lease(&pass, drop->address);
    drop->error = failure != NULL ? str_copy(drop->arena, failure->message) : NULL;
    kube_request_release(&pass.r);
    make_due(runner_of(drop->housekeeping, housekeeping_endpoints));
}

const char *kube_housekeeping_drop_server(struct kube_housekeeping *housekeeping, struct task *task,
                                          struct arena *a, const char *address)
{
    struct kube_server *primary = housekeeping->server->primary;
    struct drop drop = {primary->housekeeping, a, address, NULL};
    task_visit(task, primary->tasks, drop_server, &drop);
    return drop.error;
}
