/* runtime.c - the simulated runtime. Containers behave as their script says, and configurations are
 * compared with the recorded ones. */
#include <inttypes.h>
#include <sys/param.h>

#include "node/kubelet/cri/cri.h"
#include "node/kubelet/pod/environment.h"
#include "node/kubelet/pod/image.h"
#include "tests/node/kubelet/pod/simulation.h"

static const struct pod_outcome success = {0};

/* Runs beyond the script behave as its last one. */
static const struct val *script_of(const struct sim_pod *p, const char *name, int64_t attempt)
{
    const struct val *found = NULL;
    VAL_EACH (run, val_get(p->script, "runs")) {
        found = val_str_is(run, "name", name) && attempt-- >= 0 ? run : found;
    }
    return found;
}

static const struct val *script_of_run(const struct sim_pod *p, const struct val *run)
{
    return script_of(p, val_str(run, "metadata.name"), val_int(run, "metadata.attempt"));
}

static struct val *item(const struct sim_pod *p, const char *list, const char *id)
{
    return val_find(val_get(p->runtime, list), "id", id);
}

static bool is_running(const struct val *run)
{
    return val_str_is(run, "state", "CONTAINER_RUNNING");
}

static bool any_runs(const struct sim_pod *p)
{
    return val_find(val_get(p->runtime, "containers"), "state", "CONTAINER_RUNNING") != NULL;
}

static int64_t age_ms(const struct simulation *sim, const struct val *run)
{
    return (sim->host.wall_us - val_int(run, "started_at") / 1000) / 1000;
}

static void drop_zero_scalars(struct val *v)
{
    VAL_EACH (child, v) {
        drop_zero_scalars(child);
        if (v->type == VAL_MAP && child->type < VAL_LIST && !val_bool(child, "") &&
            val_int(child, "") == 0 && val_str(child, "")[0] == '\0') {
            val_detach(v, child);
        }
    }
}

static int by_key(const struct val *x, const struct val *y)
{
    return strcmp(val_str(x, "key"), val_str(y, "key"));
}

/* The configuration as the runtime reads it from the wire. */
static struct val *received(struct arena *a, const struct rpc_method *method,
                            const struct val *config)
{
    struct val *request = val_new_map(a);
    val_sort(val_get(val_add(request, "config", val_clone(a, config)), "envs"), by_key);
    struct bytes wire = {0};
    assert_null(rpc_encode(&wire, method->request, request));
    request = rpc_decode(a, method->request, bytes_slice(&wire));
    bytes_deinit(&wire);
    drop_zero_scalars(request);
    return request;
}

static void compare(struct simulation *sim, const struct rpc_method *method, const struct val *ours,
                    const struct val *recorded)
{
    if (recorded == NULL || sim->fault_at != 0) {
        return;
    }
    ours = received(sim->a, method, ours);
    recorded = received(sim->a, method, recorded);
    if (!val_equal(ours, recorded)) {
        (void)fprintf(stderr, "ours: %s\nrecorded: %s\n", kube_json_text(sim->a, ours),
                      kube_json_text(sim->a, recorded));
        fail();
    }
}

static struct val *add_item(struct simulation *sim, struct sim_pod *p, const char *list,
                            const struct val *config)
{
    struct val *added = val_insert(val_get(p->runtime, list), NULL, val_new_map(sim->a));
    val_set_str(sim->a, added, "id", str_printf(sim->a, "id%u", sim->n_calls));
    val_set_int(sim->a, added, "created_at", sim->host.wall_us * 1000);
    val_carry(sim->a, added, config, "metadata");
    val_carry(sim->a, added, config, "annotations");
    return added;
}

/* A deliberate difference: the recorded kubelet gave a sandbox the sum of the limits even if a
 * container had none. Kubernetes 1.38 and Pintle leave such a sandbox unlimited. */
static const struct val *expected_sandbox(struct arena *a, const struct sim_pod *p)
{
    struct val *sandbox = val_clone(a, val_get(p->script, "sandbox"));
    struct val *resources = val_at(sandbox, "linux.resources");
    POD_EACH_CONTAINER (container, p->machine.pod) {
        if (!val_has(container, "resources.limits.cpu") &&
            !val_has(p->machine.pod, "spec.resources.limits.cpu")) {
            val_remove(resources, "cpu_quota");
        }
        if (!val_has(container, "resources.limits.memory") &&
            !val_has(p->machine.pod, "spec.resources.limits.memory")) {
            val_remove(resources, "memory_limit_in_bytes");
        }
    }
    return sandbox;
}

static void run_sandbox(struct simulation *sim, struct sim_pod *p, int64_t attempt)
{
    struct arena *a = sim->a;
    assert_true(p->has_volumes);
    assert_null(val_find(val_get(p->runtime, "sandboxes"), "state", "SANDBOX_READY"));
    struct val *config = val_new_map(a);
    struct sandbox_inputs in = {.attempt = attempt,
                                .cgroup_parent = val_str(p->script, "sandbox.linux.cgroup_parent"),
                                .warnings = val_new_map(a)};
    assert_null(pod_sandbox_config(a, &sim->host, p->machine.pod, &in, config));
    compare(sim, &cri_run_pod_sandbox, config, attempt == 0 ? expected_sandbox(a, p) : NULL);
    struct val *sandbox = add_item(sim, p, "sandboxes", config);
    val_set_str(a, sandbox, "state", "SANDBOX_READY");
    val_set_str(a, sandbox, "network.ip",
                attempt == 0 && val_has(p->script, "ip") ? val_str(p->script, "ip")
                                                         : "10.244.0.250");
}

static struct variable_source get_object(void *arg, bool secret, const char *name)
{
    struct simulation *sim = arg;
    const struct val *object = val_find(sim->objects, "metadata.name", name);
    const char *error =
        str_printf(sim->a, "%s \"%s\" not found", secret ? "secret" : "configmap", name);
    return (struct variable_source){object, object == NULL ? error : NULL, object == NULL};
}

static struct pod_outcome set_up_volumes(struct simulation *sim, struct sim_pod *p)
{
    POD_EACH_CONTAINER (container, p->stored) {
        VAL_EACH (mount, val_get(container, "volumeMounts")) {
            const struct val *volume =
                val_find(val_at(p->stored, "spec.volumes"), "name", val_str(mount, "name"));
            if (val_has(volume, "configMap") &&
                get_object(sim, false, val_str(volume, "configMap.name")).absent) {
                return (struct pod_outcome){.error = "not found"};
            }
        }
    }
    p->has_volumes = true;
    return success;
}

static struct pod_outcome pull(struct arena *a, const struct val *container)
{
    const char *name = NULL;
    const char *error = pod_image_reference(a, val_str(container, "image"), &name);
    if (error != NULL || !str_starts(name, "registry.example/")) {
        return (struct pod_outcome){.error = error, .reason = "InvalidImageName"};
    }
    if (val_str_is(container, "imagePullPolicy", "Never")) {
        return (struct pod_outcome){
            .error = str_printf(
                a, "Container image \"%s\" is not present with pull policy of Never", name),
            .reason = "ErrImageNeverPull"};
    }
    return (struct pod_outcome){.error = "not found", .reason = "ErrImagePull"};
}

static const char *configure(struct simulation *sim, const struct sim_pod *p,
                             const struct pod_action *action, struct val *config)
{
    struct arena *a = sim->a;
    struct val *pod = val_clone(a, p->machine.pod);
    val_set(a, pod, "status", val_clone(a, p->machine.status));
    const struct val *container = pod_container_named(pod, action->container);
    const struct val *recorded = val_get(script_of(p, action->container, action->number), "config");
    const struct val *context = val_at(recorded, "linux.security_context");
    const struct val *service = val_find(sim->objects, "kind", "Service");
    struct environment_inputs sources = {
        .services =
            pod_service_variables(a, pod, (struct objects){&service, service != NULL}, NULL),
        .allocatable = sim->host.allocatable,
        .object = get_object,
        .arg = sim};
    struct val *variables = val_new_map(a);
    struct container_inputs in = {
        .attempt = action->number,
        .image = &(struct cri_image){.id = "", .user_name = ""},
        .variables = variables,
        .target_id = val_get_str(val_get(context, "namespace_options"), "target_id")};
    const char *error = pod_environment(a, pod, container, &sources, variables);
    error =
        error != NULL ? error : pod_container_config(a, &sim->host, pod, container, &in, config);
    if (!val_has(context, "masked_paths")) { /* only one scenario lists them */
        val_unset(config, "linux.security_context.masked_paths");
        val_unset(config, "linux.security_context.readonly_paths");
    }
    compare(sim, &cri_create_container, config, error == NULL ? recorded : NULL);
    return error;
}

static struct pod_outcome start(struct simulation *sim, struct sim_pod *p,
                                const struct pod_action *action)
{
    struct arena *a = sim->a;
    struct val *config = val_new_map(a);
    struct pod_outcome outcome = pull(a, pod_container_named(p->stored, action->container));
    if (outcome.error == NULL) {
        outcome = (struct pod_outcome){.error = configure(sim, p, action, config),
                                       .reason = "CreateContainerConfigError"};
    }
    if (outcome.error != NULL) {
        return outcome;
    }
    const char *title = str_printf(a, "%s/%" PRId64, action->container, action->number);
    const struct val *sandbox = val_first(val_get(p->runtime, "sandboxes"));
    assert_false(val_contains(p->started, title));
    assert_false(is_running(
        val_find(val_get(p->runtime, "containers"), "metadata.name", action->container)));
    assert_string_equal(val_str(sandbox, "state"), "SANDBOX_READY");
    val_push(p->started, val_new_str(a, title));
    struct val *run = add_item(sim, p, "containers", config);
    val_set_str(a, run, "state", "CONTAINER_RUNNING");
    val_set_str(a, run, "pod_sandbox_id", val_str(sandbox, "id"));
    val_set_int(a, run, "started_at", sim->host.wall_us * 1000);
    return val_bool(script_of_run(p, run), "hook_fails")
               ? (struct pod_outcome){.error = "exit 1", .reason = "PostStartHookError"}
               : success;
}

static void end_run(struct simulation *sim, const struct sim_pod *p, struct val *run)
{
    const struct val *script = script_of_run(p, run);
    if (is_running(run)) {
        val_set_str(sim->a, run, "state", "CONTAINER_EXITED");
        val_set_int(sim->a, run, "finished_at", sim->host.wall_us * 1000);
        val_set_int(sim->a, run, "exit_code", val_int(script, "exit"));
        val_carry(sim->a, run, script, "reason");
        val_carry(sim->a, run, script, "message");
    }
}

bool sim_end_runs(struct simulation *sim, struct sim_pod *p, bool all)
{
    bool any = false;
    VAL_EACH (run, val_get(p->runtime, "containers")) {
        if (is_running(run) &&
            (all || age_ms(sim, run) >= val_int_or(script_of_run(p, run), "ms", INT64_MAX))) {
            end_run(sim, p, run);
            any = true;
        }
    }
    VAL_EACH (sandbox, all ? val_get(p->runtime, "sandboxes") : NULL) {
        val_set_str(sim->a, sandbox, "state", "SANDBOX_NOTREADY");
    }
    return any;
}

static struct pod_outcome probe(const struct simulation *sim, const struct sim_pod *p,
                                const struct pod_action *action)
{
    static const char *const spans[] = {"healthy.startup", "healthy.liveness", "healthy.readiness"};
    const struct val *from = val_first(val_at(p->script, spans[action->number]));
    int64_t age = age_ms(sim, item(p, "containers", action->id));
    bool healthy = from == NULL || (age >= val_int(from, "") && age < val_int(from->next, ""));
    return (struct pod_outcome){.error = healthy ? NULL : "unhealthy"};
}

static void check_stop_order(const struct sim_pod *p, const char *name)
{
    bool goes_on = p->machine.stage == POD_ACTIVE && !p->machine.halted &&
                   val_find(val_get(p->runtime, "sandboxes"), "state", "SANDBOX_READY") != NULL;
    if (goes_on || !pod_is_sidecar(pod_container_named(p->stored, name))) {
        return;
    }
    bool later = false;
    POD_EACH_CONTAINER (other, p->stored) {
        assert_false(later && is_running(val_find(val_get(p->runtime, "containers"),
                                                  "metadata.name", val_str(other, "name"))));
        later |= val_str_is(other, "name", name);
    }
}

uint64_t sim_duration_ms(const struct simulation *sim, const struct sim_pod *p,
                         const struct pod_action *action)
{
    const struct val *script = script_of_run(p, item(p, "containers", action->id));
    if (action->kind == POD_PRE_STOP) {
        return (uint64_t)val_int_or(script, "hook_ms",
                                    val_int(action->object, "sleep.seconds") * 1000);
    }
    if (action->kind != POD_STOP_CONTAINER) {
        return 0;
    }
    check_stop_order(p, action->container);
    if (sim->fault_at == 0 && val_has(script, "timeout")) {
        assert_int_equal(action->number, val_int(script, "timeout"));
    }
    return (uint64_t)MIN(val_int(script, "stop_ms"), action->number * 1000);
}

struct pod_outcome sim_perform(struct simulation *sim, struct sim_pod *p,
                               const struct pod_action *action)
{
    struct val *run = item(p, "containers", action->id);
    struct val *sandbox = item(p, "sandboxes", action->id);
    if (p->stopping != NULL) {
        val_set_str(sim->a, p->stopping, "state", "SANDBOX_NOTREADY");
        p->stopping = NULL;
    }
    switch (action->kind) {
    case POD_SET_UP_VOLUMES:
        return set_up_volumes(sim, p);
    case POD_START_CONTAINER:
        return start(sim, p, action);
    case POD_PROBE:
        return probe(sim, p, action);
    case POD_RUN_SANDBOX:
        run_sandbox(sim, p, action->number);
        break;
    case POD_STOP_CONTAINER:
        end_run(sim, p, run);
        break;
    case POD_STOP_SANDBOX:
        assert_false(any_runs(p));
        if (val_bool(p->stored, "spec.hostNetwork")) {
            p->stopping = sandbox;
        } else {
            val_set_str(sim->a, sandbox, "state", "SANDBOX_NOTREADY");
        }
        break;
    case POD_REMOVE_CONTAINER:
        assert_false(is_running(run));
        val_detach(val_get(p->runtime, "containers"), run);
        break;
    case POD_REMOVE_SANDBOX:
        assert_string_equal(val_str(sandbox, "state"), "SANDBOX_NOTREADY");
        val_detach(val_get(p->runtime, "sandboxes"), sandbox);
        break;
    case POD_RELEASE:
        assert_false(any_runs(p));
        p->has_volumes = false;
        break;
    case POD_SIZE_CGROUP:
        assert_string_equal(pod_qos_class(action->object), pod_qos_class(p->stored));
        break;
    case POD_RESIZE_CONTAINER:
        assert_true(is_running(run));
        break;
    case POD_RETURN_CLAIMS:
    case POD_PURGE:
    case POD_PRE_STOP:
    case POD_EVENT:
        break;
    }
    return success;
}
