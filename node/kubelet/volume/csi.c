/* csi.c - the life of a CSI volume on this node.
 *
 *   note ──► reported in use ──► attached ──► staged ──► published ──► unpublished ──► unstaged
 *
 * A call that has begun is never canceled, because the driver might go on with it. Only its
 * opposite undoes it, and until then the note (csi_notes.h) keeps the volume attached.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/schema/gates.h"
#include "controllers/frame/action.h"
#include "node/kubelet/cluster/events.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/volume/csi_calls.h"
#include "node/kubelet/volume/csi_drivers.h"
#include "node/kubelet/volume/csi_notes.h"
#include "node/kubelet/volume/selinux.h"

/* The second column is for drivers that know SINGLE_NODE_MULTI_WRITER. */
static const char *const access_modes[][3] = {
    {"ReadWriteOnce", "SINGLE_NODE_MULTI_WRITER", "SINGLE_NODE_WRITER"},
    {"ReadWriteOncePod", "SINGLE_NODE_SINGLE_WRITER", "SINGLE_NODE_WRITER"},
    {"ReadOnlyMany", "MULTI_NODE_READER_ONLY", "MULTI_NODE_READER_ONLY"},
    {"ReadWriteMany", "MULTI_NODE_MULTI_WRITER", "MULTI_NODE_MULTI_WRITER"},
};

static const char *const pod_facts[][2] = {
    {"csi.storage.k8s.io/pod.name", "metadata.name"},
    {"csi.storage.k8s.io/pod.namespace", "metadata.namespace"},
    {"csi.storage.k8s.io/pod.uid", "metadata.uid"},
    {"csi.storage.k8s.io/serviceAccount.name", "spec.serviceAccountName"},
};

/* Work on one volume. No other task calls the driver about it meanwhile. */
struct session {
    struct kubelet *kubelet;
    struct task *task;
    struct arena *arena;
    const char *directory;
    const struct csi_note *note;

    const struct plugin *driver;
    const struct val *policy; /* the CSIDriver's spec; may be NULL */
    struct val *fields;       /* of all requests */
};

/* --- paths that a driver mounts over; these block --- */

static const char *make_staging(struct arena *a, const char *path)
{
    return file_make_dirs(a, path, 0750);
}

static const char *check_absent(struct arena *a, const char *path)
{
    return host_is_mount(path) || files_exist(path) ? str_printf(a, "%s exists", path) : NULL;
}

/* What is in it may be a pod's data. */
static const char *remove_empty(struct arena *a, const char *path)
{
    if (remove(path) != 0 && errno != ENOENT) {
        return file_error(a, "remove", path);
    }
    (void)rmdir(dirname(str_copy(a, path))); /* unless it holds a note, or is still in use */
    return NULL;
}

/* Upstream's kubelet keeps a note beside it. */
static const char *remove_staging(struct arena *a, const char *path)
{
    (void)unlink(path_join(a, dirname(str_copy(a, path)), CSI_NOTE));
    return remove_empty(a, path);
}

static const char *write_back(struct arena *a, const char *path)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) {
        return NULL;
    }
    struct stat status;
    bool is_synced = fd >= 0 && fstat(fd, &status) == 0 &&
                     (S_ISDIR(status.st_mode) ? syncfs(fd) : fsync(fd)) == 0;
    file_close(fd);
    return is_synced ? NULL : file_error(a, "sync", path);
}

/* --- notes --- */

static struct csi_note note_for(const struct volume_job *job)
{
    struct arena *a = job->arena;
    struct csi_note note = {
        .name = strrchr(job->path, '/') + 1,
        .driver = val_str(job->source, "driver"),
        .handle = val_str(val_probe(job->source, "volumeHandle"), ""),
        .persistent = job->pv != NULL,
        .block_pod = job->block ? meta_uid(job->pod) : NULL,
    };
    if (!note.persistent) {
        note.handle = str_printf(
            a, "csi-%s", csi_digest(a, str_printf(a, "%s%s", meta_uid(job->pod), note.name)));
    }
    return note;
}

static bool has_other_pod(const struct session *s, const char **unreadable)
{
    return val_get(csi_noted_volumes(s->kubelet, s->arena, s->directory,
                                     &s->kubelet->volumes->unpublished, unreadable),
                   csi_unique_name(s->arena, s->note)) != NULL;
}

/* Where the note of a volume is kept that is staged for no pod. */
static const char *orphan_directory(const struct session *s)
{
    return csi_directory(s->kubelet, s->arena, csi_orphan_uid(s->arena, s->note), s->note);
}

/* The scheduler checks this too, but not for a pod that names its node or was deleted by force. */
static bool is_taken(const struct session *s, const struct volume_job *job)
{
    const char *unreadable = NULL;
    return val_contains(val_at(job->pv, "spec.accessModes"), "ReadWriteOncePod") &&
           val_get(csi_noted_volumes(s->kubelet, s->arena, orphan_directory(s), NULL, &unreadable),
                   csi_unique_name(s->arena, s->note)) != NULL;
}

static const char *write_note(const struct session *s, struct volume_job *job)
{
    struct arena *a = s->arena;
    const char *error = NULL;
    if (csi_note_read(a, s->directory, &error) != NULL || error != NULL) {
        return error;
    }
    if (is_taken(s, job)) {
        job->waiting = true;
        return "volume uses the ReadWriteOncePod access mode and is already in use by another pod";
    }
    if (!files_exist(s->directory)) { /* else it may be a mounted volume's damaged note */
        dict_ensure(&s->kubelet->volumes->untouched, slice_str(s->directory), 1);
    }
    error = csi_note_write(s->kubelet, a, s->directory, s->note);
    csi_count_in_use(s->kubelet, a);
    return error;
}

/* --- sessions --- */

static bool driver_can(const struct session *s, enum csi_ability ability)
{
    return (val_int(s->driver->details, "abilities") & 1 << ability) != 0;
}

static const char *staging_path(const struct session *s)
{
    const char *root = s->kubelet->settings->root_dir;
    return s->note->block_pod != NULL
               ? str_printf(s->arena, "%s" CSI_PLUGIN_DIR "/volumeDevices/staging/%s", root,
                            s->note->name)
               : str_printf(s->arena, "%s" CSI_PLUGIN_DIR "/%s/%s/globalmount", root,
                            s->note->driver, csi_digest(s->arena, s->note->handle));
}

static const char *target_path(const struct session *s)
{
    return s->note->block_pod != NULL
               ? str_printf(s->arena, "%s" CSI_PLUGIN_DIR "/volumeDevices/publish/%s/%s",
                            s->kubelet->settings->root_dir, s->note->name, s->note->block_pod)
               : path_join(s->arena, s->directory, "mount");
}

/* Find the driver and the volume's paths. */
static const char *session_locate(struct session *s)
{
    struct arena *a = s->arena;
    const char *driver = s->note->driver;
    s->driver = plugin_named(plugins_of(s->kubelet, a, &csi_driver_kind), driver);
    if (s->driver == NULL) {
        return str_printf(a, "driver name %s not found in the list of registered CSI drivers",
                          driver);
    }
    s->fields = val_new_map(a);
    val_set_str(a, s->fields, "volume_id", s->note->handle);
    val_set_str(a, s->fields, "target_path", target_path(s));
    if (s->note->persistent && driver_can(s, CSI_STAGES)) {
        val_set_str(a, s->fields, "staging_target_path", staging_path(s));
    }
    return NULL;
}

static bool session_begin(const struct session *s, const bool *give_up)
{
    return volume_lock_acquire(s->kubelet, s->task, csi_unique_name(s->arena, s->note), give_up);
}

static void session_end(const struct session *s)
{
    volume_lock_release(s->kubelet, csi_unique_name(s->arena, s->note));
}

static struct rpc_result call(const struct session *s, const struct rpc_method *method)
{
    free(dict_remove(&s->kubelet->volumes->untouched, slice_str(s->directory)));
    return csi_call(s->kubelet, s->task, s->arena, s->driver, method, s->fields);
}

/* --- setting up --- */

/* A driver that has only refused a volume has nothing to undo. It might refuse that too, and so
 * keep the pod from being deleted. `path` is what the call was to mount. */
static const char *call_to_mount(const struct session *s, const struct rpc_method *method,
                                 const char *path)
{
    struct dict *untouched = &s->kubelet->volumes->untouched;
    bool was_untouched = dict_get(untouched, slice_str(s->directory)) != NULL;
    struct rpc_result result = call(s, method);
    const char *unreadable = NULL;
    if (was_untouched && csi_is_final(result) && !has_other_pod(s, &unreadable) &&
        unreadable == NULL && host_aside(s->task, s->arena, remove_empty, path) == NULL) {
        dict_ensure(untouched, slice_str(s->directory), 1);
    }
    return result.error;
}

static const char *load_secret(const struct session *s, const struct volume_job *job,
                               const char *field)
{
    const struct val *reference = val_probe(job->source, field);
    const char *namespace =
        job->pv != NULL ? val_str(reference, "namespace") : meta_namespace(job->pod);
    struct api_reply reply = {0};
    if (reference != NULL) {
        reply = node_read(s->kubelet, s->task, s->arena, KUBE_RESOURCE(secrets), namespace,
                          val_str(reference, "name"));
    }
    val_set(s->arena, s->fields, "secrets", volume_data_of(s->arena, reply.object));
    return reply.error;
}

static const char *read_policy(struct session *s)
{
    struct api_reply reply =
        node_read(s->kubelet, s->task, s->arena, KUBE_RESOURCE(csidrivers), "", s->note->driver);
    const char *mode = csi_lifecycle_mode(s->note);
    s->policy = val_get(reply.object, "spec");
    if (val_has(s->policy, CSI_REFRESH_PERIOD) && s->kubelet->volumes->refresh_at_ms == 0) {
        csi_drivers_refresh(s->kubelet); /* the period was set after the driver had registered */
    }
    if (reply.error != NULL) {
        return reply.code == 404 && s->note->persistent ? NULL : reply.error;
    }
    return val_contains(val_get(s->policy, "volumeLifecycleModes"), mode)
               ? NULL
               : str_printf(s->arena, "volume mode \"%s\" not supported by the driver", mode);
}

/* A driver whose limit changes may find the node full. The pod fails, to be replaced elsewhere. */
static void give_up_if_full(const struct session *s, const struct volume_job *job)
{
    struct api_reply reply =
        node_read(s->kubelet, s->task, s->arena, KUBE_RESOURCE(volumeattachments), "",
                  csi_attachment_name(s->kubelet, s->arena, s->note));
    if (!val_bool(reply.object, "status.attached") &&
        val_int(reply.object, "status.attachError.errorCode") == RPC_RESOURCE_EXHAUSTED) {
        const struct pod_eviction full = {.reason = "VolumeAttachmentLimitExceeded",
                                          .message = "The node can attach no more volumes.",
                                          .grace_s = -1};
        csi_drivers_refresh(s->kubelet);
        pods_evict(s->kubelet, meta_uid(job->pod), &full);
    }
}

/* Once the Node shows the volume in use, the controller does not detach it. */
static const char *check_attachment(const struct session *s, struct volume_job *job)
{
    if (job->pv == NULL || !val_bool_or(s->policy, "attachRequired", true)) {
        return NULL;
    }
    const char *name = csi_unique_name(s->arena, s->note);
    const struct val *status = val_get(s->kubelet->facts->node, "status");
    struct api_reply reply = {0};
    if (val_contains(val_get(status, "volumesInUse"), name) &&
        val_find(val_get(status, "volumesAttached"), "name", name) != NULL) {
        reply = node_read(s->kubelet, s->task, s->arena, KUBE_RESOURCE(volumeattachments), "",
                          csi_attachment_name(s->kubelet, s->arena, s->note));
    }
    job->waiting = !val_bool(reply.object, "status.attached") || meta_is_deleting(reply.object);
    if (job->waiting && val_has(s->policy, CSI_REFRESH_PERIOD)) {
        give_up_if_full(s, job);
    }
    val_set(s->arena, s->fields, "publish_context",
            val_clone(s->arena, val_at(reply.object, "status.attachmentMetadata")));
    return reply.error == NULL && job->waiting ? "the volume is not attached to this node yet"
                                               : reply.error;
}

static void describe_use(const struct session *s, const struct volume_job *job)
{
    struct arena *a = s->arena;
    struct val *capability = val_ensure(a, s->fields, "volume_capability", VAL_MAP);
    for (size_t i = 0; i < ARRAY_LEN(access_modes); i++) {
        if (i == 0 ||
            val_str_is(val_first(val_at(job->pv, "spec.accessModes")), "", access_modes[i][0])) {
            val_set_str(a, capability, "access_mode.mode",
                        access_modes[i][driver_can(s, CSI_MULTI_WRITER) ? 1 : 2]);
        }
    }
    struct val *access = val_add(capability, job->block ? "block" : "mount", val_new_map(a));
    if (!job->block) {
        val_add_nonempty(a, access, "fs_type", val_str(job->source, "fsType"));
        val_set(a, access, "mount_flags", val_clone(a, val_at(job->pv, "spec.mountOptions")));
    }
    if (!job->block && job->group >= 0 && driver_can(s, CSI_MOUNT_GROUP)) {
        val_set_str(a, access, "volume_mount_group", str_printf(a, "%" PRId64, job->group));
    }
    val_set_bool(a, s->fields, "readonly", job->read_only);
    val_set(a, s->fields, "volume_context", val_clone(a, val_at(job->source, "volumeAttributes")));
}

static const char *stage(const struct session *s, const struct volume_job *job)
{
    const char *path = val_get_str(s->fields, "staging_target_path");
    if (path == NULL || dict_get(&s->kubelet->volumes->staged, slice_str(path)) != NULL) {
        return NULL;
    }
    const char *error = load_secret(s, job, "nodeStageSecretRef");
    if (error == NULL) {
        error =
            *job->is_canceled ? VOLUME_CANCELED : host_aside(s->task, s->arena, make_staging, path);
    }
    return error != NULL ? error : call_to_mount(s, &csi_stage, path);
}

/* Only a publish to a new target proves that the driver still has the volume staged. */
static void remember_staged(const struct session *s, bool is_staged)
{
    struct dict *staged = &s->kubelet->volumes->staged;
    const char *path = val_get_str(s->fields, "staging_target_path");
    if (path != NULL && is_staged) {
        dict_ensure(staged, slice_str(path), 1);
    } else if (path != NULL) {
        free(dict_remove(staged, slice_str(path)));
    }
}

static const char *publish(const struct session *s, struct volume_job *job)
{
    struct arena *a = s->arena;
    struct val *context = val_ensure(a, s->fields, "volume_context", VAL_MAP);
    if (val_bool(s->policy, "podInfoOnMount")) {
        for (size_t i = 0; i < ARRAY_LEN(pod_facts); i++) {
            val_put(a, context, pod_facts[i][0],
                    val_new_str(a, val_str(job->pod, pod_facts[i][1])));
        }
        val_put(a, context, "csi.storage.k8s.io/ephemeral",
                val_new_str(a, job->pv == NULL ? "true" : "false"));
    }
    const char *error = load_secret(s, job, "nodePublishSecretRef");
    struct val *tokens = val_new_map(a);
    VAL_EACH (requested, val_get(s->policy, "tokenRequests")) {
        const struct val *token = NULL;
        error = error != NULL ? error : volume_token(job, requested, &token);
        val_put(a, tokens, val_str(requested, "audience"), val_clone(a, token));
    }
    if (tokens->len > 0) {
        val_put(a,
                val_bool(s->policy, "serviceAccountTokenInSecrets") ? val_get(s->fields, "secrets")
                                                                    : context,
                "csi.storage.k8s.io/serviceAccount.tokens",
                val_new_str(a, kube_json_text(a, tokens)));
    }
    if (*job->is_canceled) {
        return VOLUME_CANCELED;
    }
    error = error != NULL ? error : file_make_dirs(a, dirname(str_copy(a, job->path)), 0750);
    if (error == NULL) {
        error = call_to_mount(s, &csi_publish, job->path);
        if (error != NULL || job->state->path == NULL) {
            remember_staged(s, error == NULL);
        }
    }
    return error;
}

static bool kubelet_applies_group(const struct session *s, const struct volume_job *job)
{
    const char *policy = val_str(s->policy, "fsGroupPolicy");
    const struct val *modes = val_at(job->pv, "spec.accessModes");
    bool exclusive = job->pv == NULL || val_contains(modes, "ReadWriteOnce") ||
                     val_contains(modes, "ReadWriteOncePod");
    return !job->block && !driver_can(s, CSI_MOUNT_GROUP) && !str_eq(policy, "None") &&
           (str_eq(policy, "File") || (exclusive && !val_str_is(job->source, "fsType", "")));
}

static struct growth grow(struct volume_job *job, const void *session, int64_t bytes)
{
    const struct session *s = session;
    val_set_str(s->arena, s->fields, "volume_path", job->path);
    val_set_int(s->arena, s->fields, "capacity_range.required_bytes", bytes);
    const char *error = load_secret(s, job, "nodeExpandSecretRef");
    if (error != NULL) {
        return (struct growth){.error = error};
    }
    struct rpc_result result = call(s, &csi_expand);
    return (struct growth){result.error, csi_is_final(result), csi_is_infeasible(result)};
}

/* The path of a mount is not resolved itself, because its file system may hang. */
static bool takes_labels(struct arena *a, const char *path)
{
    char parent[PATH_MAX];
    return host_has_selinux() && realpath(dirname(str_copy(a, path)), parent) != NULL &&
           host_mount_has_option(a, file_read_kernel(a, "/proc/self/mountinfo"),
                                 path_join(a, parent, strrchr(path, '/') + 1), "seclabel");
}

/* A mount's label cannot change, so the pod's own note decides, and any other one must agree. A
 * volume keeps the rule under which it was mounted, even if the gate has changed since. Otherwise
 * no rollout could replace its pod. */
static const char *choose_label(const struct session *s, const struct volume_job *job,
                                const char **label)
{
    struct arena *a = s->arena;
    const char *error = NULL;
    const struct csi_note *own = csi_note_read(a, s->directory, &error);
    if (error != NULL || own != NULL || job->pv == NULL || job->block || !host_has_selinux()) {
        *label = own != NULL ? own->label : NULL;
        return error;
    }
    const char *unreadable = NULL;
    const struct val *present = val_get(csi_noted_volumes(s->kubelet, a, "", NULL, &unreadable),
                                        csi_unique_name(a, s->note));
    if (val_is(present, VAL_NULL)) {
        return NULL;
    }
    const struct selinux_use use = {
        job->pod, job->pv, job->state->name, selinux_file_label(a, &error),
        !val_str_is(present, "", "") || kube_gate_on(s->kubelet->settings->gates, "SELinuxMount")};
    if (error == NULL && val_bool(s->policy, "seLinuxMount")) {
        error = selinux_mount_label(a, &use, label);
    }
    if (error == NULL && present != NULL && !str_eq(present->string, str_or(*label, ""))) {
        return str_printf(a, "conflicting SELinux labels of volume %s: \"%s\" and \"%s\"",
                          s->note->name, present->string, str_or(*label, ""));
    }
    if (!use.any_access_mode && str_or(*label, "")[0] == '\0') {
        *label = NULL;
    }
    return error;
}

static bool has_label(const struct csi_note *note)
{
    return str_or(note->label, "")[0] != '\0';
}

void csi_keep_if_mounted(struct volume_job job)
{
    struct arena *a = job.arena;
    const char *unread = NULL; /* the volume is then set up as usual, which reports it */
    const struct session s = {job.kubelet, job.task, a, job.path,
                              .note = csi_note_read(a, job.path, &unread)};
    if (s.note != NULL && host_is_mount(target_path(&s))) {
        job.path = target_path(&s);
        job.relabel = !has_label(s.note) && takes_labels(a, job.path);
        volume_mark_ready(&job);
    }
}

static const char *mount_and_grow(struct session *s, struct volume_job *job, struct csi_note *note)
{
    describe_use(s, job);
    const char *error = read_policy(s);
    error = error != NULL ? error : choose_label(s, job, &note->label);
    if (has_label(note)) {
        val_append_str(s->arena, s->fields, "volume_capability.mount.mount_flags",
                       str_printf(s->arena, "context=\"%s\"", note->label));
    }
    bool republishes = val_bool(s->policy, "requiresRepublish");
    bool expands = job->claim != NULL && !job->read_only && driver_can(s, CSI_EXPANDS);
    if (error == NULL && (job->is_first || republishes)) {
        error = *job->is_canceled ? VOLUME_CANCELED : write_note(s, job);
        if (error == NULL && job->is_first) {
            /* If a power cut emptied the note, the driver would never be told to undo its work. */
            error = host_aside(s->task, s->arena, write_back,
                               path_join(s->arena, s->directory, CSI_NOTE));
        }
        error = error != NULL ? error : check_attachment(s, job);
        error = error != NULL || !job->is_first ? error : stage(s, job);
        error = error != NULL ? error : publish(s, job);
        if (error == NULL && !*job->is_canceled && kubelet_applies_group(s, job)) {
            error = volume_share(job);
        }
    }
    if (error == NULL && expands && !*job->is_canceled) {
        volume_expand(job, grow, s);
    }
    job->relabel = !has_label(note) && takes_labels(s->arena, job->path);
    job->renew_at_us = republishes || expands ? kubelet_now_us() + VOLUME_REVISIT_US : INT64_MAX;
    return error;
}

const char *volume_csi(struct volume_job *job)
{
    struct csi_note note = note_for(job);
    struct session s = {job->kubelet, job->task, job->arena, job->path, .note = &note};
    job->path = target_path(&s);
    if (!session_begin(&s, job->is_canceled)) {
        return VOLUME_CANCELED;
    }
    const char *error = session_locate(&s);
    job->waiting = error != NULL;
    error = error != NULL ? error : mount_and_grow(&s, job, &note);
    session_end(&s);
    return error;
}

struct disk_stats node_volumes_ask_driver(struct kubelet *k, struct task *task, struct arena *a,
                                          const char *directory)
{
    const char *unread = NULL; /* the volume has no figures this time */
    struct session s = {k, task, a, directory, .note = csi_note_read(a, directory, &unread)};
    if (s.note == NULL || session_locate(&s) != NULL || !driver_can(&s, CSI_HAS_STATS)) {
        return (struct disk_stats){0};
    }
    val_set_str(a, s.fields, "volume_path", val_str(s.fields, "target_path"));
    return csi_stats_of(call(&s, &csi_get_stats).reply);
}

/* --- tearing down --- */

/* A driver may be wrong about its success, so the path has to go too. */
static const char *release(const struct session *s, const struct rpc_method *method,
                           host_path_fn *clear, const char *path)
{
    struct rpc_result result = call(s, method);
    if (result.error != NULL && result.code != RPC_NOT_FOUND) {
        return result.error;
    }
    return host_aside(s->task, s->arena, clear, path);
}

static const char *unpublish(const struct session *s)
{
    return release(s, &csi_unpublish, remove_empty, target_path(s));
}

/* No pod writes into the staging folder of a raw device, so what is left there is the driver's. */
static const char *unstage(const struct session *s)
{
    remember_staged(s, false);
    host_path_fn *clear = s->note->block_pod != NULL ? host_remove_tree : remove_staging;
    return release(s, &csi_unstage, clear, staging_path(s));
}

/* A pod need not wait until its volume is unstaged. Its note, which moves in one step, keeps the
 * volume in use, and the sweep for orphans tries again. A sweep that has begun would miss it. */
static const char *unstage_or_leave(const struct session *s)
{
    struct arena *a = s->arena;
    const char *directory = orphan_directory(s);
    const char *error = unstage(s);
    if (error == NULL ||
        dict_get(&s->kubelet->volumes->pods, slice_str(csi_orphan_uid(a, s->note))) != NULL ||
        file_make_dirs(a, directory, 0750) != NULL || rename(s->directory, directory) != 0) {
        return error;
    }
    node_volumes_sweep(s->kubelet, csi_orphan_uid(a, s->note));
    log_warn(s->kubelet->log, "cannot unstage a volume", F_STR("volume", s->note->name),
             F_STR("error", error));
    return NULL;
}

static const char *if_last_user(const struct session *s,
                                const char *(*then)(const struct session *))
{
    const char *unreadable = NULL;
    if (!val_has(s->fields, "staging_target_path") || has_other_pod(s, &unreadable)) {
        return NULL;
    }
    return unreadable == NULL
               ? then(s)
               : str_printf(s->arena, "the volume stays staged, because %s cannot be read",
                            unreadable);
}

/* Then there is nothing to undo, and the driver may be gone. */
static bool is_untouched(const struct session *s)
{
    return dict_get(&s->kubelet->volumes->untouched, slice_str(s->directory)) != NULL &&
           host_aside(s->task, s->arena, check_absent, staging_path(s)) == NULL;
}

static const char *remove_note(const struct session *s)
{
    struct arena *a = s->arena;
    const char *error = host_aside(s->task, a, remove_empty, path_join(a, s->directory, "mount"));
    if (error != NULL) {
        return error;
    }
    free(dict_remove(&s->kubelet->volumes->untouched, slice_str(s->directory)));
    (void)unlink(path_join(a, s->directory, CSI_NOTE)); /* rmdir reports what is left */
    csi_count_in_use(s->kubelet, a);
    return rmdir(s->directory) == 0 || errno == ENOENT ? NULL
                                                       : file_error(a, "remove", s->directory);
}

const char *csi_tear_down(struct kubelet *k, struct task *task, struct arena *a, const char *path)
{
    const char *error = NULL;
    struct session s = {k, task, a, path, .note = csi_note_read(a, path, &error)};
    if (error != NULL) {
        return error;
    }
    if (s.note == NULL) {
        return host_is_mount(path_join(a, path, "mount"))
                   ? str_printf(a, "%s is mounted, and its " CSI_NOTE " cannot be read", path)
                   : remove_note(&s);
    }
    if (!session_begin(&s, NULL)) {
        return VOLUME_CANCELED;
    }
    if (!is_untouched(&s)) {
        error = session_locate(&s);
        error = error != NULL || str_eq(path, orphan_directory(&s)) ? error : unpublish(&s);
        error = error != NULL ? error : if_last_user(&s, unstage_or_leave);
    }
    error = error != NULL ? error : remove_note(&s);
    session_end(&s);
    return error;
}

void csi_sync(struct kubelet *k, struct task *task, struct arena *a, const char *path)
{
    const char *error = NULL;
    struct session s = {k, task, a, path, .note = csi_note_read(a, path, &error)};
    const char *target = s.note != NULL ? target_path(&s) : path_join(a, path, "mount");
    error = str_or(host_aside(task, a, write_back, target), error);
    if (error != NULL) {
        log_warn(k->log, "cannot sync a volume", F_STR("error", error));
    }
}

/* An inline volume stays, because unpublishing deletes it. */
const char *csi_halt(struct kubelet *k, struct task *task, struct arena *a, const char *path)
{
    const char *error = NULL;
    struct session s = {k, task, a, path, .note = csi_note_read(a, path, &error)};
    if (s.note == NULL || !s.note->persistent) {
        return error;
    }
    if (!session_begin(&s, NULL)) {
        return VOLUME_CANCELED;
    }
    bool is_touched = !is_untouched(&s);
    error = is_touched ? session_locate(&s) : NULL;
    error = error != NULL || !is_touched ? error : unpublish(&s);
    if (error == NULL) {
        dict_ensure(&k->volumes->unpublished, slice_str(path), 1);
        error = is_touched ? if_last_user(&s, unstage) : NULL;
    }
    session_end(&s);
    return error;
}
