/* world_kubelets.c - kubelets that renew Leases and run pods, and a stand-in for the scheduler.
 *
 * They read and write the model directly, so their requests never fail.
 */
#include "api/kube/object/normalize.h"
#include "api/kube/object/pod.h"
#include "tests/controllers/world_internal.h"

#define KILLED_CODE 137
#define RESTART_DELAY_S 10 /* for each earlier restart of a container */

struct kubelet {
    const char *name;
    bool up;
    int64_t renew_at_us;
    size_t n_bound; /* pods that the stand-in has put here */
};

/* What a kubelet remembers of a pod. */
struct run {
    int64_t start_at_us, exit_at_us, stop_at_us;
    int64_t exit_code, life_s; /* from the image; a life of -1 does not end */
    int64_t n_restarts;
    bool gets_ready;
    const char *ip;
};

static int64_t after_s(const struct world *w, int64_t seconds)
{
    return w->model.now_us + seconds * TIMESTAMP_SECOND;
}

static void store(struct world *w, const struct kube_resource *resource, struct val *object)
{
    kube_drop_zeros(object, resource->type);
    model_store(&w->model, w->scratch, resource, object);
}

static void set_condition(struct world *w, struct val *object, const char *type, bool holds)
{
    meta_set_condition(w->scratch, object, w->model.now_us, type, holds ? "True" : "False", "", "");
}

static void report_node(struct world *w, const struct val *old)
{
    struct val *node = val_clone(w->scratch, old);
    set_condition(w, node, "MemoryPressure", false);
    set_condition(w, node, "DiskPressure", false);
    set_condition(w, node, "PIDPressure", false);
    set_condition(w, node, "Ready", true);
    timestamp_set(w->scratch, meta_condition(node, "Ready"), "lastHeartbeatTime", w->model.now_us,
                  TIMESTAMP_SECONDS);
    world_trace(w, "kubelet %s is ready", meta_name(node));
    store(w, KUBE_RESOURCE(nodes), node);
}

void world_add_node(struct world *w, const char *name, const char *zone)
{
    const struct val *node =
        world_put(w,
                  "{kind: Node, metadata: {name: %s, labels: {kubernetes.io/hostname: %s, %s%s}},"
                  " status: {capacity: &all {cpu: 8, memory: 32Gi, pods: 110}, allocatable: *all}}",
                  name, name, zone[0] != '\0' ? "topology.kubernetes.io/zone: " : "", zone);
    report_node(w, node);
    struct kubelet kubelet = {.name = meta_name(node), .up = true};
    dict_put(&w->kubelets, slice_str(kubelet.name), arena_dup(w->arena, &kubelet, sizeof(kubelet)));
}

void world_set_node_up(struct world *w, const char *name, bool up)
{
    struct kubelet *kubelet = dict_get(&w->kubelets, slice_str(name));
    ASSERT(kubelet != NULL);
    world_trace(w, "kubelet %s is %s", name, up ? "up" : "down");
    kubelet->up = up;
}

/* NULL when the kubelet is down or its Node is deleted. */
static const struct val *working_node(const struct world *w, const struct kubelet *kubelet)
{
    return kubelet != NULL && kubelet->up
               ? model_get(&w->model, KUBE_RESOURCE(nodes), "", kubelet->name)
               : NULL;
}

static bool leases_are_read(const struct world *w)
{
    for (const struct host *host = w->hosts; host < w->hosts + WORLD_HOSTS; host++) {
        if (host->manager != NULL &&
            cache_table_of(manager_cache(host->manager), KUBE_RESOURCE(leases))->detail ==
                CACHE_OBJECTS) {
            return true;
        }
    }
    return false;
}

static int64_t send_heartbeat(struct world *w, struct kubelet *kubelet)
{
    if (kubelet->renew_at_us > w->model.now_us) {
        return kubelet->renew_at_us;
    }
    const struct val *node = working_node(w, kubelet);
    if (node == NULL || !leases_are_read(w)) {
        return WORLD_NEVER;
    }
    const struct val *old =
        model_get(&w->model, KUBE_RESOURCE(leases), "kube-node-lease", kubelet->name);
    if (old == NULL) {
        old = world_put(w, "{kind: Lease, metadata: {name: %s, namespace: kube-node-lease}}",
                        kubelet->name);
    }
    struct val *lease = val_clone(w->scratch, old);
    timestamp_set(w->scratch, lease, "spec.renewTime", w->model.now_us, TIMESTAMP_MICROS);
    model_store(&w->model, w->scratch, KUBE_RESOURCE(leases), lease);
    if (meta_condition_is(node, "Ready", "Unknown")) {
        report_node(w, node);
    }
    kubelet->renew_at_us = after_s(w, w->options.heartbeat_s);
    return kubelet->renew_at_us;
}

static void bind_to_least_used(struct world *w, const struct val *old)
{
    struct kubelet *best = NULL;
    DICT_EACH (entry, &w->kubelets) {
        struct kubelet *kubelet = entry->value;
        const struct val *node = working_node(w, kubelet);
        if (node != NULL && pod_selects_node(old, node) &&
            (best == NULL || kubelet->n_bound < best->n_bound)) {
            best = kubelet;
        }
    }
    if (best != NULL) {
        best->n_bound++;
        struct val *pod = val_clone(w->scratch, old);
        val_set_str(w->scratch, pod, "spec.nodeName", best->name);
        set_condition(w, pod, "PodScheduled", true);
        store(w, KUBE_RESOURCE(pods), pod);
    }
}

static struct run *run_of(struct world *w, const struct val *pod)
{
    struct run *run = dict_get(&w->runs, slice_str(meta_uid(pod)));
    if (run != NULL) {
        return run;
    }
    const char *image = val_str(val_first(val_at(pod, "spec.containers")), "image");
    run = xarena_alloc(w->arena, sizeof(*run));
    *run = (struct run){
        .start_at_us = after_s(w, w->options.pod_start_s),
        .exit_at_us = WORLD_NEVER,
        .stop_at_us = WORLD_NEVER,
        .life_s = -1,
        .gets_ready = !str_eq(image, "unready"),
        .ip = str_printf(w->arena, "10.244.%u.%u", w->runs.n / 250 % 256, w->runs.n % 250 + 1),
    };
    if (str_starts(image, "exit-")) {
        const char **words = str_split(w->scratch, image, '-');
        ASSERT(str_to_int(words[1], &run->exit_code) && str_to_int(words[3], &run->life_s));
    }
    dict_put(&w->runs, slice_str(meta_uid(pod)), run);
    return run;
}

static void report_pod(struct world *w, const struct val *old, const struct run *run, bool running)
{
    struct arena *a = w->scratch;
    struct val *pod = val_clone(a, old);
    const char *end = run->exit_code == 0 ? "Succeeded" : "Failed";
    bool ready = running && run->gets_ready;
    val_set_str(a, pod, "status.phase", running ? "Running" : end);
    if (!val_has(pod, "status.podIP")) {
        timestamp_set(a, pod, "status.startTime", w->model.now_us, TIMESTAMP_SECONDS);
        val_set_str(a, pod, "status.podIP", run->ip);
        struct val *ips = val_set(a, pod, "status.podIPs", val_new_list(a));
        val_set_str(a, val_push(ips, val_new_map(a)), "ip", run->ip);
    }
    set_condition(w, pod, "Ready", ready);
    struct val *statuses = val_set(a, pod, "status.containerStatuses", val_new_list(a));
    VAL_EACH (container, val_at(pod, "spec.containers")) {
        struct val *status = val_push(statuses, val_new_map(a));
        val_carry(a, status, container, "name");
        val_set_bool(a, status, "ready", ready);
        val_set_int(a, status, "restartCount", run->n_restarts);
        timestamp_set(a, status,
                      running ? "state.running.startedAt" : "state.terminated.finishedAt",
                      w->model.now_us, TIMESTAMP_SECONDS);
        if (!running) {
            val_set_int(a, status, "state.terminated.exitCode", run->exit_code);
        }
    }
    world_trace(w, "kubelet %s: pod %s is %s", val_str(pod, "spec.nodeName"), meta_name(pod),
                val_str(pod, "status.phase"));
    store(w, KUBE_RESOURCE(pods), pod);
}

static void stop_pod(struct world *w, const struct val *pod, struct run *run)
{
    if (!pod_has_ended(pod)) {
        run->exit_code = KILLED_CODE;
        report_pod(w, pod, run, false);
    } else if (val_int(pod, "metadata.deletionGracePeriodSeconds") > 0) {
        world_delete(w, world_path(w, pod), "{gracePeriodSeconds: 0}");
    }
}

static void exit_container(struct world *w, const struct val *pod, struct run *run)
{
    bool restarts = val_str_is(pod, "spec.restartPolicy", "Always") ||
                    (val_str_is(pod, "spec.restartPolicy", "OnFailure") && run->exit_code != 0);
    run->n_restarts += restarts;
    run->exit_at_us = after_s(w, run->life_s + run->n_restarts * RESTART_DELAY_S);
    report_pod(w, pod, run, restarts);
}

/* Makes one change at most. Returns when the next one is due. */
static int64_t run_pod(struct world *w, const struct val *pod, const struct val *node)
{
    struct run *run = run_of(w, pod);
    int64_t now_us = w->model.now_us;
    if (meta_is_deleting(pod)) {
        run->stop_at_us = world_earlier(run->stop_at_us, after_s(w, w->options.pod_stop_s));
        if (run->stop_at_us > now_us) {
            return run->stop_at_us;
        }
        stop_pod(w, pod, run);
        return WORLD_NEVER;
    }
    if (pod_has_ended(pod)) {
        return WORLD_NEVER;
    }
    if (val_str_is(pod, "status.phase", "Pending")) {
        if (run->start_at_us > now_us) {
            return run->start_at_us;
        }
        run->exit_at_us = run->life_s >= 0 ? after_s(w, run->life_s) : WORLD_NEVER;
        report_pod(w, pod, run, true);
    } else if (run->exit_at_us <= now_us) {
        exit_container(w, pod, run);
    } else if (run->gets_ready && !pod_is_ready(pod) && leases_are_read(w) &&
               meta_condition_is(node, "Ready", "True") &&
               timestamp_at(meta_condition(pod, "Ready"), "lastTransitionTime") <= after_s(w, -1)) {
        report_pod(w, pod, run, true); /* the node lifecycle controller had marked it */
    }
    return run->exit_at_us;
}

int64_t kubelets_turn(struct world *w)
{
    int64_t next_us = WORLD_NEVER;
    DICT_EACH (entry, &w->kubelets) {
        next_us = world_earlier(next_us, send_heartbeat(w, entry->value));
    }
    struct objects pods = model_list(&w->model, w->scratch, KUBE_RESOURCE(pods), "", "");
    for (size_t i = 0; i < pods.n; i++) {
        const struct val *pod = pods.items[i];
        struct slice name = val_slice(pod, "spec.nodeName");
        const struct val *node = working_node(w, dict_get(&w->kubelets, name));
        if (node != NULL) {
            next_us = world_earlier(next_us, run_pod(w, pod, node));
        } else if (name.len == 0 && w->options.binds_pods && !meta_is_deleting(pod)) {
            bind_to_least_used(w, pod);
        }
    }
    return next_us;
}
