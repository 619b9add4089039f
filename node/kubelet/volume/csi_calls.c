/* csi_calls.c - the fields that the kubelet uses. */
#include "node/kubelet/volume/csi_calls.h"

#define NODE "/csi.v1.Node/"
#define UNIT_BYTES 1
#define UNIT_INODES 2

static const char *const modes[] = {
    "UNKNOWN",
    "SINGLE_NODE_WRITER",
    "SINGLE_NODE_READER_ONLY",
    "MULTI_NODE_READER_ONLY",
    "MULTI_NODE_SINGLE_WRITER",
    "MULTI_NODE_MULTI_WRITER",
    "SINGLE_NODE_SINGLE_WRITER",
    "SINGLE_NODE_MULTI_WRITER",
    NULL,
};

static const struct rpc_field topology[] = {
    RPC_ONE(1, "segments", STRING_MAP),
    {0},
};

static const struct rpc_field node_info[] = {
    RPC_ONE(1, "node_id", STRING),
    RPC_ONE(2, "max_volumes_per_node", INT),
    RPC_NESTED(3, "accessible_topology", topology),
    {0},
};

static const struct rpc_field ability[] = {
    RPC_ONE(1, "type", INT),
    {0},
};

static const struct rpc_field node_capability[] = {
    RPC_NESTED(1, "rpc", ability),
    {0},
};

static const struct rpc_field node_capabilities[] = {
    RPC_LIST(1, "capabilities", node_capability),
    {0},
};

static const struct rpc_field mount_volume[] = {
    RPC_ONE(1, "fs_type", STRING),
    RPC_MANY(2, "mount_flags", STRING),
    RPC_ONE(3, "volume_mount_group", STRING),
    {0},
};

static const struct rpc_field access_mode[] = {
    RPC_CHOICE(1, "mode", modes),
    {0},
};

static const struct rpc_field capability[] = {
    RPC_NESTED(1, "block", NULL),
    RPC_NESTED(2, "mount", mount_volume),
    RPC_NESTED(3, "access_mode", access_mode),
    {0},
};

static const struct rpc_field stage[] = {
    RPC_ONE(1, "volume_id", STRING),
    RPC_ONE(2, "publish_context", STRING_MAP),
    RPC_ONE(3, "staging_target_path", STRING),
    RPC_NESTED(4, "volume_capability", capability),
    RPC_ONE(5, "secrets", STRING_MAP),
    RPC_ONE(6, "volume_context", STRING_MAP),
    {0},
};

static const struct rpc_field publish[] = {
    RPC_ONE(1, "volume_id", STRING),
    RPC_ONE(2, "publish_context", STRING_MAP),
    RPC_ONE(3, "staging_target_path", STRING),
    RPC_ONE(4, "target_path", STRING),
    RPC_NESTED(5, "volume_capability", capability),
    RPC_ONE(6, "readonly", BOOL),
    RPC_ONE(7, "secrets", STRING_MAP),
    RPC_ONE(8, "volume_context", STRING_MAP),
    {0},
};

static const struct rpc_field capacity_range[] = {
    RPC_ONE(1, "required_bytes", INT),
    {0},
};

static const struct rpc_field expand[] = {
    RPC_ONE(1, "volume_id", STRING),
    RPC_ONE(2, "volume_path", STRING),
    RPC_NESTED(3, "capacity_range", capacity_range),
    RPC_ONE(4, "staging_target_path", STRING),
    RPC_NESTED(5, "volume_capability", capability),
    RPC_ONE(6, "secrets", STRING_MAP),
    {0},
};

static const struct rpc_field unpublish[] = {
    RPC_ONE(1, "volume_id", STRING),
    RPC_ONE(2, "target_path", STRING),
    {0},
};

static const struct rpc_field unstage[] = {
    RPC_ONE(1, "volume_id", STRING),
    RPC_ONE(2, "staging_target_path", STRING),
    {0},
};

static const struct rpc_field stats_request[] = {
    RPC_ONE(1, "volume_id", STRING),
    RPC_ONE(2, "volume_path", STRING),
    RPC_ONE(3, "staging_target_path", STRING),
    {0},
};

static const struct rpc_field usage[] = {
    RPC_ONE(1, "available", INT),
    RPC_ONE(2, "total", INT),
    RPC_ONE(3, "used", INT),
    RPC_ONE(4, "unit", INT),
    {0},
};

static const struct rpc_field stats[] = {RPC_LIST(1, "usage", usage), {0}};

struct disk_stats csi_stats_of(const struct val *reply)
{
    struct disk_stats disk = {0};
    VAL_EACH (entry, val_get(reply, "usage")) {
        int64_t unit = val_int(entry, "unit");
        if (unit == UNIT_BYTES || unit == UNIT_INODES) {
            disk.has_size = disk.has_used = true;
            *(unit == UNIT_BYTES ? &disk.size.bytes : &disk.size.inodes) = val_int(entry, "total");
            *(unit == UNIT_BYTES ? &disk.free.bytes : &disk.free.inodes) =
                val_int(entry, "available");
            *(unit == UNIT_BYTES ? &disk.used.bytes : &disk.used.inodes) = val_int(entry, "used");
        }
    }
    return disk;
}

unsigned csi_abilities_of(const struct val *reply)
{
    unsigned bits = 0;
    VAL_EACH (entry, val_get(reply, "capabilities")) {
        int64_t type = val_int(entry, "rpc.type");
        bits |= type > 0 && type <= CSI_MOUNT_GROUP ? 1u << type : 0;
    }
    return bits;
}

bool csi_is_final(struct rpc_result result)
{
    return result.error != NULL && result.code != RPC_CANCELED &&
           result.code != RPC_DEADLINE_EXCEEDED && result.code != RPC_RESOURCE_EXHAUSTED &&
           result.code != RPC_ABORTED && result.code != RPC_UNAVAILABLE;
}

bool csi_is_infeasible(struct rpc_result result)
{
    return result.code == RPC_INVALID_ARGUMENT || result.code == RPC_NOT_FOUND ||
           result.code == RPC_OUT_OF_RANGE;
}

const struct rpc_method csi_get_info = {NODE "NodeGetInfo", NULL, node_info};
const struct rpc_method csi_get_capabilities = {NODE "NodeGetCapabilities", NULL,
                                                node_capabilities};
const struct rpc_method csi_get_stats = {NODE "NodeGetVolumeStats", stats_request, stats};
const struct rpc_method csi_stage = {NODE "NodeStageVolume", stage, NULL};
const struct rpc_method csi_publish = {NODE "NodePublishVolume", publish, NULL};
const struct rpc_method csi_expand = {NODE "NodeExpandVolume", expand, NULL};
const struct rpc_method csi_unpublish = {NODE "NodeUnpublishVolume", unpublish, NULL};
const struct rpc_method csi_unstage = {NODE "NodeUnstageVolume", unstage, NULL};
