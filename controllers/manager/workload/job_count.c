/* job_count.c - count each finished pod of a Job once. */
#include "controllers/manager/workload/job.h"

#define UNCOUNTED "status.uncountedTerminatedPods"
#define LISTED_MAX 500u /* UIDs in the status; further pods wait for the next sync */

bool job_pod_is_tracked(const struct val *pod)
{
    return meta_has_finalizer(pod, JOB_FINALIZER);
}

static bool has_succeeded(const struct val *pod)
{
    return val_str_is(pod, "status.phase", "Succeeded");
}

bool job_pod_has_failed(const struct job_run *run, const struct val *pod)
{
    return val_str_is(pod, "status.phase", "Failed") ||
           (!run->awaits_pod_end && pods_is_terminating(pod));
}

int64_t job_pod_index(const struct job_run *run, const struct val *pod)
{
    int64_t index = number_or(meta_annotation(pod, JOB_INDEX_KEY), -1);
    return index < run->completions ? index : -1;
}

struct index_set job_indexes_of(const struct job_run *run, struct objects pods)
{
    struct arena *a = run->sync->arena;
    struct index_set set = {.ranges = xarena_calloc(a, pods.n + 1, sizeof(*set.ranges))};
    OBJECTS_EACH (pod, pods) {
        int64_t index = job_pod_index(run, pod);
        if (index >= 0) {
            set.ranges[set.n++] = (struct index_range){index, index};
        }
    }
    return index_set_union(a, set, (struct index_set){0});
}

int64_t job_pod_failures(const struct val *pod, const char *key)
{
    int64_t count = number_or(meta_annotation(pod, key), 0);
    return count > 0 && count <= INT32_MAX ? count : 0;
}

int64_t job_pod_all_failures(const struct val *pod)
{
    return job_pod_failures(pod, JOB_FAILURES_KEY) +
           job_pod_failures(pod, JOB_IGNORED_FAILURES_KEY);
}

static struct slice index_key(const struct job_run *run, int64_t index)
{
    return slice_str(number_text(run->sync->arena, index));
}

const struct val *job_predecessor(const struct job_run *run, int64_t index)
{
    return run->predecessors.n > 0 ? dict_get(&run->predecessors, index_key(run, index)) : NULL;
}

/* Move the listed pods without a finalizer into their counter. Returns the sum of both. */
static int64_t settle_list(struct job_run *run, const struct dict *tracked, const char *name)
{
    struct arena *a = run->sync->arena;
    struct val *lists = val_ensure(a, run->draft, UNCOUNTED, VAL_MAP);
    struct val *status = val_at(run->draft, "status");
    struct val *kept = val_new_list(a);
    int64_t total = val_int(status, name) + (int64_t)val_count(lists, name);
    VAL_EACH (uid, val_at(lists, name)) {
        if (dict_get(tracked, val_slice(uid, "")) != NULL) {
            val_push(kept, val_clone(a, uid));
            dict_add(&run->listed, val_slice(uid, ""));
        }
    }
    val_set(a, lists, name, kept->len > 0 ? kept : NULL);
    val_set_int(a, status, name, total - kept->len);
    return total;
}

static bool is_countable(const struct job_run *run, const struct val *pod)
{
    return dict_get(&run->listed, slice_str(meta_uid(pod))) == NULL &&
           (!run->is_indexed || job_pod_index(run, pod) >= 0);
}

static struct index_set recorded_indexes(const struct job_run *run, const char *path)
{
    return index_set_parse(run->sync->arena, val_str(run->job, path), run->completions);
}

/* An index that has failed stays failed, because the server refuses an index in both sets. */
static void count_succeeded_indexes(struct job_run *run)
{
    struct arena *a = run->sync->arena;
    run->failed_indexes = recorded_indexes(run, "status.failedIndexes");
    struct objects pods = objects_with_room(a, run->new_successes.n);
    OBJECTS_EACH (pod, run->new_successes) {
        if (!index_set_has(run->failed_indexes, job_pod_index(run, pod))) {
            pods.items[pods.n++] = pod;
        }
    }
    run->succeeded_indexes = index_set_union(a, recorded_indexes(run, "status.completedIndexes"),
                                             job_indexes_of(run, pods));
    run->n_succeeded = index_set_count(run->succeeded_indexes);
    val_set_int(a, run->draft, "status.succeeded", run->n_succeeded);
    val_set_str(a, run->draft, "status.completedIndexes",
                index_set_text(a, run->succeeded_indexes));
}

static void count_failed_indexes(struct job_run *run)
{
    struct arena *a = run->sync->arena;
    int64_t limit = val_int(run->job, "spec.backoffLimitPerIndex");
    struct objects pods = objects_with_room(a, run->new_failures.n);
    OBJECTS_EACH (pod, run->new_failures) {
        bool is_last_try = job_failure_means(run, pod, "FailIndex") ||
                           (job_pod_failures(pod, JOB_FAILURES_KEY) >= limit &&
                            !job_failure_means(run, pod, "Ignore"));
        if (is_last_try && !index_set_has(run->succeeded_indexes, job_pod_index(run, pod))) {
            pods.items[pods.n++] = pod;
        }
    }
    run->failed_indexes = index_set_union(a, run->failed_indexes, job_indexes_of(run, pods));
    val_set_str(a, run->draft, "status.failedIndexes", index_set_text(a, run->failed_indexes));
}

static void find_predecessors(struct job_run *run, struct objects tracked)
{
    struct index_set running = job_indexes_of(run, run->active);
    OBJECTS_EACH (pod, tracked) {
        int64_t index = job_pod_index(run, pod);
        if (index < 0 || index_set_has(running, index) ||
            index_set_has(run->succeeded_indexes, index) ||
            index_set_has(run->failed_indexes, index)) {
            continue;
        }
        const struct val *other = job_predecessor(run, index);
        if (other == NULL || job_pod_all_failures(pod) > job_pod_all_failures(other)) {
            dict_put(&run->predecessors, index_key(run, index), pod);
        }
    }
}

void job_count(struct job_run *run)
{
    struct arena *a = run->sync->arena;
    struct objects tracked = objects_where(a, run->pods, job_pod_is_tracked);
    struct dict tracked_uids = {.arena = a};
    OBJECTS_EACH (pod, tracked) {
        dict_add(&tracked_uids, slice_str(meta_uid(pod)));
    }
    run->listed = run->predecessors = (struct dict){.arena = a};
    run->n_succeeded = settle_list(run, &tracked_uids, "succeeded");
    run->n_failed = settle_list(run, &tracked_uids, "failed");
    run->new_successes = objects_with_room(a, tracked.n);
    run->new_failures = objects_with_room(a, tracked.n);
    OBJECTS_EACH (pod, tracked) {
        if (has_succeeded(pod) && is_countable(run, pod)) {
            run->new_successes.items[run->new_successes.n++] = pod;
            run->n_succeeded++;
        } else if (job_pod_has_failed(run, pod) && is_countable(run, pod)) {
            run->new_failures.items[run->new_failures.n++] = pod;
            run->n_failed += !job_failure_means(run, pod, "Ignore");
        }
    }
    if (run->is_indexed) {
        count_succeeded_indexes(run);
    }
    if (run->limits_each_index) {
        count_failed_indexes(run);
        find_predecessors(run, tracked);
    }
}

/* The list that a finished pod joins, or NULL. A failing Job counts its running pods as failed. */
static const char *list_for(const struct job_run *run, const struct val *pod)
{
    if (!is_countable(run, pod)) {
        return NULL;
    }
    if (has_succeeded(pod)) {
        return run->is_indexed ? NULL : UNCOUNTED ".succeeded";
    }
    bool failed = job_pod_has_failed(run, pod) || run->outcome == JOB_FAILS;
    return failed && !job_failure_means(run, pod, "Ignore") ? UNCOUNTED ".failed" : NULL;
}

struct objects job_record(const struct job_run *run)
{
    struct arena *a = run->sync->arena;
    bool releases_all = run->outcome != JOB_OPEN || meta_is_deleting(run->job);
    struct objects tracked = objects_where(a, run->pods, job_pod_is_tracked);
    struct objects released = objects_with_room(a, tracked.n);
    size_t n_listed = run->listed.n;
    OBJECTS_EACH (pod, tracked) {
        if (!releases_all && !has_succeeded(pod) &&
            (!job_pod_has_failed(run, pod) ||
             job_predecessor(run, job_pod_index(run, pod)) == pod)) {
            continue;
        }
        const char *list = list_for(run, pod);
        if (list != NULL) {
            if (n_listed++ >= LISTED_MAX) {
                continue;
            }
            val_append_str(a, run->draft, list, meta_uid(pod));
        }
        released.items[released.n++] = pod;
    }
    return released;
}
