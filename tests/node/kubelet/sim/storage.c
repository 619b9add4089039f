/* storage.c - drivers that judge their calls by the CSI specification, and the cluster around them.
 *
 * A file system is a folder and a raw device is a file. Staging and publishing bind them. */
#include <libgen.h>
#include <sys/mount.h>
#include <unistd.h>

#include "node/kubelet/volume/csi_calls.h"
#include "node/kubelet/volume/csi_drivers.h"
#include "node/kubelet/volume/csi_notes.h"
#include "tests/node/kubelet/sim/sim.h"

#define CALL_TIMEOUT_MS 120000u
#define NOTICE_MS 10000u /* for the kubelet to act on a deletion */

static struct sim_volume *volume_named(const char *name)
{
    return &sim.volumes[name[1] - '0'];
}

static const char *target_of(const struct sim_volume *v, const struct sim_pod *p)
{
    return v->is_block ? TEXT(CSI_DIR "/volumeDevices/publish/%s/%s", v->name, p->name)
                       : TEXT(ROOT "/pods/%s/volumes/kubernetes.io~csi/%s/mount", p->name, v->name);
}

/* Where a kubelet mounts a published volume again. */
static const char *copy_of(const struct sim_volume *v, const struct sim_pod *p)
{
    return v->is_block ? TEXT(CSI_DIR "/volumeDevices/%s/dev/%s", v->name, p->name)
                       : TEXT(ROOT "/pods/%s/volume-subpaths/%s/main/0", p->name, v->name);
}

void storage_create(struct sim_volume *v)
{
    const char *name = v->name = TEXT("v%d", (int)(v - sim.volumes));
    v->is_block = sim_below(3) == 0;
    v->stages = sim_below(4) != 0;
    v->leaves_file = v->is_block && sim_below(2) == 0;
    v->is_troubled = sim_below(2) == 0;
    v->unique_name = TEXT("kubernetes.io/csi/%s^%s", name, name);
    v->data = TEXT("/run/%s%s", name, v->is_block ? "/part/data" : "");
    v->staging = v->is_block
                     ? TEXT(CSI_DIR "/volumeDevices/staging/%s", name)
                     : TEXT(CSI_DIR "/%s/%s/globalmount", name, csi_digest(sim.arena, name));
    v->claim =
        sim_yaml("{metadata: {uid: c}, spec: {volumeName: %s}, status: {phase: Bound}}", name);
    v->pv = sim_yaml("{metadata: {name: %s}, spec: {claimRef: {uid: c}, volumeMode: %s, "
                     "csi: {driver: %s, volumeHandle: %s}}}",
                     name, v->is_block ? "Block" : "Filesystem", name, name);
    v->policy = sim_yaml("{spec: {volumeLifecycleModes: [Persistent], requiresRepublish: %s}}",
                         sim_below(2) == 0 ? "true" : "false");
    sim_write(TEXT("/run/%s/part/data", name), "kept");
}

/* --- drivers --- */

static void set_staged(struct sim_volume *v, bool is_staged)
{
    const char *path = v->is_block ? TEXT("%s/device", v->staging) : v->staging;
    if (is_staged && !v->is_staged) {
        sim_bind(v->data, path);
    } else if (!is_staged && v->is_staged) {
        ASSERT(umount(path) == 0);
    }
    if (!is_staged && v->is_block && !v->leaves_file) {
        (void)unlink(path); /* a repeated call finds none */
    }
    v->is_staged = is_staged;
}

static void set_published(struct sim_volume *v, const struct sim_pod *p, bool is_published)
{
    if (is_published == ((v->published & p->bit) != 0)) {
        return;
    }
    v->published ^= p->bit;
    if (is_published) {
        sim_bind(v->data, target_of(v, p));
    } else {
        ASSERT(umount(target_of(v, p)) == 0);
    }
}

static void finish_work(struct sim_volume *v)
{
    const struct rpc_method *method = v->work.method;
    if (method == NULL || sim.now_ms < v->work.due_ms) {
        return;
    }
    v->work.method = NULL;
    sim_require(v->is_attached || method == &csi_unstage || method == &csi_unpublish, v->name,
                "only an attached volume is mounted");
    if (v->work.pod == NULL) {
        set_staged(v, method == &csi_stage);
    } else {
        set_published(v, v->work.pod, method == &csi_publish);
    }
}

/* Returns the pod that the call is about, or NULL. */
static const struct sim_pod *judge_call(const struct sim_volume *v, const struct rpc_method *method,
                                        const struct val *request)
{
    sim_require(!v->is_called, v->name, "a volume has one call at a time");
    if (method == &csi_stage || method == &csi_unstage) {
        sim_require(v->stages && val_str_is(request, "staging_target_path", v->staging), v->name,
                    "a volume has one staging path");
        sim_require(method == &csi_unstage || files_exist(v->staging), v->name,
                    "the kubelet makes the staging folder");
        sim_require(method == &csi_stage || v->published == 0, v->name,
                    "unstaging follows the last unpublishing");
        return NULL;
    }
    const struct sim_pod *p = sim.pods;
    while (strstr(val_str(request, "target_path"), p->name) == NULL) {
        p++;
        sim_require(p < sim.pods + PODS, v->name, "a target belongs to a pod");
    }
    sim_require(val_str_is(request, "target_path", target_of(v, p)), v->name,
                "a target has upstream's path");
    if (method == &csi_publish) {
        sim_require(v->is_staged || !v->stages, v->name, "publishing follows staging");
        sim_require(p->life == WANTED || sim.now_ms < p->changed_ms + NOTICE_MS, p->name,
                    "a deleted pod gets no further volume");
    } else {
        sim_require(!runtime_runs(&p->container) && !host_is_mount(copy_of(v, p)), v->name,
                    "nothing is unpublished while it is in use");
    }
    return p;
}

struct conduct {
    const char *name;
    bool acts;
    uint32_t code;
    uint64_t work_ms, answer_ms;
};

static struct conduct choose_conduct(const struct sim_volume *v, const struct rpc_method *method)
{
    if (v->work.method != NULL) {
        return (struct conduct){"busy", .code = RPC_ABORTED};
    }
    uint64_t ms = sim_below(20000);
    const struct conduct conducts[] = {
        {"sound", .acts = true},
        {"slow", true, 0, ms, ms},
        {"silent", false, RPC_DEADLINE_EXCEEDED, 0, CALL_TIMEOUT_MS},
        {"too late", true, RPC_DEADLINE_EXCEEDED, CALL_TIMEOUT_MS + ms, CALL_TIMEOUT_MS},
        {"cut off", true, RPC_UNAVAILABLE, ms, 0},
        {"refusing", .code = RPC_INTERNAL},
        {"wrong about failure", true, .code = RPC_INTERNAL},
        /* No kubelet can tell that a mount is missing, because a driver need not make one. */
        {"wrong about success", .acts = method == &csi_stage || method == &csi_publish},
    };
    bool behaves = !v->is_troubled || !sim.is_stormy || sim_below(3) == 0;
    return conducts[behaves ? 0 : sim_below(ARRAY_LEN(conducts))];
}

SIMULATE(plugin_call, struct rpc_result, struct kubelet *k, struct task *task, struct arena *a,
         const char *socket, const struct rpc_method *method, const struct val *request,
         struct rpc_options options)
{
    node_step(task);
    struct sim_volume *v = volume_named(val_str(request, "volume_id"));
    const struct conduct conduct = choose_conduct(v, method);
    sim_trace(v->name, strrchr(method->path, '/') + 1,
              str_printf(a, "(%s) %s", conduct.name, val_str(request, "target_path")));
    const struct sim_pod *p = judge_call(v, method, request);
    v->is_called = true;
    if (conduct.acts) {
        v->work.method = method;
        v->work.pod = p;
        v->work.due_ms = sim.now_ms + conduct.work_ms;
    }
    if (conduct.answer_ms > 0) {
        (void)task_sleep(task, conduct.answer_ms);
    }
    uint32_t code = v->is_away ? RPC_UNAVAILABLE : conduct.code;
    finish_work(v);
    node_step(task);
    v->is_called = false;
    return (struct rpc_result){.code = code, .error = code != 0 ? conduct.name : NULL};
}

SIMULATE(plugins_of, struct plugin_list, const struct kubelet *k, struct arena *a,
         const struct plugin_kind *kind)
{
    struct plugin_list list = {.items = xarena_calloc(a, VOLUMES, sizeof(*list.items))};
    EACH_VOLUME(v)
    {
        struct val *details = val_new_map(a);
        val_set_int(a, details, "abilities", v->stages << CSI_STAGES);
        list.items[list.n] = (struct plugin){.name = v->name, .details = details};
        list.n += !v->is_away;
    }
    return list;
}

void storage_restart_driver(struct sim_volume *v)
{
    v->is_away = !v->is_away;
    sim_trace(v->name, v->is_away ? "loses its driver" : "has its driver again", "");
    (void)csi_driver_kind.settle(sim.kubelet, NULL, sim.arena, true);
}

SIMULATE(syncfs, int, int fd)
{
    EACH_VOLUME(v)
    {
        v->is_dirty &= !files_same(TEXT("/proc/self/fd/%d", fd), v->data);
    }
    return 0;
}

SIMULATE(fsync, int, int fd)
{
    return __wrap_syncfs(fd);
}

/* --- upstream's kubelet --- */

static void write_note_beside(const struct sim_volume *v, const char *path)
{
    sim_write(v->is_block ? TEXT(CSI_DIR "/volumeDevices/%s/data/vol_data.json", v->name)
                          : TEXT("%s/vol_data.json", dirname(TEXT("%s", path))),
              TEXT("{\"specVolID\":\"%s\",\"driverName\":\"%s\",\"volumeHandle\":\"%s\"}", v->name,
                   v->name, v->name));
}

/* For a pod that does not run yet, it may have been stopped after any step. */
void storage_inherit(struct sim_volume *v, const struct sim_pod *p)
{
    unsigned n_steps = p == NULL ? 1 : runtime_runs(&p->sandbox) ? 4 : 1 + sim_below(4);
    sim_trace(v->name, "is inherited",
              TEXT("by %s after %u steps", p != NULL ? p->name : "no pod", n_steps));
    v->is_attached = v->is_reported = true;
    if (v->stages) {
        write_note_beside(v, v->staging);
        set_staged(v, true);
    }
    if (n_steps >= 2) {
        write_note_beside(v, target_of(v, p));
        set_published(v, p, true);
    }
    if (n_steps >= 3 && v->is_block) {
        sim_bind(v->data, copy_of(v, p));
    }
    if (n_steps >= 4 && v->is_block) {
        const char *folder = TEXT(ROOT "/pods/%s/volumeDevices/kubernetes.io~csi", p->name);
        ASSERT(file_make_dirs(sim.arena, folder, 0750) == NULL);
        ASSERT(symlink(target_of(v, p), TEXT("%s/%s", folder, v->name)) == 0);
    }
}

/* --- the API server, and the controller that attaches --- */

SIMULATE(node_read, struct api_reply, struct kubelet *k, struct task *task, struct arena *a,
         const struct kube_resource *resource, const char *namespace, const char *name)
{
    node_step(task);
    struct api_reply reply = {.code = 200, .object = val_new_map(a)};
    if (resource == KUBE_RESOURCE(volumeattachments)) { /* it is read only once the Node has it */
        val_set_bool(a, reply.object, "status.attached", true);
    } else if (resource == KUBE_RESOURCE(csidrivers)) {
        reply.object = volume_named(name)->policy;
    } else {
        reply.object = resource->namespaced ? volume_named(name)->claim : volume_named(name)->pv;
    }
    return reply;
}

static void update_node(void)
{
    struct arena *a = sim.arena;
    const struct val *before = sim.kubelet->facts->node;
    const struct val *in_use = node_volumes_in_use(sim.kubelet, a);
    struct val *node = val_new_map(a);
    EACH_VOLUME(v)
    {
        v->is_reported = val_contains(in_use, v->unique_name);
        if (v->is_attached) {
            val_set_str(a, val_append_map(a, node, "status.volumesAttached"), "name",
                        v->unique_name);
        }
    }
    val_set(a, node, "status.volumesInUse", val_clone(a, in_use));
    sim.kubelet->facts->node = node;
    sim.report_is_due = false;
    node_volumes_see_node(sim.kubelet, before, node);
}

void storage_tick(void)
{
    unsigned active = 0;
    EACH_POD(p)
    {
        active |=
            p->life == WANTED || (p->life == DELETING && runtime_runs(&p->container)) ? p->bit : 0;
    }
    EACH_VOLUME(v)
    {
        finish_work(v);
        bool should_be = (v->users & active) != 0 || (v->is_attached && v->is_reported);
        if (should_be != v->is_attached && sim_below(2) == 0) {
            sim_trace(v->name, should_be ? "is attached" : "is detached", "");
            sim_require(!v->is_staged && v->published == 0, v->name,
                        "nothing is detached while it is in use");
            v->is_attached = should_be;
            update_node();
        }
    }
    if (sim.report_is_due && sim_below(2) == 0) {
        update_node();
    }
}
