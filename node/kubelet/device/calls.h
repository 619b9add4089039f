/* calls.h - the methods of device plugins, of DRA drivers and of the pod-resources socket.
 *
 * What        deviceplugin/v1beta1, dra/v1 and v1beta1, dra-health/v1 and v1alpha1, and
 *             podresources/v1 and v1alpha1 of k8s.io/kubelet.
 *             A field that is passed on has the name that it has in CRI or in the checkpoint.
 * Callers     this folder.
 * Thread      any.
 */
#ifndef NODE_KUBELET_DEVICE_CALLS_H
#define NODE_KUBELET_DEVICE_CALLS_H

#include "api/kube/rpc/rpc.h"

#define DRA_N_VERSIONS 2u
#define DRA_N_HEALTH_VERSIONS 2u

extern const struct rpc_method device_register, device_get_options, device_list_and_watch,
    device_get_preferred, device_allocate, device_pre_start;
/* The fields of a ContainerAllocateResponse. device_allocate leaves that message encoded, because
 * the checkpoint stores it that way. */
extern const struct rpc_field device_answer[];

/* These are indexed by the version of the DRA API: v1, then v1beta1. */
extern const struct rpc_method dra_prepare[DRA_N_VERSIONS], dra_unprepare[DRA_N_VERSIONS];
/* This is indexed by the version of the health API: v1, then v1alpha1. */
extern const struct rpc_method dra_watch_health[DRA_N_HEALTH_VERSIONS];

extern const struct rpc_method pod_resources_list, pod_resources_list_v1alpha1,
    pod_resources_allocatable, pod_resources_get;

#endif
