/* reports.h - the runtime's replies as structs.
 *
 * What        The one place that reads the messages of listings, statuses and statistics.
 *             A NULL message gives NULL or zeros. Results share nothing with their message.
 * Callers     node/kubelet.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_CRI_REPORTS_H
#define NODE_KUBELET_CRI_REPORTS_H

#include "node/kubelet/host/cgroups.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/pod/observed.h"

struct cri_handler {
    struct cri_handler *next;
    const char *name;
    bool recursive_read_only, user_namespaces;
};

struct cri_runtime {
    bool ready;
    const char *network_error; /* NULL: pods can get a network */
    bool has_features, strict_groups;
    struct cri_handler *handlers;
    /* From containerd's verbose status; "" when unknown. */
    const char *sandbox_image, *cgroup_driver;
};

struct cri_disk {
    const char *mount_point;
    struct host_usage used;
};

struct cri_stats {
    struct cri_stats *next;
    const char *id; /* the container's ID */
    struct cgroup_usage usage;
    struct cri_disk layer; /* the container's writable layer */
};

/* Read the reply to ListPodSandbox or ListContainers. */
struct cri_item *cri_items_of(struct arena *a, const struct val *reply);
/* Read the reply to PodSandboxStatus or ContainerStatus. `message_mount` is the path in the
 * container at which its termination message is mounted. */
struct cri_item *cri_item_of(struct arena *a, const struct val *reply, const char *message_mount);
/* Make a deep copy of one item, with `next` set to NULL, or of a whole list. */
struct cri_item *cri_item_copy(struct arena *a, const struct cri_item *item);
struct cri_item *cri_items_copy(struct arena *a, const struct cri_item *items);

/* Read the replies to ListImages and to ImageStatus. The second function returns NULL for an absent
 * image. */
struct cri_image *cri_images_of(struct arena *a, const struct val *reply);
struct cri_image *cri_image_of(struct arena *a, const struct val *reply);
/* Read the reply to ImageFsInfo. */
struct cri_disk cri_image_disk_of(struct arena *a, const struct val *reply);
/* Read the reply to ListContainerStats. */
struct cri_stats *cri_stats_of(struct arena *a, const struct val *reply);
/* Read the reply to the runtime's Status call. */
struct cri_runtime *cri_runtime_of(struct arena *a, const struct val *reply);

#endif
