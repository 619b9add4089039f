/* val_edit.c - changing and sorting trees. */
#include "api/kube/object/val.h"

#include "api/kube/object/val_check.h"
#include "base/short_text.h"

struct val *val_insert(struct val *parent, struct val *previous, struct val *child)
{
    ASSERT(parent->type >= VAL_LIST);
    struct val **link = previous != NULL ? &previous->next : &parent->first;
    child->next = *link;
    *link = child;
    if (child->next == NULL) {
        parent->last = child;
    }
    parent->len++;
    return child;
}

struct val *val_push(struct val *parent, struct val *child)
{
    return val_insert(parent, parent->last, child);
}

struct val *val_add(struct val *map, const char *key, struct val *child)
{
    val_borrow_key(child, key, strlen(key));
    return val_push(map, child);
}

void val_add_nonempty(struct arena *a, struct val *map, const char *key, const char *string)
{
    if (string != NULL && *string != '\0') {
        val_add(map, key, val_new_str(a, string));
    }
}

struct val *val_detach_after(struct val *parent, struct val *previous)
{
    struct val **link = previous != NULL ? &previous->next : &parent->first;
    struct val *child = *link;
    if (child == NULL) {
        return NULL;
    }
    *link = child->next;
    if (parent->last == child) {
        parent->last = previous;
    }
    parent->len--;
    return child;
}

struct val *val_detach(struct val *parent, struct val *child)
{
    struct val *previous = NULL;
    VAL_EACH (candidate, parent) {
        if (candidate == child) {
            return val_detach_after(parent, previous);
        }
        previous = candidate;
    }
    return NULL;
}

/* The member in front of `key`. That is the last member when the key is absent. */
static inline struct val *member_before(const struct val *map, struct slice key)
{
    struct val *previous = NULL;
    for (struct val *m = map->first; m != NULL; m = m->next) {
        if (m->key_len == key.len && short_text_eq(val_key(m), key)) {
            break;
        }
        previous = m;
    }
    return previous;
}

struct val *val_remove(struct val *map, const char *key)
{
    return val_is(map, VAL_MAP) ? val_detach_after(map, member_before(map, slice_str(key))) : NULL;
}

void val_remove_all(struct val *map, const char *const *keys)
{
    STRINGS_EACH (key, keys) {
        val_remove(map, *key);
    }
}

struct val *val_unset(struct val *v, const char *path)
{
    for (const char *dot = strchr(path, '.'); dot != NULL; dot = strchr(path, '.')) {
        v = val_get_slice(v, slice_of(path, (size_t)(dot - path)));
        path = dot + 1;
    }
    return val_remove(v, path);
}

struct val *val_put_slice(struct arena *a, struct val *map, struct slice key, struct val *child)
{
    ASSERT(val_is(map, VAL_MAP));
    struct val *previous = member_before(map, key);
    const struct val *replaced = val_detach_after(map, previous);
    if (child == NULL) {
        return NULL;
    }
    val_borrow_key(child, replaced != NULL ? replaced->key : val_text_copy(a, key), key.len);
    return val_insert(map, previous, child);
}

struct val *val_put(struct arena *a, struct val *map, const char *key, struct val *child)
{
    return val_put_slice(a, map, slice_str(key), child);
}

struct val *val_set(struct arena *a, struct val *v, const char *path, struct val *child)
{
    if (child == NULL) {
        val_unset(v, path);
        return NULL;
    }
    const char *dot = strchrnul(path, '.');
    for (; *dot == '.'; dot = strchrnul(path, '.')) {
        struct slice key = slice_of(path, (size_t)(dot - path));
        struct val *inner = val_get_slice(v, key);
        v = val_is(inner, VAL_MAP) ? inner : val_put_slice(a, v, key, val_new_map(a));
        path = dot + 1;
    }
    return val_put_slice(a, v, slice_of(path, (size_t)(dot - path)), child);
}

void val_set_str(struct arena *a, struct val *v, const char *path, const char *string)
{
    val_set(a, v, path, val_new_str(a, string));
}

void val_set_int(struct arena *a, struct val *v, const char *path, int64_t integer)
{
    val_set(a, v, path, val_new_int(a, integer));
}

void val_set_bool(struct arena *a, struct val *v, const char *path, bool boolean)
{
    val_set(a, v, path, val_new_bool(a, boolean));
}

void val_carry(struct arena *a, struct val *to, const struct val *from, const char *path)
{
    val_set(a, to, path, val_copy(a, val_at(from, path)));
}

void val_carry_all(struct arena *a, struct val *to, const struct val *from,
                   const char *const *paths)
{
    STRINGS_EACH (path, paths) {
        val_carry(a, to, from, *path);
    }
}

struct val *val_ensure(struct arena *a, struct val *v, const char *path, enum val_type type)
{
    struct val *found = val_at(v, path);
    return val_is(found, type) ? found : val_set(a, v, path, val_new(a, type));
}

struct val *val_append(struct arena *a, struct val *v, const char *path, struct val *child)
{
    return val_push(val_ensure(a, v, path, VAL_LIST), child);
}

struct val *val_append_map(struct arena *a, struct val *v, const char *path)
{
    return val_append(a, v, path, val_new_map(a));
}

void val_append_str(struct arena *a, struct val *v, const char *path, const char *string)
{
    val_append(a, v, path, val_new_str(a, string));
}

void val_assign(struct val *v, const struct val *from)
{
    struct val content = *from;
    content.next = v->next;
    content.key = v->key;
    content.key_len = v->key_len;
    *v = content;
}

/* Merge sort: take `n` values, at least one, off *rest and return them as a sorted chain. */
static struct val *take_sorted(struct val **rest, size_t n, val_order_fn *compare)
{
    struct val *head = *rest;
    if (n == 1) {
        *rest = head->next;
        head->next = NULL;
        return head;
    }
    struct val *left = take_sorted(rest, n / 2, compare);
    struct val *right = take_sorted(rest, n - n / 2, compare);
    struct val **tail = &head;
    while (left != NULL && right != NULL) {
        struct val **smaller = compare(left, right) <= 0 ? &left : &right;
        *tail = *smaller;
        tail = &(*smaller)->next;
        *smaller = *tail;
    }
    *tail = left != NULL ? left : right;
    return head;
}

void val_sort(struct val *parent, val_order_fn *compare)
{
    const struct val *v = val_first(parent);
    while (v != NULL && v->next != NULL && compare(v, v->next) <= 0) {
        v = v->next;
    }
    if (v == NULL || v->next == NULL) {
        return;
    }
    struct val *rest = parent->first;
    parent->first = take_sorted(&rest, parent->len, compare);
    while (parent->last->next != NULL) {
        parent->last = parent->last->next;
    }
}

static int by_key(const struct val *x, const struct val *y)
{
    return slice_cmp(val_key(x), val_key(y));
}

static int by_string(const struct val *x, const struct val *y)
{
    return slice_cmp(val_slice(x, ""), val_slice(y, ""));
}

void val_sort_keys(struct val *map)
{
    val_sort(map, by_key);
}

void val_sort_strings(struct val *list)
{
    val_sort(list, by_string);
}

/* What follows the member's key in `path`: "" when the path ends there, NULL when it passes by. */
static const char *path_below(const struct val *member, const char *path)
{
    if (strnlen(path, member->key_len) < member->key_len ||
        memcmp(path, member->key, member->key_len) != 0) {
        return NULL;
    }
    const char *rest = path + member->key_len;
    if (rest[0] == '.') {
        return rest + 1;
    }
    return rest[0] == '\0' ? rest : NULL;
}

void val_keep(struct val *v, const char *const *paths)
{
    VAL_EACH (element, val_is(v, VAL_LIST) ? v : NULL) {
        val_keep(element, paths);
    }
    if (!val_is(v, VAL_MAP)) {
        return;
    }
    val_note_kept(v, paths);
    struct val *next = v->first;
    v->first = v->last = NULL;
    v->len = 0;
    for (struct val *member = next; member != NULL; member = next) {
        next = member->next;
        const char *below[VAL_KEPT_PATHS_MAX + 1];
        size_t n = 0;
        for (const char *const *path = paths; *path != NULL; path++) {
            ASSERT(n < VAL_KEPT_PATHS_MAX);
            below[n] = path_below(member, *path);
            n += below[n] != NULL;
        }
        below[n] = NULL;
        bool whole = str_in("", below);
        if (!whole && n > 0) {
            val_keep(member, below);
        }
        if (whole || (n > 0 && val_first(member) != NULL)) {
            val_push(v, member);
        }
    }
}
