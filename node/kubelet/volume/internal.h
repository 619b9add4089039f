/* internal.h - the kinds of volumes, and what they share.
 *
 * What        kinds.c finds a volume's kind and hands it a job.
 * Callers     node/kubelet/volume.
 * Thread      the loop's, in a task. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_VOLUME_INTERNAL_H
#define NODE_KUBELET_VOLUME_INTERNAL_H

#include "api/task/semaphore.h"
#include "base/dict.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/cluster/objects.h"
#include "node/kubelet/cluster/problem.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/kubelet.h"
#include "node/kubelet/volume/volumes.h"

#define CSI_FOLDER "kubernetes.io~csi"
#define NFS_FOLDER "kubernetes.io~nfs"
#define LOCAL_FOLDER "kubernetes.io~local-volume"
#define VOLUME_CANCELED "the pod has ended, or the kubelet is stopping"
#define VOLUME_RETRY_FIRST_MS 500u
#define VOLUME_RETRY_MAX_MS 10000u
/* How often a mounted volume is set up again, for expansion and for requiresRepublish. */
#define VOLUME_REVISIT_US (60 * TIMESTAMP_SECOND)

/* Tasks that one other task may wait for. */
struct volume_tasks {
    size_t n;
    struct task *waiter;
    bool are_done;
};

struct pod_volumes {
    struct kubelet *kubelet;
    struct volume_state *states; /* owned */
    struct volume_tasks set_ups;
    bool is_closed;              /* nothing more is set up */
    bool is_halting, has_halted; /* the unmount for a reboot has begun, and has ended */
    char uid[];
};

struct node_volumes {
    struct kubelet *kubelet;
    struct dict pods;  /* owned: struct pod_volumes by UID */
    struct dict busy;  /* the disks that are being formatted */
    struct dict locks; /* owned: see volume_lock_acquire */
    /* `unpublished` owns the set of volume directories that were unmounted for a reboot. Their
     * notes remain only to keep the volumes attached. */
    struct dict unpublished;
    /* `untouched` owns the set of volume directories for which no driver has done anything, so
     * there is nothing to undo. */
    struct dict untouched;
    struct dict staged;        /* owned: staging paths that further pods can publish from */
    struct val *in_use;        /* owned: the list for the Node's status.volumesInUse */
    bool stopped;              /* failures from now on are caused by the shutdown */
    bool lacks_noswap;         /* the kernel's tmpfs does not know the mount option noswap */
    unsigned n_token_requests; /* TokenRequests that await their answer */
    /* node_volumes_renew_tokens raises this number. Tokens that were issued under a lower one are
     * requested again. */
    unsigned token_round;
    bool drivers_are_published;      /* the CSINode lists the registered drivers */
    struct task_semaphore slow_keys; /* limits the generation of RSA keys to POD_KEYS_AT_ONCE */
    uint64_t publish_pause_ms;
    uint64_t refresh_at_ms; /* when to ask drivers for their limits again; 0: none wants that */
    struct val *entries;    /* owned: the list of drivers that was last built for the CSINode */

    LIST_HEAD(, volume_release) releases; /* the unmounts that are under way */
    struct loop_timer review_timer;       /* fires to report unmounts that take too long */
    struct node_problem problem;
};

struct volume_job {
    struct kubelet *kubelet;
    struct task *task;
    struct arena *arena;
    const struct val *pod;
    const struct val *volume; /* the element of the pod's spec.volumes */
    const struct val *claim;  /* NULL unless the volume is a claim's */
    /* The claim's PersistentVolume, or an in-tree volume translated into one. Otherwise it is
     * NULL. */
    const struct val *pv;
    const struct val *source; /* the member of the volume or of pv.spec that names the kind */
    int64_t group;            /* fsGroup; negative: none */
    bool block;               /* a raw device is wanted */
    bool is_first;            /* this process has not completed the job before */
    bool pod_runs;            /* the pod's sandbox is running */
    const bool *is_canceled;  /* once it is true, no further step should begin */

    /* The set-up function of a volume's kind may change these. */
    const char *path; /* at first ROOT/pods/UID/volumes/FOLDER/NAME */
    bool read_only;
    bool relabel;        /* SELinux labels can and may be written to its files */
    bool waiting;        /* the error is an expected one that should end by itself */
    int64_t renew_at_us; /* when to run the job again; INT64_MAX: never */
    struct volume_state *state;
};

/* Set a volume up. Doing it again does no harm. */
typedef const char *volume_set_up_fn(struct volume_job *job);
volume_set_up_fn volume_empty_dir, volume_host_path, volume_local, volume_nfs; /* plain.c */
volume_set_up_fn volume_projection;                                            /* projection.c */
volume_set_up_fn volume_csi;                                                   /* csi.c */

struct volume_kind {
    const char *field, *folder;
    volume_set_up_fn *set_up;
    bool own; /* its content belongs to the pod, and is removed with it */
};

/* kinds.c */
/* Returns the kind whose volumes are in this folder of a pod, or NULL for a folder that only
 * upstream's kubelet makes. */
const struct volume_kind *volume_kind_in(const char *folder);
volume_set_up_fn volume_set_up;
/* Record that the volume is set up at job->path, so that containers can mount it. */
void volume_mark_ready(const struct volume_job *job);

/* volumes.c */
/* Whether `name` is safe as one component of a path. It has to be checked, because static pods and
 * the runtime's labels have not been through the API server's validation. */
bool volume_is_file_name(const char *name);
/* Let the volumes that have failed try again now. */
void volumes_retry_all(struct kubelet *k);
/* Cancel the setting up of a pod's volumes. A step that has begun goes on. */
struct pod_volumes *volumes_close(struct kubelet *k, const char *uid);
/* Free the record of a pod's volumes. None of its tasks may be running. */
void volumes_forget(struct pod_volumes *record);
/* Wait until no other task holds the lock `key`, and take it. To avoid deadlocks, a task takes
 * locks in this order: a pod's UID, a volume's directory, a CSI volume's unique name. It returns
 * false once *give_up is set or, if `give_up` is NULL, when the kubelet stops. */
MUST_CHECK bool volume_lock_acquire(struct kubelet *k, struct task *task, const char *key,
                                    const bool *give_up);
void volume_lock_release(struct kubelet *k, const char *key);

/* release.c */
void volume_releases_start(struct kubelet *k);
void volume_tasks_leave(struct volume_tasks *tasks);
/* Like host_list. If the directory exists and cannot be read, *unreadable is set to its path. */
const struct val *volume_list(struct arena *a, const char *path, const char **unreadable);

/* takeover.c: undo what upstream's kubelet holds for the pod with this directory. It blocks. */
host_path_fn volume_release_inherited;

/* plain.c: make job->path as the EmptyDirVolumeSource says. */
MUST_CHECK const char *volume_make_directory(struct volume_job *job, const char *medium,
                                             int64_t bytes_max);
/* plain.c: `options`, followed by the volume's own, for mount -o. */
const char *volume_mount_options(const struct volume_job *job, const char *options);
/* plain.c: apply fsGroup to a persistent volume. */
MUST_CHECK const char *volume_share(struct volume_job *job);

struct growth {
    const char *error; /* NULL if the volume now has the requested size */
    bool final;        /* the attempt has ended, and is not going on in the background */
    bool infeasible;   /* this size will never work */
};
typedef struct growth volume_grow_fn(struct volume_job *job, const void *arg, int64_t bytes);
/* expansion.c: grow a mounted volume if its claim is waiting for that. A failure becomes an event,
 * and leaves the volume usable at its old size. */
void volume_expand(struct volume_job *job, volume_grow_fn *grow, const void *arg);

/* disk.c: make a file system on a device that has no signature of any kind. */
MUST_CHECK const char *disk_prepare(struct volume_job *job, const char *device);
/* disk.c: grow the file system on a device. `arg` is the path of the mounted device, or NULL if
 * there is no file system to grow. */
volume_grow_fn disk_grow;

/* projection.c: the decoded entries of a ConfigMap or Secret. */
struct val *volume_data_of(struct arena *a, const struct val *object);

/* token.c: the status of a TokenRequest for `audience` and `expirationSeconds` in `requested`. */
MUST_CHECK const char *volume_token(struct volume_job *job, const struct val *requested,
                                    const struct val **out);
bool volume_tokens_are_of(const struct volume_token *tokens, unsigned round);
void volume_tokens_free(struct volume_token *tokens);

/* Undo the volume whose job had this path. Doing it again does no harm. */
typedef const char *volume_release_fn(struct kubelet *k, struct task *task, struct arena *a,
                                      const char *path);
volume_release_fn csi_tear_down, csi_halt; /* csi.c */
/* csi.c: write the cached data of the volume at `path` back to its storage. That does not call the
 * driver, and so does not need the volume's lock. */
void csi_sync(struct kubelet *k, struct task *task, struct arena *a, const char *path);

#endif
