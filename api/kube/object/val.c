/* val.c - reading and making trees. */
#include "api/kube/object/val.h"

#include "api/kube/object/val_check.h"
#include "api/kube/object/val_internal.h"
#include "api/kube/object/val_member.h"
#include "base/mem.h"
#include "base/short_text.h"

struct val *val_get_slice(const struct val *map, struct slice key)
{
    if (!val_is(map, VAL_MAP)) {
        return NULL;
    }
    for (struct val *member = map->first; member != NULL; member = member->next) {
        if (member->key_len == key.len && short_text_eq(val_key(member), key)) {
            return member;
        }
    }
    return NULL;
}

struct val *val_get(const struct val *map, const char *key)
{
    return val_member(map, slice_str(key));
}

const char *val_get_str(const struct val *map, const char *key)
{
    const struct val *v = val_get(map, key);
    return val_is(v, VAL_STRING) ? v->string : NULL;
}

__attribute__((noinline)) static struct val *follow(const struct val *v, const char *path)
{
    for (;;) {
        const char *end = strchrnul(path, '.');
        struct val *member = val_member(v, slice_of(path, (size_t)(end - path)));
        if (member == NULL || end[0] == '\0' || end[1] == '\0') {
            return val_is(member, VAL_NULL) ? NULL : member;
        }
        v = member;
        path = end + 1;
    }
}

struct val *val_probe(const struct val *v, const char *path)
{
    if (v == NULL || v->type == VAL_NULL) {
        return NULL;
    }
    return *path == '\0' ? (struct val *)v : follow(v, path);
}

struct val *val_at(const struct val *v, const char *path)
{
    val_check_path(v, path);
    return val_probe(v, path);
}

struct val *val_index(const struct val *list, size_t index)
{
    struct val *element = val_first(list);
    for (; element != NULL && index > 0; index--) {
        element = element->next;
    }
    return element;
}

bool val_has(const struct val *v, const char *path)
{
    return val_at(v, path) != NULL;
}

const char *val_str(const struct val *v, const char *path)
{
    v = val_at(v, path);
    return val_is(v, VAL_STRING) ? v->string : "";
}

struct slice val_slice(const struct val *v, const char *path)
{
    v = val_at(v, path);
    return val_is(v, VAL_STRING) ? val_text(v->string, v->len) : slice_str("");
}

bool val_str_is(const struct val *v, const char *path, const char *expected)
{
    const char *string = val_str(v, path);
    return string[0] == expected[0] && str_eq(string, expected);
}

int64_t val_int_or(const struct val *v, const char *path, int64_t fallback)
{
    v = val_at(v, path);
    return val_is(v, VAL_INT) ? v->integer : fallback;
}

int64_t val_int(const struct val *v, const char *path)
{
    return val_int_or(v, path, 0);
}

bool val_bool_or(const struct val *v, const char *path, bool fallback)
{
    v = val_at(v, path);
    return val_is(v, VAL_BOOL) ? v->boolean : fallback;
}

bool val_bool(const struct val *v, const char *path)
{
    return val_bool_or(v, path, false);
}

size_t val_count(const struct val *v, const char *path)
{
    v = val_at(v, path);
    return val_first(v) != NULL ? v->len : 0;
}

struct val *val_find(const struct val *list, const char *path, const char *expected)
{
    VAL_EACH (element, list) {
        if (val_str_is(element, path, expected)) {
            return element;
        }
    }
    return NULL;
}

bool val_contains(const struct val *list, const char *string)
{
    return val_find(list, "", string) != NULL;
}

struct val *val_new(struct arena *a, enum val_type type)
{
    struct val *v = xarena_alloc(a, sizeof(*v));
    *v = (struct val){.type = type, .first = NULL, .last = NULL};
    if (type == VAL_STRING) {
        v->string = "";
    }
    return v;
}

struct val *val_new_map(struct arena *a)
{
    return val_new(a, VAL_MAP);
}

struct val *val_new_list(struct arena *a)
{
    return val_new(a, VAL_LIST);
}

struct val *val_new_bool(struct arena *a, bool boolean)
{
    struct val *v = val_new(a, VAL_BOOL);
    v->boolean = boolean;
    return v;
}

struct val *val_new_int(struct arena *a, int64_t integer)
{
    struct val *v = val_new(a, VAL_INT);
    v->integer = integer;
    return v;
}

struct val *val_new_double(struct arena *a, double real)
{
    struct val *v = val_new(a, VAL_DOUBLE);
    v->real = real;
    return v;
}

const char *val_text_copy(struct arena *a, struct slice text)
{
    if (text.len == 0 || memchr(text.data, '\0', text.len) == NULL) {
        return str_of_slice(a, text);
    }
    size_t n_nuls = 0;
    for (size_t i = 0; i < text.len; i++) {
        n_nuls += text.data[i] == '\0';
    }
    char *both = xarena_alloc(a, 2 * (text.len + 1) + n_nuls);
    char *to = both;
    for (size_t i = 0; i < text.len; i++) {
        to = text.data[i] == '\0' ? mempcpy(to, VAL_NUL, 2) : mempcpy(to, text.data + i, 1);
    }
    *to++ = '\0';
    *(char *)mempcpy(to, text.data, text.len) = '\0';
    return both;
}

struct val *val_name(struct arena *a, struct val *member, struct slice key)
{
    val_borrow_key(member, val_text_copy(a, key), key.len);
    return member;
}

struct val *val_new_slice(struct arena *a, struct slice string)
{
    ASSERT(string.len <= UINT32_MAX);
    struct val *v = val_new(a, VAL_STRING);
    v->string = val_text_copy(a, string);
    v->len = (uint32_t)string.len;
    return v;
}

struct val *val_new_str(struct arena *a, const char *string)
{
    size_t plain = (size_t)(strchrnul(string, VAL_NUL[0]) - string);
    if (string[plain] == '\0') {
        ASSERT(plain <= UINT32_MAX);
        struct val *v = xarena_alloc(a, sizeof(*v) + plain + 1);
        *v = (struct val){.type = VAL_STRING, .len = (uint32_t)plain, .string = (char *)(v + 1)};
        short_text_copy(v + 1, slice_of(string, plain + 1));
        return v;
    }
    char *exact = xarena_alloc(a, strlen(string));
    size_t len = 0;
    while (*string != '\0') {
        bool is_nul = str_starts(string, VAL_NUL);
        exact[len++] = (char)(is_nul ? '\0' : *string);
        string += is_nul ? 2 : 1;
    }
    return val_new_slice(a, slice_of(exact, len));
}

/* A copy is one block: all values, then all text. */
struct block {
    size_t n_values;
    size_t text_bytes;
    struct val *values;
    char *text; /* NULL: the copy shares its text */
};

static void measure(const struct val *v, bool with_text, struct block *b)
{
    if (with_text) {
        b->text_bytes += v->key != NULL ? val_text_bytes(v->key, v->key_len) : 0;
        b->text_bytes += v->type == VAL_STRING ? val_text_bytes(v->string, v->len) : 0;
    }
    VAL_EACH (child, v) {
        b->n_values++;
        if (with_text || val_first(child) != NULL) {
            measure(child, with_text, b);
        }
    }
}

static const char *place_text(struct block *b, const char *text, uint32_t len)
{
    size_t bytes = val_text_bytes(text, len);
    char *copy = b->text;
    short_text_copy(copy, slice_of(text, bytes));
    b->text += bytes;
    return copy;
}

static inline struct val *place_alone(struct block *b, const struct val *v)
{
    struct val *copy = b->values++;
    *copy = *v;
    if (b->text != NULL && v->key != NULL) {
        copy->key = place_text(b, v->key, v->key_len);
    }
    if (b->text != NULL && v->type == VAL_STRING) {
        copy->string = place_text(b, v->string, v->len);
    }
    return copy;
}

/* `copy` still has the original's children. Siblings lie side by side, so that the search for a
 * member reads few cache lines. */
static void place_children(struct block *b, struct val *copy)
{
    struct val *first = b->values;
    VAL_EACH (child, copy) {
        struct val *placed = place_alone(b, child);
        placed->next = child->next != NULL ? placed + 1 : NULL;
    }
    copy->len = (uint32_t)(b->values - first);
    copy->first = copy->len > 0 ? first : NULL;
    copy->last = copy->len > 0 ? b->values - 1 : NULL;
    VAL_EACH (child, copy) {
        if (val_first(child) != NULL) {
            place_children(b, child);
        }
    }
}

/* Into the arena, or onto the heap when that is NULL. */
static struct val *copy_tree(struct arena *a, const struct val *v, bool with_text)
{
    if (v == NULL) {
        return NULL;
    }
    struct block b = {.n_values = 1};
    measure(v, with_text, &b);
    size_t bytes = b.n_values * sizeof(struct val) + b.text_bytes;
    b.values = a != NULL ? xarena_alloc(a, bytes) : xalloc(bytes);
    b.text = with_text ? (char *)(b.values + b.n_values) : NULL;
    struct val *copy = place_alone(&b, v);
    copy->next = NULL;
    if (v->type >= VAL_LIST) {
        place_children(&b, copy);
    }
    return copy;
}

struct val *val_copy(struct arena *a, const struct val *v)
{
    return copy_tree(a, v, true);
}

struct val *val_clone(struct arena *a, const struct val *v)
{
    return copy_tree(a, v, false);
}

struct val *val_freeze(const struct val *v)
{
    return copy_tree(NULL, v, true);
}
