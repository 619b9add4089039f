/* cri.h - the calls of the Container Runtime Interface, runtime.v1.
 *
 * What        Methods for rpc_call. Fields have the names of the specification's api.proto.
 *             The tables in this folder list the fields that the kubelet uses.
 * Callers     node/kubelet.
 * Thread      any.
 */
#ifndef NODE_KUBELET_CRI_CRI_H
#define NODE_KUBELET_CRI_CRI_H

#include "api/kube/rpc/rpc.h"
#include "node/kubelet/cri/reports.h"

/* Labels that tie sandboxes and containers to their pod. */
#define CRI_LABEL_POD_NAME "io.kubernetes.pod.name"
#define CRI_LABEL_POD_NAMESPACE "io.kubernetes.pod.namespace"
#define CRI_LABEL_POD_UID "io.kubernetes.pod.uid"
/* This label names the cluster. Only the command `node` puts it on its sandboxes. */
#define CRI_LABEL_CLUSTER "pintle.cluster"

/* The runtime itself. */
extern const struct rpc_method cri_version, cri_status, cri_runtime_config,
    cri_update_runtime_config;

/* Sandboxes. */
extern const struct rpc_method cri_run_pod_sandbox, cri_stop_pod_sandbox, cri_remove_pod_sandbox,
    cri_pod_sandbox_status, cri_list_pod_sandbox, cri_update_pod_sandbox_resources;

/* Containers. */
extern const struct rpc_method cri_create_container, cri_start_container, cri_stop_container,
    cri_remove_container, cri_container_status, cri_list_containers, cri_update_container_resources,
    cri_reopen_container_log;

/* Commands and streams. */
extern const struct rpc_method cri_exec_sync, cri_exec, cri_attach, cri_port_forward;

/* Statistics. */
extern const struct rpc_method cri_list_container_stats;

/* The image service. */
extern const struct rpc_method cri_list_images, cri_image_status, cri_pull_image, cri_remove_image,
    cri_image_fs_info;

#endif
