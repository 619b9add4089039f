/* plain.c - volumes that are a directory or a mount: emptyDir, hostPath, local and NFS. */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/pod.h"
#include "node/kubelet/cluster/events.h"
#include "node/kubelet/host/cgroup_limits.h"
#include "node/kubelet/volume/internal.h"

#define OPTIONS_ANNOTATION "volume.beta.kubernetes.io/mount-options" /* replaces the field */
#define SHARED_BITS (S_ISGID | 0770u) /* of a top directory that fsGroup has been applied to */
#define SHARE_PATIENCE_MS 60000u      /* for a walk that fails partway; over: the pod starts */

static const struct {
    const char *type, *noun;
    mode_t format;
} host_path_types[] = {
    {"Directory", "directory", S_IFDIR},      {"File", "file", S_IFREG},
    {"Socket", "socket file", S_IFSOCK},      {"CharDevice", "character device", S_IFCHR},
    {"BlockDevice", "block device", S_IFBLK},
};

/* Work on a file system that may hang, for host_offload. */
struct path_work {
    const struct volume_job *job;
    bool is_device;
    bool may_retry; /* as in host_share_tree */
    const char *error;
};

/* The making of a pod's own directory, for host_offload. */
struct directory_work {
    const struct volume_job *job;
    const char *medium;
    int64_t memory_bytes;
    bool lacks_noswap;
    const char *error;
};

static int64_t lower_limit(int64_t x, int64_t y)
{
    return y > 0 && y < x ? y : x;
}

static int64_t huge_page_bytes(const struct volume_job *job, const char *medium)
{
    int64_t found = 0;
    VAL_EACH (request, pod_requests(job->arena, job->pod, 0)) {
        struct quantity size = {0};
        if (resource_is_huge_pages(request->key) &&
            quantity_parse(slice_str(strchr(request->key, '-') + 1), &size) == NULL &&
            (str_eq(medium, "HugePages") || strcasecmp(medium, request->key) == 0)) {
            found = quantity_value(size);
        }
    }
    return found;
}

/* Linux before 6.4 refuses noswap, and prints each refusal on the console. */
static bool mount_tmpfs(struct directory_work *work)
{
    const struct volume_job *job = work->job;
    const char *options = str_printf(job->arena, "noswap,mode=0,size=%" PRId64, work->memory_bytes);
    if (!work->lacks_noswap && mount("tmpfs", job->path, "tmpfs", 0, options) == 0) {
        return true;
    }
    bool refused = work->lacks_noswap || errno == EINVAL;
    if (!refused || mount("tmpfs", job->path, "tmpfs", 0, strchr(options, ',') + 1) != 0) {
        return false;
    }
    work->lacks_noswap = true;
    return true;
}

static const char *mount_memory(struct directory_work *work)
{
    const struct volume_job *job = work->job;
    const char *medium = work->medium;
    struct arena *a = job->arena;
    if (str_eq(medium, "Memory")) {
        return mount_tmpfs(work) ? NULL : file_error(a, "mount", job->path);
    }
    int64_t page_bytes = huge_page_bytes(job, medium);
    if (page_bytes == 0) {
        return str_printf(a, "the medium %s is unknown, or the pod requests no such pages",
                          str_quote(a, medium));
    }
    const char *options = str_printf(a, "mode=0,pagesize=%" PRId64, page_bytes);
    return mount("nodev", job->path, "hugetlbfs", 0, options) == 0
               ? NULL
               : file_error(a, "mount", job->path);
}

/* Every release, and upstream's kubelet, makes this folder with a pod's first container. */
static bool has_had_container(struct arena *a, const char *pod_dir)
{
    return files_exist(path_join(a, pod_dir, "containers"));
}

/* A directory keeps what the pod's containers have made of it. Before the first of them, its mode
 * may be that of a driver which came first. The mode 0 marks one that is new, as after a reboot. */
static const char *set_first_mode(const struct volume_job *job, const char *medium)
{
    struct arena *a = job->arena;
    struct stat status;
    if (has_had_container(a, node_pod_dir(job->kubelet, a, meta_uid(job->pod))) &&
        stat(job->path, &status) == 0 && (status.st_mode & ACCESSPERMS) != 0) {
        return NULL;
    }
    mode_t mode =
        ACCESSPERMS | (job->group >= 0 ? S_ISGID : 0u) | (str_eq(medium, "Memory") ? S_ISVTX : 0u);
    bool ready = chown(job->path, (uid_t)-1, (gid_t)job->group) == 0 && chmod(job->path, mode) == 0;
    return ready ? NULL : file_error(a, "set the mode of", job->path);
}

/* The table of mounts can be large, so it does not stay in the job's arena. */
static bool is_in_memory(const char *mount_point)
{
    struct arena *a = xarena_create(0);
    int fd = host_open_own(a, mount_point, host_memory_mounts(a));
    file_close(fd);
    arena_destroy(&a);
    return fd >= 0;
}

/* What a container or a driver has mounted there is left alone. */
static void make_directory(void *arg)
{
    struct directory_work *work = arg;
    const struct volume_job *job = work->job;
    struct arena *a = job->arena;
    bool has_medium = work->medium[0] != '\0';
    bool is_mount = host_is_mount(job->path);
    if (is_mount && !(has_medium && is_in_memory(job->path))) {
        return;
    }
    const char *error = file_make_dirs(a, dirname(str_copy(a, job->path)), 0750);
    if (error == NULL) {
        error = file_make_dirs(a, job->path, 0);
    }
    if (error == NULL && has_medium && !is_mount) {
        error = mount_memory(work);
    }
    work->error = error != NULL ? error : set_first_mode(job, work->medium);
}

const char *volume_make_directory(struct volume_job *job, const char *medium, int64_t bytes_max)
{
    struct kubelet *k = job->kubelet;
    int64_t of_node = quantity_value(quantities_get(k->facts->allocatable, "memory"));
    int64_t of_pod = cgroup_limits_of_pod(job->arena, job->pod, 0).memory_bytes;
    struct directory_work work = {
        .job = job,
        .medium = medium,
        .memory_bytes = lower_limit(lower_limit(of_node, bytes_max), of_pod),
        .lacks_noswap = k->volumes->lacks_noswap,
    };
    host_offload(job->task, make_directory, &work);
    k->volumes->lacks_noswap |= work.lacks_noswap;
    return work.error;
}

const char *volume_empty_dir(struct volume_job *job)
{
    int64_t bytes_max = quantity_value(quantity_of(val_get(job->source, "sizeLimit")));
    return volume_make_directory(job, val_str(job->source, "medium"), bytes_max);
}

static void check_host_path(void *arg)
{
    struct path_work *work = arg;
    const struct volume_job *job = work->job;
    struct arena *a = job->arena;
    const char *type = val_str(job->source, "type");
    const char *error = NULL;
    if (str_ends(type, "OrCreate") && access(job->path, F_OK) != 0 && errno == ENOENT) {
        error = str_starts(type, "File") ? file_write(a, job->path, (struct slice){0}, 0644)
                                         : file_make_dirs(a, job->path, 0755);
    }
    for (size_t i = 0; error == NULL && i < ARRAY_LEN(host_path_types); i++) {
        struct stat status;
        if (str_starts(type, host_path_types[i].type) &&
            (stat(job->path, &status) != 0 ||
             (status.st_mode & S_IFMT) != host_path_types[i].format)) {
            error = str_printf(a, "hostPath type check failed: %s is not a %s", job->path,
                               host_path_types[i].noun);
        }
    }
    work->error = error;
}

static void check_local_path(void *arg)
{
    struct path_work *work = arg;
    const char *path = val_str(work->job->source, "path");
    struct stat status;
    if (stat(path, &status) != 0) {
        work->error = file_error(work->job->arena, "stat", path);
    } else {
        work->is_device = S_ISBLK(status.st_mode);
    }
}

/* Each path of the host is checked under a lock. So a path that hangs blocks only one thread,
 * however many pods use it, and the pods that wait for the lock can still be deleted. */
static const char *check_locked(struct path_work *work, bool is_local)
{
    const struct volume_job *job = work->job;
    const char *key = str_printf(job->arena, "check %s", val_str(job->source, "path"));
    if (!volume_lock_acquire(job->kubelet, job->task, key, job->is_canceled)) {
        return VOLUME_CANCELED;
    }
    if (is_local) {
        host_offload(job->task, check_local_path, work);
    } else {
        host_offload(job->task, check_host_path, work);
    }
    volume_lock_release(job->kubelet, key);
    return work->error;
}

const char *volume_host_path(struct volume_job *job)
{
    job->path = val_str(job->source, "path");
    bool has_type = val_str(job->source, "type")[0] != '\0';
    return has_type ? check_locked(&(struct path_work){.job = job}, false) : NULL;
}

const char *volume_mount_options(const struct volume_job *job, const char *options)
{
    struct arena *a = job->arena;
    const char *annotated = meta_annotation(job->pv, OPTIONS_ANNOTATION);
    if (annotated != NULL && annotated[0] != '\0') {
        options = str_printf(a, "%s,%s", options, annotated);
    }
    VAL_EACH (option, annotated == NULL ? val_at(job->pv, "spec.mountOptions") : NULL) {
        options = str_printf(a, "%s,%s", options, val_str(option, ""));
    }
    return job->read_only ? str_printf(a, "%s,ro", options) : options;
}

/* mount(8) knows the options and the helpers of each file system. */
static const char *mount_once(struct volume_job *job, const char *type, const char *what)
{
    struct arena *a = job->arena;
    if (host_is_mount(job->path)) {
        return NULL;
    }
    const char *options = volume_mount_options(job, str_eq(type, "none") ? "bind" : "defaults");
    const char *error = file_make_dirs(a, job->path, 0750);
    return error != NULL
               ? error
               : host_run(job->task, a,
                          STRINGS("mount", "-t", type, "-o", options, "--", what, job->path));
}

/* Whether a pod that has started a container has this persistent volume mounted. */
static bool is_in_use(const struct volume_job *job)
{
    struct arena *a = job->arena;
    const char *within_pod = job->path + strlen(node_pod_dir(job->kubelet, a, meta_uid(job->pod)));
    VAL_EACH (uid, host_list(a, node_pod_dir(job->kubelet, a, ""))) {
        const char *pod_dir = node_pod_dir(job->kubelet, a, uid->string);
        if (host_is_mount(path_join(a, pod_dir, within_pod)) && has_had_container(a, pod_dir)) {
            return true;
        }
    }
    return false;
}

/* `disk` is NULL for a directory. */
static const char *mount_local(struct volume_job *job, const char *disk)
{
    job->relabel = true;
    bool in_use = is_in_use(job); /* then a new group could lock its user out */
    const char *error = disk != NULL && !host_is_mount(job->path) ? disk_prepare(job, disk) : NULL;
    error = error != NULL
                ? error
                : mount_once(job, disk != NULL ? "auto" : "none", val_str(job->source, "path"));
    return error != NULL || in_use ? error : volume_share(job);
}

const char *volume_local(struct volume_job *job)
{
    const char *path = val_str(job->source, "path");
    struct path_work work = {.job = job};
    const char *obstacle = check_locked(&work, true);
    if (obstacle != NULL) {
        return obstacle;
    }
    if (job->block && !work.is_device) {
        return str_printf(job->arena, "%s is not a block device", path);
    }
    const char *disk = work.is_device && !job->block ? path : NULL;
    job->path = job->block ? path : job->path;
    const char *error = job->block ? NULL : mount_local(job, disk);
    if (error == NULL) {
        volume_expand(job, disk_grow, disk);
    }
    job->renew_at_us = kubelet_now_us() + VOLUME_REVISIT_US;
    return error;
}

const char *volume_nfs(struct volume_job *job)
{
    const char *server = val_str(job->source, "server");
    if (server[0] == '-') {
        return "the server's name must not begin with '-'"; /* mount.nfs would see an option */
    }
    if (strchr(server, ':') != NULL && server[0] != '[') {
        server = str_printf(job->arena, "[%s]", server);
    }
    return mount_once(job, "nfs",
                      str_printf(job->arena, "%s:%s", server, val_str(job->source, "path")));
}

static void share(void *arg)
{
    struct path_work *s = arg;
    const struct volume_job *job = s->job;
    struct stat top;
    if (!val_str_is(job->pod, "spec.securityContext.fsGroupChangePolicy", "OnRootMismatch") ||
        stat(job->path, &top) != 0 || top.st_gid != job->group ||
        (top.st_mode & SHARED_BITS) != SHARED_BITS) {
        s->error = host_share_tree(job->arena, job->path, (gid_t)job->group, false, &s->may_retry);
    }
}

/* A marker keeps a restarted kubelet from changing modes under a running database. It counts
 * until the next boot, after which a driver may hand out a new volume.
 *
 * A walk that has failed partway is repeated before the pod starts. The pod does not wait
 * forever, because upstream starts it even if a file is immutable. */
const char *volume_share(struct volume_job *job)
{
    struct arena *a = job->arena;
    const char *marker = str_printf(
        a, "%s/shared-%s", node_pod_dir(job->kubelet, a, meta_uid(job->pod)), job->state->name);
    const char *boot = str_printf(a, "%s\n", val_str(job->kubelet->facts->info, "bootID"));
    const char *error = NULL;
    if (job->group < 0 || job->read_only || str_eq(file_read_text(a, marker, &error), boot) ||
        error != NULL) {
        return error;
    }
    struct path_work s = {.job = job};
    host_offload(job->task, share, &s);
    uint64_t now_ms = loop_now_ms(job->kubelet->loop);
    if (s.may_retry && job->state->share_until_ms == 0) {
        job->state->share_until_ms = now_ms + SHARE_PATIENCE_MS;
    }
    if (s.may_retry && now_ms < job->state->share_until_ms) {
        return s.error;
    }
    if (s.error != NULL) { /* many file servers refuse root, and the pod may have access anyway */
        pod_event(job->kubelet, job->pod, NULL, "Warning", "VolumePermissionChangeFailed", "%s",
                  s.error);
    }
    return file_write(a, marker, slice_str(boot), 0600);
}
