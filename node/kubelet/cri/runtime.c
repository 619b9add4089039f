/* runtime.c - the messages of CRI for the runtime itself, commands and streams. */
#include "node/kubelet/cri/types.h"

static const struct rpc_field version_request[] = {RPC_ONE(1, "version", STRING), {0}};

static const struct rpc_field version_reply[] = {
    RPC_ONE(1, "version", STRING),
    RPC_ONE(2, "runtime_name", STRING),
    RPC_ONE(3, "runtime_version", STRING),
    RPC_ONE(4, "runtime_api_version", STRING),
    {0},
};

const struct rpc_method cri_version = {CRI_RUNTIME_SERVICE "Version", version_request,
                                       version_reply};

static const struct rpc_field status_request[] = {RPC_ONE(1, "verbose", BOOL), {0}};

static const struct rpc_field runtime_condition[] = {
    RPC_ONE(1, "type", STRING),
    RPC_ONE(2, "status", BOOL),
    RPC_ONE(3, "reason", STRING),
    RPC_ONE(4, "message", STRING),
    {0},
};

static const struct rpc_field runtime_status[] = {RPC_LIST(1, "conditions", runtime_condition),
                                                  {0}};

static const struct rpc_field runtime_handler_features[] = {
    RPC_ONE(1, "recursive_read_only_mounts", BOOL),
    RPC_ONE(2, "user_namespaces", BOOL),
    {0},
};

static const struct rpc_field runtime_handler[] = {
    RPC_ONE(1, "name", STRING),
    RPC_NESTED(2, "features", runtime_handler_features),
    {0},
};

static const struct rpc_field runtime_features[] = {
    RPC_ONE(1, "supplemental_groups_policy", BOOL),
    RPC_ONE(2, "user_namespaces_host_network", BOOL),
    {0},
};

static const struct rpc_field status_reply[] = {
    RPC_NESTED(1, "status", runtime_status),
    RPC_ONE(2, "info", STRING_MAP),
    RPC_LIST(3, "runtime_handlers", runtime_handler),
    RPC_NESTED(4, "features", runtime_features),
    {0},
};

const struct rpc_method cri_status = {CRI_RUNTIME_SERVICE "Status", status_request, status_reply};

static const char *const cgroup_driver[] = {"SYSTEMD", "CGROUPFS", NULL};

static const struct rpc_field linux_runtime_configuration[] = {
    RPC_CHOICE(1, "cgroup_driver", cgroup_driver), {0}};

static const struct rpc_field runtime_config_reply[] = {
    RPC_NESTED(1, "linux", linux_runtime_configuration), {0}};

const struct rpc_method cri_runtime_config = {CRI_RUNTIME_SERVICE "RuntimeConfig", NULL,
                                              runtime_config_reply};

static const struct rpc_field network_config[] = {RPC_ONE(1, "pod_cidr", STRING), {0}};

static const struct rpc_field runtime_config[] = {RPC_NESTED(1, "network_config", network_config),
                                                  {0}};

static const struct rpc_field update_runtime_config_request[] = {
    RPC_NESTED(1, "runtime_config", runtime_config), {0}};

const struct rpc_method cri_update_runtime_config = {CRI_RUNTIME_SERVICE "UpdateRuntimeConfig",
                                                     update_runtime_config_request, NULL};

static const struct rpc_field exec_sync_request[] = {
    RPC_ONE(1, "container_id", STRING),
    RPC_MANY(2, "cmd", STRING),
    RPC_ONE(3, "timeout", INT),
    {0},
};

static const struct rpc_field exec_sync_reply[] = {
    RPC_ONE(1, "stdout", STRING),
    RPC_ONE(2, "stderr", STRING),
    RPC_ONE(3, "exit_code", INT),
    {0},
};

const struct rpc_method cri_exec_sync = {CRI_RUNTIME_SERVICE "ExecSync", exec_sync_request,
                                         exec_sync_reply};

static const struct rpc_field exec_request[] = {
    RPC_ONE(1, "container_id", STRING),
    RPC_MANY(2, "cmd", STRING),
    RPC_ONE(3, "tty", BOOL),
    RPC_ONE(4, "stdin", BOOL),
    RPC_ONE(5, "stdout", BOOL),
    RPC_ONE(6, "stderr", BOOL),
    {0},
};

static const struct rpc_field stream_url[] = {RPC_ONE(1, "url", STRING), {0}};

const struct rpc_method cri_exec = {CRI_RUNTIME_SERVICE "Exec", exec_request, stream_url};

static const struct rpc_field attach_request[] = {
    RPC_ONE(1, "container_id", STRING), RPC_ONE(2, "stdin", BOOL),  RPC_ONE(3, "tty", BOOL),
    RPC_ONE(4, "stdout", BOOL),         RPC_ONE(5, "stderr", BOOL), {0},
};

const struct rpc_method cri_attach = {CRI_RUNTIME_SERVICE "Attach", attach_request, stream_url};

static const struct rpc_field port_forward_request[] = {
    RPC_ONE(1, "pod_sandbox_id", STRING),
    RPC_MANY(2, "port", INT),
    {0},
};

const struct rpc_method cri_port_forward = {CRI_RUNTIME_SERVICE "PortForward", port_forward_request,
                                            stream_url};
