/* config.h - a pod and its containers in the runtime's terms.
 *
 * What        CRI's PodSandboxConfig and ContainerConfig, host names, name servers and /etc/hosts.
 *             Labels, annotations and paths equal upstream's, so either kubelet can take over the
 *             containers of the other.
 * Callers     node/kubelet.
 * Thread      the arena's owner. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_POD_CONFIG_H
#define NODE_KUBELET_POD_CONFIG_H

#include "node/kubelet/pod/host.h"

#define POD_CONTAINER_HASH "io.kubernetes.container.hash"

/* Reasons of a failed start that the state machine tells apart. */
#define POD_CONFIG_ERROR "CreateContainerConfigError"
#define POD_PULL_ERROR "ErrImagePull"
#define POD_HOOK_ERROR "PostStartHookError"

struct sandbox_inputs {
    int64_t attempt;
    const char *cgroup_parent;
    const char *resolv_conf; /* the text of the node's file; NULL when none is configured */
    struct val *warnings;    /* a map that receives messages by the reason of their event */
};

struct container_inputs {
    int64_t attempt;
    const struct cri_image *image;
    const struct val *variables; /* see environment.h */
    const char *target_id;       /* the container whose PID namespace it shares; may be NULL */
};

/* config.c */
/* "name_namespace(uid)", as messages name a pod. */
const char *pod_title(struct arena *a, const struct val *pod);
const char *pod_log_directory(struct arena *a, const struct val *config, const struct val *pod);
/* Returns the value for POD_CONTAINER_HASH. It depends on the container's name and image. */
const char *pod_container_hash(struct arena *a, const struct val *container);
/* CRI's PortMapping for each port of the containers and sidecars. */
struct val *pod_port_mappings(struct arena *a, const struct val *pod);
/* These two fill an empty map. Mounts, devices and the mapping of users are left to the caller. */
MUST_CHECK const char *pod_sandbox_config(struct arena *a, const struct pod_host *host,
                                          const struct val *pod, const struct sandbox_inputs *in,
                                          struct val *config);
MUST_CHECK const char *pod_container_config(struct arena *a, const struct pod_host *host,
                                            const struct val *pod, const struct val *container,
                                            const struct container_inputs *in, struct val *config);
/* Whether a volumeMount is read-only together with the mounts below it. */
bool pod_mount_is_recursive(const struct pod_host *host, const struct val *mount);

/* security.c */
struct val *pod_sandbox_security(struct arena *a, const struct val *pod);
struct val *pod_container_security(struct arena *a, const struct pod_host *host,
                                   const struct val *pod, const struct val *container,
                                   const struct container_inputs *in);
/* The error if a seccomp or AppArmor profile of the type Localhost has no name. */
MUST_CHECK const char *pod_check_profiles(struct arena *a, const struct val *pod,
                                          const struct val *container);
/* The error if the container has runAsNonRoot and could run as root. */
MUST_CHECK const char *pod_check_non_root(struct arena *a, const struct val *pod,
                                          const struct val *container,
                                          const struct cri_image *image);
/* The container's AppArmorProfile, or NULL. */
const struct val *pod_apparmor_profile(struct arena *a, const struct val *pod,
                                       const struct val *container);
/* Returns a sysctl's name with dots as separators, if it was written with slashes. */
const char *pod_sysctl_name(struct arena *a, const char *name);

/* names.c */
/* The name that the kernel reports inside the pod. */
const char *pod_kernel_host_name(struct arena *a, const struct pod_host *host,
                                 const struct val *pod);
/* `pod` has status.podIPs. `node_hosts` is the text of the node's own file. */
const char *pod_hosts_file(struct arena *a, const struct pod_host *host, const struct val *pod,
                           const char *node_hosts);
struct val *pod_dns_config(struct arena *a, const struct pod_host *host, const struct val *pod,
                           const struct sandbox_inputs *in);

#endif
