/* record.h - the shell's state: one record for each pod, and what all pods share.
 *
 * What        A record holds a state machine and the work in progress for it. An idle pod has no
 *             task: each action runs in a task of its own, and its end leads to the next step.
 * Callers     this folder.
 * Thread      the loop's.
 * Lifetime    A record is freed only in its own step, and never while `n_users` is above 0.
 */
#ifndef NODE_KUBELET_RUN_RECORD_H
#define NODE_KUBELET_RUN_RECORD_H

#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "api/kube/object/pod.h"
#include "api/task/periodic.h"
#include "api/task/semaphore.h"
#include "base/dict.h"
#include "base/mem.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/cluster/events.h"
#include "node/kubelet/cluster/follow.h"
#include "node/kubelet/cluster/objects.h"
#include "node/kubelet/cluster/problem.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/host/files.h"
#include "node/kubelet/host/timing.h"
#include "node/kubelet/pod/config.h"
#include "node/kubelet/pod/machine.h"
#include "node/kubelet/pod/manifest.h"
#include "node/kubelet/pod/resources.h"
#include "node/kubelet/run/pods.h"
#include "node/netpol/netpol.h"

/* The number of pod statuses that are written at once. Each write takes a connection. */
#define STATUS_WRITERS 3u

/* The progress of writing a pod's status to the API server. */
struct status_sync {
    bool dirty, writing, deleted, discarded;
    uint64_t retry_at_ms, pause_ms;
    struct val *reply; /* owned: the pod after the last write, until the watch has caught up */
    /* pod_status_digest of the last status that was sent, and of the server's reply. They differ if
     * the server drops a field, and both are kept so that such a status is not sent again and
     * again. */
    uint64_t sent_digest, reply_digest;
};

/* The first of a pod's actions that has failed and has not succeeded since. */
struct pod_failure {
    char *action, *error; /* owned; NULL: none */
    uint64_t first_ms, last_ms;
};

struct pod_record {
    struct node_pods *pods;
    char *uid;        /* owned */
    char *file;       /* owned: the manifest file of a static pod */
    uint64_t content; /* the hash of that manifest */
    struct pod_machine machine;
    uint64_t arrival;    /* its place in the order of admission */
    uint64_t arrived_ns; /* when the kubelet first saw the pod; 0 once a container has started */
    bool admitted;
    /* A pod that fails admission is checked again at this time, and is rejected only if it fails
     * then too. */
    uint64_t second_look_ms;
    bool wants_resize;
    bool gone;           /* the API server or the manifests no longer have the pod */
    bool may_be_running; /* an earlier process may have started it */
    bool stepped;
    struct loop_timer step_timer;
    unsigned n_users; /* the tasks that use this record */
    LIST_HEAD(, pod_job) jobs;

    uint64_t n_looks, stored_look; /* observations are numbered as they begin */
    struct arena *seen_arena; /* owned: holds machine.seen; NULL before the first observation */
    uint64_t fingerprint;     /* a hash of the IDs and states in machine.seen */
    bool looking, look_again;
    struct loop_timer look_timer;
    uint64_t look_pause_ms;
    LIST_HEAD(, exit_watch) watches;
    /* The OOM kills in the pod's cgroup that are accounted for, and so cannot explain a further
     * exit. */
    int64_t n_oom_kills;
    /* The hash of the ID of the sandbox whose host ports have been withdrawn. */
    uint64_t closed_sandbox;
    /* The hash of the ID of the last sandbox whose network policies were in force, so that its
     * containers may start. */
    uint64_t cleared_sandbox;

    uint64_t shim;    /* identifies the containerd shim that the pod shares; 0: none, or unknown */
    bool awaits_shim; /* it has a place in that shim, but has not asked for its sandbox yet */

    struct status_sync sync;
    struct pod_failure failure;
    struct metrics *probe_counts; /* owned; NULL before the first probe */
};

struct node_pods {
    struct kubelet *k;
    struct arena *arena;  /* owned: holds what `host` points to */
    struct pod_host host; /* the fields that never change */
    struct dict records;  /* owned, by UID */
    uint64_t n_arrivals, n_changes;
    bool stopping;
    struct loop_timer admission_timer, trim_timer;
    bool trim_is_due;

    struct follower *bound, *services; /* owned; NULL without an API server */
    bool api_was_asked;                /* the first list of pods has ended or failed */
    uint64_t dns_due_ms;               /* new sandboxes wait until then; see dns_wait.h */
    struct periodic writers[STATUS_WRITERS];
    size_t write_cursor;

    struct periodic relister;
    struct node_problem failures;
    uint64_t started_ms, relisted_ms;
    uint64_t relist_began_ns; /* when the last listing of the runtime began; 0 before the first */
    /* `static_known` means that every static pod in the runtime has a record, and `all_known` that
     * every pod there has one. */
    bool static_known, all_known;

    struct periodic manifest_reader, url_reader, mirror_keeper;
    struct fetch_client *url_client; /* owned; made at its first use */
    struct val *url_pods; /* owned: the last good answer of staticPodURL; NULL before the first */
    struct uv_fs_event_s *manifest_watch; /* owned; may be NULL */
    bool manifests_read;
    const struct cri_item *held; /* the sandboxes of static pods whose manifest is unusable */
    struct arena *held_arena;    /* owned */
    uint64_t mirror_pause_ms;

    struct netpol *netpol;           /* may be NULL */
    struct pod_addresses *addresses; /* owned */
    struct host_ports *ports;        /* may be NULL */
    struct dict provided;            /* owned: the answers of credential providers */
    struct task_semaphore pulls;
};

/* record.c */
/* Describe the node for the pure code, with the facts about the pod `r`, which may be NULL. The
 * result is valid until the caller suspends. */
struct pod_host pods_host(const struct node_pods *pods, const struct pod_record *r);
struct pod_record *pod_record_find(const struct node_pods *pods, const char *uid);
struct pod_record *pod_record_add(struct node_pods *pods, struct arena *a, struct val *pod);
void pod_record_free(struct pod_record *r);
/* Whether the pod's state machine must not be stepped yet. That is so until its admission, unless
 * it has something to stop. */
bool pod_record_is_held(const struct pod_record *r);
/* Step its machine soon. */
void pod_record_wake(struct pod_record *r);
/* Note that the API server or the manifests no longer have the pod, so that it is ended. */
void pod_record_drop(struct pod_record *r);

/* source.c */
void pods_follow_api(struct node_pods *pods);
/* Take a pod of the API server in. */
void pods_offer(struct node_pods *pods, const struct val *pod);
/* The pod or its mirror pod in the API server; NULL when there is none. */
const struct val *pods_stored(const struct node_pods *pods, const struct val *pod);
/* Returns the UID of the static pod if `stored` is a mirror pod, and otherwise its own UID. */
const char *pods_uid_behind(const struct val *stored);

/* addresses.c */
void pod_addresses_start(struct node_pods *pods);
void pod_addresses_destroy(struct node_pods *pods);
/* A pod's sandbox or status has changed. */
void pod_addresses_wake(struct node_pods *pods);
/* Call it for each change of a pod in the API, and with two NULLs after all pods have been
 * listed. */
void pod_addresses_see(struct node_pods *pods, const struct val *before, const struct val *after);

/* isolation.c */
/* Returns the pod's addresses, as a list in the form of status.podIPs. */
struct val *pod_record_addresses(const struct pod_record *r, struct arena *a);
/* Whether pods_are_known holds, and the runtime has also reported the addresses of the pods that
 * may be running. */
bool pods_are_observed(const struct node_pods *pods);

/* admit.c */
void pods_admit_soon(struct node_pods *pods);
/* Grant or defer the resources that `pod` asks for, if the record is admitted. */
void pods_judge_resize(struct pod_record *r, const struct val *pod);

/* observe.c */
/* Read the pod's part of the runtime into its machine. It retries until the kubelet stops. */
void pod_observe(struct pod_record *r, struct task *task);
void pod_observe_after(struct pod_record *r, uint64_t delay_ms);
/* Returns the hash of an item's ID and state, which is its part of pod_record.fingerprint. */
uint64_t pod_item_print(const struct cri_item *item);

/* exits.c */
/* Watch the processes of the sandboxes and containers in machine.seen for their exit, and stop
 * watching all others. */
void pod_exits_update(struct pod_record *r, struct arena *a);
void pod_exits_close(struct pod_record *r);
/* Give the reason OOMKilled to those of `runs` whose kill the runtime has missed. Call it just before
 * they become machine.seen. */
void pod_exits_explain(struct pod_record *r, struct arena *a, struct cri_item *runs);

/* writer.c */
void pod_status_touch(struct pod_record *r);
void pod_status_forget_reply(struct pod_record *r);

/* pull_providers.c */
/* Drop the cached answers of credential providers that have expired by `now_ms`. */
void pods_forget_provided(struct node_pods *pods, uint64_t now_ms);

/* failures.c */
/* Record the result of a pod's action, so that the Node can name the pods for which one keeps
 * failing. `error` is NULL after a success. */
void pod_failure_note(struct pod_record *r, const char *action, const char *error);
void pod_failure_forget(struct pod_record *r);
void pods_report_failures(struct node_pods *pods, struct arena *a);

/* trim.c */
void pods_trim_when_quiet(struct node_pods *pods);
/* Plan to return unused memory to the system, for work that never pauses long enough for
 * pods_trim_when_quiet. It does not put off a trim that is planned already. */
void pods_trim_regularly(struct node_pods *pods);

/* held.c */
/* Write down which file a static pod comes from. */
void pod_note_manifest(const struct pod_record *r, struct arena *a);
/* Keep the static pods of `sandboxes` running whose manifest may be a file in `unusable`, unless
 * `names`, the pods of the usable manifests, has them. All others are no longer held. `sandboxes`
 * lives in `a`. */
void pods_hold(struct node_pods *pods, struct arena *a, const struct cri_item *sandboxes,
               const struct dict *unusable, const struct dict *names);

/* manifests.c */
void pods_unwatch_manifests(struct node_pods *pods);

/* The periodic tasks. Their argument is the struct node_pods. */
periodic_fn pods_write_status, pods_relist, pods_read_manifests, pods_read_url, pods_keep_mirrors;

#endif
