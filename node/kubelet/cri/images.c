/* images.c - the messages of CRI for the image service. */
#include "node/kubelet/cri/types.h"

static const struct rpc_field image[] = {
    RPC_ONE(1, "id", STRING),
    RPC_MANY(2, "repo_tags", STRING),
    RPC_MANY(3, "repo_digests", STRING),
    RPC_ONE(4, "size", INT),
    RPC_NESTED(5, "uid", cri_type_int64_value),
    RPC_ONE(6, "username", STRING),
    RPC_ONE(8, "pinned", BOOL),
    {0},
};

static const struct rpc_field list_images_reply[] = {RPC_LIST(1, "images", image), {0}};

const struct rpc_method cri_list_images = {CRI_IMAGE_SERVICE "ListImages", NULL, list_images_reply};

static const struct rpc_field image_status_request[] = {
    RPC_NESTED(1, "image", cri_type_image_spec),
    RPC_ONE(2, "verbose", BOOL),
    {0},
};

static const struct rpc_field image_status_reply[] = {
    RPC_NESTED(1, "image", image),
    RPC_ONE(2, "info", STRING_MAP),
    {0},
};

const struct rpc_method cri_image_status = {CRI_IMAGE_SERVICE "ImageStatus", image_status_request,
                                            image_status_reply};

static const struct rpc_field auth_config[] = {
    RPC_ONE(1, "username", STRING),
    RPC_ONE(2, "password", STRING),
    RPC_ONE(3, "auth", STRING),
    RPC_ONE(4, "server_address", STRING),
    RPC_ONE(5, "identity_token", STRING),
    RPC_ONE(6, "registry_token", STRING),
    {0},
};

static const struct rpc_field pull_image_request[] = {
    RPC_NESTED(1, "image", cri_type_image_spec),
    RPC_NESTED(2, "auth", auth_config),
    RPC_NESTED(3, "sandbox_config", cri_type_pod_sandbox_config),
    {0},
};

static const struct rpc_field pull_image_reply[] = {RPC_ONE(1, "image_ref", STRING), {0}};

const struct rpc_method cri_pull_image = {CRI_IMAGE_SERVICE "PullImage", pull_image_request,
                                          pull_image_reply};

static const struct rpc_field remove_image_request[] = {RPC_NESTED(1, "image", cri_type_image_spec),
                                                        {0}};

const struct rpc_method cri_remove_image = {CRI_IMAGE_SERVICE "RemoveImage", remove_image_request,
                                            NULL};

static const struct rpc_field image_fs_info_reply[] = {
    RPC_LIST(1, "image_filesystems", cri_type_filesystem_usage),
    {0},
};

const struct rpc_method cri_image_fs_info = {CRI_IMAGE_SERVICE "ImageFsInfo", NULL,
                                             image_fs_info_reply};
