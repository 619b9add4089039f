/* dns_wait.c - see dns_wait.h. */
#include "node/kubelet/run/dns_wait.h"

#include "node/kubelet/run/job.h"

#define LOOK_MS 20u

void pods_hold_sandboxes(struct kubelet *k, uint64_t until_ms)
{
    if (k->pods != NULL) {
        k->pods->dns_due_ms = until_ms;
    }
}

void pod_job_await_dns(struct pod_job *job)
{
    const struct kubelet *k = job->k;
    while (loop_now_ms(k->loop) < k->pods->dns_due_ms && !job->canceled &&
           task_sleep(job->task, LOOK_MS)) {
    }
}

const struct follower *pods_services(const struct kubelet *k)
{
    return k->pods != NULL ? k->pods->services : NULL;
}
