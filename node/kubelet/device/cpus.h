/* cpus.h - the static CPU policy.
 *
 * What        A container of a Guaranteed pod that asks for whole CPUs has them to itself. All
 *             others share the rest. Without the policy these functions do nothing.
 * Callers     kubelet.c, the pods' jobs, the pod-resources socket.
 * Thread      the loop's. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_DEVICE_CPUS_H
#define NODE_KUBELET_DEVICE_CPUS_H

#include "node/kubelet/device/devices.h"

/* `sysfs` is the kernel's folder of CPUs. */
MUST_CHECK const char *node_cpus_start(struct kubelet *k, struct arena *a, const char *sysfs);
void node_cpus_destroy(struct kubelet *k);
/* A pod has stopped, so its CPUs can be shared again. */
void node_cpus_wake(struct kubelet *k);

/* Before a sandbox and before a container: see that the pod's containers have their CPUs. */
MUST_CHECK const char *cpus_allocate(struct device_job *job);
/* Returns the cpuset in which a container may run, as text for CRI; "" without the static
 * policy. */
const char *cpus_of_container(const struct kubelet *k, struct arena *a, const char *uid,
                              const char *name);
/* Lists of numbers: a container's own CPUs, and all that a container can have to itself. */
struct val *cpus_exclusive(const struct kubelet *k, struct arena *a, const char *uid,
                           const char *name);
struct val *cpus_allocatable(const struct kubelet *k, struct arena *a);

#endif
