/* calls.c - the fields that the kubelet uses. */
#include "node/kubelet/device/calls.h"

#define PLUGIN "/v1beta1.DevicePlugin/"
#define DRA(version) "/k8s.io.kubelet.pkg.apis.dra." version ".DRAPlugin/"
#define LISTER "/v1.PodResourcesLister/"

static const struct rpc_field numa_node[] = {RPC_ONE(1, "ID", INT), {0}};
static const struct rpc_field topology[] = {RPC_LIST(1, "nodes", numa_node), {0}};
static const struct rpc_field cdi_device[] = {RPC_ONE(1, "name", STRING), {0}};

/* --- device plugins --- */

static const struct rpc_field register_request[] = {
    RPC_ONE(1, "version", STRING),
    RPC_ONE(2, "endpoint", STRING),
    RPC_ONE(3, "resource_name", STRING),
    {0},
};

static const struct rpc_field options[] = {
    RPC_ONE(1, "pre_start_required", BOOL),
    RPC_ONE(2, "get_preferred_allocation_available", BOOL),
    {0},
};

static const struct rpc_field device[] = {
    RPC_ONE(1, "ID", STRING),
    RPC_ONE(2, "health", STRING),
    RPC_NESTED(3, "topology", topology),
    {0},
};

static const struct rpc_field devices[] = {RPC_LIST(1, "devices", device), {0}};
static const struct rpc_field ids[] = {RPC_MANY(1, "devices_ids", STRING), {0}};

static const struct rpc_field container_preference[] = {
    RPC_MANY(1, "available_deviceIDs", STRING),
    RPC_MANY(2, "must_include_deviceIDs", STRING),
    RPC_ONE(3, "allocation_size", INT),
    {0},
};

/* These four are lists in the specification. The kubelet asks about one container at a time. */
static const struct rpc_field preferred_request[] = {
    RPC_NESTED(1, "container", container_preference), {0}};
static const struct rpc_field preferred_reply[] = {RPC_NESTED(1, "container", ids), {0}};
static const struct rpc_field allocate_request[] = {RPC_NESTED(1, "container", ids), {0}};
static const struct rpc_field allocate_reply[] = {RPC_ONE(1, "container", STRING), {0}};

static const struct rpc_field mount[] = {
    RPC_ONE(1, "container_path", STRING),
    RPC_ONE(2, "host_path", STRING),
    RPC_ONE(3, "readonly", BOOL),
    {0},
};

static const struct rpc_field device_file[] = {
    RPC_ONE(1, "container_path", STRING),
    RPC_ONE(2, "host_path", STRING),
    RPC_ONE(3, "permissions", STRING),
    {0},
};

const struct rpc_field device_answer[] = {
    RPC_ONE(1, "envs", STRING_MAP),         RPC_LIST(2, "mounts", mount),
    RPC_LIST(3, "devices", device_file),    RPC_ONE(4, "annotations", STRING_MAP),
    RPC_LIST(5, "CDI_devices", cdi_device), {0},
};

const struct rpc_method device_register = {"/v1beta1.Registration/Register", register_request,
                                           NULL};
const struct rpc_method device_get_options = {PLUGIN "GetDevicePluginOptions", NULL, options};
const struct rpc_method device_list_and_watch = {PLUGIN "ListAndWatch", NULL, devices};
const struct rpc_method device_get_preferred = {PLUGIN "GetPreferredAllocation", preferred_request,
                                                preferred_reply};
const struct rpc_method device_allocate = {PLUGIN "Allocate", allocate_request, allocate_reply};
const struct rpc_method device_pre_start = {PLUGIN "PreStartContainer", ids, NULL};

/* --- DRA drivers; the kubelet asks about one claim at a time --- */

static const struct rpc_field claim[] = {
    RPC_ONE(1, "namespace", STRING),
    RPC_ONE(2, "uid", STRING),
    RPC_ONE(3, "name", STRING),
    {0},
};

static const struct rpc_field claim_request[] = {RPC_NESTED(1, "claim", claim), {0}};

static const struct rpc_field prepared_device[] = {
    RPC_MANY(1, "RequestNames", STRING), RPC_ONE(2, "PoolName", STRING),
    RPC_ONE(3, "DeviceName", STRING),    RPC_MANY(4, "CDIDeviceIDs", STRING),
    RPC_ONE(5, "ShareID", STRING),       {0},
};

static const struct rpc_field prepared[] = {
    RPC_LIST(1, "Devices", prepared_device),
    RPC_ONE(2, "error", STRING),
    {0},
};

static const struct rpc_field unprepared[] = {RPC_ONE(1, "error", STRING), {0}};

/* Entries of a map by the claim's UID. */
static const struct rpc_field prepared_entry[] = {
    RPC_ONE(1, "key", STRING), RPC_NESTED(2, "value", prepared), {0}};
static const struct rpc_field unprepared_entry[] = {
    RPC_ONE(1, "key", STRING), RPC_NESTED(2, "value", unprepared), {0}};

static const struct rpc_field prepare_reply[] = {RPC_LIST(1, "claims", prepared_entry), {0}};
static const struct rpc_field unprepare_reply[] = {RPC_LIST(1, "claims", unprepared_entry), {0}};

const struct rpc_method dra_prepare[DRA_N_VERSIONS] = {
    {DRA("v1") "NodePrepareResources", claim_request, prepare_reply},
    {DRA("v1beta1") "NodePrepareResources", claim_request, prepare_reply},
};

const struct rpc_method dra_unprepare[DRA_N_VERSIONS] = {
    {DRA("v1") "NodeUnprepareResources", claim_request, unprepare_reply},
    {DRA("v1beta1") "NodeUnprepareResources", claim_request, unprepare_reply},
};

static const char *const healths[] = {"Unknown", "Healthy", "Unhealthy", NULL};
static const struct rpc_field device_name[] = {
    RPC_ONE(1, "PoolName", STRING), RPC_ONE(2, "DeviceName", STRING), {0}};

static const struct rpc_field device_health[] = {
    RPC_NESTED(1, "device", device_name),
    RPC_CHOICE(2, "health", healths),
    RPC_ONE(4, "timeout_seconds", INT),
    RPC_ONE(5, "message", STRING),
    {0},
};

static const struct rpc_field health_reply[] = {RPC_LIST(1, "devices", device_health), {0}};

const struct rpc_method dra_watch_health[DRA_N_HEALTH_VERSIONS] = {
    {"/v1.DRAResourceHealth/NodeWatchResources", NULL, health_reply},
    {"/v1alpha1.DRAResourceHealth/NodeWatchResources", NULL, health_reply},
};

/* --- the pod-resources socket --- */

static const struct rpc_field container_devices[] = {
    RPC_ONE(1, "resource_name", STRING),
    RPC_MANY(2, "device_ids", STRING),
    RPC_NESTED(3, "topology", topology),
    {0},
};

static const struct rpc_field claim_resource[] = {
    RPC_LIST(1, "CDI_devices", cdi_device), RPC_ONE(2, "driver_name", STRING),
    RPC_ONE(3, "PoolName", STRING),         RPC_ONE(4, "DeviceName", STRING),
    RPC_ONE(5, "ShareID", STRING),          {0},
};

static const struct rpc_field dynamic_resource[] = {
    RPC_ONE(2, "claim_name", STRING),
    RPC_ONE(3, "claim_namespace", STRING),
    RPC_LIST(4, "claim_resources", claim_resource),
    {0},
};

static const struct rpc_field container_resources[] = {
    RPC_ONE(1, "name", STRING),
    RPC_LIST(2, "devices", container_devices),
    RPC_MANY(3, "cpu_ids", INT),
    RPC_LIST(5, "dynamic_resources", dynamic_resource),
    {0},
};

static const struct rpc_field pod_resources[] = {
    RPC_ONE(1, "name", STRING),
    RPC_ONE(2, "namespace", STRING),
    RPC_LIST(3, "containers", container_resources),
    {0},
};

static const struct rpc_field allocatable[] = {
    RPC_LIST(1, "devices", container_devices),
    RPC_MANY(2, "cpu_ids", INT),
    {0},
};

static const struct rpc_field pod_name[] = {
    RPC_ONE(1, "pod_name", STRING),
    RPC_ONE(2, "pod_namespace", STRING),
    {0},
};

static const struct rpc_field all_pods[] = {RPC_LIST(1, "pod_resources", pod_resources), {0}};
static const struct rpc_field one_pod[] = {RPC_NESTED(1, "pod_resources", pod_resources), {0}};

const struct rpc_method pod_resources_list = {LISTER "List", NULL, all_pods};
/* Its messages are the first fields of those of v1, and a client skips the others. */
const struct rpc_method pod_resources_list_v1alpha1 = {"/v1alpha1.PodResourcesLister/List", NULL,
                                                       all_pods};
const struct rpc_method pod_resources_allocatable = {LISTER "GetAllocatableResources", NULL,
                                                     allocatable};
const struct rpc_method pod_resources_get = {LISTER "Get", pod_name, one_pod};
