/* job_ttl.c - delete a finished Job after its ttlSecondsAfterFinished. */
#include "controllers/manager/all.h"
#include "controllers/manager/workload/job.h"

static void sync_job(struct sync *s)
{
    const struct val *job = sync_object(s, KUBE_RESOURCE(jobs));
    int64_t ttl_s = val_int_or(job, "spec.ttlSecondsAfterFinished", -1);
    int64_t end_us = timestamp_at(job_ending(job), "lastTransitionTime");
    if (ttl_s < 0 || end_us == TIMESTAMP_ZERO || meta_is_deleting(job)) {
        return;
    }
    int64_t due_us = seconds_after(end_us, ttl_s);
    if (due_us > s->now_us) {
        sync_enqueue_at(s, s->key, due_us);
        return;
    }
    struct action *removal = act_delete_unchanged(s, KUBE_RESOURCE(jobs), job);
    val_set_str(s->arena, removal->body, "propagationPolicy", "Foreground");
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(jobs), sync_enqueue_object},
    {0},
};

const struct controller job_ttl_controller = {
    .name = "ttl-after-finished-controller",
    .alias = "ttl-after-finished",
    .account = "ttl-after-finished-controller",
    .watches = watches,
    .sync = sync_job,
};
