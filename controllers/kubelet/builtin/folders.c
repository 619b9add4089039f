/* folders.c - carry out the orders that the controller has written on this node's volumes.
 *
 * The directory is never listed, so a folder without a volume is never touched. It may be shared
 * with other programs, so its mode is never changed: each volume's folder is private by itself.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "api/kube/object/well_known.h"
#include "controllers/kubelet/builtin/internal.h"
#include "controllers/kubelet/cluster/events.h"
#include "controllers/kubelet/cluster/objects.h"
#include "controllers/kubelet/host/config.h"
#include "controllers/kubelet/host/files.h"

#define ORDERS_MAX 256u /* done in one pass; the others follow when the controller has seen that */
#define WITHDRAWN ""    /* an order_fn's fault that is none */
#define LOOK_MS 10000u  /* between two looks for lost folders */

typedef const char *folder_fn(struct arena *a, const char *directory, const struct val *volume);
typedef const char *order_fn(struct node_built_ins *all, struct task *task, struct arena *a,
                             const struct val *volume);

static const char *folder_with_order(struct arena *a, const char *directory,
                                     const struct val *volume, const char *order)
{
    const struct val *annotations = val_at(volume, "metadata.annotations");
    const char *name = meta_name(volume);
    const char *path = path_join(a, directory, name);
    bool agrees = str_eq(val_str(val_get(annotations, LOCAL_ORDER_ANNOTATION), ""), order) &&
                  val_str_is(val_get(annotations, ANNOTATION_PROVISIONED_BY), "", LOCAL_STORAGE) &&
                  str_starts(name, "pvc-") && name_is_valid(NAME_DNS_SUBDOMAIN, name) &&
                  str_in(val_str(volume, "spec.local.path"),
                         STRINGS(path, path_join(a, path, LOCAL_CONTENT_FOLDER)));
    return agrees ? path : NULL;
}

const char *folder_to_make(struct arena *a, const char *directory, const struct val *volume)
{
    const char *path = folder_with_order(a, directory, volume, LOCAL_ORDER_MAKE);
    return path != NULL && !val_str_is(volume, "spec.local.path", path) ? path : NULL;
}

const char *folder_to_remove(struct arena *a, const char *directory, const struct val *volume)
{
    const char *claim = val_str(volume, "spec.claimRef.uid");
    if (claim[0] == '\0' || !val_str_is(volume, "status.phase", "Released") ||
        !val_str_is(volume, "spec.persistentVolumeReclaimPolicy", "Delete")) {
        return NULL;
    }
    return folder_with_order(a, directory, volume, str_printf(a, LOCAL_ORDER_REMOVE "%s", claim));
}

static const char *folder_to_keep(struct arena *a, const char *directory, const struct val *volume)
{
    return folder_with_order(a, directory, volume, "");
}

/* Returns a descriptor of the folder, which is made unless it exists; or -1. */
static int ensure_folder(int parent, const char *name, mode_t mode, struct stat *status)
{
    bool exists = parent >= 0 && (mkdirat(parent, name, mode) == 0 || errno == EEXIST);
    int fd = exists ? openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
    if (fd >= 0 && (fstat(fd, status) != 0 || fsync(parent) != 0)) {
        file_close(fd);
        return -1;
    }
    return fd;
}

/* Any user of a pod may write to it. The mode 0 marks an unfinished one. */
static bool make_content(int folder)
{
    struct stat status;
    int fd = ensure_folder(folder, LOCAL_CONTENT_FOLDER, 0, &status);
    bool made = fd >= 0 && ((status.st_mode & ACCESSPERMS) != 0 || fchmod(fd, ACCESSPERMS) == 0) &&
                fsync(fd) == 0;
    file_close(fd);
    return made;
}

/* It has to outlast a power cut, because it is not made twice. */
const char *folder_make(struct arena *a, const char *path)
{
    const char *directory = dirname(str_copy(a, path));
    const char *fault = file_make_dirs(a, directory, S_IRWXU);
    if (fault != NULL) {
        return fault;
    }
    struct stat status;
    int parent = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int folder = ensure_folder(parent, basename(str_copy(a, path)), S_IRWXU, &status);
    if (folder >= 0 &&
        (status.st_uid != geteuid() || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0)) {
        fault = str_printf(a, "%s is open to other users of the host", path);
    } else if (folder < 0 || !make_content(folder)) {
        fault = file_fault(a, "create", path);
    }
    file_close(folder);
    file_close(parent);
    return fault;
}

static const char *make(struct node_built_ins *all, struct task *task, struct arena *a,
                        const struct val *volume)
{
    return host_aside(task, a, folder_make, folder_to_make(a, all->directory, volume));
}

/* What a pod mounts on its volume appears here too. If that hung, no further folder would be made. */
static const char *confirm_absence(struct arena *a, const char *path)
{
    (void)a;
    bool is_absent =
        !host_is_mount(path) && access(path, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR);
    return is_absent ? NULL : WITHDRAWN;
}

/* The watch may lag, so the server has to confirm the order. A node may only list its volumes. */
static const char *remove_confirmed(struct node_built_ins *all, struct task *task, struct arena *a,
                                    const struct val *volume)
{
    struct kubelet *k = all->kubelet;
    const char *query = str_printf(a,
                                   "/api/v1/persistentvolumes?labelSelector=" LOCAL_NODE_LABEL
                                   "%%3D%s&fieldSelector=metadata.name%%3D%s",
                                   k->settings->name, meta_name(volume));
    struct api_reply reply = node_call(k, task, a, "GET", query, NULL);
    const struct val *current =
        val_find(val_get(reply.object, "items"), "metadata.uid", meta_uid(volume));
    const char *path = folder_to_remove(a, all->directory, current);
    if (path == NULL) {
        return reply.fault != NULL ? reply.fault : WITHDRAWN;
    }
    if (host_aside(task, a, confirm_absence, path) != NULL) {
        log_info(k->log, "removing the folder of a released volume", F_STR("path", path));
    }
    return host_remove_tree_aside(task, a, path);
}

static const char *confirm_loss(struct node_built_ins *all, struct task *task, struct arena *a,
                                const struct val *volume)
{
    (void)all;
    return host_aside(task, a, confirm_absence, val_str(volume, "spec.local.path"));
}

/* Returns the UIDs of the volumes that are done, or NULL for none. */
static const char *obey(struct node_built_ins *all, struct task *task, struct arena *a,
                        folder_fn *is_ordered, order_fn *carry_out, bool *failed)
{
    struct objects volumes = follower_list(all->volumes, a, "");
    objects_sort_by_name(volumes);
    struct val *ordered = val_new_list(a);
    for (size_t i = 0; i < volumes.n; i++) {
        if (is_ordered(a, all->directory, volumes.items[i]) != NULL) {
            val_push(ordered, val_copy(a, volumes.items[i]));
        }
    }
    const char *done[ORDERS_MAX + 1] = {NULL};
    size_t n_done = 0;
    for (const struct val *volume = val_first(ordered);
         volume != NULL && n_done < ORDERS_MAX && task_sleep(task, 0); volume = volume->next) {
        const char *fault = carry_out(all, task, a, volume);
        if (fault == NULL) {
            done[n_done++] = meta_uid(volume);
        } else if (!str_eq(fault, WITHDRAWN)) {
            *failed = true;
            node_event(all->kubelet, "Warning", "LocalStorageFailed", "volume %s: %s",
                       meta_name(volume), fault);
        }
    }
    return n_done > 0 ? str_join(a, done, ",") : NULL;
}

static bool is_loaded(const struct node_built_ins *all)
{
    return all->directory == NULL || follower_is_loaded(all->volumes);
}

uint64_t folders_make(void *arg, struct task *task, struct arena *a)
{
    struct chore *chore = arg;
    struct node_built_ins *all = chore->all;
    if (!is_loaded(all)) {
        return PERIODIC_WHEN_WOKEN;
    }
    bool failed = false;
    struct val *patch = val_new_map(a);
    built_ins_set(a, patch, "labels", LOCAL_STORAGE, all->directory != NULL ? "true" : NULL);
    const char *name = meta_name(built_ins_node(all));
    if (all->directory != NULL && name[0] != '\0' && name_is_valid(NAME_LABEL_VALUE, name)) {
        built_ins_set(a, patch, "labels", LOCAL_NODE_LABEL, name); /* its volumes select it */
    }
    built_ins_set(a, patch, "annotations", LOCAL_DIRECTORY_ANNOTATION, all->directory);
    built_ins_set(a, patch, "annotations", LOCAL_MADE_ANNOTATION,
                  obey(all, task, a, folder_to_make, make, &failed));
    built_ins_set(a, patch, "annotations", LOCAL_MISSING_ANNOTATION,
                  obey(all, task, a, folder_to_keep, confirm_loss, &failed));
    bool has_volumes = follower_list(all->volumes, a, "").n > 0;
    return built_ins_answer(chore, task, a, patch, failed,
                            has_volumes ? LOOK_MS : PERIODIC_WHEN_WOKEN);
}

uint64_t folders_remove(void *arg, struct task *task, struct arena *a)
{
    struct chore *chore = arg;
    if (!is_loaded(chore->all)) {
        return PERIODIC_WHEN_WOKEN;
    }
    bool failed = false;
    struct val *patch = val_new_map(a);
    built_ins_set(a, patch, "annotations", LOCAL_REMOVED_ANNOTATION,
                  obey(chore->all, task, a, folder_to_remove, remove_confirmed, &failed));
    return built_ins_answer(chore, task, a, patch, failed, PERIODIC_WHEN_WOKEN);
}
