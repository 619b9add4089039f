/* shims.c - lets pods of one namespace share a shim of containerd, if its configuration asks for it.
 *
 * Sandboxes with the same annotation get the same shim. containerd does not order a shim's start or
 * end with the start of another sandbox in it. So a pod enters a shim only while a sandbox runs there,
 * and the last sandbox stays until those that are entering run. Nothing is stored: after a restart,
 * new pods get new shims, and with them an upgraded program. See cluster/README.md,
 * "Shared shims".
 */
#include <inttypes.h>

#include "base/hash.h"
#include "node/kubelet/cri/shims.h"
#include "node/kubelet/run/job.h"

#define PODS_PER_SHIM 8u /* all of them restart if it dies */
#define WAIT_MS 5000u    /* for a sandbox; over: a start gets a new shim, and a stop goes ahead */
#define START_WAIT_MAX_MS 60000u

struct members {
    size_t n_running, n_entering;
    size_t n_entering_any; /* this shim or another */
};

static struct members members_of(const struct node_pods *pods, uint64_t shim)
{
    struct members members = {0};
    DICT_EACH_VALUE (const struct pod_record, r, &pods->records) {
        bool runs = cri_is(r->machine.seen.sandboxes, CRI_RUNNING);
        bool enters = r->shim != 0 && !runs && !r->awaits_shim;
        members.n_entering_any += enters;
        if (r->shim == shim) {
            members.n_running += runs;
            members.n_entering += enters;
        }
    }
    return members;
}

/* 0 when there is none. */
static uint64_t shim_with_room(const struct pod_job *job)
{
    struct dict counts = {.arena = job->a}; /* of pods, by shim */
    DICT_EACH_VALUE (const struct pod_record, r, &job->k->pods->records) {
        if (r->shim != 0 && str_eq(meta_namespace(r->machine.pod), meta_namespace(job->pod))) {
            size_t *n = dict_ensure(&counts, slice_of(&r->shim, sizeof(r->shim)), sizeof(*n));
            (*n)++;
        }
    }
    uint64_t shim = 0;
    DICT_EACH (entry, &counts) {
        if (shim == 0 && *(size_t *)entry->value < PODS_PER_SHIM) {
            memcpy(&shim, entry->key.data, sizeof(shim));
        }
    }
    return shim;
}

/* Suspend while pods are entering a shim that has no running sandbox. Returns whether it has one.
 * Sandboxes that start together slow each other, so each adds to the wait. Otherwise a busy host
 * would give nearly every pod its own shim. */
static bool await_sandbox(struct pod_job *job, uint64_t shim, uint64_t max_ms)
{
    const uint64_t began_ms = loop_now_ms(job->k->loop);
    struct pod_wait wait = {0};
    struct members members;
    do {
        members = members_of(job->k->pods, shim);
        uint64_t end_ms = began_ms + MIN(members.n_entering_any * WAIT_MS, max_ms);
        wait.deadline_ms = MAX(wait.deadline_ms, end_ms);
    } while (members.n_running == 0 && members.n_entering > 0 && pod_job_wait(job, &wait));
    return members.n_running > 0;
}

static void enter(struct pod_job *job)
{
    struct pod_record *r = job->record;
    r->shim = shim_with_room(job);
    r->awaits_shim = true;
    if (r->shim == 0 || !await_sandbox(job, r->shim, START_WAIT_MAX_MS)) {
        const char *name = str_printf(job->a, "%s %" PRId64, r->uid, kubelet_now_us());
        r->shim = hash64(name, strlen(name)) | 1;
    }
    r->awaits_shim = false;
}

/* The runtime is asked each time, because it may have restarted with another configuration. Without
 * an answer, the pod's own annotation must not lead it into the shim of another namespace. */
void pod_job_enter_shim(struct pod_job *job, struct val *request)
{
    struct arena *a = job->a;
    struct val *question = val_new_map(a);
    val_set_bool(a, question, "verbose", true);
    job->record->shim = 0;
    const struct rpc_result status =
        rpc_call_with(job->k->runtime, job->task, a, &cri_status, question,
                      (struct rpc_options){.timeout_ms = WAIT_MS});
    struct val *annotations = val_ensure(a, request, "config.annotations", VAL_MAP);
    if (cri_shares_shims(a, status.reply, val_str(request, "runtime_handler"))) {
        enter(job);
        val_put(a, annotations, CRI_SHIM_GROUP,
                val_new_str(a, str_printf(a, "%" PRIx64, job->record->shim)));
    } else if (status.code != 0 && val_get(annotations, CRI_SHIM_GROUP) != NULL) {
        val_put(a, annotations, CRI_SHIM_GROUP, val_new_str(a, job->record->uid));
    }
}

void pod_job_leave_shim(struct pod_job *job)
{
    uint64_t shim = job->record->shim;
    if (shim != 0 && str_eq(job->action.id, cri_id(job->seen.sandboxes))) {
        job->record->shim = 0;
        (void)await_sandbox(job, shim, WAIT_MS);
    }
}
