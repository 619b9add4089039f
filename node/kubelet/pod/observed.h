/* observed.h - the sandboxes, containers and images that the runtime reports.
 *
 * What        Plain structs in an arena, made by cri/reports.c. No string or array in them is NULL.
 * Callers     everything in node/kubelet.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_OBSERVED_H
#define NODE_KUBELET_POD_OBSERVED_H

#include "api/kube/object/val.h"
#include "base/linked.h"

/* A sandbox is running while it is ready, and has exited otherwise. */
enum cri_state { CRI_CREATED, CRI_RUNNING, CRI_EXITED, CRI_UNKNOWN };

/* A sandbox, or one run of a container. `labels` is filled only by the runtime's list calls, and
 * the fields marked "status only" only by its status calls. */
struct cri_item {
    struct cri_item *next;
    const char *id, *name;
    enum cri_state state;
    int64_t attempt, created_ns;
    int64_t pid; /* status only: the PID of its first process; 0: unknown */
    struct {
        const char *pod_uid, *pod_name, *pod_namespace, *cluster;
    } labels;

    /* Of a sandbox. */
    const char *uid, *namespace, *runtime_handler;
    const char *const *ips; /* status only; ends with NULL */

    /* Of a container. */
    const char *sandbox_id, *image, *image_ref, *image_id;
    /* These two are status only. `hash` is the container's pod_container_hash at its creation. */
    const char *log_path, *hash;
    int64_t started_us, finished_us, exit_code; /* status only */
    /* These two are status only. The kubelet appends the container's termination message to
     * `message`. */
    const char *reason, *message;
    const char *message_path; /* status only: the termination message's file on the host */
    bool has_user;            /* status only: `user` and `group` are known */
    int64_t user, group;
    const struct val *groups; /* supplementalGroups; may be NULL */
};

/* The statuses of one pod's items, newest first. */
struct cri_pod {
    const struct cri_item *sandboxes, *containers;
};

struct cri_image {
    struct cri_image *next;
    const char *id;
    const char *const *tags, *const *digests; /* end with NULL */
    int64_t size_bytes;
    bool pinned;
    int64_t uid;
    const char *user_name; /* "" unless the image names its user without a number */
};

/* These two accept NULL. */
static inline bool cri_is(const struct cri_item *item, enum cri_state state)
{
    return item != NULL && item->state == state;
}

static inline const char *cri_id(const struct cri_item *item)
{
    return item != NULL ? item->id : "";
}

/* "namespace/name" of a sandbox's pod. */
static inline const char *cri_pod_key(struct arena *a, const struct cri_item *sandbox)
{
    return str_printf(a, "%s/%s", sandbox->namespace, sandbox->name);
}

/* These three return the first item of a list that has the ID, has the name, or is running; else
 * NULL. */
static inline const struct cri_item *cri_with_id(const struct cri_item *item, const char *id)
{
    while (item != NULL && !str_eq(item->id, id)) {
        item = item->next;
    }
    return item;
}

static inline const struct cri_item *cri_named(const struct cri_item *item, const char *name)
{
    while (item != NULL && !str_eq(item->name, name)) {
        item = item->next;
    }
    return item;
}

static inline const struct cri_item *cri_running(const struct cri_item *item)
{
    while (item != NULL && item->state != CRI_RUNNING) {
        item = item->next;
    }
    return item;
}

#endif
