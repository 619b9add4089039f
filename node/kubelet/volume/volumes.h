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
    char *claim;         /* the name of its PersistentVolumeClaim; NULL for other volumes */
    char *csi_directory; /* NULL unless a CSI driver has the volume */
    bool wanted;         /* a container uses it */
    bool read_only, relabel;
    bool projected; /* the kubelet writes its files */
    bool block;
    int64_t group;  /* a group that its containers must be in; negative: none */
    int64_t bytes;  /* the size of a CSI volume on this node; 0: unknown */
    int64_t due_us; /* until this time it need not be set up again */
    /* After applying fsGroup has failed partway, it is retried until this time. It is 0 if there
     * was no such failure. */
    uint64_t share_until_ms;
    uint64_t content_hash;       /* a hash of the projected files on the disk; 0: unknown */
    struct volume_token *tokens; /* the cached service account tokens */
    struct volume_certificate *certificates; /* the state of its podCertificate sources */
};

/* Before node_volumes_start: note what upstream's kubelet holds outside the pods' folders. If a pod
 * has a volume that this kubelet could not release, the error names it, and nothing is changed. */
MUST_CHECK const char *node_volumes_take_over(const struct kubelet *k, struct arena *a);
void node_volumes_start(struct kubelet *k);
/* Note that the kubelet is stopping, so that later failures are taken as caused by that. */
void node_volumes_stop(struct kubelet *k);
void node_volumes_destroy(struct kubelet *k);
/* The Node has changed, so a volume may have been attached. */
void node_volumes_see_node(struct kubelet *k, const struct val *before, const struct val *after);

/* Request the tokens of all pods again, as after a change of the key that signs them. */
void node_volumes_renew_tokens(struct kubelet *k);
/* Whether each pod that goes on running has had an answer to its token requests since
 * node_volumes_renew_tokens. */
bool node_volumes_have_renewed_tokens(const struct kubelet *k);

/* ROOT/pods/UID. */
const char *node_pod_dir(const struct kubelet *k, struct arena *a, const char *uid);

/* Make the pod's directory, and begin to set up or refresh each volume that a container uses, except
 * images. Call it before the sandbox, for a pod found running, and after each change of the pod or
 * its objects. A volume records FailedMount and tries again by itself. */
MUST_CHECK const char *node_volumes_set_up(struct kubelet *k, struct arena *a,
                                           const struct val *pod);
/* Whether a volume that the pod needs has never been ready. pods_step is called whenever one
 * becomes ready. */
bool node_volumes_are_missing(const struct kubelet *k, const char *uid);

struct volume_use {
    const char *volume;    /* the volume's name */
    const char *container; /* the container's name */
    size_t index;          /* the mount's index in volumeMounts */
    const char *sub_path;  /* subPath, or subPathExpr expanded; may be "" */
};
struct volume_place {
    const char *host_path; /* the path on the host; for volumeDevices, that of the device */
    bool read_only;        /* the volume itself can only be mounted read-only */
    bool relabel;          /* the runtime should relabel the files for SELinux */
    bool projected;        /* the kubelet writes it; the runtime cannot make mount points in it */
};
/* Where the runtime finds one of a container's volumeMounts or volumeDevices. */
MUST_CHECK const char *node_volumes_place(struct kubelet *k, struct task *task, struct arena *a,
                                          const struct val *pod, const struct volume_use *use,
                                          struct volume_place *out);

/* Make a mount point at the relative `path` within the projected volume at `host_path`, where the
 * runtime cannot. It is a file or a directory, as `source` is. */
MUST_CHECK const char *node_volumes_nest(struct task *task, struct arena *a, const char *host_path,
                                         const char *path, const char *source);
/* Add the groups that the pod's persistent volumes ask for to a list of numbers. */
void node_volumes_add_groups(const struct kubelet *k, struct arena *a, const char *uid,
                             struct val *groups);

/* Unmount and remove the volumes of a pod whose containers have ended for good. Each is tried until
 * it is gone or the kubelet stops. With `whole` the pod's directory goes too. */
MUST_CHECK const char *node_volumes_tear_down(struct kubelet *k, struct task *task, struct arena *a,
                                              const char *uid, bool whole);
/* Begin node_volumes_tear_down in the background for the directory of an unknown pod, unless that
 * is under way. */
void node_volumes_sweep(struct kubelet *k, const char *uid);

/* Whether the pod has a volume that another pod may be serving: one of CSI or NFS. */
bool node_volumes_need_server(const struct kubelet *k, struct arena *a, const char *uid);
/* Before a reboot, begin to sync and unmount the CSI and NFS volumes of a pod that has stopped.
 * They stay attached. Returns whether that is done. This process does not set them up again. */
bool node_volumes_halt(struct kubelet *k, const char *uid);

/* The Node's status.volumesInUse. */
struct val *node_volumes_in_use(const struct kubelet *k, struct arena *a);
/* A pod's volumes. Valid until the task suspends. */
const struct volume_state *node_volumes_of(const struct kubelet *k, const char *uid);
/* Ask a CSI driver for the usage of the volume in `directory`. Returns zeros if it cannot tell. The
 * call takes no lock, so it may run beside other calls for the volume. */
struct disk_stats node_volumes_ask_driver(struct kubelet *k, struct task *task, struct arena *a,
                                          const char *directory);
/* A map from name to path of the volumes whose content belongs to the pod. It is read from the
 * disk, so it includes those that a restarted kubelet has not set up again. */
struct val *node_volumes_on_disk(const struct kubelet *k, struct arena *a, const char *uid);

#endif
