/* deployment_status.c - the counts and conditions of a Deployment. */
#include "controllers/manager/workload/deployment.h"

#define PROGRESSING "Progressing"
#define COMPLETE "NewReplicaSetAvailable"
#define TIMED_OUT "ProgressDeadlineExceeded"
#define PAUSED "DeploymentPaused"
#define NO_DEADLINE INT32_MAX

static int64_t deadline_s(const struct rollout *r)
{
    return val_int_or(r->deployment, "spec.progressDeadlineSeconds", NO_DEADLINE);
}

static bool progress_is(const struct rollout *r, const char *reason)
{
    return val_str_is(meta_condition(r->draft, PROGRESSING), "reason", reason);
}

/* A written condition moves to the end of the list. */
static void write_condition(const struct rollout *r, int64_t time_us, const char *type,
                            const char *status, const char *reason, const char *message)
{
    struct arena *a = r->sync->arena;
    struct val *condition = meta_set_condition(a, r->draft, time_us, type, status, reason, message);
    struct val *conditions = val_at(r->draft, "status.conditions");
    timestamp_set(a, condition, "lastUpdateTime", time_us, TIMESTAMP_SECONDS);
    val_push(conditions, val_detach(conditions, condition));
}

/* A new message alone changes nothing. */
static void set_condition(const struct rollout *r, int64_t time_us, const char *type,
                          const char *status, const char *reason, const char *message)
{
    const struct val *old = meta_condition(r->draft, type);
    if (!val_str_is(old, "status", status) || !str_eq(val_str(old, "reason"), reason)) {
        write_condition(r, time_us, type, status, reason, message);
    }
}

void rollout_set_progress(const struct rollout *r, const char *status, const char *reason,
                          const char *message)
{
    if (deadline_s(r) != NO_DEADLINE) {
        set_condition(r, r->sync->now_us, PROGRESSING, status, reason, message);
    }
}

void rollout_note_pause(const struct rollout *r)
{
    if (progress_is(r, TIMED_OUT)) {
        return;
    }
    if (val_bool(r->deployment, "spec.paused")) {
        rollout_set_progress(r, "Unknown", PAUSED, "Deployment is paused");
    } else if (progress_is(r, PAUSED)) {
        rollout_set_progress(r, "Unknown", "DeploymentResumed", "Deployment is resumed");
    }
}

static int64_t add_up(const struct rollout *r, const char *path)
{
    int64_t sum = 0;
    ROLLOUT_EACH (set, r) {
        sum += val_int(set->current, path);
    }
    val_set_int(r->sync->arena, r->draft, path, sum);
    return sum;
}

void rollout_count(const struct rollout *r)
{
    struct arena *a = r->sync->arena;
    add_up(r, "status.replicas");
    add_up(r, "status.readyReplicas");
    add_up(r, "status.terminatingReplicas");
    ROLLOUT_EACH (set, r) {
        if (val_has(set->current, "status.observedGeneration") &&
            !val_has(set->current, "status.terminatingReplicas")) {
            val_unset(r->draft, "status.terminatingReplicas"); /* the sum is unknown */
        }
    }
    int64_t n_available = add_up(r, "status.availableReplicas");
    val_set_int(a, r->draft, "status.unavailableReplicas",
                larger_of(rollout_planned(r) - n_available, 0));
    val_set_int(a, r->draft, "status.updatedReplicas",
                r->target != NULL ? val_int(r->target->current, "status.replicas") : 0);
    val_set_int(a, r->draft, "status.observedGeneration",
                val_int(r->deployment, "metadata.generation"));
    if (n_available >= r->replicas - r->unavailable_max) {
        set_condition(r, r->sync->now_us, "Available", "True", "MinimumReplicasAvailable",
                      "Deployment has minimum availability.");
    } else {
        set_condition(r, r->sync->now_us, "Available", "False", "MinimumReplicasUnavailable",
                      "Deployment does not have minimum availability.");
    }
}

bool rollout_is_complete(const struct rollout *r)
{
    return val_int(r->draft, "status.replicas") == r->replicas &&
           val_int(r->draft, "status.updatedReplicas") == r->replicas &&
           val_int(r->draft, "status.availableReplicas") == r->replicas;
}

static int64_t old_pods(const struct val *deployment)
{
    return val_int(deployment, "status.replicas") - val_int(deployment, "status.updatedReplicas");
}

static bool has_grown(const struct rollout *r, const char *path)
{
    return val_int(r->draft, path) > val_int(r->deployment, path);
}

static const char *progress_message(const struct rollout *r, const char *ending)
{
    return str_printf(r->sync->arena, "%s \"%s\" %s.",
                      r->target != NULL ? "ReplicaSet" : "Deployment",
                      meta_name(r->target != NULL ? r->target->current : r->deployment), ending);
}

static void judge_progress(const struct rollout *r)
{
    struct sync *s = r->sync;
    if (rollout_is_complete(r)) {
        rollout_set_progress(r, "True", COMPLETE,
                             progress_message(r, "has successfully progressed"));
    } else if (has_grown(r, "status.updatedReplicas") || has_grown(r, "status.readyReplicas") ||
               has_grown(r, "status.availableReplicas") ||
               old_pods(r->draft) < old_pods(r->deployment)) {
        write_condition(r, s->now_us, PROGRESSING, "True", "ReplicaSetUpdated",
                        progress_message(r, "is progressing"));
    }
    const struct val *progress = meta_condition(r->draft, PROGRESSING);
    if (progress == NULL || progress_is(r, COMPLETE) || progress_is(r, TIMED_OUT)) {
        return;
    }
    /* One more second makes up for the fraction that the stored time lacks. */
    int64_t due_us = seconds_after(timestamp_at(progress, "lastUpdateTime"), deadline_s(r) + 1);
    if (s->now_us >= due_us) {
        rollout_set_progress(r, "False", TIMED_OUT,
                             progress_message(r, "has timed out progressing"));
    } else {
        sync_enqueue_at(s, s->key, due_us);
    }
}

void rollout_judge(const struct rollout *r)
{
    if (deadline_s(r) == NO_DEADLINE) {
        meta_remove_condition(r->draft, PROGRESSING);
    } else if (!progress_is(r, COMPLETE) || old_pods(r->draft) != 0) {
        judge_progress(r);
    }
    const struct val *failure = NULL;
    ROLLOUT_EACH (set, r) {
        const struct val *condition = meta_condition(set->current, "ReplicaFailure");
        if (condition != NULL && (failure == NULL || set == r->target)) {
            failure = condition;
        }
    }
    if (failure == NULL) {
        meta_remove_condition(r->draft, "ReplicaFailure");
    } else {
        set_condition(r, timestamp_at(failure, "lastTransitionTime"), "ReplicaFailure",
                      val_str(failure, "status"), val_str(failure, "reason"),
                      val_str(failure, "message"));
    }
}
