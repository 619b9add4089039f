/* val.h - the tree that holds any Kubernetes object.
 *
 * What        JSON's data model in an arena. Every codec reads and writes this one tree.
 * Callers     everything in api/kube and controllers.
 * Thread      the arena's owner.
 * Invariants  A value has at most one parent. Keys and strings are immutable and end with a NUL,
 *             which their lengths do not count. Readers accept NULL and values of another type,
 *             and return the zero value for them.
 * NUL         A key or string may hold a NUL, and no reader sees it shortened. As a slice (val_key,
 *             val_slice, val_text) it is exact. As a C string (`key`, `string`, val_str) it has
 *             VAL_NUL in the place of each NUL, so it equals no shorter name.
 * Paths       A `path` is member names joined by dots, "spec.template"; "" is the value itself.
 *             A `key` is one name taken literally, as labels need.
 * Cost        Members are a linked list. Use dict.h to join two collections of a client's size.
 */
#ifndef API_KUBE_OBJECT_VAL_H
#define API_KUBE_OBJECT_VAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/dict.h"
#include "base/slice.h"
#include "base/text.h"

#define VAL_KEY_BYTES_MAX ((1u << 29) - 1) /* the JSON parser refuses longer keys */
/* In C strings, this stands for a NUL. It is the overlong encoding, which no valid UTF-8
 * contains. */
#define VAL_NUL "\xC0\x80"

enum val_type { VAL_NULL, VAL_BOOL, VAL_INT, VAL_DOUBLE, VAL_STRING, VAL_LIST, VAL_MAP };

struct val {
    struct val *next; /* the next child of the same parent */
    const char *key;  /* its name, if the value is a member of a map */
    enum val_type type : 3;
    uint32_t key_len : 29; /* shares a word with `type`, because caches hold millions of values */
    uint32_t len;          /* STRING: bytes; LIST, MAP: children */
#ifdef PINTLE_CHECK_PATHS
    uint32_t origin; /* what val_check.h has noted about a decoded map */
#endif
    union {
        bool boolean;
        int64_t integer;
        double real;
        const char *string; /* a field of bytes holds its base64 text */
        struct {
            struct val *first;
            struct val *last;
        };
    };
};

/* --- reading; as with strchr, a result is as writable as the argument was --- */

static inline bool val_is(const struct val *v, enum val_type type)
{
    return v != NULL && v->type == type;
}

static inline struct val *val_first(const struct val *v)
{
    return v != NULL && v->type >= VAL_LIST ? v->first : NULL;
}

/* Returns the exact bytes of a key or string. A text that holds a NUL is stored twice: first as a
 * longer C string with VAL_NUL, and after that as it is. */
static inline struct slice val_text(const char *text, uint32_t len)
{
    return slice_of(len == 0 || text[len] == '\0' ? text : text + strlen(text) + 1, len);
}

static inline struct slice val_key(const struct val *member)
{
    return val_text(member->key, member->key_len);
}

/* Name a value that is not in a map yet. `key` is borrowed, and has the form of val_text_copy. */
static inline void val_borrow_key(struct val *member, const char *key, size_t len)
{
    ASSERT(len <= VAL_KEY_BYTES_MAX);
    member->key = key;
    member->key_len = len & VAL_KEY_BYTES_MAX;
}

/* Visit the children of a list or map. The body must not move `child` to another parent. */
#define VAL_EACH(child, parent)                                                                    \
    for (struct val *child = val_first(parent); (child) != NULL; (child) = (child)->next)

/* The member `key`, even if it is a JSON null; NULL when absent. */
struct val *val_get(const struct val *map, const char *key);
struct val *val_get_slice(const struct val *map, struct slice key);
/* The string under `key`; NULL when absent. */
const char *val_get_str(const struct val *map, const char *key);
/* The value at `path`; NULL when it is absent or a JSON null. */
struct val *val_at(const struct val *v, const char *path);
/* As val_at, for code that handles several kinds, of which only some have the path. With any other
 * reader, the debug build ends the process if the object's type lacks the field (val_check.h). */
struct val *val_probe(const struct val *v, const char *path);
struct val *val_index(const struct val *list, size_t index);

bool val_has(const struct val *v, const char *path);
const char *val_str(const struct val *v, const char *path); /* "" when absent */
struct slice val_slice(const struct val *v, const char *path);
bool val_str_is(const struct val *v, const char *path, const char *expected);
int64_t val_int(const struct val *v, const char *path);
int64_t val_int_or(const struct val *v, const char *path, int64_t fallback);
bool val_bool(const struct val *v, const char *path);
bool val_bool_or(const struct val *v, const char *path, bool fallback);
size_t val_count(const struct val *v, const char *path); /* children of a list or map */

/* The first element of `list` with the string `expected` at `path`; NULL when there is none. */
struct val *val_find(const struct val *list, const char *path, const char *expected);
bool val_contains(const struct val *list, const char *string);

/* Equal as JSON: the order of members does not count, 1 equals 1.0, NULL equals a JSON null. */
bool val_equal(const struct val *x, const struct val *y);
/* The same, but an absent value also equals a null, an empty list and an empty map. */
bool val_equivalent(const struct val *x, const struct val *y);
/* Values that are val_equal have the same hash, in every run. */
uint64_t val_hash(const struct val *v);

/* --- making --- */

struct val *val_new(struct arena *a, enum val_type type); /* the type's zero value */
struct val *val_new_map(struct arena *a);
struct val *val_new_list(struct arena *a);
struct val *val_new_bool(struct arena *a, bool boolean);
struct val *val_new_int(struct arena *a, int64_t integer);
struct val *val_new_double(struct arena *a, double real);
struct val *val_new_str(struct arena *a, const char *string); /* copied; VAL_NUL is a NUL */
struct val *val_new_slice(struct arena *a, struct slice string);
/* A copy of `text` in the form that `key` and `string` point to. */
const char *val_text_copy(struct arena *a, struct slice text);
/* Name a value that is not in a map yet. The key is copied. */
struct val *val_name(struct arena *a, struct val *member, struct slice key);
/* A deep copy that shares nothing with `v`. NULL gives NULL. */
struct val *val_copy(struct arena *a, const struct val *v);
/* A deep copy that shares keys and strings, so it lives no longer than `v`. NULL gives NULL. */
struct val *val_clone(struct arena *a, const struct val *v);
/* A deep copy in one heap block, for caches. Read only; release it with free(). */
struct val *val_freeze(const struct val *v);

/* --- changing; `child` must have no parent, and is returned --- */

/* Append to a list, or to a map when the child's key is already set and known to be new. */
struct val *val_push(struct val *parent, struct val *child);
/* Append a member that is known to be new. `key` is borrowed for the life of the tree. */
struct val *val_add(struct val *map, const char *key, struct val *child);
/* val_add of a copy of `string`, unless that is NULL or "". */
void val_add_nonempty(struct arena *a, struct val *map, const char *key, const char *string);
/* Replace or append a member; the key is copied. A NULL child removes the member. */
struct val *val_put(struct arena *a, struct val *map, const char *key, struct val *child);
struct val *val_put_slice(struct arena *a, struct val *map, struct slice key, struct val *child);
/* The same at a path; missing maps on the way are made. */
struct val *val_set(struct arena *a, struct val *v, const char *path, struct val *child);
void val_set_str(struct arena *a, struct val *v, const char *path, const char *string);
void val_set_int(struct arena *a, struct val *v, const char *path, int64_t integer);
void val_set_bool(struct arena *a, struct val *v, const char *path, bool boolean);
/* Make `path` in `to` a copy of `path` in `from`, or remove it when `from` lacks it. */
void val_carry(struct arena *a, struct val *to, const struct val *from, const char *path);
void val_carry_all(struct arena *a, struct val *to, const struct val *from,
                   const char *const *paths);
#define VAL_KEPT_PATHS_MAX 32u
/* Remove every member that is on none of `paths`, and the maps that this leaves empty. Here a path
 * goes through each element of a list, and may name a key with dots. Lists keep their length. */
void val_keep(struct val *v, const char *const *paths);
/* The map or list at `path`, made when it is absent or of another type. */
struct val *val_ensure(struct arena *a, struct val *v, const char *path, enum val_type type);
/* Append to the list at `path`, which is made when absent: `child`, a new map, or a string. */
struct val *val_append(struct arena *a, struct val *v, const char *path, struct val *child);
struct val *val_append_map(struct arena *a, struct val *v, const char *path);
void val_append_str(struct arena *a, struct val *v, const char *path, const char *string);
/* Insert `child` after `previous`, or as the first child when that is NULL. */
struct val *val_insert(struct val *parent, struct val *previous, struct val *child);
/* Give `v` the content of `from`, whose children it takes. `v` keeps its key and its place. */
void val_assign(struct val *v, const struct val *from);

/* These return the detached value, or NULL. Its `next` stays valid, so VAL_EACH can go on. */
struct val *val_remove(struct val *map, const char *key);
struct val *val_unset(struct val *v, const char *path);
struct val *val_detach(struct val *parent, struct val *child);
/* Detaches the child after `previous`, or the first child when that is NULL, in constant time. */
struct val *val_detach_after(struct val *parent, struct val *previous);
/* Remove the members with these keys. */
void val_remove_all(struct val *map, const char *const *keys);

/* A comparison for sorting. It is negative if `x` comes first, positive if `y` does, and 0 for a
 * tie. */
typedef int val_order_fn(const struct val *x, const struct val *y);
/* Stable sorts of the children. They accept NULL, and sorted input costs one pass. */
void val_sort(struct val *parent, val_order_fn *compare);
void val_sort_keys(struct val *map);
void val_sort_strings(struct val *list);

/* The members of `map` by key. */
struct dict dict_of_members(struct arena *a, const struct val *map);
/* The elements of `list` by the string at `path`. The first of equal ones is kept. */
struct dict dict_of_elements(struct arena *a, const struct val *list, const char *path);

#endif
