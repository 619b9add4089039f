/* record.c - steps a pod's machine, and starts what it asks for. */
#include "node/kubelet/device/devices.h"
#include "node/kubelet/run/job.h"
#include "node/kubelet/volume/volumes.h"

#define STEP_SCRATCH_BYTES 32768u

struct pod_host pods_host(const struct node_pods *pods, const struct pod_record *r)
{
    const struct node_facts *facts = pods->k->facts;
    const struct cri_item *sandbox = r != NULL ? r->machine.seen.sandboxes : NULL;
    struct pod_host host = pods->host;
    host.now_ms = loop_now_ms(pods->k->loop);
    host.wall_us = kubelet_now_us();
    host.node = facts->node;
    host.allocatable = facts->allocatable;
    host.devices = val_get(facts->devices, "allocatable");
    host.memory_pressure = facts->pressure[PRESSURE_MEMORY];
    host.disk_pressure = facts->pressure[PRESSURE_DISK];
    host.pid_pressure = facts->pressure[PRESSURE_PID];
    host.shutting_down = facts->shutting_down;
    host.strict_groups = facts->runtime != NULL && facts->runtime->strict_groups;
    LINKED_EACH (handler, facts->runtime != NULL ? facts->runtime->handlers : NULL) {
        if (str_eq(handler->name, sandbox != NULL ? sandbox->runtime_handler : "")) {
            host.recursive_read_only = handler->recursive_read_only;
        }
    }
    return host;
}

struct pod_record *pod_record_find(const struct node_pods *pods, const char *uid)
{
    return pods != NULL ? dict_get(&pods->records, slice_str(uid)) : NULL;
}

/* A source may have brought the same UID back while the old pod was ending. */
static void retire(struct pod_record *r)
{
    struct node_pods *pods = r->pods;
    const struct val *returned = pods_stored(pods, r->machine.pod);
    if (pod_uid_is_static(r->uid)) {
        periodic_wake(&pods->manifest_reader);
    }
    pod_record_free(r);
    if (returned != NULL) {
        pods_offer(pods, returned);
    }
}

static void count_exit(const struct kubelet *k, struct arena *a, const struct val *end)
{
    struct bytes labels = {0};
    metrics_label(&labels, "container_type", val_str(end, "type"));
    bytes_printf(&labels, ",exit_code=\"%d\"", (int)val_int(end, "exitCode"));
    metrics_label(&labels, "reason", val_str(end, "reason"));
    counter_add(metrics_counter(k->metrics, "kubelet_terminated_containers_total",
                                "Containers that have ended", str_take_bytes(a, &labels)),
                1);
}

static void step(struct pod_record *r, struct arena *a)
{
    struct kubelet *k = r->pods->k;
    struct pod_machine *m = &r->machine;
    struct pod_host host = pods_host(r->pods, r);
    host.device_health = devices_health(k, a, m->pod);
    host.lacks_volumes = node_volumes_are_missing(k, r->uid);
    bool held_resources = m->stage < POD_STOPPED;
    struct pod_plan plan = pod_machine_step(m, a, &host);
    pod_jobs_cancel(r);
    for (const struct pod_action *action = plan.actions; action != NULL; action = action->next) {
        if (action->kind == POD_EVENT) {
            pod_event(k, m->pod, action->container[0] != '\0' ? action->container : NULL,
                      action->type, action->reason, "%s", action->message);
        } else {
            pod_job_start(r, action);
        }
    }
    VAL_EACH (end, plan.exits) {
        count_exit(k, a, end);
    }
    if (plan.wake_ms != POD_NEVER) {
        loop_timer_set(k->loop, &r->step_timer, plan.wake_ms);
    }
    r->stepped = true;
    r->pods->n_changes++;
    if (plan.status_changed || m->stage >= POD_RELEASED) {
        pod_status_touch(r);
    }
    if (held_resources && m->stage >= POD_STOPPED) {
        pods_admit_soon(r->pods);
        node_cpus_wake(k);
    }
    if (r->gone && m->stage >= POD_STOPPED && pod_uid_is_static(r->uid)) {
        periodic_wake(&r->pods->mirror_keeper);
    }
}

bool pod_record_is_held(const struct pod_record *r)
{
    const struct pod_machine *m = &r->machine;
    return !r->admitted && m->stage == POD_ACTIVE && !(m->halted && m->seen.sandboxes != NULL);
}

static void on_step_timer(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct pod_record *r = CONTAINER_OF(timer, struct pod_record, step_timer);
    if (r->pods->stopping || r->seen_arena == NULL || pod_record_is_held(r)) {
        return;
    }
    struct arena *a = xarena_create(STEP_SCRATCH_BYTES);
    step(r, a);
    arena_destroy(&a);
    if (r->gone && r->machine.stage == POD_PURGED && r->n_users == 0) {
        retire(r);
    }
}

struct pod_record *pod_record_add(struct node_pods *pods, struct arena *a, struct val *pod)
{
    struct pod_record *r = xcalloc(1, sizeof(*r));
    r->pods = pods;
    r->uid = xstrdup(meta_uid(pod));
    r->arrival = pods->n_arrivals++;
    r->may_be_running = !pods->all_known;
    r->arrived_ns = node_timing_begin();
    r->step_timer.fire = on_step_timer;
    meta_set_annotation(a, pod, POD_SEEN_ANNOTATION,
                        timestamp_text(a, kubelet_now_us(), TIMESTAMP_MICROS));
    pod_machine_init(&r->machine, a, pod);
    dict_put(&pods->records, slice_str(r->uid), r);
    pods->n_changes++;
    pod_observe_after(r, 0);
    pods_admit_soon(pods);
    return r;
}

void pod_record_free(struct pod_record *r)
{
    dict_remove(&r->pods->records, slice_str(r->uid));
    r->pods->n_changes++;
    loop_timer_clear(r->pods->k->loop, &r->step_timer);
    loop_timer_clear(r->pods->k->loop, &r->look_timer);
    pod_failure_forget(r);
    pod_exits_close(r);
    pod_status_forget_reply(r);
    pod_machine_deinit(&r->machine);
    arena_destroy(&r->seen_arena);
    metrics_destroy(&r->probe_counts);
    free(r->file);
    free(r->uid);
    free(r);
}

void pod_record_wake(struct pod_record *r)
{
    loop_timer_set(r->pods->k->loop, &r->step_timer, loop_now_ms(r->pods->k->loop));
}

void pod_record_drop(struct pod_record *r)
{
    r->gone = true;
    pod_machine_discard(&r->machine);
    pod_record_wake(r);
}
