/* merge.c - JSON merge patch, and the helpers that the other kinds of patch share with it. */
#include "api/kube/object/json.h"
#include "api/kube/patch/patch_internal.h"

struct dict patch_members_open(const struct val *map)
{
    struct dict members = {0};
    VAL_EACH (member, map) {
        dict_put(&members, val_key(member), member);
    }
    return members;
}

void patch_members_close(struct arena *a, struct dict *members, struct val *map)
{
    val_assign(map, &(struct val){.type = VAL_MAP});
    DICT_EACH (entry, members) {
        struct val *member = entry->value;
        bool named = member->key != NULL && slice_eq(val_key(member), entry->key);
        val_push(map, named ? member : val_name(a, member, entry->key));
    }
    dict_deinit(members);
}

struct val *patch_drop_nulls(struct val *v)
{
    struct val *previous = NULL;
    VAL_EACH (child, v) {
        if (v->type == VAL_MAP && child->type == VAL_NULL) {
            val_detach_after(v, previous);
        } else {
            previous = patch_drop_nulls(child);
        }
    }
    return v;
}

struct kube_status *patch_too_costly(struct arena *a)
{
    return kube_fail(a, 413, "RequestEntityTooLarge",
                     "Request entity too large: the patch takes more than %zu steps to apply",
                     KUBE_PATCH_STEPS_MAX);
}

void kube_patch_merge(struct arena *a, struct val *object, const struct val *patch)
{
    if (object->type != VAL_MAP || patch->type != VAL_MAP) {
        /* Unlike the RFC, upstream also drops the null members of maps inside lists. */
        val_assign(object, patch_drop_nulls(val_clone(a, patch)));
        return;
    }
    struct dict members = patch_members_open(object);
    VAL_EACH (change, patch) {
        struct val *member = dict_get(&members, val_key(change));
        if (change->type == VAL_NULL) {
            dict_remove(&members, val_key(change));
        } else if (member == NULL) {
            dict_put(&members, val_key(change), patch_drop_nulls(val_clone(a, change)));
        } else {
            kube_patch_merge(a, member, change);
        }
    }
    patch_members_close(a, &members, object);
}

static void describe(struct bytes *out, struct val *v)
{
    if (v == NULL || v->type == VAL_NULL) {
        bytes_add_str(out, "<nil>");
    } else if (v->type == VAL_STRING) {
        bytes_add_str(out, v->string);
    } else if (v->type < VAL_LIST) {
        kube_json_write(out, v);
    } else {
        bool is_map = v->type == VAL_MAP;
        val_sort_keys(is_map ? v : NULL);
        bytes_add_str(out, is_map ? "map[" : "[");
        VAL_EACH (child, v) {
            if (is_map) {
                bytes_printf(out, "%s:", child->key);
            }
            describe(out, child);
            bytes_add_str(out, child->next != NULL ? " " : "");
        }
        bytes_add_str(out, "]");
    }
}

const char *kube_patch_describe(struct arena *a, const struct val *v)
{
    struct bytes text = {0};
    describe(&text, val_clone(a, v));
    return str_take_bytes(a, &text);
}
