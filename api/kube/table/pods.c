/* pods.c - the table of pods.
 *
 * Init containers count in order, up to the first one that blocks the pod. After initialization
 * only the sidecars and the ordinary containers count.
 */
#include "api/kube/object/meta.h"
#include "api/kube/object/pod.h"
#include "api/kube/table/column.h"

struct restarts {
    int64_t count;
    int64_t last_us;
};

struct progress {
    size_t n_ready, n_sidecars, n_init_done;
    const struct val *blocking; /* the status of that init container */
    const struct val *statuses; /* of the ordinary containers, once they count */
    bool running;               /* one of these is ready */
    struct restarts restarts;
};

static void count_restarts(struct restarts *restarts, const struct val *status)
{
    int64_t ended_us = timestamp_at(status, "lastState.terminated.finishedAt");
    restarts->count += val_int(status, "restartCount");
    restarts->last_us = ended_us > restarts->last_us ? ended_us : restarts->last_us;
}

/* Why a container ended; "" when it has not. */
static const char *end_reason(struct arena *a, const struct val *status)
{
    const struct val *end = val_at(status, "state.terminated");
    if (end == NULL || *val_str(end, "reason") != '\0') {
        return val_str(end, "reason");
    }
    return val_int(end, "signal") != 0
               ? str_printf(a, "Signal:%" PRId64, val_int(end, "signal"))
               : str_printf(a, "ExitCode:%" PRId64, val_int(end, "exitCode"));
}

static const char *stop_reason(struct arena *a, const struct val *status)
{
    return cell_first_of(val_str(status, "state.waiting.reason"), end_reason(a, status));
}

static struct progress progress_of(const struct cell *c)
{
    struct dict sidecars = {.arena = c->arena};
    VAL_EACH (container, val_at(c->object, "spec.initContainers")) {
        if (pod_is_sidecar(container)) {
            dict_add(&sidecars, val_slice(container, "name"));
        }
    }
    struct restarts lasting = {.last_us = TIMESTAMP_ZERO};
    struct progress p = {.n_sidecars = sidecars.n, .restarts = lasting};
    VAL_EACH (status, val_at(c->object, "status.initContainerStatuses")) {
        bool sidecar = dict_get(&sidecars, val_slice(status, "name")) != NULL;
        bool succeeded = val_has(status, "state.terminated") &&
                         val_int(status, "state.terminated.exitCode") == 0;
        count_restarts(&p.restarts, status);
        count_restarts(&lasting, sidecar ? status : NULL);
        if (!succeeded && !(sidecar && val_bool(status, "started"))) {
            p.blocking = status;
            break;
        }
        p.n_ready += !succeeded && val_bool(status, "ready");
        p.n_init_done++;
    }
    if (p.blocking == NULL || meta_condition_is(c->object, "Initialized", "True")) {
        p.restarts = lasting;
        p.statuses = val_at(c->object, "status.containerStatuses");
    }
    VAL_EACH (status, p.statuses) {
        count_restarts(&p.restarts, status);
        if (val_bool(status, "ready") && val_has(status, "state.running") &&
            *stop_reason(c->arena, status) == '\0') {
            p.n_ready++;
            p.running = true;
        }
    }
    return p;
}

static const char *ready(const struct cell *c)
{
    struct progress p = progress_of(c);
    return str_printf(c->arena, "%zu/%zu", p.n_ready,
                      p.n_sidecars + val_count(c->object, "spec.containers"));
}

/* The status when no ordinary container gives one. */
static const char *phase_status(const struct cell *c, const struct progress *p)
{
    if (p->blocking != NULL) {
        const char *reason = stop_reason(c->arena, p->blocking);
        if (str_in(reason, STRINGS("", "PodInitializing"))) {
            return str_printf(c->arena, "Init:%zu/%zu", p->n_init_done,
                              val_count(c->object, "spec.initContainers"));
        }
        return str_printf(c->arena, "Init:%s", reason);
    }
    if (val_str_is(meta_condition(c->object, "PodScheduled"), "reason", "SchedulingGated")) {
        return "SchedulingGated";
    }
    return cell_first_of(val_str(c->object, "status.reason"), val_str(c->object, "status.phase"));
}

static const char *pod_status(const struct cell *c)
{
    if (meta_is_deleting(c->object) && val_str_is(c->object, "status.reason", "NodeLost")) {
        return "Unknown";
    }
    if (meta_is_deleting(c->object) && !pod_has_ended(c->object)) {
        return "Terminating";
    }
    struct progress p = progress_of(c);
    const char *reason = "";
    const char *failure = "";
    VAL_EACH (status, p.statuses) {
        reason = cell_first_of(reason, stop_reason(c->arena, status));
        if (val_int(status, "state.terminated.exitCode") != 0) {
            failure = cell_first_of(failure, end_reason(c->arena, status));
        }
    }
    if (!str_eq(reason, "Completed")) {
        return cell_first_of(reason, phase_status(c, &p));
    }
    if (p.running && meta_condition_is(c->object, "Ready", "True")) {
        return "Running";
    }
    return cell_first_of(failure, p.running ? "NotReady" : reason);
}

static const char *restart_count(const struct cell *c)
{
    struct restarts r = progress_of(c).restarts;
    if (r.count == 0 || r.last_us == TIMESTAMP_ZERO) {
        return str_printf(c->arena, "%" PRId64, r.count);
    }
    return str_printf(c->arena, "%" PRId64 " (%s ago)", r.count,
                      timestamp_age(c->arena, r.last_us, c->now_us));
}

static const char *readiness_gates(const struct cell *c)
{
    if (val_first(c->v) == NULL) {
        return NONE;
    }
    struct dict conditions =
        dict_of_elements(c->arena, val_at(c->object, "status.conditions"), "type");
    unsigned n_open = 0;
    VAL_EACH (gate, c->v) {
        n_open +=
            val_str_is(dict_get(&conditions, val_slice(gate, "conditionType")), "status", "True");
    }
    return str_printf(c->arena, "%u/%u", n_open, c->v->len);
}

static void mark_completed(struct arena *a, const struct val *pod, struct val *row)
{
    if (pod_has_ended(pod)) {
        const char *phase = val_str(pod, "status.phase");
        struct val *condition =
            val_push(val_add(row, "conditions", val_new_list(a)), val_new_map(a));
        val_set_str(a, condition, "type", "Completed");
        val_set_str(a, condition, "status", "True");
        val_set_str(a, condition, "reason", phase);
        val_set_str(a, condition, "message",
                    str_eq(phase, "Failed") ? "The pod failed."
                                            : "The pod has completed successfully.");
    }
}

static const struct column pods[] = {
    NAME_COLUMN,
    {"Ready", .text = ready},
    {"Status", .text = pod_status},
    {"Restarts", .text = restart_count},
    AGE_COLUMN,
    {"IP", "status.podIP", .empty = NONE, WIDE},
    {"Node", "spec.nodeName", .empty = NONE, WIDE},
    {"Nominated Node", "status.nominatedNodeName", .empty = NONE, WIDE},
    {"Readiness Gates", "spec.readinessGates", .text = readiness_gates, WIDE},
    {0},
};

static const struct column templates[] = {
    NAME_COLUMN,
    {"Containers", "template.spec.containers", .text = cell_list, .argument = "name"},
    {"Images", "template.spec.containers", .text = cell_list, .argument = "image"},
    {"Pod Labels", "template.metadata.labels", .text = cell_labels},
    {0},
};

const struct kube_table kube_pod_tables[] = {
    {"", "Pod", .columns = pods, .finish_row = mark_completed},
    {"", "PodTemplate", .columns = templates},
    {0},
};
