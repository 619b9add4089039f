/* status.c - the PodStatus at the end of a step. It holds only what the kubelet owns. */
#include "api/kube/object/normalize.h"
#include "base/ip.h"
#include "node/kubelet/pod/step.h"

static const char *const status_lists[] = {
    [ROLE_INIT] = "initContainerStatuses",
    [ROLE_SIDECAR] = "initContainerStatuses",
    [ROLE_MAIN] = "containerStatuses",
    [ROLE_EPHEMERAL] = "ephemeralContainerStatuses",
};

static const char *const container_types[] = {
    [ROLE_INIT] = "init_container",
    [ROLE_SIDECAR] = "init_container",
    [ROLE_MAIN] = "container",
    [ROLE_EPHEMERAL] = "ephemeral_container",
};

static bool had_ended(const struct step *s)
{
    return str_in(val_str(s->m->status, "phase"), STRINGS("Succeeded", "Failed"));
}

static const char *live_phase(const struct step *s)
{
    EACH_SLOT (c, s) {
        if ((c->role == ROLE_MAIN && !c->running && c->ended == NULL) ||
            (c->role == ROLE_INIT && c->running)) {
            return "Pending";
        }
    }
    return "Running";
}

static const char *final_phase(const struct step *s)
{
    if (had_ended(s)) {
        return val_str(s->m->status, "phase");
    }
    bool failed = s->memory->verdict.reason != NULL;
    EACH_SLOT (c, s) {
        failed |= c->role == ROLE_MAIN && (c->ended == NULL || val_int(c->ended, "exitCode") != 0);
    }
    return failed ? "Failed" : "Succeeded";
}

static struct val *mount_statuses(const struct step *s, const struct slot *c)
{
    struct val *list = val_new_list(s->a);
    VAL_EACH (mount, val_get(c->spec, "volumeMounts")) {
        struct val *item = val_push(list, val_new_map(s->a));
        val_carry(s->a, item, mount, "name");
        val_carry(s->a, item, mount, "mountPath");
        if (val_bool(mount, "readOnly")) {
            val_set_bool(s->a, item, "readOnly", true);
            val_set_str(s->a, item, "recursiveReadOnly",
                        pod_mount_is_recursive(s->host, mount) ? "Enabled" : "Disabled");
        }
    }
    return list;
}

static bool init_is_complete(const struct step *s)
{
    EACH_SLOT (c, s) {
        if ((c->role == ROLE_INIT && !c->ready) || (c->role == ROLE_SIDECAR && c->ended == NULL)) {
            return false;
        }
    }
    return true;
}

/* The state of a container that is not running. */
static void set_idle_state(const struct step *s, const struct slot *c)
{
    struct pod_verdict why = c->waiting;
    bool active = s->m->stage == POD_ACTIVE;
    if (c->ended == NULL && s->m->stage >= POD_STOPPED && init_is_complete(s)) {
        val_set(s->a, c->status, "state", step_lost_state(s->a));
        return;
    }
    if (why.reason == NULL && active && val_str_is(c->ended, "reason", RESTARTING_ALL)) {
        why = (struct pod_verdict){RESTARTING_ALL, val_str(c->ended, "message")};
    }
    /* The API server lets a container leave "terminated" only as its policy says. */
    bool replaced = active && c->memory->run.must_restart && !step_policy_restarts(s, c);
    if (why.reason == NULL && (c->ended == NULL || replaced)) {
        why.reason =
            val_has(s->pod, "spec.initContainers") ? "PodInitializing" : "ContainerCreating";
    }
    if (why.reason != NULL) {
        val_set(s->a, c->status, "lastState", val_remove(c->status, "state"));
        struct val *waiting = val_ensure(s->a, c->status, "state.waiting", VAL_MAP);
        val_add_nonempty(s->a, waiting, "reason", why.reason);
        val_add_nonempty(s->a, waiting, "message", why.message);
    }
}

static struct val *container_status(const struct step *s, const struct slot *c)
{
    struct arena *a = s->a;
    if (!c->running) {
        set_idle_state(s, c);
    }
    if (c->role == ROLE_INIT && val_bool(c->old, "ready") &&
        !(c->ready && c->waiting.reason == NULL) && !str_eq(step_restart_policy(s, c), "Always") &&
        !step_can_restart_all(s)) {
        return val_clone(a, c->old); /* it runs again in a new sandbox, which the API cannot show */
    }
    val_set_bool(a, c->status, "ready", c->ready);
    if (c->role != ROLE_EPHEMERAL) {
        val_set_bool(a, c->status, "started", c->started);
    }
    val_set(a, c->status, "volumeMounts", mount_statuses(s, c));
    val_set(a, c->status, "allocatedResourcesStatus",
            val_clone(a, val_get(s->host->device_health, c->name)));
    if (c->latest != NULL) {
        val_set(a, c->status, "resources",
                val_clone(a, c->running ? c->memory->applied.own : val_at(c->spec, "resources")));
        val_ensure(a, c->status, "resources", VAL_MAP);
        val_set(a, c->status, "allocatedResources",
                val_clone(a, val_at(c->spec, "resources.requests")));
    }
    return c->status;
}

/* Add the address to "NAMEs" unless its family is there. The first one is also "NAME". */
static void add_address(struct arena *a, struct val *status, const char *name, const char *ip)
{
    struct val *list = val_ensure(a, status, str_printf(a, "%ss", name), VAL_LIST);
    if (list->len < 2 && ip_family_of(ip)[0] != '\0' &&
        !str_eq(ip_family_of(ip), ip_family_of(val_str(status, name)))) {
        val_set_str(a, val_push(list, val_new_map(a)), "ip", ip);
        val_set_str(a, status, name, val_str(list->first, "ip"));
    }
}

/* An active pod may wait long for its next sandbox, and another pod may get the address by then. */
static bool has_left_address(const struct step *s)
{
    EACH_SLOT (c, s) {
        if (c->running) {
            return false;
        }
    }
    return s->m->stage == POD_ACTIVE;
}

static void set_addresses(const struct step *s, struct val *status)
{
    struct arena *a = s->a;
    for (const char *const *ip = s->host->ips; *ip != NULL; ip++) {
        add_address(a, status, "hostIP", *ip);
    }
    const struct val *ips = val_get(s->m->status, "podIPs"); /* a stopped sandbox has none */
    if (val_bool(s->pod, "spec.hostNetwork")) {
        ips = val_get(status, "hostIPs");
    } else if (s->sandbox_usable) {
        struct val *all = val_new_list(a);
        for (const char *const *ip = s->sandbox->ips; *ip != NULL; ip++) {
            val_set_str(a, val_push(all, val_new_map(a)), "ip", *ip);
        }
        ips = all;
    } else if (has_left_address(s)) {
        ips = NULL;
    }
    VAL_EACH (ip, ips) { /* the node's first family comes first */
        if (str_eq(ip_family_of(val_str(ip, "ip")), ip_family_of(val_str(status, "hostIP")))) {
            add_address(a, status, "podIP", val_str(ip, "ip"));
        }
    }
    VAL_EACH (ip, ips) {
        add_address(a, status, "podIP", val_str(ip, "ip"));
    }
}

static int by_name(const struct val *x, const struct val *y)
{
    return strcmp(val_str(x, "name"), val_str(y, "name"));
}

static const struct val *newest_exit(const struct val *status)
{
    const struct val *end = val_at(status, "state.terminated");
    return end != NULL ? end : val_at(status, "lastState.terminated");
}

/* A container that is restarted at once shows its exit only as "lastState". */
static void note_exit(struct step *s, const struct slot *c, const struct val *status)
{
    const struct val *end = newest_exit(status);
    if (val_has(end, "containerID") &&
        !val_str_is(newest_exit(c->old), "containerID", val_str(end, "containerID"))) {
        s->plan.exits = s->plan.exits != NULL ? s->plan.exits : val_new_list(s->a);
        val_set_str(s->a, val_push(s->plan.exits, val_clone(s->a, end)), "type",
                    container_types[c->role]);
    }
}

static void set_details(struct step *s, struct val *status)
{
    struct arena *a = s->a;
    bool settled = s->m->stage != POD_ACTIVE;
    EACH_SLOT (c, s) {
        struct val *own = container_status(s, c);
        note_exit(s, c, own);
        val_push(val_ensure(a, status, status_lists[c->role], VAL_LIST), own);
        settled &= !c->running && (c->role != ROLE_MAIN || c->ended != NULL || step_is_finished(s));
    }
    val_sort(val_get(status, status_lists[ROLE_MAIN]), by_name);
    val_sort(val_get(status, status_lists[ROLE_EPHEMERAL]), by_name);
    bool decided =
        settled || (had_ended(s) && !meta_is_deleting(s->pod)) || s->memory->verdict.reason != NULL;
    val_set(a, status, "conditions", step_conditions(s, decided ? final_phase(s) : live_phase(s)));
    set_addresses(s, status);
    val_set(a, status, "allocatedResources", pod_requests(a, s->pod, 0));
    if (s->memory->resize != RESIZE_NONE) {
        val_carry(a, status, s->m->status, "resources");
    } else {
        val_set(a, status, "resources.requests", pod_requests(a, s->pod, 0));
        val_set(a, status, "resources.limits", pod_limits(a, s->pod, 0));
    }
}

void step_report(struct step *s)
{
    if (s->memory->status_is_final) {
        return;
    }
    struct arena *a = s->a;
    const struct val *old = s->m->status;
    struct val *status = val_new_map(a);
    bool ended = s->m->stage >= POD_STOPPED || had_ended(s);
    val_set_str(a, status, "phase", ended ? final_phase(s) : live_phase(s));
    if (had_ended(s)) {
        val_carry(a, status, old, "reason");
        val_carry(a, status, old, "message");
    } else if (ended) {
        val_add_nonempty(a, status, "reason", s->memory->verdict.reason);
        val_add_nonempty(a, status, "message", s->memory->verdict.message);
    }
    val_set_int(a, status, "observedGeneration", val_int(s->pod, "metadata.generation"));
    val_carry(a, status, old, "startTime");
    if (!val_has(status, "startTime")) {
        timestamp_set(a, status, "startTime", s->host->wall_us, TIMESTAMP_SECONDS);
    }
    val_set_str(a, status, "qosClass",
                val_has(old, "qosClass") ? val_str(old, "qosClass") : pod_qos_class(s->pod));
    bool rejected = val_has(status, "reason") && !val_has(old, "containerStatuses");
    if (!rejected) {
        set_details(s, status);
    }
    kube_drop_zeros(status, KUBE_TYPE(core_v1_PodStatus));
    s->memory->status_is_final = s->m->stage >= POD_STOPPED;
    s->plan.status_changed = !val_equal(status, old);
    if (s->plan.status_changed) {
        step_keep(&s->m->status, status);
    }
}
