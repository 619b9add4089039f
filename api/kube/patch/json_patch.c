/* json_patch.c - RFC 6902, with the pointers of RFC 6901.
 *
 * Clients rely on these differences of upstream's library: a missing member of a map reads as
 * null, a negative index counts from the end, and text before the first slash is ignored.
 * Every value is measured before it is inserted, so that a patch can neither grow nor deepen the
 * object without bound.
 */
#include "api/kube/object/limits.h"
#include "api/kube/patch/child_index.h"
#include "api/kube/patch/patch_internal.h"

#define KEY_BYTES_PER_STEP 64u
#define SHIFTS_PER_STEP 16u
/* A container is indexed once the patch has walked so far, unless it has so few children. */
#define WALKED_STEPS_MAX 100000u
#define WALKED_CHILDREN_MAX 32u

struct patcher {
    struct arena *arena;
    struct val *root;
    struct child_indexes indexes;
    size_t steps;
    size_t copied_bytes;
    enum kube_failure failure;
};

/* Where a pointer leads. */
struct place {
    struct val *parent;
    struct val *previous; /* the child before `value`, or NULL */
    struct val *value;    /* NULL: a missing member, or the end of a list */
    struct slice key;
    size_t position; /* in a list */
    size_t depth;
};

/* Unescape the token behind the slash at *rest, and advance to the next slash or to `end`. */
static struct slice take_token(struct arena *a, const uint8_t **rest, const uint8_t *end)
{
    const uint8_t *from = *rest + 1;
    const uint8_t *slash = memchr(from, '/', (size_t)(end - from));
    *rest = slash != NULL ? slash : end;
    uint8_t *token = xarena_alloc(a, (size_t)(*rest - from) + 1);
    size_t len = 0;
    while (from < *rest) {
        bool escaped = from[0] == '~' && (from[1] == '0' || from[1] == '1');
        token[len++] = escaped && from[1] == '1' ? '/' : from[0];
        from += escaped ? 2 : 1;
    }
    token[len] = '\0';
    return slice_of(token, len);
}

static void advance(struct patcher *p, struct place *at)
{
    at->previous = at->value;
    at->value = at->value->next;
    p->steps += 1 + at->key.len / KEY_BYTES_PER_STEP;
}

static bool uses_index(const struct patcher *p, const struct val *container)
{
    return p->steps > WALKED_STEPS_MAX && container->len > WALKED_CHILDREN_MAX;
}

static void go_behind(struct place *at, struct val *previous)
{
    at->previous = previous;
    at->value = previous != NULL ? previous->next : val_first(at->parent);
}

/* Find at->key in at->parent. An insertion may also name the end of a list. */
static bool find_child(struct patcher *p, struct place *at, bool inserting)
{
    at->previous = NULL;
    at->value = val_first(at->parent);
    if (val_is(at->parent, VAL_MAP)) {
        if (uses_index(p, at->parent)) {
            go_behind(at, child_before_key(&p->indexes, at->parent, at->key));
        }
        while (at->value != NULL && !slice_eq(val_key(at->value), at->key)) {
            advance(p, at);
        }
        return true;
    }
    if (!val_is(at->parent, VAL_LIST)) {
        return false;
    }
    const char *token = (const char *)at->key.data;
    if (inserting && str_eq(token, "-")) {
        at->previous = at->parent->last;
        at->value = NULL;
        at->position = at->parent->len;
        return true;
    }
    int64_t n_places = (int64_t)at->parent->len + (inserting ? 1 : 0);
    int64_t index = 0;
    if (!str_to_int(token, &index) || index >= n_places || index < -n_places) {
        return false;
    }
    at->position = (size_t)(index < 0 ? index + n_places : index);
    if (uses_index(p, at->parent)) {
        go_behind(at, child_before_position(&p->indexes, at->parent, at->position));
        return true;
    }
    for (size_t i = 0; i < at->position && at->value != NULL; i++) {
        advance(p, at);
    }
    return true;
}

static bool locate(struct patcher *p, struct slice pointer, bool inserting, struct place *at)
{
    const uint8_t *rest = pointer.len > 0 ? memchr(pointer.data, '/', pointer.len) : NULL;
    if (rest == NULL) {
        return false;
    }
    const uint8_t *end = pointer.data + pointer.len;
    *at = (struct place){.value = p->root};
    do {
        at->parent = at->value;
        at->key = take_token(p->arena, &rest, end);
        at->depth++;
        if (!find_child(p, at, inserting && rest == end)) {
            return false;
        }
    } while (rest < end);
    return true;
}

/* Returns the levels of `v`, and adds about the length of its JSON to *bytes. */
static size_t measure(struct patcher *p, const struct val *v, size_t *bytes)
{
    size_t levels = 0;
    p->steps++;
    *bytes += sizeof("\"\",") + (v->type == VAL_STRING ? v->len : 0);
    VAL_EACH (child, v) {
        size_t below = 1 + measure(p, child, bytes);
        levels = below > levels ? below : levels;
        *bytes += v->type == VAL_MAP ? child->key_len : 0;
    }
    return levels;
}

static struct val *clone_or_null(struct patcher *p, const struct val *v)
{
    return v != NULL ? val_clone(p->arena, v) : val_new(p->arena, VAL_NULL);
}

static const char *missing(struct patcher *p, const struct val *operation, const char *pointer)
{
    return str_printf(p->arena, "%s operation does not apply: doc is missing path: \"%s\"",
                      val_str(operation, "op"), val_str(operation, pointer));
}

static const char *store(struct patcher *p, const struct val *operation, struct val *value,
                         bool inserting)
{
    struct place at;
    if (!locate(p, val_slice(operation, "path"), inserting, &at)) {
        return missing(p, operation, "path");
    }
    size_t bytes = 0;
    if (at.depth + measure(p, value, &bytes) >= KUBE_DEPTH_MAX) {
        return "exceeded max depth";
    }
    if (at.value != NULL && (at.parent->type == VAL_MAP || !inserting)) {
        child_assign(&p->indexes, at.value, value);
        return NULL;
    }
    child_insert(&p->indexes, at.parent, at.previous, at.position,
                 val_name(p->arena, value, at.key));
    return NULL;
}

static struct val *take(struct patcher *p, struct slice pointer)
{
    struct place at;
    if (!locate(p, pointer, false, &at) || at.value == NULL) {
        return NULL;
    }
    return child_detach(&p->indexes, at.parent, at.previous, at.position);
}

static bool names_root(const struct val *operation)
{
    const struct val *path = val_get(operation, "path");
    return val_is(path, VAL_STRING) && path->len == 0;
}

static const char *run_add(struct patcher *p, const struct val *operation)
{
    return store(p, operation, clone_or_null(p, val_get(operation, "value")), true);
}

static const char *run_remove(struct patcher *p, const struct val *operation)
{
    struct slice path = val_slice(operation, "path");
    struct place at;
    if (take(p, path) != NULL) {
        return NULL;
    }
    const char *key = strrchr(val_str(operation, "path"), '/');
    if (key == NULL || !locate(p, path, false, &at)) {
        return missing(p, operation, "path");
    }
    return str_printf(p->arena,
                      "error in remove for path: '%s': Unable to remove nonexistent key: %s: "
                      "missing value",
                      val_str(operation, "path"), key + 1);
}

static const char *run_replace(struct patcher *p, const struct val *operation)
{
    struct val *value = clone_or_null(p, val_get(operation, "value"));
    if (!names_root(operation)) {
        return store(p, operation, value, false);
    }
    if (value->type < VAL_LIST) {
        return "replace operation value must be object or array";
    }
    child_assign(&p->indexes, p->root, value);
    return NULL;
}

static const char *run_move(struct patcher *p, const struct val *operation)
{
    struct val *value = take(p, val_slice(operation, "from"));
    return value != NULL ? store(p, operation, value, true) : missing(p, operation, "from");
}

static const char *run_copy(struct patcher *p, const struct val *operation)
{
    struct place from;
    if (!locate(p, val_slice(operation, "from"), false, &from)) {
        return missing(p, operation, "from");
    }
    if (from.value != NULL) {
        measure(p, from.value, &p->copied_bytes);
    }
    if (p->copied_bytes > KUBE_PATCH_COPY_BYTES_MAX) {
        return "the copies of a JSON patch may add at most 3 MiB";
    }
    return store(p, operation, clone_or_null(p, from.value), true);
}

static const char *run_test(struct patcher *p, const struct val *operation)
{
    struct place at = {.value = p->root};
    if (!names_root(operation) && !locate(p, val_slice(operation, "path"), false, &at)) {
        return missing(p, operation, "path");
    }
    if (val_equal(at.value, val_get(operation, "value"))) {
        return NULL;
    }
    p->failure = KUBE_PATCH_TEST_FAILED;
    return str_printf(p->arena, "testing value %s failed: test failed", val_str(operation, "path"));
}

/* Returns NULL, or the reason of the failure. */
static const char *run(struct patcher *p, const struct val *operation)
{
    static const struct {
        const char *name;
        const char *(*run)(struct patcher *p, const struct val *operation);
    } operations[] = {
        {"add", run_add},   {"remove", run_remove}, {"replace", run_replace},
        {"move", run_move}, {"copy", run_copy},     {"test", run_test},
    };
    const char *name = val_str(operation, "op");
    for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
        if (str_eq(name, operations[i].name)) {
            return operations[i].run(p, operation);
        }
    }
    return str_printf(p->arena, "Unexpected kind: %s", name);
}

struct kube_status *kube_patch_json(struct arena *a, struct val *object, const struct val *patch)
{
    if (!val_is(patch, VAL_LIST) && !val_is(patch, VAL_NULL)) {
        return kube_bad_request(a, "a JSON patch must be a list of operations");
    }
    if (val_count(patch, "") > KUBE_PATCH_OPERATIONS_MAX) {
        return kube_fail(a, 413, "RequestEntityTooLarge",
                         "Request entity too large: The allowed maximum operations in a JSON patch "
                         "is %u, got %u",
                         KUBE_PATCH_OPERATIONS_MAX, patch->len);
    }
    struct patcher p = {.arena = a, .root = object, .indexes.containers.arena = a};
    VAL_EACH (operation, patch) {
        const char *failure = run(&p, operation);
        if (p.copied_bytes > KUBE_PATCH_COPY_BYTES_MAX) {
            return kube_fail(a, 413, "RequestEntityTooLarge", "Request entity too large: %s",
                             failure);
        }
        if (failure != NULL) {
            struct kube_status *status = kube_fail(a, 422, "Invalid", "%s", failure);
            status->failure = p.failure;
            return status;
        }
        if (p.steps + p.indexes.n_shifted / SHIFTS_PER_STEP > KUBE_PATCH_STEPS_MAX) {
            return patch_too_costly(a);
        }
    }
    return NULL;
}
