/* types.h - the message types that several groups of calls share.
 *
 * What        Field numbers and names are those of the CRI specification, runtime.v1.
 * Callers     this folder.
 * Thread      any.
 */
#ifndef NODE_KUBELET_CRI_TYPES_H
#define NODE_KUBELET_CRI_TYPES_H

#include "node/kubelet/cri/cri.h"

#define CRI_RUNTIME_SERVICE "/runtime.v1.RuntimeService/"
#define CRI_IMAGE_SERVICE "/runtime.v1.ImageService/"

extern const struct rpc_field cri_type_id_mapping[];
extern const struct rpc_field cri_type_container_linux_resources[];
extern const struct rpc_field cri_type_namespace_option[];
extern const struct rpc_field cri_type_selinux_option[];
extern const struct rpc_field cri_type_int64_value[];
extern const char *const cri_type_supplemental_groups_policy[];
extern const struct rpc_field cri_type_security_profile[];
extern const struct rpc_field cri_type_pod_sandbox_config[];
extern const struct rpc_field cri_type_container_metadata[];
extern const struct rpc_field cri_type_pod_sandbox_metadata[];
extern const struct rpc_field cri_type_image_spec[];
extern const struct rpc_field cri_type_filesystem_usage[];

#endif
