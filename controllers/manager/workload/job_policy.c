/* job_policy.c - the rules by which a Job succeeds or fails. */
#include "controllers/manager/workload/job.h"

static const char *const status_lists[] = {"status.containerStatuses",
                                           "status.initContainerStatuses"};

struct rule_match {
    const char *action; /* "" when no rule matches */
    size_t position;
    const struct val *container, *condition; /* one of them is the cause */
};

static const struct val *match_exit_code(const struct val *wanted, const struct val *pod)
{
    for (size_t i = 0; i < ARRAY_LEN(status_lists) && wanted != NULL; i++) {
        VAL_EACH (container, val_at(pod, status_lists[i])) {
            int64_t code = val_int(container, "state.terminated.exitCode");
            bool is_listed = false;
            VAL_EACH (value, val_at(wanted, "values")) {
                is_listed = is_listed || val_int(value, "") == code;
            }
            if (code != 0 && is_listed == val_str_is(wanted, "operator", "In") &&
                str_in(val_str(wanted, "containerName"), STRINGS("", val_str(container, "name")))) {
                return container;
            }
        }
    }
    return NULL;
}

static const struct val *match_condition(const struct val *patterns, const struct val *pod)
{
    VAL_EACH (pattern, patterns) {
        if (meta_condition_is(pod, val_str(pattern, "type"), val_str(pattern, "status"))) {
            return pattern;
        }
    }
    return NULL;
}

static struct rule_match match_rule(const struct job_run *run, const struct val *pod)
{
    struct rule_match match = {.action = ""};
    VAL_EACH (rule, val_at(run->job, "spec.podFailurePolicy.rules")) {
        match.container = match_exit_code(val_at(rule, "onExitCodes"), pod);
        match.condition = match_condition(val_at(rule, "onPodConditions"), pod);
        if (match.container != NULL || match.condition != NULL) {
            match.action = val_str(rule, "action");
            break;
        }
        match.position++;
    }
    return match;
}

bool job_failure_means(const struct job_run *run, const struct val *pod, const char *action)
{
    return str_eq(match_rule(run, pod).action, action);
}

/* Each check returns the message of its condition, or NULL when it does not apply. */

static const char *check_failure_policy(const struct job_run *run)
{
    struct arena *a = run->sync->arena;
    OBJECTS_EACH (pod, run->pods) {
        struct rule_match match = match_rule(run, pod);
        if (!str_eq(match.action, "FailJob") || !job_pod_has_failed(run, pod)) {
            continue;
        }
        const char *cause =
            match.container != NULL
                ? str_printf(a, "Container %s for pod %s failed with exit code %" PRId64,
                             val_str(match.container, "name"), meta_key(a, pod),
                             val_int(match.container, "state.terminated.exitCode"))
                : str_printf(a, "Pod %s has condition %s", meta_key(a, pod),
                             val_str(match.condition, "type"));
        return str_printf(a, "%s matching FailJob rule at index %zu", cause, match.position);
    }
    return NULL;
}

static int64_t count_restarts(struct objects pods)
{
    int64_t n = 0;
    OBJECTS_EACH (pod, pods) {
        for (size_t list = 0; list < ARRAY_LEN(status_lists); list++) {
            VAL_EACH (container, val_at(pod, status_lists[list])) {
                n += val_int(container, "restartCount");
            }
        }
    }
    return n;
}

static const char *check_backoff_limit(const struct job_run *run)
{
    int64_t limit = val_int(run->job, "spec.backoffLimit");
    bool restarted_too_often =
        val_str_is(run->job, "spec.template.spec.restartPolicy", "OnFailure") &&
        count_restarts(run->active) + count_restarts(run->terminating) >= larger_of(limit, 1);
    return run->n_failed > limit || restarted_too_often
               ? "Job has reached the specified backoff limit"
               : NULL;
}

static const char *check_deadline(const struct job_run *run)
{
    if (run->is_suspended || !val_has(run->job, "spec.activeDeadlineSeconds")) {
        return NULL;
    }
    int64_t due_us = seconds_after(timestamp_at(run->draft, "status.startTime"),
                                   val_int(run->job, "spec.activeDeadlineSeconds"));
    if (due_us <= run->sync->now_us) {
        return "Job was active longer than specified deadline";
    }
    sync_enqueue_at(run->sync, run->sync->key, due_us);
    return NULL;
}

static const char *check_failed_index_limit(const struct job_run *run)
{
    int64_t limit = val_int_or(run->job, "spec.maxFailedIndexes", INT64_MAX);
    return index_set_count(run->failed_indexes) > limit
               ? "Job has exceeded the specified maximal number of failed indexes"
               : NULL;
}

static const char *check_failed_indexes(const struct job_run *run)
{
    int64_t n = index_set_count(run->failed_indexes);
    return n > 0 && n + run->n_succeeded >= run->completions ? "Job has failed indexes" : NULL;
}

static const char *check_success_policy(const struct job_run *run)
{
    struct arena *a = run->sync->arena;
    size_t position = 0;
    VAL_EACH (rule, val_at(run->job, "spec.successPolicy.rules")) {
        int64_t n_needed = val_int_or(rule, "succeededCount", INT64_MAX);
        int64_t n_done = run->n_succeeded;
        if (val_has(rule, "succeededIndexes")) {
            struct index_set named =
                index_set_parse(a, val_str(rule, "succeededIndexes"), run->completions);
            n_needed = smaller_of(n_needed, index_set_count(named));
            n_done += index_set_count(named) -
                      index_set_count(index_set_union(a, named, run->succeeded_indexes));
        }
        if (n_done > 0 && n_done >= n_needed) {
            return str_printf(a, "Matched rules at index %zu", position);
        }
        position++;
    }
    return NULL;
}

static const char *check_completions(const struct job_run *run)
{
    int64_t n_needed = run->completions >= 0 ? run->completions : 1;
    return run->n_succeeded >= n_needed && run->active.n == 0
               ? "Reached expected number of succeeded pods"
               : NULL;
}

/* The first that applies decides. */
static const struct {
    const char *(*check)(const struct job_run *run);
    enum job_outcome outcome;
    const char *reason;
} endings[] = {
    {check_failure_policy, JOB_FAILS, "PodFailurePolicy"},
    {check_backoff_limit, JOB_FAILS, "BackoffLimitExceeded"},
    {check_deadline, JOB_FAILS, "DeadlineExceeded"},
    {check_failed_index_limit, JOB_FAILS, "MaxFailedIndexesExceeded"},
    {check_failed_indexes, JOB_FAILS, "FailedIndexes"},
    {check_success_policy, JOB_SUCCEEDS, "SuccessPolicy"},
    {check_completions, JOB_SUCCEEDS, "CompletionsReached"},
};

void job_decide(struct job_run *run)
{
    if (meta_condition_is(run->job, "SuccessCriteriaMet", "True")) {
        run->outcome = JOB_SUCCEEDS;
    } else if (meta_condition_is(run->job, "FailureTarget", "True")) {
        run->outcome = JOB_FAILS;
    }
    for (size_t i = 0; i < ARRAY_LEN(endings) && run->outcome == JOB_OPEN; i++) {
        const char *message = endings[i].check(run);
        if (message != NULL) {
            run->outcome = endings[i].outcome;
            job_set_condition(run,
                              run->outcome == JOB_FAILS ? "FailureTarget" : "SuccessCriteriaMet",
                              "True", endings[i].reason, message);
        }
    }
}
