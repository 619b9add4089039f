/* fake_runtime.c - sandboxes and containers as records. Every image is present, and every
 * command succeeds. */
#include "tests/node/kubelet/shell/rig.h"

/* The kubelet's back-off follows the wall clock, which the rig does not skip. */
#define AGE_US (3600 * TIMESTAMP_SECOND)

static struct val *items(struct fake *f, const char *list)
{
    return val_ensure(f->rig->a, f->state, list, VAL_LIST);
}

/* The item that a request names. */
static struct val *sandbox_of(struct fake *f, const struct val *request)
{
    return val_find(items(f, "sandboxes"), "id", val_str(request, "pod_sandbox_id"));
}

static struct val *container_of(struct fake *f, const struct val *request)
{
    return val_find(items(f, "containers"), "id", val_str(request, "container_id"));
}

static const char *pod_of(const struct val *item)
{
    return val_str(val_get(val_get(item, "labels"), "io.kubernetes.pod.uid"), "");
}

static void move(struct fake *f, struct val *item, const char *state, const char *time_field)
{
    val_set_str(f->rig->a, item, "state", state);
    val_set_int(f->rig->a, item, time_field, (kubelet_now_us() - AGE_US) * 1000);
}

/* The fields of `item` that the first member of the method's reply has. */
static struct val *shown(struct fake *f, const struct rpc_method *method, const struct val *item)
{
    struct val *message = val_new_map(f->rig->a);
    for (const struct rpc_field *field = method->reply->message; field->name != NULL; field++) {
        val_carry(f->rig->a, message, item, field->name);
    }
    return message;
}

static uint32_t list(struct fake *f, const char *name, const struct rpc_method *method,
                     const struct val *request, struct val *reply)
{
    const char *pod =
        val_get_str(val_at(request, "filter.label_selector"), "io.kubernetes.pod.uid");
    VAL_EACH (item, items(f, name)) {
        if (pod == NULL || str_eq(pod_of(item), pod)) {
            val_append(f->rig->a, reply, method->reply->name, shown(f, method, item));
        }
    }
    return 0;
}

static uint32_t describe(struct fake *f, const struct rpc_method *method, const struct val *item,
                         struct val *reply)
{
    val_add(reply, "status", shown(f, method, item));
    return item != NULL ? 0 : RPC_NOT_FOUND;
}

/* Returns NULL when the name is taken. */
static struct val *add(struct fake *f, const char *name, const struct val *request,
                       const char *state)
{
    struct arena *a = f->rig->a;
    struct val *item = val_clone(a, request);
    val_carry_all(a, item, val_get(request, "config"),
                  STRINGS("metadata", "labels", "annotations", "image", "mounts"));
    VAL_EACH (other, items(f, name)) {
        if (str_eq(pod_of(other), pod_of(item)) &&
            val_equal(val_get(other, "metadata"), val_get(item, "metadata"))) {
            return NULL;
        }
    }
    val_set_int(a, f->state, "n_made", val_int(f->state, "n_made") + 1);
    val_set_str(a, item, "id",
                str_printf(a, "%s-%d", pod_of(item), (int)val_int(f->state, "n_made")));
    move(f, item, state, "created_at");
    return val_push(items(f, name), item);
}

/* --- sandboxes --- */

static uint32_t run_sandbox(struct fake *f, const struct val *request, struct val *reply)
{
    struct val *sandbox = add(f, "sandboxes", request, "SANDBOX_READY");
    if (sandbox == NULL) {
        return RPC_UNKNOWN;
    }
    val_set_str(f->rig->a, sandbox, "network.ip", "10.244.0.2");
    val_set_str(f->rig->a, reply, "pod_sandbox_id", val_str(sandbox, "id"));
    return 0;
}

static void end(struct fake *f, struct val *container)
{
    if (val_str_is(container, "state", "CONTAINER_RUNNING")) {
        move(f, container, "CONTAINER_EXITED", "finished_at");
    }
}

static uint32_t stop_sandbox(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    struct val *sandbox = sandbox_of(f, request);
    VAL_EACH (container, items(f, "containers")) {
        end(f, sandbox_of(f, container) == sandbox ? container : NULL);
    }
    if (sandbox != NULL) {
        val_set_str(f->rig->a, sandbox, "state", "SANDBOX_NOTREADY");
    }
    return 0;
}

static uint32_t remove_sandbox(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    struct val *sandbox = sandbox_of(f, request);
    VAL_EACH (container, items(f, "containers")) {
        if (sandbox_of(f, container) == sandbox) {
            val_detach(items(f, "containers"), container);
        }
    }
    val_detach(items(f, "sandboxes"), sandbox);
    return 0;
}

static uint32_t sandbox_status(struct fake *f, const struct val *request, struct val *reply)
{
    return describe(f, &cri_pod_sandbox_status, sandbox_of(f, request), reply);
}

static uint32_t list_sandboxes(struct fake *f, const struct val *request, struct val *reply)
{
    return list(f, "sandboxes", &cri_list_pod_sandbox, request, reply);
}

/* --- containers --- */

static uint32_t create_container(struct fake *f, const struct val *request, struct val *reply)
{
    const struct val *container =
        sandbox_of(f, request) != NULL ? add(f, "containers", request, "CONTAINER_CREATED") : NULL;
    val_set_str(f->rig->a, reply, "container_id", val_str(container, "id"));
    return container != NULL ? 0 : RPC_UNKNOWN;
}

static uint32_t start_container(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    struct val *container = container_of(f, request);
    if (!val_str_is(container, "state", "CONTAINER_CREATED") ||
        !val_str_is(sandbox_of(f, container), "state", "SANDBOX_READY")) {
        return RPC_UNKNOWN;
    }
    move(f, container, "CONTAINER_RUNNING", "started_at");
    return 0;
}

static uint32_t stop_container(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    end(f, container_of(f, request));
    return 0;
}

static uint32_t remove_container(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    val_detach(items(f, "containers"), container_of(f, request));
    return 0;
}

static uint32_t update_container(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    struct val *container = container_of(f, request);
    if (container == NULL) {
        return RPC_NOT_FOUND;
    }
    val_set_str(f->rig->a, container, "config.linux.resources.cpuset_cpus",
                val_str(request, "linux.cpuset_cpus"));
    return 0;
}

static uint32_t container_status(struct fake *f, const struct val *request, struct val *reply)
{
    return describe(f, &cri_container_status, container_of(f, request), reply);
}

static uint32_t list_containers(struct fake *f, const struct val *request, struct val *reply)
{
    return list(f, "containers", &cri_list_containers, request, reply);
}

static uint32_t list_stats(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    VAL_EACH (item, items(f, "containers")) {
        val_set_str(f->rig->a, val_append_map(f->rig->a, reply, "stats"), "attributes.id",
                    val_str(item, "id"));
    }
    return 0;
}

/* --- the runtime itself --- */

static uint32_t version(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_set_str(f->rig->a, reply, "runtime_name", "fake");
    return 0;
}

static uint32_t status(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_set(f->rig->a, reply, "status.conditions",
            rig_yaml(f->rig, "[{type: RuntimeReady, status: true}, "
                             "{type: NetworkReady, status: true}]"));
    val_carry(f->rig->a, reply, f->state, "info");
    return 0;
}

/* "linux" in the state is the answer. Without it the runtime is as old as containerd 1. */
static uint32_t runtime_config(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_carry(f->rig->a, reply, f->state, "linux");
    return val_has(reply, "linux") ? 0 : RPC_UNIMPLEMENTED;
}

static uint32_t image_status(struct fake *f, const struct val *request, struct val *reply)
{
    const char *id = val_get_str(val_get(f->state, "tags"), val_str(request, "image.image"));
    val_add(reply, "image", rig_yaml(f->rig, "{id: '%s', size: 1}", id != NULL ? id : "sha256:1"));
    return 0;
}

static uint32_t list_images(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_carry(f->rig->a, reply, f->state, "images");
    return 0;
}

struct fake *fake_runtime_create(struct rig *r)
{
    static const struct fake_method methods[] = {
        {&cri_version, version, false},
        {&cri_status, status, false},
        {&cri_runtime_config, runtime_config, false},
        {&cri_run_pod_sandbox, run_sandbox, false},
        {&cri_stop_pod_sandbox, stop_sandbox, false},
        {&cri_remove_pod_sandbox, remove_sandbox, false},
        {&cri_pod_sandbox_status, sandbox_status, false},
        {&cri_list_pod_sandbox, list_sandboxes, false},
        {&cri_create_container, create_container, false},
        {&cri_start_container, start_container, false},
        {&cri_stop_container, stop_container, false},
        {&cri_remove_container, remove_container, false},
        {&cri_update_container_resources, update_container, false},
        {&cri_container_status, container_status, false},
        {&cri_list_containers, list_containers, false},
        {&cri_list_container_stats, list_stats, false},
        {&cri_image_status, image_status, false},
        {&cri_list_images, list_images, false},
        {&cri_remove_image, NULL, false},
        {&cri_pull_image, NULL, false},
        {&cri_exec_sync, NULL, false},
        {0},
    };
    return fake_create(r, RIG_RUNTIME, methods);
}

const struct val *runtime_items(struct rig *r, const char *list, const char *pod)
{
    struct val *found = val_new_list(r->a);
    VAL_EACH (item, items(r->runtime, list)) {
        if (str_eq(pod_of(item), pod)) {
            val_push(found, val_clone(r->a, item));
        }
    }
    return found;
}

struct val *runtime_running(struct rig *r, const char *pod)
{
    VAL_EACH (item, items(r->runtime, "containers")) {
        if (str_eq(pod_of(item), pod) && val_str_is(item, "state", "CONTAINER_RUNNING")) {
            return item;
        }
    }
    return NULL;
}

void runtime_end_container(struct rig *r, const char *pod)
{
    end(r->runtime, runtime_running(r, pod));
}
