/* unify.c - type inference, and the choice of overloads.
 *
 * A parameter points to the type inferred for it. Inferences are logged, so that a failed attempt
 * can be undone. A short expression can have a type of exponential size, so every walk is counted.
 */
#include <ctype.h>

#include "api/kube/cel/tree.h"

#define STEPS_PER_BYTE 100u /* of the source */
#define STEPS_BASE 10000u
#define TYPE_NODES_MAX 256u
#define ANYTHING (CEL_SET(CEL_DYN) | CEL_SET(CEL_ERROR))
#define NULLABLE                                                                                   \
    (CEL_SET(CEL_NULL) | CEL_SET(CEL_OBJECT) | CEL_SET(CEL_OPTIONAL) | CEL_TIMES | CEL_OPAQUE)

struct cel_inference {
    struct cel_inference *older;
    struct cel_type *parameter;
    const struct cel_type *before;
};

static const struct cel_function *const libraries[] = {
    cel_operator_functions, cel_conversion_functions, cel_time_functions,
    cel_string_functions,   cel_printf_functions,     cel_regex_functions,
    cel_list_functions,     cel_optional_functions,   cel_url_functions,
    cel_network_functions,  cel_quantity_functions,   cel_semver_functions,
    cel_format_functions,   cel_authorizer_functions,
};

/* The first overload that fits decides an open type. Upstream tries lists first, except for +. */
static const struct cel_function *library_at(const struct cel_compiler *c, const char *name,
                                             size_t i)
{
    if (c->is_strict && (i == 0 || libraries[i] == cel_list_functions) && !str_eq(name, "_+_")) {
        return i == 0 ? cel_list_functions : libraries[0];
    }
    return libraries[i];
}

/* `extent` is the depth or the size of the type so far. */
static bool may_go_on(struct cel_compiler *c, unsigned extent)
{
    if (c->steps == UINT64_MAX) {
        return false;
    }
    if (++c->steps > STEPS_BASE + STEPS_PER_BYTE * c->source.len || extent > TYPE_NODES_MAX ||
        arena_used(c->arena) + arena_used(c->scratch) > CEL_ARENA_BYTES_MAX) {
        c->steps = UINT64_MAX;
        cel_report(c, 0, "expression is too complex to check");
    }
    return c->steps != UINT64_MAX;
}

const struct cel_type *cel_inferred(const struct cel_type *type)
{
    while (type->kind == CEL_PARAMETER && type->element != NULL) {
        type = type->element;
    }
    return type;
}

static bool occurs(struct cel_compiler *c, const struct cel_type *part, const struct cel_type *type,
                   unsigned depth)
{
    return type != NULL &&
           (type == part || !may_go_on(c, depth) || occurs(c, part, type->key, depth + 1) ||
            occurs(c, part, type->element, depth + 1));
}

/* Does `x` say no more than `y`? The two unify. */
static bool is_as_general(struct cel_compiler *c, const struct cel_type *x,
                          const struct cel_type *y, unsigned depth)
{
    if (x == NULL || y == NULL || !may_go_on(c, depth)) {
        return true;
    }
    x = cel_inferred(x);
    y = cel_inferred(y);
    if (x->kind != y->kind) {
        return cel_kind_in(x->kind, ANYTHING) || (y->kind == CEL_NULL && !c->is_strict);
    }
    return is_as_general(c, x->key, y->key, depth + 1) &&
           is_as_general(c, x->element, y->element, depth + 1);
}

static bool infer(struct cel_compiler *c, const struct cel_type *parameter,
                  const struct cel_type *type)
{
    if (occurs(c, parameter, type, 0)) {
        return false;
    }
    struct cel_inference *entry = xarena_alloc(c->scratch, sizeof *entry);
    /* Parameters are made by this compilation, so they are writable. */
    *entry =
        (struct cel_inference){c->inferences, (struct cel_type *)parameter, parameter->element};
    entry->parameter->element = type;
    c->inferences = entry;
    return true;
}

static void undo(struct cel_compiler *c, const struct cel_inference *until)
{
    for (; c->inferences != until; c->inferences = c->inferences->older) {
        c->inferences->parameter->element = c->inferences->before;
    }
}

static bool unify(struct cel_compiler *c, const struct cel_type *x, const struct cel_type *y,
                  unsigned depth);

static bool unify_parameter(struct cel_compiler *c, const struct cel_type *parameter,
                            const struct cel_type *type, unsigned depth)
{
    type = cel_inferred(type);
    if (parameter->accepts != 0 && !cel_kind_in(type->kind, parameter->accepts)) {
        /* It stands for one overload for each kind, and dyn rules out none of them. */
        return cel_kind_in(type->kind, ANYTHING | CEL_SET(CEL_PARAMETER));
    }
    if (parameter->element == NULL) {
        return infer(c, parameter, type);
    }
    if (!unify(c, parameter->element, type, depth + 1)) {
        return false;
    }
    bool widens =
        c->is_strict ? is_as_general(c, type, parameter, 0) : !is_as_general(c, parameter, type, 0);
    return !widens || infer(c, parameter, type) || c->is_strict;
}

static bool unify(struct cel_compiler *c, const struct cel_type *x, const struct cel_type *y,
                  unsigned depth)
{
    if (x == NULL || y == NULL || !may_go_on(c, depth) || cel_inferred(x) == cel_inferred(y)) {
        return true;
    }
    if (x->kind == CEL_PARAMETER) {
        return unify_parameter(c, x, y, depth);
    }
    y = cel_inferred(y);
    if (y->kind == CEL_PARAMETER) {
        return unify_parameter(c, y, x, depth);
    }
    if (cel_kind_in(x->kind, ANYTHING) || cel_kind_in(y->kind, ANYTHING)) {
        return true;
    }
    if (x->kind == CEL_NULL || y->kind == CEL_NULL) {
        return cel_kind_in(x->kind, NULLABLE) && cel_kind_in(y->kind, NULLABLE);
    }
    if (x->kind != y->kind || !str_eq(x->name, y->name)) {
        return false;
    }
    return x->kind == CEL_TYPE ||
           (unify(c, x->key, y->key, depth + 1) && unify(c, x->element, y->element, depth + 1));
}

bool cel_unify(struct cel_compiler *c, const struct cel_type *x, const struct cel_type *y)
{
    const struct cel_inference *before = c->inferences;
    bool unified = unify(c, x, y, 0);
    if (!unified) {
        undo(c, before);
    }
    return unified;
}

const struct cel_type *cel_join(struct cel_compiler *c, const struct cel_type *x,
                                const struct cel_type *y)
{
    if (!cel_unify(c, y, x)) {
        return CEL_TYPE_OF(DYN);
    }
    return x != NULL && is_as_general(c, x, y, 0) ? x : y;
}

static const struct cel_type *settle(struct cel_compiler *c, struct arena *a,
                                     const struct cel_type *type, bool keeps_open,
                                     unsigned *n_nodes)
{
    type = cel_inferred(type);
    if ((type->kind == CEL_PARAMETER && !keeps_open) || !may_go_on(c, ++*n_nodes)) {
        return CEL_TYPE_OF(DYN);
    }
    if (type->element == NULL) {
        return type;
    }
    struct cel_type *copy =
        cel_type_new(a, type->kind, settle(c, a, type->element, keeps_open, n_nodes));
    copy->key = type->key != NULL ? settle(c, a, type->key, keeps_open, n_nodes) : NULL;
    return copy;
}

const struct cel_type *cel_settle(struct cel_compiler *c, struct arena *a,
                                  const struct cel_type *type)
{
    unsigned n_nodes = 0;
    return settle(c, a, type, false, &n_nodes);
}

/* A copy that later inferences do not widen. Strictly, its open parameters stay open. */
static const struct cel_type *as_now(struct cel_compiler *c, const struct cel_type *type)
{
    return settle(c, c->scratch, type, c->is_strict, &(unsigned){0});
}

const char *cel_settled_text(struct cel_compiler *c, const struct cel_type *type)
{
    return cel_type_text(c->scratch, cel_settle(c, c->scratch, type));
}

static bool has_name(const struct cel_function *function, const char *name)
{
    return function->name[0] == name[0] && str_eq(function->name, name);
}

bool cel_function_exists(const struct cel_compiler *c, const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(libraries); i++) {
        for (const struct cel_function *f = libraries[i]; f->name != NULL; f++) {
            if (has_name(f, name)) {
                return c->environment->has_patches || !str_starts(name, "jsonpatch.");
            }
        }
    }
    return false;
}

/* Upstream has an overload for each kind that a letter such as C accepts. In a strict compilation,
 * this sets the letter to its i-th kind. Returns false when there are no more overloads. */
static bool specialize(const struct cel_compiler *c, const char *signature, size_t i,
                       struct cel_type **parameters)
{
    static const enum cel_kind order[] = {CEL_INT,      CEL_UINT,      CEL_DOUBLE, CEL_BOOL,
                                          CEL_DURATION, CEL_TIMESTAMP, CEL_BYTES,  CEL_STRING};
    memset(parameters, 0, sizeof(struct cel_type * [sizeof CEL_PARAMETERS]));
    const char *p = signature;
    while (*p != '\0' && (strchr("CSNT", *p) == NULL || isalpha((uint8_t)p[1]))) {
        p++;
    }
    if (!c->is_strict || *p == '\0') {
        return i == 0;
    }
    size_t letter = strcspn(CEL_PARAMETERS, (const char[]){*p, '\0'});
    for (size_t k = 0; k < ARRAY_LEN(order); k++) {
        if (cel_kind_in(order[k], cel_parameter_kinds[letter]) && i-- == 0) {
            parameters[letter] = (struct cel_type *)&cel_types[order[k]]; /* it is only read */
            return true;
        }
    }
    return false;
}

/* The type of the result if the overload fits the call; else NULL. Fills overload->accepts. */
static const struct cel_type *try_overload(struct cel_compiler *c, const struct cel_node *call,
                                           struct cel_type **parameters,
                                           struct cel_overload *overload)
{
    const struct cel_inference *before = c->inferences;
    const char *p = overload->function->signature;
    bool fits = call->has_receiver == (*p != '(');
    uint32_t n = 0;
    for (p += strspn(p, "("); fits && *p != ')'; p += strspn(p, ".(,"), n++) {
        const struct cel_type *type = cel_type_read(c->scratch, &p, parameters);
        uint32_t accepts = type->kind < CEL_DYN ? CEL_SET(type->kind) : type->accepts;
        overload->accepts[n] = type->kind == CEL_MAP ? CEL_KEYED
                               : accepts != 0        ? accepts
                                                     : UINT32_MAX;
        fits = n < call->n && unify(c, type, call->args[n]->type, 0);
    }
    if (!fits || n != call->n) {
        undo(c, before);
        return NULL;
    }
    p += strlen(") ");
    const struct cel_type *result = cel_inferred(cel_type_read(c->scratch, &p, parameters));
    if (c->is_strict) {
        return as_now(c, result);
    }
    return result->kind == CEL_PARAMETER ? CEL_TYPE_OF(DYN) : result;
}

const struct cel_type *cel_report_no_overload(struct cel_compiler *c, const struct cel_node *call)
{
    struct bytes text = {0};
    uint32_t first = call->has_receiver ? 1 : 0;
    if (call->has_receiver) {
        bytes_printf(&text, "%s.", cel_settled_text(c, call->args[0]->type));
    }
    bytes_add_str(&text, "(");
    for (uint32_t i = first; i < call->n && text.len < CEL_CHARACTERS_MAX; i++) {
        bytes_printf(&text, "%s%s", i > first ? ", " : "",
                     cel_settled_text(c, call->args[i]->type));
    }
    cel_report(c, call->offset, "found no matching overload for '%s' applied to '%s)'", call->name,
               str_take_bytes(c->scratch, &text));
    return CEL_TYPE_OF(ERROR);
}

const struct cel_type *cel_resolve_call(struct cel_compiler *c, struct cel_node *call)
{
    const struct cel_type *result = NULL;
    struct cel_overload *first = NULL;
    struct cel_overload **last = &first;
    for (size_t i = 0; i < ARRAY_LEN(libraries); i++) {
        for (const struct cel_function *f = library_at(c, call->name, i); f->name != NULL; f++) {
            struct cel_type *parameters[sizeof CEL_PARAMETERS];
            for (size_t k = 0;
                 has_name(f, call->name) && specialize(c, f->signature, k, parameters); k++) {
                struct cel_overload overload = {.function = f};
                const struct cel_type *type = try_overload(c, call, parameters, &overload);
                if (type == NULL) {
                    continue;
                }
                bool agrees = result == NULL || cel_type_equal(as_now(c, result), as_now(c, type));
                result = agrees ? type : CEL_TYPE_OF(DYN);
                *last = xarena_alloc(c->arena, sizeof overload);
                **last = overload;
                last = &(*last)->next;
            }
        }
    }
    call->overloads = first;
    return result != NULL ? result : cel_report_no_overload(c, call);
}
