/* statistics.c - the messages of CRI for statistics. */
#include "node/kubelet/cri/types.h"

static const struct rpc_field container_stats_filter[] = {
    RPC_ONE(1, "id", STRING),
    {0},
};

static const struct rpc_field list_container_stats_request[] = {
    RPC_NESTED(1, "filter", container_stats_filter), {0}};

static const struct rpc_field container_attributes[] = {
    RPC_ONE(1, "id", STRING),
    {0},
};

static const struct rpc_field uint64_value[] = {RPC_ONE(1, "value", INT), {0}};

static const struct rpc_field cpu_usage[] = {
    RPC_NESTED(2, "usage_core_nano_seconds", uint64_value),
    {0},
};

static const struct rpc_field memory_usage[] = {
    RPC_NESTED(2, "working_set_bytes", uint64_value), RPC_NESTED(4, "usage_bytes", uint64_value),
    RPC_NESTED(5, "rss_bytes", uint64_value),         RPC_NESTED(6, "page_faults", uint64_value),
    RPC_NESTED(7, "major_page_faults", uint64_value), {0},
};

static const struct rpc_field filesystem_identifier[] = {RPC_ONE(1, "mountpoint", STRING), {0}};

const struct rpc_field cri_type_filesystem_usage[] = {
    RPC_NESTED(2, "fs_id", filesystem_identifier),
    RPC_NESTED(3, "used_bytes", uint64_value),
    RPC_NESTED(4, "inodes_used", uint64_value),
    {0},
};

static const struct rpc_field container_stats[] = {
    RPC_NESTED(1, "attributes", container_attributes),
    RPC_NESTED(2, "cpu", cpu_usage),
    RPC_NESTED(3, "memory", memory_usage),
    RPC_NESTED(4, "writable_layer", cri_type_filesystem_usage),
    {0},
};

static const struct rpc_field list_container_stats_reply[] = {RPC_LIST(1, "stats", container_stats),
                                                              {0}};

const struct rpc_method cri_list_container_stats = {CRI_RUNTIME_SERVICE "ListContainerStats",
                                                    list_container_stats_request,
                                                    list_container_stats_reply};
