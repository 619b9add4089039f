/* admit.c - lets new pods and new sizes in, one after the other. */
#include "node/kubelet/pod/admission.h"
#include "node/kubelet/run/record.h"

#define WAIT_MS 100u        /* while a pod cannot be judged yet */
#define SECOND_LOOK_MS 500u /* the scheduler may have seen a change of the Node before this node */

static struct objects others_than(const struct pod_record *r, struct arena *a)
{
    struct objects others = {.items = xarena_calloc(a, r->pods->records.n, sizeof(void *))};
    DICT_EACH_VALUE (const struct pod_record, other, &r->pods->records) {
        if (other != r && other->admitted && !other->gone && other->machine.stage < POD_STOPPED) {
            others.items[others.n++] = other->machine.pod;
        }
    }
    return others;
}

/* A kubelet has accepted it before. */
static bool is_resumed(const struct pod_record *r)
{
    return val_has(r->machine.status, "containerStatuses");
}

static bool can_be_judged(const struct pod_record *r, struct arena *a)
{
    const struct node_pods *pods = r->pods;
    if (r->file == NULL) {
        return pods->k->facts->node_is_known && pods->k->facts->runtime != NULL &&
               follower_is_loaded(pods->bound) && follower_is_loaded(pods->services);
    }
    const char *key = meta_key(a, r->machine.pod);
    DICT_EACH (entry, &pods->records) { /* the pod of the old manifest stops first */
        const struct pod_record *other = entry->value;
        if (other->gone && other->machine.stage < POD_STOPPED &&
            str_eq(meta_key(a, other->machine.pod), key)) {
            return false;
        }
    }
    return pods->static_known;
}

static void preempt(struct node_pods *pods, const struct val *victim)
{
    static const struct pod_eviction why = {"Preempting",
                                            "Preempted in order to admit critical pod", -1, true};
    if (pod_record_find(pods, meta_uid(victim))->machine.stage == POD_ACTIVE) {
        pod_event(pods->k, victim, NULL, "Warning", why.reason, "%s", why.message);
        pods_evict(pods->k, meta_uid(victim), &why);
    }
}

static void judge(struct pod_record *r, struct arena *a)
{
    struct pod_host host = pods_host(r->pods, r);
    struct objects victims = {0};
    struct pod_verdict verdict = {0};
    if (r->machine.stage == POD_ACTIVE) {
        verdict = pod_check_support(a, &host, r->machine.pod);
    }
    if (verdict.reason == NULL && !is_resumed(r)) {
        verdict = pod_check_fit(a, &host, r->machine.pod, others_than(r, a), &victims);
    }
    for (size_t i = 0; i < victims.n; i++) {
        preempt(r->pods, victims.items[i]);
    }
    if (verdict.reason == NULL) {
        r->admitted = victims.n == 0;
    } else if (r->second_look_ms == 0) {
        r->second_look_ms = host.now_ms + SECOND_LOOK_MS;
    } else if (host.now_ms >= r->second_look_ms) {
        pod_event(r->pods->k, r->machine.pod, NULL, "Warning", verdict.reason, "%s",
                  verdict.message);
        pod_machine_reject(&r->machine, a, verdict);
    }
    pod_record_wake(r);
}

static bool awaits_admission(const struct pod_record *r)
{
    return !r->admitted && r->machine.stage <= (is_resumed(r) ? POD_ENDING : POD_ACTIVE);
}

static int in_order_of_admission(const void *left, const void *right)
{
    const struct pod_record *x = ((const struct dict_entry *)left)->value;
    const struct pod_record *y = ((const struct dict_entry *)right)->value;
    if (is_resumed(x) != is_resumed(y)) {
        return is_resumed(x) ? -1 : 1;
    }
    return (x->arrival > y->arrival) - (x->arrival < y->arrival);
}

void pods_judge_resize(struct pod_record *r, const struct val *pod)
{
    if (pod == NULL || !r->admitted || r->machine.stage != POD_ACTIVE) {
        return;
    }
    struct arena *a = xarena_create(0);
    struct pod_host host = pods_host(r->pods, r);
    struct pod_verdict objection =
        pod_check_resize(a, &host, pod, r->machine.pod, others_than(r, a));
    pod_machine_resize(&r->machine, a, pod, objection);
    r->wants_resize = objection.reason != NULL;
    arena_destroy(&a);
    pod_record_wake(r);
    if (!r->wants_resize) {
        pods_admit_soon(r->pods); /* it may have made room for a deferred resize */
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct node_pods *pods = CONTAINER_OF(timer, struct node_pods, admission_timer);
    struct dict_entry *queue = xcalloc(pods->records.n + 1, sizeof(*queue));
    size_t n = 0;
    DICT_EACH (entry, &pods->records) {
        if (awaits_admission(entry->value) && !pods->stopping) {
            queue[n++] = *entry;
        }
    }
    qsort(queue, n, sizeof(*queue), in_order_of_admission);
    for (size_t i = 0; i < n; i++) {
        struct arena *a = xarena_create(0);
        if (can_be_judged(queue[i].value, a)) {
            judge(queue[i].value, a);
        }
        arena_destroy(&a);
        if (awaits_admission(queue[i].value)) {
            loop_timer_set(loop, timer, loop_now_ms(loop) + WAIT_MS);
        }
    }
    free(queue);
    DICT_EACH_VALUE (struct pod_record, r, &pods->records) {
        if (r->wants_resize) {
            pods_judge_resize(r, pods_stored(pods, r->machine.pod));
        }
    }
}

void pods_admit_soon(struct node_pods *pods)
{
    pods->admission_timer.fire = on_timer;
    loop_timer_set(pods->k->loop, &pods->admission_timer, loop_now_ms(pods->k->loop));
}
