/* fieldset.c - set operations as merges of sorted trees. */
#include "api/kube/fields/fieldset.h"

#include "api/kube/object/json.h"

#define SELF "."
#define PREFIX_BYTES 2u /* of "f:" */

/* The paths that an operation keeps. */
enum { ONLY_IN_X = 1, ONLY_IN_Y = 2, IN_BOTH = 4 };

static const struct val leaf = {.type = VAL_MAP};

const struct val *fieldset_first(const struct val *set)
{
    const struct val *first = val_first(set);
    return first != NULL && first->key[0] == SELF[0] ? first->next : first;
}

bool fieldset_has_self(const struct val *set)
{
    return set != NULL && (set->first == NULL || set->first->key[0] == SELF[0]);
}

bool fieldset_accept(struct val *set)
{
    if (set->type != VAL_MAP) {
        return false;
    }
    val_sort_keys(set);
    struct val *previous = NULL;
    VAL_EACH (step, set) {
        bool is_self = slice_eq(val_key(step), slice_str(SELF));
        bool is_step = step->key[0] >= 'a' && step->key[1] == ':';
        if ((!is_self && !is_step) || !fieldset_accept(step)) {
            return false;
        }
        if (strchr(SELF "fkvi", step->key[0]) == NULL) {
            val_detach_after(set, previous);
        } else {
            previous = step;
        }
    }
    return true;
}

static struct val *new_step(struct arena *a, struct slice step, const struct val *below)
{
    struct val *node = xarena_alloc(a, sizeof *node);
    *node = *below;
    bool has_nul = strlen((const char *)step.data) < step.len;
    val_borrow_key(node, has_nul ? val_text_copy(a, step) : (const char *)step.data, step.len);
    return node;
}

void fieldset_add(struct arena *a, struct val **set, struct slice step, const struct val *below)
{
    if (below != NULL) {
        *set = *set != NULL ? *set : val_new_map(a);
        val_push(*set, new_step(a, step, below));
    }
}

void fieldset_add_field(struct arena *a, struct val **set, struct slice name,
                        const struct val *below)
{
    if (below != NULL) {
        char *step = xarena_alloc(a, PREFIX_BYTES + name.len + 1);
        step[0] = 'f';
        step[1] = ':';
        memcpy(step + PREFIX_BYTES, name.data, name.len);
        step[PREFIX_BYTES + name.len] = '\0';
        fieldset_add(a, set, slice_of(step, PREFIX_BYTES + name.len), below);
    }
}

const struct val *fieldset_finish(struct arena *a, struct val *set, bool has_self)
{
    if (set == NULL) {
        return has_self ? &leaf : NULL;
    }
    val_sort_keys(set);
    if (has_self) {
        val_insert(set, NULL, new_step(a, slice_str(SELF), &leaf));
    }
    return set;
}

static bool is_kept(bool in_x, bool in_y, unsigned kept)
{
    static const unsigned cases[2][2] = {{0, ONLY_IN_Y}, {ONLY_IN_X, IN_BOTH}};
    return (cases[in_x][in_y] & kept) != 0;
}

static const struct val *combine(struct arena *a, const struct val *x, const struct val *y,
                                 unsigned kept)
{
    if (x == NULL || y == NULL) {
        const struct val *present = x != NULL ? x : y;
        return is_kept(x != NULL, y != NULL, kept) ? present : NULL;
    }
    struct val *result = NULL;
    struct fieldset_join join = {.next_x = fieldset_first(x), .next_y = fieldset_first(y)};
    while ((join.next_x != NULL || (kept & ONLY_IN_Y) != 0) && fieldset_join_next(&join)) {
        fieldset_add(a, &result, join.key, combine(a, join.x, join.y, kept));
    }
    return fieldset_finish(a, result, is_kept(fieldset_has_self(x), fieldset_has_self(y), kept));
}

bool fieldset_join_next(struct fieldset_join *join)
{
    join->x = join->next_x;
    join->y = join->next_y;
    if (join->x != NULL && join->y != NULL) {
        int order = slice_cmp(val_key(join->x), val_key(join->y));
        join->x = order <= 0 ? join->x : NULL;
        join->y = order >= 0 ? join->y : NULL;
    }
    if (join->x != NULL) {
        join->key = val_key(join->x);
        join->next_x = join->x->next;
    }
    if (join->y != NULL) {
        join->key = val_key(join->y);
        join->next_y = join->y->next;
    }
    return join->x != NULL || join->y != NULL;
}

const struct val *fieldset_union(struct arena *a, const struct val *x, const struct val *y)
{
    return combine(a, x, y, ONLY_IN_X | ONLY_IN_Y | IN_BOTH);
}

const struct val *fieldset_intersect(struct arena *a, const struct val *x, const struct val *y)
{
    return combine(a, x, y, IN_BOTH);
}

const struct val *fieldset_subtract(struct arena *a, const struct val *x, const struct val *y)
{
    return combine(a, x, y, ONLY_IN_X);
}

static struct slice take_name(const char **path)
{
    struct slice name = slice_of(*path, strcspn(*path, "."));
    *path += name.len + ((*path)[name.len] == '.' ? 1 : 0);
    return name;
}

const struct val *fieldset_of_path(struct arena *a, const char *path)
{
    if (path[0] == '\0') {
        return &leaf;
    }
    struct val *set = NULL;
    struct slice name = take_name(&path);
    fieldset_add_field(a, &set, name, fieldset_of_path(a, path));
    return set;
}

struct slice fieldset_name(const struct val *step)
{
    return slice_of(val_key(step).data + PREFIX_BYTES, step->key_len - PREFIX_BYTES);
}

const struct val *fieldset_select(struct arena *a, const struct val *set, const char *pattern)
{
    if (pattern[0] == '\0') {
        return set;
    }
    bool any = pattern[0] == '*';
    struct slice name = take_name(&pattern);
    struct val *result = NULL;
    FIELDSET_EACH (step, set) {
        if (any || slice_eq(fieldset_name(step), name)) {
            fieldset_add(a, &result, val_key(step), fieldset_select(a, step, pattern));
        }
    }
    return result;
}

static const char *value_text(struct arena *a, const struct val *v)
{
    return val_is(v, VAL_STRING) ? str_quote(a, v->string) : kube_json_text(a, v);
}

const char *fieldset_step_text(struct arena *a, const char *step)
{
    if (step[0] == 'f') {
        return str_printf(a, ".%s", step + PREFIX_BYTES);
    }
    const struct val *value = kube_json_parse(a, slice_str(step + PREFIX_BYTES), NULL);
    if (step[0] != 'k' || !val_is(value, VAL_MAP)) {
        return str_printf(a, "[=%s]", value_text(a, value));
    }
    struct bytes text = {0};
    VAL_EACH (key, value) {
        bytes_printf(&text, "%s%s=%s", text.len > 0 ? "," : "", key->key, value_text(a, key));
    }
    return str_printf(a, "[%s]", str_take_bytes(a, &text));
}
