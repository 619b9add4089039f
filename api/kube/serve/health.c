/* health.c - /healthz, /livez and /readyz, with upstream's names for the checks. */
#include "api/kube/request/reply.h"
#include "api/kube/serve/internal.h"
#include "api/store/store.h"

#define STORE_CHECK_TIMEOUT_MS 2000u

struct store_probe {
    struct task *task;
    bool done;
};

static void on_probed(struct store_call *call)
{
    struct store_probe *probe = call->arg;
    probe->done = true;
    task_wake(probe->task);
}

/* A check returns NULL, or the reason why it fails. */

static const char *check_store(struct kube_request *r)
{
    struct store_probe probe = {.task = r->task};
    struct store_call call = {
        .done = on_probed, .arg = &probe, .timeout_ms = STORE_CHECK_TIMEOUT_MS};
    const char *key = str_printf(r->arena, "%shealth", storage_prefix(r->server->storage));
    store_get(storage_store(r->server->storage), slice_str(key), &call);
    task_await(r->task, &probe.done);
    const char *fault = call.err != OK ? err_text(call.err) : NULL;
    store_call_deinit(&call);
    return fault;
}

/* The loop also writes the log, so an answer shows that neither is stuck. */
static const char *check_loop(struct kube_request *r)
{
    (void)r;
    return NULL;
}

static const char *check_loaded(struct kube_request *r)
{
    return serve_is_loaded(serve_of(r)) ? NULL : "not finished";
}

static const char *check_bootstrap(struct kube_request *r)
{
    return kube_upkeep_ready(r->server->upkeep) ? NULL : "not finished";
}

static const char *check_shutdown(struct kube_request *r)
{
    return serve_of(r)->withdrawn ? "process is shutting down" : NULL;
}

static const struct check {
    const char *name;
    bool readiness_only;
    const char *(*run)(struct kube_request *r);
} checks[] = {
    {"ping", false, check_loop},
    {"log", false, check_loop},
    {"etcd", false, check_store},
    {"etcd-readiness", true, check_store},
    {"informer-sync", true, check_loaded},
    {"poststarthook/generic-apiserver-start-informers", false, check_loaded},
    {"poststarthook/start-apiextensions-informers", false, check_loaded},
    {"poststarthook/crd-informer-synced", false, check_loaded},
    {"poststarthook/start-system-namespaces-controller", false, check_bootstrap},
    {"poststarthook/rbac/bootstrap-roles", false, check_bootstrap},
    {"poststarthook/scheduling/bootstrap-system-priority-classes", false, check_bootstrap},
    {"poststarthook/bootstrap-controller", false, check_bootstrap},
    {"autoregister-completion", false, check_bootstrap},
    {"shutdown", true, check_shutdown},
};

static bool applies(const struct kube_request *r, const struct check *check)
{
    return !check->readiness_only || str_starts(r->path, "/readyz");
}

static bool is_excluded(const struct kube_request *r, const struct check *check)
{
    VAL_EACH (parameter, r->query) {
        if (str_eq(parameter->key, "exclude") && str_eq(parameter->string, check->name)) {
            return true;
        }
    }
    return false;
}

static struct kube_status *run_one(struct kube_request *r, const char *name)
{
    for (const struct check *check = checks; check < checks + ARRAY_LEN(checks); check++) {
        if (applies(r, check) && str_eq(check->name, name)) {
            const char *fault = check->run(r);
            const char *text =
                fault != NULL ? str_printf(r->arena, "internal server error: %s\n", fault) : "ok";
            kube_reply_bytes(r, fault != NULL ? 500 : 200, PLAIN_TEXT, slice_str(text));
            return NULL;
        }
    }
    return serve_page_not_found(r);
}

struct kube_status *serve_health(struct kube_request *r)
{
    if (r->rest[0] == '/') {
        return run_one(r, r->rest + 1);
    }
    struct bytes report = {0};
    bool failed = false;
    for (const struct check *check = checks; check < checks + ARRAY_LEN(checks); check++) {
        if (!applies(r, check)) {
            continue;
        }
        if (is_excluded(r, check)) {
            bytes_printf(&report, "[+]%s excluded: ok\n", check->name);
        } else if (check->run(r) == NULL) {
            bytes_printf(&report, "[+]%s ok\n", check->name);
        } else { /* Anonymous clients may read this page. The check's own page has the reason. */
            bytes_printf(&report, "[-]%s failed: reason withheld\n", check->name);
            failed = true;
        }
    }
    bytes_printf(&report, "%s check %s\n", r->path + 1, failed ? "failed" : "passed");
    bool verbose = failed || kube_param(r, "verbose") != NULL;
    kube_reply_bytes(r, failed ? 500 : 200, PLAIN_TEXT,
                     verbose ? bytes_slice(&report) : slice_str("ok"));
    bytes_deinit(&report);
    return NULL;
}
