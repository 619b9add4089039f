/* job_pods.c - start and stop the pods of a Job that has no outcome yet. */
#include "controllers/frame/backlog.h"
#include "controllers/frame/dates.h"
#include "controllers/manager/workload/deletion_order.h"
#include "controllers/manager/workload/job.h"

#define INDEX_VARIABLE "JOB_COMPLETION_INDEX"
#define NAME_PREFIX_BYTES_MAX 58 /* what a server keeps of a generateName */

static int64_t count_wanted(const struct job_run *run)
{
    int64_t parallelism = val_int(run->job, "spec.parallelism");
    if (run->is_suspended) {
        return 0;
    }
    if (run->completions < 0) {
        /* The first success says that the work queue is empty. The other pods may finish. */
        return run->n_succeeded > 0 ? (int64_t)run->active.n : parallelism;
    }
    return larger_of(smaller_of(run->completions - run->n_succeeded, parallelism), 0);
}

/* The pods that are furthest along stay, one for each index. */
static struct objects find_surplus(const struct job_run *run, int64_t n_wanted)
{
    struct arena *a = run->sync->arena;
    int64_t n_active = (int64_t)run->active.n;
    if (n_active <= n_wanted &&
        (!run->is_indexed || index_set_count(job_indexes_of(run, run->active)) == n_active)) {
        return (struct objects){0};
    }
    deletion_order_by_progress(run->sync, run->active);
    struct objects surplus = objects_with_room(a, run->active.n);
    struct dict indexes = {.arena = a};
    for (size_t i = run->active.n; i > 0 && surplus.n < PODS_PER_SYNC_MAX; i--) {
        const struct val *pod = run->active.items[i - 1];
        int64_t index = job_pod_index(run, pod);
        bool is_useful = !run->is_indexed ||
                         (index >= 0 && dict_add(&indexes, slice_str(number_text(a, index))));
        if (!is_useful || n_wanted-- <= 0) {
            surplus.items[surplus.n++] = pod;
        }
    }
    return surplus;
}

static struct val *new_pod(const struct job_run *run)
{
    struct arena *a = run->sync->arena;
    struct val *pod = pods_from_template(a, run->job, val_at(run->job, "spec.template"));
    if (!job_pod_is_tracked(pod)) {
        val_append_str(a, pod, "metadata.finalizers", JOB_FINALIZER);
    }
    return pod;
}

static void inherit_failures(const struct job_run *run, struct val *pod, const struct val *from)
{
    struct arena *a = run->sync->arena;
    bool is_ignored = job_failure_means(run, from, "Ignore");
    int64_t n_counted = job_pod_failures(from, JOB_FAILURES_KEY) + (from != NULL && !is_ignored);
    int64_t n_ignored = job_pod_failures(from, JOB_IGNORED_FAILURES_KEY) + is_ignored;
    meta_set_annotation(a, pod, JOB_FAILURES_KEY, number_text(a, n_counted));
    if (n_ignored > 0) {
        meta_set_annotation(a, pod, JOB_IGNORED_FAILURES_KEY, number_text(a, n_ignored));
    }
}

static struct val *new_indexed_pod(const struct job_run *run, int64_t index)
{
    struct arena *a = run->sync->arena;
    struct val *pod = new_pod(run);
    const char *name = meta_name(run->job);
    const char *text = number_text(a, index);
    int room = NAME_PREFIX_BYTES_MAX - (int)strlen(text) - 2;
    val_set_str(a, pod, "metadata.generateName", str_printf(a, "%.*s-%s-", room, name, text));
    val_set_str(a, pod, "spec.hostname", str_printf(a, "%s-%s", name, text));
    meta_set_label(a, pod, JOB_INDEX_KEY, text);
    meta_set_annotation(a, pod, JOB_INDEX_KEY, text);
    POD_EACH_CONTAINER (container, pod) {
        struct val *variables = val_ensure(a, container, "env", VAL_LIST);
        if (val_find(variables, "name", INDEX_VARIABLE) == NULL) {
            struct val *variable = val_push(variables, val_new_map(a));
            val_set_str(a, variable, "name", INDEX_VARIABLE);
            val_set_str(a, variable, "valueFrom.fieldRef.fieldPath",
                        "metadata.labels['" JOB_INDEX_KEY "']");
        }
    }
    if (run->limits_each_index) {
        inherit_failures(run, pod, job_predecessor(run, index));
    }
    return pod;
}

/* The lowest open indexes come first. One that waits for its retry keeps its turn. */
static void start_indexes(const struct job_run *run, int64_t n_missing)
{
    struct sync *s = run->sync;
    struct index_set taken = index_set_union(s->arena, run->succeeded_indexes, run->failed_indexes);
    taken = index_set_union(s->arena, taken, job_indexes_of(run, run->active));
    if (run->awaits_pod_end) {
        taken = index_set_union(s->arena, taken, job_indexes_of(run, run->terminating));
    }
    int64_t n_created = 0;
    int64_t index = index_set_next_free(taken, 0);
    for (; n_missing > 0 && index < run->completions; n_missing--) {
        const struct val *failed = job_predecessor(run, index);
        int64_t retry_us = failed != NULL ? job_retry_us(sync_past_us(s, job_pod_end_us(failed)),
                                                         job_pod_all_failures(failed) + 1)
                                          : 0;
        if (retry_us > s->now_us) {
            sync_enqueue_at(s, s->key, retry_us);
        } else if (!sync_may_create(s)) {
            return;
        } else {
            pods_create(s, run->job, new_indexed_pod(run, index), n_created++);
        }
        index = index_set_next_free(taken, index + 1);
    }
}

/* A pod would count as a failure if it were deleted with its finalizer. */
static void stop_surplus(const struct job_run *run, struct objects surplus)
{
    struct sync *s = run->sync;
    const struct action *before = s->last;
    job_untrack(s, objects_where(s->arena, surplus, job_pod_is_tracked));
    pods_delete(s, run->job, surplus);
    struct dict patches = {.arena = s->arena};
    for (struct action *a = before != NULL ? before->next : s->first; a != NULL; a = a->next) {
        if (str_eq(a->method, "PATCH")) {
            dict_put(&patches, slice_str(a->name), a);
        } else {
            a->needs = dict_get(&patches, slice_str(a->name));
        }
    }
}

void job_adjust_pods(const struct job_run *run, int64_t retry_us)
{
    struct sync *s = run->sync;
    int64_t n_wanted = count_wanted(run);
    struct objects surplus = find_surplus(run, n_wanted);
    if (surplus.n > 0) {
        stop_surplus(run, surplus);
        return;
    }
    size_t n_present = run->active.n + (run->awaits_pod_end ? run->terminating.n : 0);
    int64_t n_missing = smaller_of(n_wanted - (int64_t)n_present, PODS_PER_SYNC_MAX);
    if (n_missing <= 0) {
        return;
    }
    if (retry_us > s->now_us) {
        sync_enqueue_at(s, s->key, retry_us);
        return;
    }
    n_missing = backlog_allow(s, run->job, run->active, n_missing);
    if (run->is_indexed) {
        start_indexes(run, n_missing);
    } else {
        struct val *pod = new_pod(run);
        for (int64_t i = 0; i < n_missing && sync_may_create(s); i++) {
            pods_create(s, run->job, pod, i);
        }
    }
}
