/* containers.c - the messages of CRI for containers. */
#include "node/kubelet/cri/types.h"

const struct rpc_field cri_type_container_metadata[] = {
    RPC_ONE(1, "name", STRING),
    RPC_ONE(2, "attempt", INT),
    {0},
};

const struct rpc_field cri_type_image_spec[] = {
    RPC_ONE(1, "image", STRING),
    RPC_ONE(2, "annotations", STRING_MAP),
    RPC_ONE(18, "user_specified_image", STRING),
    RPC_ONE(19, "runtime_handler", STRING),
    RPC_ONE(20, "image_ref", STRING),
    {0},
};

static const struct rpc_field key_value[] = {
    RPC_ONE(1, "key", STRING),
    RPC_ONE(2, "value", STRING),
    {0},
};

static const char *const mount_propagation[] = {
    "PROPAGATION_PRIVATE", "PROPAGATION_HOST_TO_CONTAINER", "PROPAGATION_BIDIRECTIONAL", NULL};

static const struct rpc_field mount[] = {
    RPC_ONE(1, "container_path", STRING),
    RPC_ONE(2, "host_path", STRING),
    RPC_ONE(3, "readonly", BOOL),
    RPC_ONE(4, "selinux_relabel", BOOL),
    RPC_CHOICE(5, "propagation", mount_propagation),
    RPC_LIST(6, "uidMappings", cri_type_id_mapping),
    RPC_LIST(7, "gidMappings", cri_type_id_mapping),
    RPC_ONE(8, "recursive_read_only", BOOL),
    RPC_NESTED(9, "image", cri_type_image_spec),
    RPC_ONE(10, "image_sub_path", STRING),
    {0},
};

static const struct rpc_field device[] = {
    RPC_ONE(1, "container_path", STRING),
    RPC_ONE(2, "host_path", STRING),
    RPC_ONE(3, "permissions", STRING),
    {0},
};

static const struct rpc_field capability[] = {
    RPC_MANY(1, "add_capabilities", STRING),
    RPC_MANY(2, "drop_capabilities", STRING),
    {0},
};

static const struct rpc_field container_linux_security_context[] = {
    RPC_NESTED(1, "capabilities", capability),
    RPC_ONE(2, "privileged", BOOL),
    RPC_NESTED(3, "namespace_options", cri_type_namespace_option),
    RPC_NESTED(4, "selinux_options", cri_type_selinux_option),
    RPC_NESTED(5, "run_as_user", cri_type_int64_value),
    RPC_ONE(6, "run_as_username", STRING),
    RPC_ONE(7, "readonly_rootfs", BOOL),
    RPC_MANY(8, "supplemental_groups", INT),
    RPC_ONE(11, "no_new_privs", BOOL),
    RPC_NESTED(12, "run_as_group", cri_type_int64_value),
    RPC_MANY(13, "masked_paths", STRING),
    RPC_MANY(14, "readonly_paths", STRING),
    RPC_NESTED(15, "seccomp", cri_type_security_profile),
    RPC_NESTED(16, "apparmor", cri_type_security_profile),
    RPC_CHOICE(17, "supplemental_groups_policy", cri_type_supplemental_groups_policy),
    {0},
};

static const struct rpc_field container_linux_config[] = {
    RPC_NESTED(1, "resources", cri_type_container_linux_resources),
    RPC_NESTED(2, "security_context", container_linux_security_context),
    {0},
};

static const struct rpc_field cdi_device[] = {RPC_ONE(1, "name", STRING), {0}};

static const struct rpc_field container_config[] = {
    RPC_NESTED(1, "metadata", cri_type_container_metadata),
    RPC_NESTED(2, "image", cri_type_image_spec),
    RPC_MANY(3, "command", STRING),
    RPC_MANY(4, "args", STRING),
    RPC_ONE(5, "working_dir", STRING),
    RPC_LIST(6, "envs", key_value),
    RPC_LIST(7, "mounts", mount),
    RPC_LIST(8, "devices", device),
    RPC_ONE(9, "labels", STRING_MAP),
    RPC_ONE(10, "annotations", STRING_MAP),
    RPC_ONE(11, "log_path", STRING),
    RPC_ONE(12, "stdin", BOOL),
    RPC_ONE(13, "stdin_once", BOOL),
    RPC_ONE(14, "tty", BOOL),
    RPC_NESTED(15, "linux", container_linux_config),
    RPC_LIST(17, "CDI_devices", cdi_device),
    {0},
};

static const struct rpc_field create_container_request[] = {
    RPC_ONE(1, "pod_sandbox_id", STRING),
    RPC_NESTED(2, "config", container_config),
    RPC_NESTED(3, "sandbox_config", cri_type_pod_sandbox_config),
    {0},
};

static const struct rpc_field container_id[] = {RPC_ONE(1, "container_id", STRING), {0}};

const struct rpc_method cri_create_container = {CRI_RUNTIME_SERVICE "CreateContainer",
                                                create_container_request, container_id};

const struct rpc_method cri_start_container = {CRI_RUNTIME_SERVICE "StartContainer", container_id,
                                               NULL};

static const struct rpc_field stop_container_request[] = {
    RPC_ONE(1, "container_id", STRING),
    RPC_ONE(2, "timeout", INT),
    {0},
};

const struct rpc_method cri_stop_container = {CRI_RUNTIME_SERVICE "StopContainer",
                                              stop_container_request, NULL};

const struct rpc_method cri_remove_container = {CRI_RUNTIME_SERVICE "RemoveContainer", container_id,
                                                NULL};

static const struct rpc_field container_status_request[] = {
    RPC_ONE(1, "container_id", STRING),
    RPC_ONE(2, "verbose", BOOL),
    {0},
};

static const char *const container_state[] = {"CONTAINER_CREATED", "CONTAINER_RUNNING",
                                              "CONTAINER_EXITED", "CONTAINER_UNKNOWN", NULL};

static const struct rpc_field container_resources[] = {
    RPC_NESTED(1, "linux", cri_type_container_linux_resources), {0}};

static const struct rpc_field container_linux_user[] = {
    RPC_ONE(1, "uid", INT),
    RPC_ONE(2, "gid", INT),
    RPC_MANY(3, "supplemental_groups", INT),
    {0},
};

static const struct rpc_field container_user[] = {RPC_NESTED(1, "linux", container_linux_user),
                                                  {0}};

static const struct rpc_field container_status[] = {
    RPC_ONE(1, "id", STRING),
    RPC_NESTED(2, "metadata", cri_type_container_metadata),
    RPC_CHOICE(3, "state", container_state),
    RPC_ONE(4, "created_at", INT),
    RPC_ONE(5, "started_at", INT),
    RPC_ONE(6, "finished_at", INT),
    RPC_ONE(7, "exit_code", INT),
    RPC_NESTED(8, "image", cri_type_image_spec),
    RPC_ONE(9, "image_ref", STRING),
    RPC_ONE(10, "reason", STRING),
    RPC_ONE(11, "message", STRING),
    RPC_ONE(13, "annotations", STRING_MAP),
    RPC_LIST(14, "mounts", mount),
    RPC_ONE(15, "log_path", STRING),
    RPC_NESTED(16, "resources", container_resources),
    RPC_ONE(17, "image_id", STRING),
    RPC_NESTED(18, "user", container_user),
    {0},
};

static const struct rpc_field container_status_reply[] = {
    RPC_NESTED(1, "status", container_status),
    RPC_ONE(2, "info", STRING_MAP),
    {0},
};

const struct rpc_method cri_container_status = {CRI_RUNTIME_SERVICE "ContainerStatus",
                                                container_status_request, container_status_reply};

static const struct rpc_field container_filter[] = {
    RPC_ONE(1, "id", STRING),
    RPC_ONE(3, "pod_sandbox_id", STRING),
    RPC_ONE(4, "label_selector", STRING_MAP),
    {0},
};

static const struct rpc_field list_containers_request[] = {
    RPC_NESTED(1, "filter", container_filter), {0}};

static const struct rpc_field container[] = {
    RPC_ONE(1, "id", STRING),
    RPC_ONE(2, "pod_sandbox_id", STRING),
    RPC_NESTED(3, "metadata", cri_type_container_metadata),
    RPC_NESTED(4, "image", cri_type_image_spec),
    RPC_ONE(5, "image_ref", STRING),
    RPC_CHOICE(6, "state", container_state),
    RPC_ONE(7, "created_at", INT),
    RPC_ONE(8, "labels", STRING_MAP),
    RPC_ONE(10, "image_id", STRING),
    {0},
};

static const struct rpc_field list_containers_reply[] = {RPC_LIST(1, "containers", container), {0}};

const struct rpc_method cri_list_containers = {CRI_RUNTIME_SERVICE "ListContainers",
                                               list_containers_request, list_containers_reply};

static const struct rpc_field update_container_resources_request[] = {
    RPC_ONE(1, "container_id", STRING),
    RPC_NESTED(2, "linux", cri_type_container_linux_resources),
    RPC_ONE(4, "annotations", STRING_MAP),
    {0},
};

const struct rpc_method cri_update_container_resources = {
    CRI_RUNTIME_SERVICE "UpdateContainerResources", update_container_resources_request, NULL};

const struct rpc_method cri_reopen_container_log = {CRI_RUNTIME_SERVICE "ReopenContainerLog",
                                                    container_id, NULL};
