/* job.h - one action of a pod's state machine while it runs.
 *
 * What        A task with copies of all that the action needs.
 * Callers     this folder.
 * Thread      the loop's. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_RUN_JOB_H
#define NODE_KUBELET_RUN_JOB_H

#include "node/kubelet/device/cpus.h"
#include "node/kubelet/run/record.h"

#define CONTAINER_LINKS_DIR "/var/log/containers" /* where log collectors look */

struct pod_job {
    LIST_ENTRY(pod_job) link;
    struct kubelet *k;
    struct pod_record *record;
    struct task *task;
    struct arena *a; /* owned; the job lives in it */
    struct pod_action action;
    /* A copy of the Pod, with its addresses in the status. For a probe, only a part of it is
     * copied. */
    struct val *pod;
    const struct val *container; /* may be NULL */
    struct cri_pod seen;
    bool canceled; /* the result is no longer needed: stop waiting for a pull, a plugin or a hook */
    bool ends_pull; /* aborts an image pull; set when the job is canceled or the pull has stalled */
    struct pod_outcome outcome;
};

/* job.c */
void pod_job_start(struct pod_record *r, const struct pod_action *action);
/* Cancel the jobs that the pod's stage, or the kubelet's end, has made needless. */
void pod_jobs_cancel(struct pod_record *r);
struct device_job pod_job_for_devices(struct pod_job *job);
/* Build a CRI request whose only field, at `path`, is the string `value`. */
struct val *pod_job_request(struct pod_job *job, const char *path, const char *value);
/* Call the runtime service. `timeout_s` is added to the usual time limit. */
struct rpc_result pod_job_call(struct pod_job *job, const struct rpc_method *method,
                               const struct val *request, int64_t timeout_s);
/* An event about the job's container, or else its pod. */
#define POD_JOB_EVENT(job, ...)                                                                    \
    pod_event((job)->k, (job)->pod, (job)->container != NULL ? (job)->action.container : NULL,     \
              __VA_ARGS__)

/* sandbox.c */
/* Add the groups of the pod's volumes to the configuration of a sandbox or a container. */
void pod_job_add_groups(struct pod_job *job, struct val *config);
MUST_CHECK const char *pod_job_sandbox_config(struct pod_job *job, int64_t attempt,
                                              struct val *config);
MUST_CHECK const char *pod_job_size_cgroup(struct pod_job *job);
MUST_CHECK const char *pod_job_set_up_volumes(struct pod_job *job);
MUST_CHECK const char *pod_job_run_sandbox(struct pod_job *job);
/* Kill what is left in a container's cgroup. When a shim dies, containerd 2 reports its containers
 * as exited but leaves them running, so the pod would run twice on its volumes. */
MUST_CHECK const char *pod_job_kill_leftovers(struct pod_job *job, const char *id);
MUST_CHECK const char *pod_job_stop_sandbox(struct pod_job *job);
MUST_CHECK const char *pod_job_remove_sandbox(struct pod_job *job);
MUST_CHECK const char *pod_job_return_claims(struct pod_job *job);
MUST_CHECK const char *pod_job_release(struct pod_job *job);
MUST_CHECK const char *pod_job_purge(struct pod_job *job);

/* shims.c: both may wait a while for another pod. */
/* Choose the containerd shim that the pod shares, and name it in a RunPodSandboxRequest. If that
 * call then fails, the caller has to clear the record's `shim`. */
void pod_job_enter_shim(struct pod_job *job, struct val *request);
/* Give up the pod's place in its shared shim. Call it before StopPodSandbox. */
void pod_job_leave_shim(struct pod_job *job);

/* container.c */
MUST_CHECK const char *pod_job_start_container(struct pod_job *job);
MUST_CHECK const char *pod_job_resize_container(struct pod_job *job);
MUST_CHECK const char *pod_job_stop_container(struct pod_job *job);
MUST_CHECK const char *pod_job_remove_container(struct pod_job *job);

/* addresses.c */
/* Call it before a sandbox is made. It suspends while other nodes may still take every free address
 * for its former pod. After a success, call pod_job_end_reservation once the runtime has
 * answered. */
MUST_CHECK const char *pod_job_reserve_address(struct pod_job *job);
void pod_job_end_reservation(struct pod_job *job);
struct pod_wait;
/* Suspend while another pod still has a lease on an address of the pod's sandbox. */
MUST_CHECK const char *pod_job_await_addresses(struct pod_job *job, struct pod_wait *wait);

/* isolation.c */
struct pod_wait {
    uint64_t deadline_ms, pause_ms;
};
struct pod_wait pod_job_begin_wait(const struct pod_job *job);
/* Sleep a little. Returns false when the job should give up for now. */
bool pod_job_wait(struct pod_job *job, struct pod_wait *wait);
/* Whether network policies apply to the pod. */
bool pod_job_is_filtered(const struct pod_job *job);
/* Suspend until the network policies that select the pod are in force, and no other pod has a lease
 * on its addresses. A failure sets job->outcome.reason. */
MUST_CHECK const char *pod_job_await_policies(struct pod_job *job);
/* Suspend until the kernel has the rules for the pod's host ports, and none that lead a former
 * pod's ports to its addresses. A failure sets job->outcome.reason. */
MUST_CHECK const char *pod_job_await_ports(struct pod_job *job);
/* Withdraw the host ports of the job's sandbox, whose addresses are about to become free. */
void pod_job_close_ports(struct pod_job *job);

/* users.c: these do nothing unless the pod has a user namespace. */
/* Before a sandbox of that runtime handler: see that the pod has a range of IDs. */
MUST_CHECK const char *pod_job_reserve_users(struct pod_job *job, const char *handler);
/* Add the pod's ID mappings to the configuration of a sandbox, or of a container and its mounts. */
MUST_CHECK const char *pod_job_map_users(struct pod_job *job, struct val *config);
void pod_job_release_users(struct pod_job *job);

/* inputs.c */
MUST_CHECK const char *pod_job_variables(struct pod_job *job, struct val *variables);
/* Add mounts and devices to a CreateContainerRequest. */
MUST_CHECK const char *pod_job_mounts(struct pod_job *job, const struct val *variables,
                                      struct val *request);

/* pull.c */
/* Set *image, after a pull if the policy asks for it. A failure sets job->outcome.reason. */
MUST_CHECK const char *pod_job_image(struct pod_job *job, const char *name, const char *policy,
                                     const struct val *sandbox_config,
                                     const struct cri_image **image);

/* pull_access.c */
struct pull_credential {
    struct pull_credential *next;
    const struct val *auth; /* CRI's AuthConfig; NULL: an anonymous pull */
    const char *secret_uid; /* the UID of its pull secret; "" for the node's own credentials */
};
/* Returns the credentials that apply to the image, in the order in which they are tried. The names
 * of pull secrets that are missing or malformed are appended to `unusable`. */
struct pull_credential *pod_job_credentials(struct pod_job *job, const char *name,
                                            struct val *unusable);
/* Append the credentials that are looked up only when a pull is really needed: those of credential
 * providers, and those in node_config.docker_files. */
void pod_job_add_provided(struct pod_job *job, const char *name, struct pull_credential **list);
/* Whether the pod may use an image that is on the node without asking its registry. */
bool pod_job_may_use(struct pod_job *job, const struct cri_image *image,
                     const struct pull_credential *credentials);
/* Call it before a pull with a Secret. It records the pull in a file, so that after a crash the
 * image is not taken for a preloaded one, which any pod may use. Sets *intent to that file, which
 * the caller removes once the pull has failed or is noted. If an interrupted pull has left the
 * file, *intent is not set. */
MUST_CHECK const char *pod_job_note_intent(struct pod_job *job, const char *name,
                                           const char **intent);
/* Remember that this credential, or none, has pulled the image. */
MUST_CHECK const char *pod_job_note_pull(struct pod_job *job, const struct cri_image *image,
                                         const struct pull_credential *credential);

/* pull_providers.c */
/* The provider's credentials for the image, as the text of a config.json. A failure gives none. */
const char *pod_job_ask_provider(struct pod_job *job, const struct image_provider *provider,
                                 const char *image);

/* handlers.c */
MUST_CHECK const char *pod_job_probe(struct pod_job *job);
/* Run a lifecycle hook for the container `id`. A `timeout_s` of 0 means no limit. */
MUST_CHECK const char *pod_job_hook(struct pod_job *job, const char *id, const struct val *hook,
                                    int64_t timeout_s);
MUST_CHECK const char *pod_job_pre_stop(struct pod_job *job);

#endif
