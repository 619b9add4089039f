/* devices.h - the devices of containers, from device plugins and from DRA drivers.
 *
 * What        A pod gets its devices before its sandbox is made, and has them until it has stopped.
 *             The checkpoints are upstream's, so either kubelet can take over from the other.
 * Callers     kubelet.c, the pods' jobs, housekeeping.
 * Thread      the loop's. `pod` stays valid during a call. A function that returns an error returns
 *             NULL on success.
 * Invariants  A container starts only with devices that the checkpoint names as its own.
 */
#ifndef NODE_KUBELET_DEVICE_DEVICES_H
#define NODE_KUBELET_DEVICE_DEVICES_H

#include "node/kubelet/host/plugins.h"

extern const struct plugin_kind device_plugin_kind, dra_driver_kind;

/* Work for one pod, in a task. */
struct device_job {
    struct kubelet *k;
    struct task *task;
    struct arena *a;
    const struct val *pod;
    const bool *cancel; /* may be NULL */
    bool refused;       /* set together with an error if a retry cannot succeed */
};

/* Read the checkpoints, and open the sockets for the registration of device plugins and for
 * pod-resources. Failures are logged. */
void node_devices_start(struct kubelet *k, struct task *task, struct arena *a);
/* End the calls to device plugins. */
void node_devices_stop(struct kubelet *k);
void node_devices_close(struct kubelet *k, struct task *task);
void node_devices_destroy(struct kubelet *k);
/* Take back the devices and claims that are still assigned to pods which have stopped. */
void node_devices_sweep(struct kubelet *k, struct task *task, struct arena *a);

/* The allocatedResourcesStatus of the pod's containers, by their names. May be NULL. */
const struct val *devices_health(const struct kubelet *k, struct arena *a, const struct val *pod);

/* Before a sandbox: give each container its healthy devices of device plugins. */
MUST_CHECK const char *devices_allocate(struct device_job *job);
/* Before a container: add its "envs", "annotations", "mounts", "devices" and "CDI_devices" to the
 * map `extras`. The first two are maps, and the others are as in CRI's ContainerConfig. */
MUST_CHECK const char *devices_equip(struct device_job *job, const struct val *container,
                                     struct val *extras);

/* Before a sandbox: have the drivers prepare the pod's ResourceClaims. */
MUST_CHECK const char *claims_prepare(struct device_job *job);
/* Like devices_equip, for the devices of the container's ResourceClaims. */
MUST_CHECK const char *claims_equip(struct device_job *job, const struct val *container,
                                    struct val *extras);
/* After a pod's containers have ended for good: unprepare the claims that no other pod uses. */
MUST_CHECK const char *claims_release(struct kubelet *k, struct task *task, struct arena *a,
                                      const char *uid);

#endif
