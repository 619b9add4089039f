/* check.c - the type of every node.
 *
 * A faulty node gets the error type, which fits everywhere, so each mistake is reported once.
 */
#include <ctype.h>

#include "api/kube/cel/tree.h"

#define UNKNOWN CEL_RANGE(CEL_ERROR, CEL_PARAMETER)
#define NAMELESS (CEL_RANGE(CEL_OBJECT, CEL_URL) | CEL_RANGE(CEL_QUANTITY, CEL_FORMAT))
#define NAME_DOTS_MAX 2u /* google.protobuf.Duration */

struct local {
    const struct local *outer;
    const char *name;
    const struct cel_type *type;
};

static const struct cel_type *check(struct cel_compiler *c, struct cel_node *node,
                                    const struct local *locals);

static struct cel_type *wrap(struct cel_compiler *c, enum cel_kind kind,
                             const struct cel_type *element)
{
    return cel_type_new(c->scratch, kind, element);
}

static const struct cel_type *map_of(struct cel_compiler *c, const struct cel_type *key,
                                     const struct cel_type *element)
{
    struct cel_type *map = wrap(c, CEL_MAP, element);
    map->key = key;
    return map;
}

static const struct cel_type *undeclared(struct cel_compiler *c, const struct cel_node *node)
{
    cel_report(c, node->offset, "undeclared reference to '%s' (in container '')", node->name);
    return CEL_TYPE_OF(ERROR);
}

static void require(struct cel_compiler *c, const struct cel_node *node,
                    const struct cel_type *expected)
{
    if (!cel_unify(c, expected, node->type)) {
        cel_report_mismatch(c, node, expected, node->type);
    }
}

/* A value of an open type becomes dyn when it is used as an object or a range. */
static void close_if_open(struct cel_compiler *c, const struct cel_type *type)
{
    if (c->is_strict) {
        cel_unify(c, type, CEL_TYPE_OF(DYN));
    }
}

static void check_children(struct cel_compiler *c, struct cel_node *node,
                           const struct local *locals)
{
    for (uint32_t i = 0; i < node->n; i++) {
        check(c, node->args[i], locals);
    }
}

/* Make the node refer to what `name` declares. Returns NULL when nothing has that name. */
static const struct cel_type *resolve_name(struct cel_compiler *c, struct cel_node *node,
                                           const char *name, const struct local *locals)
{
    for (node->slot = 0; locals != NULL; locals = locals->outer, node->slot++) {
        if (str_eq(locals->name, name)) {
            node->kind = NODE_LOCAL;
            return locals->type;
        }
    }
    for (node->slot = 0; node->slot < CEL_VARIABLES_MAX; node->slot++) {
        const struct cel_variable *variable = &c->environment->variables[node->slot];
        if (variable->name != NULL && str_eq(variable->name, name)) {
            node->kind = NODE_VARIABLE;
            c->program->uses[node->slot] = true;
            return variable->type;
        }
    }
    for (const struct cel_type *type = cel_types; type->kind < CEL_AUTHORIZER; type++) {
        if (!cel_kind_in(type->kind, c->is_strict ? NAMELESS : CEL_SET(CEL_OBJECT)) &&
            str_eq(type->name, name)) {
            node->kind = NODE_LITERAL;
            node->constant = true;
            node->value = (struct cel_value){.kind = CEL_TYPE, .text = slice_str(type->name)};
            return wrap(c, CEL_TYPE, type);
        }
    }
    return NULL;
}

struct slice cel_unescape(struct arena *a, const char *name)
{
    static const char *const escapes[][2] = {
        {"__underscores__", "__"}, {"__dot__", "."}, {"__dash__", "-"}, {"__slash__", "/"}};
    if (strstr(name, "__") == NULL) {
        return slice_str(name);
    }
    struct bytes out = {0};
    for (const char *p = name; *p != '\0';) {
        size_t i = 0;
        while (i < ARRAY_LEN(escapes) && !str_starts(p, escapes[i][0])) {
            i++;
        }
        if (i < ARRAY_LEN(escapes)) {
            bytes_add_str(&out, escapes[i][1]);
            p += strlen(escapes[i][0]);
        } else {
            bytes_add(&out, p++, 1);
        }
    }
    const char *plain = str_take_bytes(a, &out);
    size_t len = strlen(plain);
    bool is_word = len > 4 && str_eq(plain, name) && str_starts(name, "__") && str_ends(name, "__");
    return is_word ? slice_of(plain + 2, len - 4) : slice_str(plain);
}

/* Does upstream know the field under this name? */
static bool is_visible(struct cel_compiler *c, const struct cel_type *object, const char *name,
                       struct slice field)
{
    if (!object->has_escapes) {
        return !object->shows_only_names || str_in(name, STRINGS("name", "generateName"));
    }
    const char *plain = str_of_slice(c->scratch, field);
    bool needs_escapes = strpbrk(plain, ".-/") != NULL || strstr(plain, "__") != NULL;
    return cel_is_reserved(plain) || (needs_escapes != str_eq(plain, name) &&
                                      strpbrk(name, ".-/ ") == NULL && !isdigit((uint8_t)*name));
}

static const struct cel_type *field_type(struct cel_compiler *c, const struct cel_node *at,
                                         const struct cel_type *type, struct slice field)
{
    if (type->kind == CEL_MAP) {
        return type->element;
    }
    if (cel_kind_in(type->kind, UNKNOWN)) {
        close_if_open(c, type);
        return CEL_TYPE_OF(DYN);
    }
    const struct cel_type *found = cel_type_field(type, field);
    if (found == NULL) {
        found =
            cel_type_field(type, slice_str(at->name)); /* a policy's variables have no escapes */
    }
    if (type->kind != CEL_OBJECT) {
        cel_report(c, at->offset, "type '%s' does not support field selection",
                   cel_settled_text(c, type));
    } else if (found == NULL || (c->is_strict && !is_visible(c, type, at->name, field))) {
        cel_report(c, at->offset, "undefined field '%s'", at->name);
    }
    return found != NULL ? found : CEL_TYPE_OF(ERROR);
}

static const struct cel_type *check_selection(struct cel_compiler *c, struct cel_node *node,
                                              const struct local *locals)
{
    const char *dotted = node->height <= NAME_DOTS_MAX ? cel_dotted_name(c, node) : NULL;
    const struct cel_type *type = dotted != NULL ? resolve_name(c, node, dotted, NULL) : NULL;
    if (type != NULL) {
        node->n = 0;
        return type;
    }
    node->field = cel_unescape(c->arena, node->name);
    type = check(c, node->args[0], locals);
    bool chained = type->kind == CEL_OPTIONAL;
    type = field_type(c, node, chained ? cel_inferred(type->element) : type, node->field);
    if (node->kind == NODE_HAS) {
        return CEL_TYPE_OF(BOOL);
    }
    return chained || node->optional ? wrap(c, CEL_OPTIONAL, type) : type;
}

static const struct cel_type *check_call(struct cel_compiler *c, struct cel_node *call,
                                         const struct local *locals)
{
    if (call->has_receiver && call->args[0]->kind == NODE_NAME) {
        const char *dotted = str_printf(c->scratch, "%s.%s", call->args[0]->name, call->name);
        if (cel_function_exists(c, dotted)) {
            call->name = str_copy(c->arena, dotted);
            call->has_receiver = false;
            call->args++;
            call->n--;
        }
    }
    check_children(c, call, locals);
    return cel_function_exists(c, call->name) ? cel_resolve_call(c, call) : undeclared(c, call);
}

static const struct cel_type *check_choice(struct cel_compiler *c, const struct cel_node *node)
{
    if (!cel_unify(c, CEL_TYPE_OF(BOOL), node->args[0]->type) ||
        !cel_unify(c, node->args[1]->type, node->args[2]->type)) {
        return cel_report_no_overload(c, node);
    }
    return c->is_strict ? cel_join(c, node->args[2]->type, node->args[1]->type)
                        : cel_join(c, node->args[1]->type, node->args[2]->type);
}

/* What an optional holds. */
static const struct cel_type *content_type(struct cel_compiler *c, const struct cel_node *node)
{
    if (node->type->kind == CEL_OPTIONAL) {
        return node->type->element;
    }
    require(c, node, wrap(c, CEL_OPTIONAL, node->type));
    return c->is_strict ? wrap(c, CEL_PARAMETER, NULL) : CEL_TYPE_OF(DYN);
}

static const struct cel_type *entry_type(struct cel_compiler *c, const struct cel_node *entry)
{
    if (c->is_strict && entry->optional_entry && entry->type->kind == CEL_NULL) {
        cel_report_mismatch(c, entry, wrap(c, CEL_OPTIONAL, entry->type), entry->type);
    }
    return entry->optional_entry ? content_type(c, entry) : entry->type;
}

static const struct cel_type *join_entries(struct cel_compiler *c, const struct cel_node *node,
                                           uint32_t first, uint32_t stride)
{
    const struct cel_type *joined = NULL;
    for (uint32_t i = first; i < node->n; i += stride) {
        joined = cel_join(c, joined, entry_type(c, node->args[i]));
    }
    return joined != NULL ? joined : wrap(c, CEL_PARAMETER, NULL);
}

static const struct cel_type *check_object(struct cel_compiler *c, const struct cel_node *node)
{
    static const char *const patch_fields[] = {"op",     "string", "path", "string", "from",
                                               "string", "value",  "dyn",  NULL};
    bool open = str_eq(node->name, "Object") || str_starts(node->name, "Object.");
    if (!c->environment->has_patches || (!open && !str_eq(node->name, "JSONPatch"))) {
        return undeclared(c, node);
    }
    struct cel_type *type = cel_type_object(c->arena, node->name, open ? NULL : patch_fields);
    type->open = open;
    for (uint32_t i = 0; i < node->n; i += 2) {
        struct cel_node *key = node->args[i];
        key->value.text = cel_unescape(c->arena, key->name);
        const struct cel_type *expected = field_type(c, key, type, key->value.text);
        const struct cel_type *given = entry_type(c, node->args[i + 1]);
        if (!cel_unify(c, expected, given)) {
            cel_report(c, key->offset,
                       "expected type of field '%s' is '%s' but provided type is '%s'", key->name,
                       cel_settled_text(c, expected), cel_settled_text(c, given));
        }
    }
    return type;
}

/* Set the types of a macro's first and second variable. */
static void declare_variables(struct cel_compiler *c, const struct cel_node *node,
                              struct local *variables)
{
    const struct cel_node *range = node->args[0];
    const struct cel_type *type = range->type;
    variables[0].type = variables[1].type = CEL_TYPE_OF(DYN);
    if (node->macro->kind >= MACRO_OPT_MAP) {
        variables[0].type = node->macro->kind == MACRO_BIND ? type : content_type(c, range);
    } else if (type->kind == CEL_LIST) {
        variables[0].type = node->macro->n_variables == 2 ? CEL_TYPE_OF(INT) : type->element;
        variables[1].type = type->element;
    } else if (type->kind == CEL_MAP) {
        variables[0].type = type->key;
        variables[1].type = type->element;
    } else if (cel_kind_in(type->kind, UNKNOWN) && !cel_is_any(type)) {
        close_if_open(c, type);
    } else {
        cel_report(c, range->offset,
                   "expression of type '%s' cannot be range of a comprehension "
                   "(must be list, map, or dynamic)",
                   cel_settled_text(c, type));
    }
}

static const struct cel_type *check_sort(struct cel_compiler *c, const struct cel_node *node)
{
    const struct cel_type *range = node->args[0]->type;
    const struct cel_type *key = node->args[2]->type;
    if (c->is_strict && !cel_kind_in(key->kind, CEL_ORDERED | UNKNOWN | CEL_SET(CEL_NULL))) {
        cel_report(
            c, node->offset,
            "found no matching overload for '@sortByAssociatedKeys' applied to '%s.(list(%s))'",
            cel_settled_text(c, range), cel_settled_text(c, key));
    }
    if (!c->is_strict || range->kind != CEL_LIST) { /* it would make open elements dyn */
        require(c, node->args[0], CEL_TYPE_OF(LIST));
    }
    bool is_open = c->is_strict && range->kind == CEL_DYN && cel_kind_in(key->kind, CEL_ORDERED);
    return is_open ? wrap(c, CEL_LIST, wrap(c, CEL_PARAMETER, NULL)) : range;
}

static const struct cel_type *check_macro(struct cel_compiler *c, struct cel_node *node,
                                          const struct local *locals)
{
    check(c, node->args[0], locals);
    struct local variables[2];
    declare_variables(c, node, variables);
    for (unsigned i = 0; i < node->macro->n_variables; i++) {
        variables[i].name = node->args[1 + i]->name;
        variables[i].outer = locals;
        node->args[1 + i]->type = variables[i].type;
        locals = &variables[i];
    }
    if (node->test != NULL) {
        check(c, node->test, locals);
        require(c, node->test, CEL_TYPE_OF(BOOL));
    }
    const struct cel_type *item =
        node->transform != NULL ? check(c, node->transform, locals) : variables[0].type;
    switch (node->macro->kind) {
    case MACRO_ALL:
    case MACRO_EXISTS:
    case MACRO_EXISTS_ONE:
        return CEL_TYPE_OF(BOOL);
    case MACRO_LIST:
        return wrap(c, CEL_LIST, item);
    case MACRO_MAP:
        return map_of(c, variables[0].type, item);
    case MACRO_ENTRIES:
        require(c, node->transform, CEL_TYPE_OF(MAP));
        return c->is_strict && item->kind == CEL_DYN
                   ? map_of(c, wrap(c, CEL_PARAMETER, NULL), wrap(c, CEL_PARAMETER, NULL))
                   : item;
    case MACRO_SORT:
        return check_sort(c, node);
    case MACRO_OPT_MAP:
        return wrap(c, CEL_OPTIONAL, item);
    case MACRO_OPT_FLAT_MAP:
        return c->is_strict && item->kind == CEL_DYN
                   ? item
                   : wrap(c, CEL_OPTIONAL, content_type(c, node->transform));
    case MACRO_BIND:
        break;
    }
    return item;
}

static const struct cel_type *type_of(struct cel_compiler *c, struct cel_node *node,
                                      const struct local *locals)
{
    switch (node->kind) {
    case NODE_LITERAL:
        return &cel_types[node->value.kind];
    case NODE_NAME:
    case NODE_VARIABLE:
    case NODE_LOCAL:
        break;
    case NODE_SELECT:
    case NODE_HAS:
        return check_selection(c, node, locals);
    case NODE_CALL:
        return check_call(c, node, locals);
    case NODE_AND:
    case NODE_OR:
        for (uint32_t i = 0; i < node->n; i++) {
            check(c, node->args[i], locals);
            require(c, node->args[i], CEL_TYPE_OF(BOOL));
        }
        return CEL_TYPE_OF(BOOL);
    case NODE_CHOICE:
        check_children(c, node, locals);
        return check_choice(c, node);
    case NODE_LIST:
        check_children(c, node, locals);
        return wrap(c, CEL_LIST, join_entries(c, node, 0, 1));
    case NODE_MAP:
        check_children(c, node, locals);
        return map_of(c, join_entries(c, node, 0, 2), join_entries(c, node, 1, 2));
    case NODE_OBJECT:
        check_children(c, node, locals);
        return check_object(c, node);
    case NODE_MACRO:
        return check_macro(c, node, locals);
    }
    const struct cel_type *type = resolve_name(c, node, node->name, locals);
    return type != NULL ? type : undeclared(c, node);
}

static const struct cel_type *check(struct cel_compiler *c, struct cel_node *node,
                                    const struct local *locals)
{
    node->type = cel_inferred(type_of(c, node, locals));
    return node->type;
}

void cel_check(struct cel_compiler *c, struct cel_node *root)
{
    check(c, root, NULL);
}
