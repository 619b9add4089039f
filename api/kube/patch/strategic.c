/* strategic.c - the strategic merge of maps. Lists are in strategic_list.c.
 *
 * A map is merged in four passes: $retainKeys, the lists with a $setElementOrder, the plain
 * members, and $deleteFromPrimitiveList.
 * Source: kubernetes/community, "Strategic Merge Patch".
 */
#include "api/kube/patch/patch_internal.h"

#define ORDER_PREFIX "$setElementOrder"
#define DELETE_PREFIX "$deleteFromPrimitiveList"
#define STEPS_PER_INDEX_ENTRY 48u
#define KEY_BYTES_PER_STEP 4u

/* One map under a patch. */
struct map_merge {
    struct strategic *patch;
    const struct kube_type *type;
    struct dict members;
    struct dict changes; /* the patch's members that are still to be applied */
};

struct kube_status *strategic_charge(struct strategic *s, const struct val *v, const char *key)
{
    VAL_EACH (child, v) {
        size_t key_bytes =
            v->type == VAL_MAP ? child->key_len : val_slice(child, key != NULL ? key : "").len;
        s->steps += STEPS_PER_INDEX_ENTRY + val_count(child, "") + key_bytes / KEY_BYTES_PER_STEP;
    }
    return s->steps > KUBE_PATCH_STEPS_MAX ? patch_too_costly(s->arena) : NULL;
}

struct kube_status *strategic_unknown_directive(struct strategic *s, const struct val *patch)
{
    return kube_fail(s->arena, 500, "", "unknown patch type: %s in map: %s",
                     kube_patch_describe(s->arena, val_get(patch, "$patch")),
                     kube_patch_describe(s->arena, patch));
}

static bool is_list_directive(const struct val *change)
{
    return str_starts(change->key, ORDER_PREFIX) || str_starts(change->key, DELETE_PREFIX);
}

/* The name behind "prefix/" in the directive's key. */
static bool directive_target(const struct val *directive, const char *prefix, struct slice *name)
{
    size_t len = strlen(prefix);
    if (directive->key[len] != '/') {
        return false;
    }
    *name = slice_of(val_key(directive).data + len + 1, directive->key_len - len - 1);
    return true;
}

/* A value that meets no counterpart loses every map with a $patch. Returns `v`. */
static struct val *drop_directives(struct val *v)
{
    struct val *previous = NULL;
    VAL_EACH (child, v) {
        if (val_get(child, "$patch") != NULL) {
            val_detach_after(v, previous);
        } else {
            previous = drop_directives(child);
        }
    }
    return v;
}

static struct kube_status *retain_keys(struct map_merge *m, const struct val *map)
{
    const struct val *names = dict_remove(&m->changes, slice_str("$retainKeys"));
    if (names == NULL) {
        return NULL;
    }
    struct dict retained = dict_of_elements(m->patch->arena, names, "");
    bool valid = names->type == VAL_LIST;
    DICT_EACH (entry, &m->changes) {
        valid = valid && (val_is(entry->value, VAL_NULL) || is_list_directive(entry->value) ||
                          dict_get(&retained, entry->key) != NULL);
    }
    VAL_EACH (member, map) {
        if (dict_get(&retained, val_key(member)) == NULL) {
            dict_remove(&m->members, val_key(member));
        }
    }
    return valid ? NULL : kube_bad_request(m->patch->arena, "invalid patch format of retainKeys");
}

static struct kube_status *merge_ordered(struct map_merge *m, const struct val *order)
{
    struct arena *a = m->patch->arena;
    struct slice name;
    if (!directive_target(order, ORDER_PREFIX, &name)) {
        return kube_bad_request(a, "invalid patch format of setElementOrder list");
    }
    struct val *list = dict_get(&m->members, name);
    const struct val *change = dict_remove(&m->changes, name);
    list = val_is(list, VAL_LIST) ? list : NULL;
    if (order->type != VAL_LIST || (change != NULL && change->type != VAL_LIST)) {
        return kube_fail(a, 500, "", "expected a list for %s and its order", order->key);
    }
    if (list == NULL && change == NULL) {
        return NULL;
    }
    if (list == NULL) {
        list = val_new_list(a);
        dict_put(&m->members, name, list);
        change = drop_directives(val_clone(a, change));
    }
    return strategic_merge_list(m->patch, kube_field_find(m->type, name), list, change, order);
}

static struct kube_status *merge_member(struct map_merge *m, const struct val *change)
{
    struct arena *a = m->patch->arena;
    struct slice name = val_key(change);
    struct val *member = dict_get(&m->members, name);
    if (change->type < VAL_LIST || !val_is(member, change->type)) {
        if (change->type == VAL_NULL || val_has(change, "$patch")) {
            dict_remove(&m->members, name);
        } else {
            dict_put(&m->members, name, drop_directives(patch_drop_nulls(val_clone(a, change))));
        }
        return NULL;
    }
    const struct kube_field *field = kube_field_find(m->type, name);
    if (change->type == VAL_LIST) {
        return strategic_merge_list(m->patch, field, member, change, NULL);
    }
    if (field != NULL && field->patch_replace) {
        val_assign(member, val_clone(a, change));
        return NULL;
    }
    return strategic_merge_map(m->patch, kube_member_type(m->type, name), member, change);
}

static struct kube_status *delete_scalars(struct map_merge *m, const struct val *unwanted)
{
    struct slice name;
    if (!directive_target(unwanted, DELETE_PREFIX, &name)) {
        return kube_bad_request(m->patch->arena, "invalid patch format of primitive list");
    }
    struct val *list = dict_get(&m->members, name);
    if (!val_is(list, VAL_LIST) || unwanted->type != VAL_LIST) {
        return NULL;
    }
    return strategic_delete_scalars(m->patch, list, unwanted);
}

static struct kube_status *follow_directive(struct strategic *s, struct val *map,
                                            const struct val *patch)
{
    if (val_str_is(patch, "$patch", "replace")) {
        val_assign(map, val_clone(s->arena, patch));
        val_remove(map, "$patch");
        return NULL;
    }
    if (val_str_is(patch, "$patch", "delete")) {
        val_assign(map, val_new_map(s->arena));
        return NULL;
    }
    return strategic_unknown_directive(s, patch);
}

struct kube_status *strategic_merge_map(struct strategic *s, const struct kube_type *type,
                                        struct val *map, const struct val *patch)
{
    if (val_get(patch, "$patch") != NULL) {
        return follow_directive(s, map, patch);
    }
    struct kube_status *status = strategic_charge(s, map, NULL);
    if (status != NULL) {
        return status;
    }
    struct map_merge m = {s, type, patch_members_open(map), patch_members_open(patch)};
    status = retain_keys(&m, map);
    VAL_EACH (change, patch) {
        if (status == NULL && str_starts(change->key, ORDER_PREFIX)) {
            status = merge_ordered(&m, change);
        }
    }
    DICT_EACH (entry, &m.changes) {
        if (status == NULL && !is_list_directive(entry->value)) {
            status = merge_member(&m, entry->value);
        }
    }
    VAL_EACH (change, patch) {
        if (status == NULL && str_starts(change->key, DELETE_PREFIX)) {
            status = delete_scalars(&m, change);
        }
    }
    dict_deinit(&m.changes);
    patch_members_close(s->arena, &m.members, map);
    return status;
}

struct kube_status *kube_patch_strategic(struct arena *a, const struct kube_type *type,
                                         struct val *object, const struct val *patch)
{
    return strategic_merge_map(&(struct strategic){.arena = a}, type, object, patch);
}
