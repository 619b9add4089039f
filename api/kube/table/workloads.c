/* workloads.c - the tables of the kinds that create, scale and protect pods. */
#include "api/kube/object/meta.h"
#include "api/kube/object/status.h"
#include "api/kube/object/words.h"
#include "api/kube/table/column.h"

#define METRICS_SHOWN 2u

static const char *ready_replicas(const struct cell *c)
{
    return str_printf(c->arena, "%" PRId64 "/%" PRId64, val_int(c->v, "status.readyReplicas"),
                      val_int(c->v, "spec.replicas"));
}

static const struct column deployments[] = {
    NAME_COLUMN,
    {"Ready", .text = ready_replicas},
    {"Up-to-date", "status.updatedReplicas", .value = cell_number},
    {"Available", "status.availableReplicas", .value = cell_number},
    AGE_COLUMN,
    CONTAINER_COLUMNS("spec.template"),
    {"Selector", "spec.selector", .text = cell_selector, WIDE},
    {0},
};

static const struct column replica_sets[] = {
    NAME_COLUMN,
    {"Desired", "spec.replicas", INTEGER},
    {"Current", "status.replicas", INTEGER},
    {"Ready", "status.readyReplicas", INTEGER},
    AGE_COLUMN,
    CONTAINER_COLUMNS("spec.template"),
    {"Selector", "spec.selector", .text = cell_selector, WIDE},
    {0},
};

static const struct column replication_controllers[] = {
    NAME_COLUMN,
    {"Desired", "spec.replicas", INTEGER},
    {"Current", "status.replicas", INTEGER},
    {"Ready", "status.readyReplicas", INTEGER},
    AGE_COLUMN,
    CONTAINER_COLUMNS("spec.template"),
    {"Selector", "spec.selector", .text = cell_labels, WIDE},
    {0},
};

static const struct column stateful_sets[] = {
    NAME_COLUMN, {"Ready", .text = ready_replicas}, AGE_COLUMN, CONTAINER_COLUMNS("spec.template"),
    {0},
};

static const struct column daemon_sets[] = {
    NAME_COLUMN,
    {"Desired", "status.desiredNumberScheduled", INTEGER},
    {"Current", "status.currentNumberScheduled", INTEGER},
    {"Ready", "status.numberReady", INTEGER},
    {"Up-to-date", "status.updatedNumberScheduled", INTEGER},
    {"Available", "status.numberAvailable", INTEGER},
    {"Node Selector", "spec.template.spec.nodeSelector", .text = cell_labels},
    AGE_COLUMN,
    CONTAINER_COLUMNS("spec.template"),
    {"Selector", "spec.selector", .text = cell_selector, WIDE},
    {0},
};

static const char *controller(const struct cell *c)
{
    struct arena *a = c->arena;
    const struct val *owner = meta_controller(c->object);
    if (owner == NULL) {
        return NONE;
    }
    const char *version = val_str(owner, "apiVersion");
    const char *group = strchr(version, '/') != NULL ? str_split(a, version, '/')[0] : "";
    return str_printf(a, "%s/%s", str_lower(a, kube_qualified(a, val_str(owner, "kind"), group)),
                      val_str(owner, "name"));
}

static const struct column revisions[] = {
    NAME_COLUMN,
    {"Controller", "metadata.ownerReferences", .text = controller},
    {"Revision", "revision", .value = cell_number},
    AGE_COLUMN,
    {0},
};

static const char *first_that_holds(const struct cell *c, const char *const *types,
                                    const char *fallback)
{
    while (*types != NULL && !meta_condition_is(c->object, *types, "True")) {
        types++;
    }
    return *types != NULL ? *types : fallback;
}

static const char *job_status(const struct cell *c)
{
    const char *unfinished =
        first_that_holds(c, STRINGS("Suspended", "FailureTarget", "SuccessCriteriaMet"), "Running");
    return first_that_holds(c, STRINGS("Complete", "Failed"),
                            meta_is_deleting(c->object) ? "Terminating" : unfinished);
}

static const char *job_completions(const struct cell *c)
{
    int64_t succeeded = val_int(c->v, "status.succeeded");
    int64_t parallelism = val_int(c->v, "spec.parallelism");
    if (!val_has(c->v, "spec.completions") && parallelism > 1) {
        return str_printf(c->arena, "%" PRId64 "/1 of %" PRId64, succeeded, parallelism);
    }
    return str_printf(c->arena, "%" PRId64 "/%" PRId64, succeeded,
                      val_int_or(c->v, "spec.completions", 1));
}

static const char *job_duration(const struct cell *c)
{
    int64_t end_us =
        val_has(c->v, "completionTime") ? timestamp_at(c->v, "completionTime") : c->now_us;
    return val_has(c->v, "startTime")
               ? timestamp_age(c->arena, timestamp_at(c->v, "startTime"), end_us)
               : "";
}

static const struct column jobs[] = {
    NAME_COLUMN,
    {"Status", .text = job_status},
    {"Completions", .text = job_completions},
    {"Duration", "status", .text = job_duration},
    AGE_COLUMN,
    CONTAINER_COLUMNS("spec.template"),
    {"Selector", "spec.selector", .text = cell_selector, WIDE},
    {0},
};

static const char *true_or_false(const struct cell *c)
{
    return val_bool(c->v, "") ? "True" : "False";
}

static const struct column cron_jobs[] = {
    NAME_COLUMN,
    {"Schedule", .path = "spec.schedule"},
    {"Timezone", "spec.timeZone", .empty = NONE},
    {"Suspend", "spec.suspend", .text = true_or_false, .type = "boolean"},
    {"Active", "status.active", INTEGER},
    {"Last Schedule", "status.lastScheduleTime", .text = cell_age, .empty = NONE},
    AGE_COLUMN,
    CONTAINER_COLUMNS("spec.jobTemplate.spec.template"),
    {"Selector", "spec.jobTemplate.spec.selector", .text = cell_selector, WIDE},
    {0},
};

static const char *amount_text(struct arena *a, const struct val *amount, const char *absent)
{
    return val_is(amount, VAL_INT) ? str_printf(a, "%" PRId64 "%%", amount->integer)
                                   : cell_first_of(val_str(amount, ""), absent);
}

/* "cpu: 71%/80%". A valid metric has one member beside its type. */
static const char *metric_text(struct arena *a, const struct val *metric, const struct val *status)
{
    VAL_EACH (source, metric) {
        if (source->type == VAL_MAP) {
            bool named = val_has(source, "name");
            bool average = val_has(source, "target.averageValue");
            const char *total = named ? "averageUtilization" : "value";
            const char *amount = average ? "averageValue" : total;
            const struct val *current = val_at(val_get(status, source->key), "current");
            return str_printf(a, "%s%s%s/%s%s", val_str(source, "name"), named ? ": " : "",
                              amount_text(a, val_at(current, amount), UNKNOWN),
                              amount_text(a, val_at(val_at(source, "target"), amount), "<auto>"),
                              average && !named && !str_eq(source->key, "pods") ? " (avg)" : "");
        }
    }
    return "<unknown type>";
}

static const char *metric_targets(const struct cell *c)
{
    struct val *shown = val_new_list(c->arena);
    size_t n = val_count(c->v, "");
    for (size_t i = 0; i < n && i < METRICS_SHOWN; i++) {
        const struct val *status = val_index(val_at(c->object, "status.currentMetrics"), i);
        words_add(c->arena, shown, metric_text(c->arena, val_index(c->v, i), status));
    }
    return cell_join_some(c->arena, shown, ", ", n);
}

static const struct column autoscalers[] = {
    NAME_COLUMN,
    {"Reference", "spec.scaleTargetRef", .text = cell_reference, .argument = "kind,name"},
    {"Targets", "spec.metrics", .text = metric_targets, .empty = NONE},
    {"MinPods", "spec.minReplicas", .text = cell_scalar, .empty = UNSET},
    {"MaxPods", "spec.maxReplicas", .value = cell_number},
    {"Replicas", "status.currentReplicas", .value = cell_number},
    AGE_COLUMN,
    {0},
};

static const struct column scales[] = {
    {"Name", .path = "metadata.name"},
    {"Desired", "spec.replicas", INTEGER},
    {"Available", "status.replicas", INTEGER},
    AGE_COLUMN,
    {0},
};

static const struct column budgets[] = {
    NAME_COLUMN,
    {"Min Available", "spec.minAvailable", .text = cell_scalar, .empty = "N/A"},
    {"Max Unavailable", "spec.maxUnavailable", .text = cell_scalar, .empty = "N/A"},
    {"Allowed Disruptions", "status.disruptionsAllowed", INTEGER},
    AGE_COLUMN,
    {0},
};

const struct kube_table kube_workload_tables[] = {
    {"", "ReplicationController", .columns = replication_controllers},
    {"apps", "Deployment", .columns = deployments},
    {"apps", "ReplicaSet", .columns = replica_sets},
    {"apps", "StatefulSet", .columns = stateful_sets},
    {"apps", "DaemonSet", .columns = daemon_sets},
    {"apps", "ControllerRevision", .columns = revisions},
    {"batch", "Job", .columns = jobs},
    {"batch", "CronJob", .columns = cron_jobs},
    {"autoscaling", "HorizontalPodAutoscaler", .columns = autoscalers},
    {"autoscaling", "Scale", .columns = scales},
    {"policy", "PodDisruptionBudget", .columns = budgets},
    {0},
};
