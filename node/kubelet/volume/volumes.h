/* volumes.h - the volumes of a pod.
 *
 * What        Directories and mounts below ROOT/pods/UID, laid out as upstream's kubelet does.
 * Callers     the pod workers.
 * Thread      the loop's. Each volume is set up and released in a task of its own: see
 *             node/kubelet/README.md, "Volumes". A function that returns an error returns NULL on
 *             success.
 * Invariants  Removal never enters a mount. A subPath never leads out of its volume.
 */
#ifndef NODE_KUBELET_VOLUME_VOLUMES_H
#define NODE_KUBELET_VOLUME_VOLUMES_H

#include "api/kube/object/val.h"
#include "node/kubelet/host/files.h"

struct kubelet;

/* What is remembered of one volume of a pod. All of it is owned. */
struct volume_state {
    struct volume_state *next;
    char *name;
    char *path;          /* NULL until it is set up */
    char *claim;         /* its name; NULL for other volumes */
    char *csi_directory; /* NULL unless a CSI driver has the volume */
    bool wanted;         /* a container uses it */
    bool read_only, relabel;
    bool projected; /* the kubelet writes its files */
    bool block;
    int64_t group;                           /* that its users have to be in; negative: none */
    int64_t bytes;                           /* of a CSI volume, as this node has it; 0: unknown */
    int64_t due_us;                          /* until then setting it up again is needless */
    uint64_t share_until_ms;                 /* see volume_share; 0: no walk has failed partway */
    uint64_t content_hash;                   /* of a projection's files on the disk; 0: unknown */
    struct volume_token *tokens;             /* see token.c */
    struct volume_certificate *certificates; /* see pod_certificate.c */
};

/* Before node_volumes_start: note what upstream's kubelet holds outside the pods' folders. If a pod
 * has a volume that this kubelet could not release, the error names it, and nothing is changed. */
MUST_CHECK const char *node_volumes_take_over(const struct kubelet *k, struct arena *a);
void node_volumes_start(struct kubelet *k);
/* The failures that follow are caused by the shutdown. */
void node_volumes_stop(struct kubelet *k);
void node_volumes_destroy(struct kubelet *k);
/* The Node has changed, so a volume may have been attached. */
void node_volumes_see_node(struct kubelet *k, const struct val *before, const struct val *after);

/* Request the tokens of all pods again, as after a change of the key that signs them. */
void node_volumes_renew_tokens(struct kubelet *k);
/* Whether each pod that goes on running has had an answer since. */
bool node_volumes_have_renewed_tokens(const struct kubelet *k);

/* ROOT/pods/UID. */
const char *node_pod_dir(const struct kubelet *k, struct arena *a, const char *uid);

/* Make the pod's directory, and begin to set up or refresh each volume that a container uses, except
 * images. Call it before the sandbox, for a pod found running, and after each change of the pod or
 * its objects. A volume records FailedMount and tries again by itself. */
MUST_CHECK const char *node_volumes_set_up(struct kubelet *k, struct arena *a,
                                           const struct val *pod);
/* Whether one of them has never been ready. Each that becomes so calls pods_step. */
bool node_volumes_are_missing(const struct kubelet *k, const char *uid);

struct volume_use {
    const char *volume;    /* its name */
    const char *container; /* its name */
    size_t index;          /* in volumeMounts */
    const char *sub_path;  /* subPath, or subPathExpr expanded; may be "" */
};
struct volume_place {
    const char *host_path; /* for volumeDevices: of the device */
    bool read_only;        /* the volume demands it */
    bool relabel;          /* for SELinux */
    bool projected;        /* the runtime cannot make mount points in it */
};
/* Where the runtime finds one of a container's volumeMounts or volumeDevices. */
MUST_CHECK const char *node_volumes_place(struct kubelet *k, struct task *task, struct arena *a,
                                          const struct val *pod, const struct volume_use *use,
                                          struct volume_place *out);

/* Make the mount point for `source` at a relative `path` in a place that is projected. */
MUST_CHECK const char *node_volumes_nest(struct task *task, struct arena *a, const char *host_path,
                                         const char *path, const char *source);
/* Add the groups that the pod's persistent volumes ask for to a list of numbers. */
void node_volumes_add_groups(const struct kubelet *k, struct arena *a, const char *uid,
                             struct val *groups);

/* Unmount and remove the volumes of a pod whose containers have ended for good. Each is tried until
 * it is gone or the kubelet stops. With `whole` the pod's directory goes too. */
MUST_CHECK const char *node_volumes_tear_down(struct kubelet *k, struct task *task, struct arena *a,
                                              const char *uid, bool whole);
/* Begin the same for the directory of an unknown pod, unless that is under way. */
void node_volumes_sweep(struct kubelet *k, const char *uid);

/* Whether the pod has a volume that another pod may be serving: one of CSI or NFS. */
bool node_volumes_need_server(const struct kubelet *k, struct arena *a, const char *uid);
/* Before a reboot, for a pod that has stopped: begin to sync and unmount those. They stay attached.
 * Returns whether that is done. This process does not set them up again. */
bool node_volumes_halt(struct kubelet *k, const char *uid);

/* The Node's status.volumesInUse. */
struct val *node_volumes_in_use(const struct kubelet *k, struct arena *a);
/* A pod's volumes. Valid until the task suspends. */
const struct volume_state *node_volumes_of(const struct kubelet *k, const char *uid);
/* What a CSI driver says about a volume's usage; zeros if it cannot tell. It may run beside others. */
struct disk_stats node_volumes_ask_driver(struct kubelet *k, struct task *task, struct arena *a,
                                          const char *directory);
/* A map from name to path of the volumes whose content belongs to the pod. It is read from the
 * disk, so it includes those that a restarted kubelet has not set up again. */
struct val *node_volumes_on_disk(const struct kubelet *k, struct arena *a, const char *uid);

#endif
