/* value.h - the values of CEL, and the run that they live in.
 *
 * What        Small values that are passed by copy. A failure is a value of the kind CEL_ERROR.
 *             Lists and maps over a `struct val` are converted level by level, when first read.
 * Callers     code that evaluates expressions; the files of this folder.
 * Thread      the run's owner.
 * Lifetime    A value lives in the run's arena. It borrows from programs, types and trees.
 */
#ifndef API_KUBE_CEL_VALUE_H
#define API_KUBE_CEL_VALUE_H

#include "api/kube/cel/type.h"

/* The question of an `authorizer` expression. Parts that it did not give are NULL. */
enum cel_access_part {
    CEL_ACCESS_ACCOUNT_NAMESPACE, /* ask for this service account, not for the request's user */
    CEL_ACCESS_ACCOUNT,
    CEL_ACCESS_VERB,
    CEL_ACCESS_PATH,
    CEL_ACCESS_GROUP,
    CEL_ACCESS_RESOURCE,
    CEL_ACCESS_SUBRESOURCE,
    CEL_ACCESS_NAMESPACE,
    CEL_ACCESS_NAME,
    CEL_ACCESS_FIELD_SELECTOR,
    CEL_ACCESS_LABEL_SELECTOR,
    CEL_ACCESS_PARTS
};

struct cel_access {
    const char *parts[CEL_ACCESS_PARTS];
};

struct cel_decision {
    bool allowed;
    const char *reason, *error; /* may be NULL */
};

/* A series of evaluations that share their limits. The caller sets the fields from `arena` to
 * `pause_arg`, and zeroes the others. */
struct cel_run {
    struct arena *arena;
    /* Answers the checks of the CEL variable `authorizer`, and is required where that is declared.
     * It may suspend the task. */
    struct cel_decision (*authorize)(void *context, const struct cel_access *access);
    void *context;
    /* Called now and then in a long run, and may suspend the task. It may be NULL. */
    void (*pause)(void *arg);
    void *pause_arg;

    uint64_t total_cost; /* the cost of all evaluations so far, in upstream's units */
    uint64_t cost;       /* private: the cost of the current evaluation */
    uint64_t steps;      /* private: the work really done, limited by CEL_STEPS_MAX */
    uint64_t paused_at;  /* private: `steps` at the last pause */
    unsigned depth;      /* private */
    bool was_stopped;    /* the last evaluation has failed with CEL_TOO_COSTLY */
    bool exhausted;      /* steps, memory or depth ran out: every further evaluation fails */
};

struct cel_value {
    enum cel_kind kind;
    int32_t nanos; /* TIMESTAMP: the fraction of the second */
    union {
        bool boolean;
        /* An INT's value, a DURATION in nanoseconds, or a TIMESTAMP in seconds since 1970. */
        int64_t integer;
        uint64_t natural;
        double real;
        /* The content of a STRING or BYTES, or the name of a TYPE. No NUL follows it. */
        struct slice text;
        struct cel_collection *collection;
        const struct cel_value *optional; /* OPTIONAL: its value; NULL for optional.none() */
        /* The data of a value of a library's type. For AUTHORIZER and its checks, it is a struct
         * cel_access. */
        const void *opaque;
        const char *error;
    };
};

/* A list, map or object. Read it through cel_open. */
struct cel_collection {
    uint32_t n, capacity;
    struct cel_value *items;
    struct cel_value *keys; /* the keys of a map or object; unused in a list */
    const struct cel_type *type;
    const struct val *source; /* a tree that cel_open has yet to convert into `items` */
    struct dict index;        /* in a large map: maps each key to 1 + its position */
    /* Supplies the value of a key that the map lacks; may be NULL. */
    bool (*supply)(struct cel_run *run, void *context, struct slice key, struct cel_value *out);
    void *context;
};

static inline struct cel_value cel_bool(bool boolean)
{
    return (struct cel_value){.kind = CEL_BOOL, .boolean = boolean};
}

static inline struct cel_value cel_int(int64_t integer)
{
    return (struct cel_value){.kind = CEL_INT, .integer = integer};
}

static inline struct cel_value cel_uint(uint64_t natural)
{
    return (struct cel_value){.kind = CEL_UINT, .natural = natural};
}

static inline struct cel_value cel_double(double real)
{
    return (struct cel_value){.kind = CEL_DOUBLE, .real = real};
}

static inline struct cel_value cel_string(struct slice text)
{
    return (struct cel_value){.kind = CEL_STRING, .text = text.len > 0 ? text : slice_str("")};
}

static inline struct cel_value cel_str(const char *text)
{
    return cel_string(slice_str(text));
}

static inline struct cel_value cel_error(const char *message)
{
    return (struct cel_value){.kind = CEL_ERROR, .error = message};
}

static inline struct cel_value cel_none(void)
{
    return (struct cel_value){.kind = CEL_OPTIONAL, .optional = NULL};
}

static inline bool cel_is_true(struct cel_value v)
{
    return v.kind == CEL_BOOL && v.boolean;
}

struct cel_value cel_errorf(struct cel_run *run, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The optional that holds `v`. An error stays an error. */
struct cel_value cel_some(struct cel_run *run, struct cel_value v);
/* A value of a library's type, with a copy of `data`. */
struct cel_value cel_opaque(struct cel_run *run, enum cel_kind kind, const void *data, size_t size);
const char *cel_type_name(struct cel_value v);

/* `v` as a value of `type`. NULL is null. With the type dyn, objects are maps. */
struct cel_value cel_import(struct cel_run *run, const struct val *v, const struct cel_type *type);
/* `v` as JSON in the run's arena. Returns NULL on failure and sets *error. */
struct val *cel_export(struct cel_run *run, struct cel_value v, const char **error);

/* An empty list, map or object. */
struct cel_value cel_collection_new(struct cel_run *run, const struct cel_type *type);
const struct cel_collection *cel_open(struct cel_run *run, struct cel_value collection);
void cel_append(struct cel_run *run, struct cel_value list, struct cel_value item);
/* Add a key that is known to be new. */
void cel_insert(struct cel_run *run, struct cel_value map, struct cel_value key,
                struct cel_value item);
bool cel_find(struct cel_run *run, struct cel_value map, struct cel_value key,
              struct cel_value *out);

#endif
