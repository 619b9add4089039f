/* job.h - one sync of a Job.
 *
 *   pod ends ──► its UID is in uncountedTerminatedPods ──► its finalizer is gone ──► it is counted
 *
 * What        job_count.c counts the pods, job_policy.c decides the outcome, job_pods.c starts and
 *             stops pods, job_delay.c delays new ones after failures, and job.c writes the results.
 * Callers     those files. CronJobs and the TTL controller use job_ending.
 * Thread      the manager's.
 * Invariants  Each arrow above is a write that waits for the one before it.
 *             A pod is therefore counted exactly once, wherever the controller is stopped.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_JOB_H
#define CONTROLLERS_MANAGER_WORKLOAD_JOB_H

#include "base/dict.h"
#include "controllers/frame/object_index.h"
#include "controllers/manager/workload/index_set.h"
#include "controllers/manager/workload/pods.h"

#define JOB_FINALIZER "batch.kubernetes.io/job-tracking"
#define JOB_INDEX_KEY "batch.kubernetes.io/job-completion-index"
#define JOB_FAILURES_KEY "batch.kubernetes.io/job-index-failure-count"
#define JOB_IGNORED_FAILURES_KEY "batch.kubernetes.io/job-index-ignored-failure-count"

enum job_outcome { JOB_OPEN, JOB_SUCCEEDS, JOB_FAILS };

struct job_state {
    struct dict streaks; /* each Job's failures since its last success, by the Job's UID */
    /* Each Job's pods, by the Job's UID. A succeeded pod is dropped once it is counted and a sync
     * has seen its last change, so that later syncs need not read it. */
    struct object_index pods;
};

struct job_run {
    struct sync *sync;
    const struct val *job;
    struct val *draft;
    int64_t completions; /* negative if spec.completions is unset, as for a work queue */
    bool is_indexed, limits_each_index, is_suspended;
    /* With `awaits_pod_end`, a terminating pod counts as failed, and is replaced, only once it has
     * ended. */
    bool awaits_pod_end;
    struct objects pods, active, terminating;

    /* From job_count. The numbers include the pods that the status does not count yet. */
    int64_t n_succeeded, n_failed;
    struct dict listed;                         /* the UIDs in uncountedTerminatedPods */
    struct objects new_successes, new_failures; /* not yet in the status */
    struct index_set succeeded_indexes, failed_indexes;
    /* By index, the failed pod that is kept until a new pod has inherited its failure counts. */
    struct dict predecessors;

    enum job_outcome outcome; /* from job_decide */
};

/* --- job.c --- */

/* The true condition Complete or Failed, or NULL. */
const struct val *job_ending(const struct val *job);
void job_set_condition(const struct job_run *run, const char *type, const char *status,
                       const char *reason, const char *message);
/* Remove the tracking finalizer from the pods. The requests are sent together, after the sync's
 * earlier actions. */
void job_untrack(struct sync *s, struct objects pods);

/* --- job_count.c --- */

bool job_pod_is_tracked(const struct val *pod);
bool job_pod_has_failed(const struct job_run *run, const struct val *pod);
/* Negative when the pod has no index below spec.completions. */
int64_t job_pod_index(const struct job_run *run, const struct val *pod);
struct index_set job_indexes_of(const struct job_run *run, struct objects pods);
/* The number under JOB_FAILURES_KEY or JOB_IGNORED_FAILURES_KEY, and the sum of both. */
int64_t job_pod_failures(const struct val *pod, const char *key);
int64_t job_pod_all_failures(const struct val *pod);
/* An entry of `predecessors`, or NULL. */
const struct val *job_predecessor(const struct job_run *run, int64_t index);
void job_count(struct job_run *run);
/* Add finished pods to uncountedTerminatedPods in the draft. Returns the pods whose finalizer can
 * be removed afterwards. */
struct objects job_record(const struct job_run *run);

/* --- job_policy.c --- */

/* Whether the first rule of podFailurePolicy that matches the pod has this action. */
bool job_failure_means(const struct job_run *run, const struct val *pod, const char *action);
/* Set the outcome, and the condition SuccessCriteriaMet or FailureTarget. */
void job_decide(struct job_run *run);

/* --- job_delay.c --- */

int64_t job_pod_end_us(const struct val *pod);
/* The earliest time for a new pod after `n_failures`. */
int64_t job_retry_us(int64_t last_failure_us, int64_t n_failures);
/* Update the count of the Job's failures since its last success, and return the earliest time for a
 * new pod. Call it once in each sync. */
int64_t job_note_results(const struct job_run *run);

/* --- job_pods.c --- */

/* Bring an open Job to the number of pods that it needs. None starts before `retry_us`. */
void job_adjust_pods(const struct job_run *run, int64_t retry_us);

#endif
