/* sandboxes.c - the messages of CRI for sandboxes. */
#include "node/kubelet/cri/types.h"

const struct rpc_field cri_type_pod_sandbox_metadata[] = {
    RPC_ONE(1, "name", STRING),
    RPC_ONE(2, "uid", STRING),
    RPC_ONE(3, "namespace", STRING),
    RPC_ONE(4, "attempt", INT),
    {0},
};

static const struct rpc_field dns_config[] = {
    RPC_MANY(1, "servers", STRING),
    RPC_MANY(2, "searches", STRING),
    RPC_MANY(3, "options", STRING),
    {0},
};

static const char *const protocol[] = {"TCP", "UDP", "SCTP", NULL};

static const struct rpc_field port_mapping[] = {
    RPC_CHOICE(1, "protocol", protocol),
    RPC_ONE(2, "container_port", INT),
    RPC_ONE(3, "host_port", INT),
    RPC_ONE(4, "host_ip", STRING),
    {0},
};

static const char *const namespace_mode[] = {"POD", "CONTAINER", "NODE", "TARGET", NULL};

const struct rpc_field cri_type_id_mapping[] = {
    RPC_ONE(1, "host_id", INT),
    RPC_ONE(2, "container_id", INT),
    RPC_ONE(3, "length", INT),
    {0},
};

static const struct rpc_field user_namespace[] = {
    RPC_CHOICE(1, "mode", namespace_mode),
    RPC_LIST(2, "uids", cri_type_id_mapping),
    RPC_LIST(3, "gids", cri_type_id_mapping),
    {0},
};

const struct rpc_field cri_type_namespace_option[] = {
    RPC_CHOICE(1, "network", namespace_mode),
    RPC_CHOICE(2, "pid", namespace_mode),
    RPC_CHOICE(3, "ipc", namespace_mode),
    RPC_ONE(4, "target_id", STRING),
    RPC_NESTED(5, "userns_options", user_namespace),
    {0},
};

const struct rpc_field cri_type_selinux_option[] = {
    RPC_ONE(1, "user", STRING),
    RPC_ONE(2, "role", STRING),
    RPC_ONE(3, "type", STRING),
    RPC_ONE(4, "level", STRING),
    {0},
};

const struct rpc_field cri_type_int64_value[] = {RPC_ONE(1, "value", INT), {0}};

const char *const cri_type_supplemental_groups_policy[] = {"Merge", "Strict", NULL};

static const char *const profile_type[] = {"RuntimeDefault", "Unconfined", "Localhost", NULL};

const struct rpc_field cri_type_security_profile[] = {
    RPC_CHOICE(1, "profile_type", profile_type),
    RPC_ONE(2, "localhost_ref", STRING),
    {0},
};

static const struct rpc_field linux_sandbox_security_context[] = {
    RPC_NESTED(1, "namespace_options", cri_type_namespace_option),
    RPC_NESTED(2, "selinux_options", cri_type_selinux_option),
    RPC_NESTED(3, "run_as_user", cri_type_int64_value),
    RPC_ONE(4, "readonly_rootfs", BOOL),
    RPC_MANY(5, "supplemental_groups", INT),
    RPC_ONE(6, "privileged", BOOL),
    RPC_NESTED(8, "run_as_group", cri_type_int64_value),
    RPC_NESTED(9, "seccomp", cri_type_security_profile),
    RPC_NESTED(10, "apparmor", cri_type_security_profile),
    RPC_CHOICE(11, "supplemental_groups_policy", cri_type_supplemental_groups_policy),
    {0},
};

static const struct rpc_field hugepage_limit[] = {
    RPC_ONE(1, "page_size", STRING),
    RPC_ONE(2, "limit", INT),
    {0},
};

const struct rpc_field cri_type_container_linux_resources[] = {
    RPC_ONE(1, "cpu_period", INT),
    RPC_ONE(2, "cpu_quota", INT),
    RPC_ONE(3, "cpu_shares", INT),
    RPC_ONE(4, "memory_limit_in_bytes", INT),
    RPC_ONE(5, "oom_score_adj", INT),
    RPC_ONE(6, "cpuset_cpus", STRING),
    RPC_ONE(7, "cpuset_mems", STRING),
    RPC_LIST(8, "hugepage_limits", hugepage_limit),
    RPC_ONE(9, "unified", STRING_MAP),
    RPC_ONE(10, "memory_swap_limit_in_bytes", INT),
    {0},
};

static const struct rpc_field sandbox_linux_config[] = {
    RPC_ONE(1, "cgroup_parent", STRING),
    RPC_NESTED(2, "security_context", linux_sandbox_security_context),
    RPC_ONE(3, "sysctls", STRING_MAP),
    RPC_NESTED(4, "overhead", cri_type_container_linux_resources),
    RPC_NESTED(5, "resources", cri_type_container_linux_resources),
    {0},
};

const struct rpc_field cri_type_pod_sandbox_config[] = {
    RPC_NESTED(1, "metadata", cri_type_pod_sandbox_metadata),
    RPC_ONE(2, "hostname", STRING),
    RPC_ONE(3, "log_directory", STRING),
    RPC_NESTED(4, "dns_config", dns_config),
    RPC_LIST(5, "port_mappings", port_mapping),
    RPC_ONE(6, "labels", STRING_MAP),
    RPC_ONE(7, "annotations", STRING_MAP),
    RPC_NESTED(8, "linux", sandbox_linux_config),
    {0},
};

static const struct rpc_field run_pod_sandbox_request[] = {
    RPC_NESTED(1, "config", cri_type_pod_sandbox_config),
    RPC_ONE(2, "runtime_handler", STRING),
    {0},
};

static const struct rpc_field sandbox_id[] = {RPC_ONE(1, "pod_sandbox_id", STRING), {0}};

const struct rpc_method cri_run_pod_sandbox = {CRI_RUNTIME_SERVICE "RunPodSandbox",
                                               run_pod_sandbox_request, sandbox_id};

const struct rpc_method cri_stop_pod_sandbox = {CRI_RUNTIME_SERVICE "StopPodSandbox", sandbox_id,
                                                NULL};

const struct rpc_method cri_remove_pod_sandbox = {CRI_RUNTIME_SERVICE "RemovePodSandbox",
                                                  sandbox_id, NULL};

static const struct rpc_field pod_sandbox_status_request[] = {
    RPC_ONE(1, "pod_sandbox_id", STRING),
    RPC_ONE(2, "verbose", BOOL),
    {0},
};

static const char *const pod_sandbox_state[] = {"SANDBOX_READY", "SANDBOX_NOTREADY", NULL};

static const struct rpc_field pod_ip[] = {RPC_ONE(1, "ip", STRING), {0}};

static const struct rpc_field pod_sandbox_network_status[] = {
    RPC_ONE(1, "ip", STRING),
    RPC_LIST(2, "additional_ips", pod_ip),
    {0},
};

static const struct rpc_field namespace[] = {RPC_NESTED(2, "options", cri_type_namespace_option),
                                             {0}};

static const struct rpc_field sandbox_linux_status[] = {RPC_NESTED(1, "namespaces", namespace),
                                                        {0}};

static const struct rpc_field pod_sandbox_status[] = {
    RPC_ONE(1, "id", STRING),
    RPC_NESTED(2, "metadata", cri_type_pod_sandbox_metadata),
    RPC_CHOICE(3, "state", pod_sandbox_state),
    RPC_ONE(4, "created_at", INT),
    RPC_NESTED(5, "network", pod_sandbox_network_status),
    RPC_NESTED(6, "linux", sandbox_linux_status),
    RPC_ONE(9, "runtime_handler", STRING),
    {0},
};

static const struct rpc_field pod_sandbox_status_reply[] = {
    RPC_NESTED(1, "status", pod_sandbox_status),
    RPC_ONE(2, "info", STRING_MAP),
    {0},
};

const struct rpc_method cri_pod_sandbox_status = {
    CRI_RUNTIME_SERVICE "PodSandboxStatus", pod_sandbox_status_request, pod_sandbox_status_reply};

static const struct rpc_field pod_sandbox_filter[] = {
    RPC_ONE(1, "id", STRING),
    RPC_ONE(3, "label_selector", STRING_MAP),
    {0},
};

static const struct rpc_field list_pod_sandbox_request[] = {
    RPC_NESTED(1, "filter", pod_sandbox_filter), {0}};

static const struct rpc_field pod_sandbox[] = {
    RPC_ONE(1, "id", STRING),
    RPC_NESTED(2, "metadata", cri_type_pod_sandbox_metadata),
    RPC_CHOICE(3, "state", pod_sandbox_state),
    RPC_ONE(4, "created_at", INT),
    RPC_ONE(5, "labels", STRING_MAP),
    RPC_ONE(7, "runtime_handler", STRING),
    {0},
};

static const struct rpc_field list_pod_sandbox_reply[] = {RPC_LIST(1, "items", pod_sandbox), {0}};

const struct rpc_method cri_list_pod_sandbox = {CRI_RUNTIME_SERVICE "ListPodSandbox",
                                                list_pod_sandbox_request, list_pod_sandbox_reply};

static const struct rpc_field update_pod_sandbox_resources_request[] = {
    RPC_ONE(1, "pod_sandbox_id", STRING),
    RPC_NESTED(2, "overhead", cri_type_container_linux_resources),
    RPC_NESTED(3, "resources", cri_type_container_linux_resources),
    {0},
};

const struct rpc_method cri_update_pod_sandbox_resources = {
    CRI_RUNTIME_SERVICE "UpdatePodSandboxResources", update_pod_sandbox_resources_request, NULL};
