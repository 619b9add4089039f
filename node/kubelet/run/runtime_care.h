/* runtime_care.h - what a kubelet does about its runtime, beside running pods there.
 *
 * What        It refuses another cluster's pods, empties a runtime that the host has moved from,
 *             and notices a new cgroup driver. The program around it may help with sandboxes.
 * Callers     kubelet.c, run/sandbox.c, run/inputs.c, run/pull.c, and cluster.
 * Thread      the loop's. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_RUN_RUNTIME_CARE_H
#define NODE_KUBELET_RUN_RUNTIME_CARE_H

#include "node/kubelet/kubelet.h"

/* Any member may be NULL. */
struct runtime_care {
    const char *other; /* the endpoint of a second runtime that has pods on this host */
    const char *(*prepare_sandbox)(struct runtime_care *care, struct task *task, struct arena *a);
    bool (*repair_sandbox)(struct runtime_care *care, struct task *task, struct arena *a,
                           const char *error);
    /* Removes a sandbox's files that a power cut has left incomplete, and that would keep it from
     * being stopped. */
    void (*tidy_sandbox)(struct arena *a, const char *id);
    /* Tells whether a pull of this age has stopped making progress. It is needed for a containerd
     * that would wait for a silent registry forever. */
    bool (*pull_has_stalled)(struct runtime_care *care, struct arena *a, uint64_t age_ms);
    /* Links the host's CNI plugins into the folder in which the runtime looks for them. */
    const char *(*link_plugins)(struct arena *a);

    /* Set by the pod network. */
    const char *cni_folder;
    bool network_is_off;
    bool keeps_leftovers; /* pods may use Pintle's CNI file although the network is off */
};

/* Call it before the first pod starts. It checks that the pods in the runtime are this cluster's,
 * and removes those of the runtime `other`. If either runtime has a foreign pod, it fails and
 * removes nothing. */
MUST_CHECK const char *runtime_care_take_over(struct kubelet *k, struct task *task, struct arena *a,
                                              const bool *stopping);
/* Returns the runtime's cgroup driver, "systemd" or "cgroupfs", or NULL when the runtime does not
 * answer. */
const char *runtime_care_cgroup_driver(struct kubelet *k, struct task *task, struct arena *a);
/* Run the hook `prepare_sandbox`, if there is one. Call it before RunPodSandbox. */
MUST_CHECK const char *runtime_care_prepare_sandbox(struct kubelet *k, struct task *task,
                                                    struct arena *a);
/* Call it after RunPodSandbox has failed with `error`. Returns true if the cause was repaired, so
 * that the call should be repeated. If the runtime has changed its cgroup driver, the kubelet is
 * restarted. */
bool runtime_care_repair_sandbox(struct kubelet *k, struct task *task, struct arena *a,
                                 const char *error);
/* NULL, or why no pod may get a network. `reported` is the runtime's own reason, or NULL. */
const char *runtime_care_network_error(const struct kubelet *k, struct arena *a,
                                       const char *reported);
/* Whether the pod's annotations ask for a bandwidth that Pintle's network would not enforce. */
bool runtime_care_ignores_bandwidth(const struct kubelet *k, struct arena *a,
                                    const struct val *pod);
/* Returns an error if the runtime is known to be too old for image volumes, or for their subPath if
 * `sub_path` is not "". Otherwise it returns NULL. */
const char *runtime_care_check_image_volumes(struct kubelet *k, struct task *task, struct arena *a,
                                             const char *sub_path);
/* Whether the kubelet has to end stalled pulls, with the help of pull_has_stalled. */
bool runtime_care_watches_pulls(struct kubelet *k, struct task *task, struct arena *a);

#endif
