/* resources.h - requests and limits in the kernel's terms.
 *
 * What        CRI's LinuxContainerResources, and the changes that a resize makes to a pod.
 * Callers     node/kubelet.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_RESOURCES_H
#define NODE_KUBELET_POD_RESOURCES_H

#include "node/kubelet/pod/host.h"

#define POD_SYSTEM_PRIORITY 2000000000

/* Thousandths of a CPU as shares, and as a quota for a period. No limit gives the quota 0. */
int64_t cpu_shares_of(int64_t milli);
int64_t cpu_quota_of(int64_t milli, int64_t period_us);
/* "hugepages-2Mi" as the kernel writes it: "2MB". */
const char *huge_page_size_name(struct arena *a, const char *resource);

bool pod_is_static(const struct val *pod);
/* Whether the pod is static, or has a priority of at least POD_SYSTEM_PRIORITY. */
bool pod_is_critical(const struct val *pod);
/* The container of any kind with this name, in a pod and in a PodStatus; NULL when absent. */
struct val *pod_container_named(const struct val *pod, const char *name);
struct val *pod_status_of_container(const struct val *status, const char *name);

bool pod_has_claims(const struct val *pod);
/* Whether a ResourceClaim provides one of the pod's extended resources. */
bool pod_claims_resource(const struct val *pod, const char *name);

/* Under the static CPU policy: whether one of its options is on, and how many CPUs a container has
 * to itself. `config` is the KubeletConfiguration. */
bool cpu_policy_has_option(const struct val *config, const char *name);
int64_t pod_exclusive_cpus(const struct val *config, const struct val *pod,
                           const struct val *container);
bool pod_has_exclusive_cpus(const struct val *config, const struct val *pod);

/* Whether the pod as a whole has a limit on "cpu" or "memory": its own, or one in each container. */
bool pod_is_limited(const struct val *pod, const char *resource);
struct val *pod_container_resources(struct arena *a, const struct pod_host *host,
                                    const struct val *pod, const struct val *container);
/* Set the members "overhead" and "resources" of a sandbox's message. */
void pod_sandbox_resources(struct arena *a, const struct pod_host *host, const struct val *pod,
                           struct val *message);

/* Whether two ResourceRequirements differ in the request or the limit of one resource. */
bool pod_resource_differs(const struct val *x, const struct val *y, const char *name);
/* Whether two versions of a pod differ in CPU or memory. */
bool pod_size_differs(const struct val *x, const struct val *y);
/* Give `pod` the resources of another version of it. */
void pod_size_copy(struct arena *a, struct val *pod, const struct val *from);
/* Give `pod` the resources that its status reports as in effect. */
void pod_size_recall(struct arena *a, struct val *pod);
/* Raise the limits of `pod` to those of another version. Its QoS class stays. */
void pod_size_widen(struct arena *a, struct val *pod, const struct val *other);

#endif
