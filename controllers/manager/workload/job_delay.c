/* job_delay.c - the growing pause between a Job's failed pod and the next one.
 *
 * The streak of failures is kept in memory, because counted pods may be deleted.
 * A restarted controller begins with the shortest pause again.
 */
#include "base/back_off.h"
#include "controllers/frame/dates.h"
#include "controllers/frame/records.h"
#include "controllers/manager/workload/job.h"

#define DELAY_FIRST_S INT64_C(10)
#define DELAY_MAX_S 600

struct streak {
    int64_t n_failures, last_failure_us;
};

struct streak_record {
    struct streak saved;
    struct streak pending; /* the last sync's; its pods are new again if its status was lost */
};

/* TIMESTAMP_ZERO unless all regular containers have ended. */
static int64_t containers_end_us(const struct val *pod)
{
    int64_t latest_us = TIMESTAMP_ZERO;
    VAL_EACH (container, val_at(pod, "status.containerStatuses")) {
        int64_t end_us = timestamp_at(container, "state.terminated.finishedAt");
        if (end_us <= 0) {
            return TIMESTAMP_ZERO;
        }
        latest_us = larger_of(latest_us, end_us);
    }
    VAL_EACH (container, val_at(pod, "status.initContainerStatuses")) {
        latest_us = larger_of(latest_us, timestamp_at(container, "state.terminated.finishedAt"));
    }
    return latest_us;
}

int64_t job_pod_end_us(const struct val *pod)
{
    int64_t end_us = containers_end_us(pod);
    if (end_us == TIMESTAMP_ZERO && meta_condition_is(pod, "Ready", "False")) {
        end_us = timestamp_at(meta_condition(pod, "Ready"), "lastTransitionTime");
    }
    if (end_us == TIMESTAMP_ZERO && meta_is_deleting(pod)) {
        int64_t grace_s = val_int(pod, "metadata.deletionGracePeriodSeconds");
        end_us =
            seconds_after(timestamp_at(pod, "metadata.deletionTimestamp"), -larger_of(grace_s, 0));
    }
    return end_us != TIMESTAMP_ZERO && end_us != TIME_NEVER ? end_us : meta_created_us(pod);
}

int64_t job_retry_us(int64_t last_failure_us, int64_t n_failures)
{
    if (n_failures <= 0) {
        return 0;
    }
    uint64_t delay_s = back_off_after((uint64_t)n_failures, DELAY_FIRST_S, DELAY_MAX_S);
    return seconds_after(last_failure_us, (int64_t)delay_s);
}

int64_t job_note_results(const struct job_run *run)
{
    if (run->limits_each_index) {
        return 0;
    }
    struct job_state *state = run->sync->state;
    struct streak_record *record =
        records_ensure(&state->streaks, meta_uid(run->job), sizeof(*record));
    if (workload_last_failure(run->sync, "PUT", KUBE_RESOURCE(jobs)) == NULL) {
        record->saved = record->pending;
    }
    struct streak streak = run->new_successes.n > 0 ? (struct streak){0} : record->saved;
    int64_t last_success_us = TIMESTAMP_ZERO;
    OBJECTS_EACH (pod, run->new_successes) {
        last_success_us = larger_of(last_success_us, job_pod_end_us(pod));
    }
    OBJECTS_EACH (pod, run->new_failures) {
        int64_t end_us = job_pod_end_us(pod);
        if (end_us > last_success_us) {
            streak.n_failures++;
            streak.last_failure_us = larger_of(streak.last_failure_us, end_us);
        }
    }
    record->pending = streak;
    return job_retry_us(sync_past_us(run->sync, streak.last_failure_us), streak.n_failures);
}
