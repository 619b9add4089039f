/* go_hash.c - the notation of spew, and FNV-1a. */
#include "node/kubelet/pod/go_hash.h"

#include "api/kube/object/json.h"

#define FNV_BASIS 2166136261u
#define FNV_PRIME 16777619u

void go_print_bytes(struct bytes *out, struct slice data)
{
    bytes_add_str(out, "([]uint8)[");
    for (size_t i = 0; i < data.len; i++) {
        bytes_add_str(out, i > 0 ? " " : "");
        kube_json_write_int(out, data.data[i]);
    }
    bytes_add_str(out, "]");
}

void go_print_tree(struct bytes *out, const struct val *tree)
{
    if (tree->type < VAL_LIST) {
        bytes_add_str(out, val_str(tree, ""));
        return;
    }
    bytes_add_str(out, tree->type == VAL_MAP ? "map[" : "[");
    VAL_EACH (child, tree) {
        if (tree->type == VAL_MAP) {
            bytes_printf(out, "%s:", child->key);
        }
        go_print_tree(out, child);
        bytes_add_str(out, child->next != NULL ? " " : "");
    }
    bytes_add_str(out, "]");
}

uint32_t go_hash_take(struct bytes *printed)
{
    uint32_t hash = FNV_BASIS;
    for (size_t i = 0; i < printed->len; i++) {
        hash = (hash ^ printed->data[i]) * FNV_PRIME;
    }
    bytes_deinit(printed);
    return hash;
}
