/* estimate.c - the highest cost that an expression can have.
 *
 * Sizes come from literals and from the schema. The rules are upstream's, also where they are not
 * sound, because a definition that upstream accepts must be accepted here. Evaluation has its own
 * limits.
 */
#include <sys/param.h>

#include "api/kube/cel/tree.h"

#define UNKNOWN UINT64_MAX
#define SCALARS (CEL_ORDERED & ~CEL_TEXTS)

struct estimate {
    uint64_t cost;
    uint64_t size;
    uint64_t key_size, item_size;  /* of a collection that the expression builds */
    bool has_path;                 /* the value is reached by names and indexes */
    const struct cel_type *schema; /* at that path; may be NULL */
};

struct scope {
    const struct scope *outer;
    const struct cel_type *self;
    struct estimate local;
};

static struct estimate estimate(const struct cel_node *node, const struct scope *scope);

static struct estimate of_size(uint64_t size)
{
    return (struct estimate){.size = size, .key_size = UNKNOWN, .item_size = UNKNOWN};
}

static struct estimate at_schema(const struct cel_type *schema, uint64_t size)
{
    struct estimate e =
        of_size(schema != NULL && schema->size_max < size ? schema->size_max : size);
    e.has_path = true;
    e.schema = schema;
    return e;
}

/* Upstream takes the first step of any path for `self`, also a step into a computed value. */
static struct estimate part_of(struct estimate whole, const struct cel_type *part, uint64_t size,
                               const struct scope *scope)
{
    return at_schema(whole.has_path ? part : scope->self, size);
}

static struct estimate item_of(struct estimate whole, const struct scope *scope)
{
    return part_of(whole, whole.schema != NULL ? whole.schema->element : NULL, whole.item_size,
                   scope);
}

static struct estimate key_of(struct estimate whole, const struct scope *scope)
{
    return part_of(whole, whole.schema != NULL ? whole.schema->key : NULL, whole.key_size, scope);
}

static struct estimate either(struct estimate x, struct estimate y)
{
    return (struct estimate){.cost = MAX(x.cost, y.cost),
                             .size = MAX(x.size, y.size),
                             .key_size = MAX(x.key_size, y.key_size),
                             .item_size = MAX(x.item_size, y.item_size)};
}

static struct estimate plus(struct estimate e, uint64_t cost)
{
    e.cost = cel_cost_add(e.cost, cost);
    return e;
}

static struct estimate estimate_selection(const struct cel_node *node, const struct scope *scope)
{
    struct estimate operand = estimate(node->args[0], scope);
    if (node->kind == NODE_HAS || node->optional) {
        return plus(plus(of_size(UNKNOWN), operand.cost), node->optional);
    }
    const struct cel_type *field = operand.schema;
    if (field != NULL) {
        field = field->kind == CEL_MAP ? field->element : cel_type_field(field, node->field);
    }
    return plus(plus(part_of(operand, field, UNKNOWN, scope), operand.cost),
                cel_kind_in(node->args[0]->type->kind, CEL_KEYED));
}

static uint64_t literal_or(const struct cel_node *call, uint32_t i, uint64_t fallback)
{
    const struct cel_node *arg = i < call->n ? call->args[i] : NULL;
    bool known =
        arg != NULL && arg->constant && arg->value.kind == CEL_INT && arg->value.integer >= 0;
    return known ? arg->value.natural : fallback;
}

static uint64_t replaced_size(const struct cel_node *call, const uint64_t *sizes)
{
    uint64_t shortest = call->args[1]->constant ? sizes[1] : 0;
    if (shortest == 0) {
        return cel_cost_add(cel_cost_multiply(cel_cost_add(sizes[0], 1), sizes[2]), sizes[0]);
    }
    uint64_t count = sizes[0] / shortest + (sizes[0] % shortest != 0);
    return sizes[2] <= shortest ? sizes[0] : cel_cost_multiply(count, sizes[2]);
}

/* `item` is the size of an element of the first argument. */
static uint64_t result_size(const struct cel_node *call, enum cel_cost model, const uint64_t *sizes,
                            uint64_t item)
{
    switch ((int)model) {
    case COST_COPY:
    case COST_IDENTITY:
    case COST_REGEX:
    case COST_SORT:
        return sizes[0];
    case COST_ENCODE:
        return cel_cost_multiply(sizes[0], 4);
    case COST_QUOTE:
        return cel_cost_multiply(cel_cost_add(sizes[0], 1), 2);
    case COST_CONCATENATE:
    case COST_ADD_LISTS:
        return cel_cost_add(sizes[0], sizes[1]);
    case COST_REPLACE:
        return replaced_size(call, sizes);
    case COST_SPLIT:
        return literal_or(call, 2, sizes[0]);
    case COST_JOIN:
        return cel_cost_add(cel_cost_multiply(sizes[0], item),
                            cel_cost_multiply(MAX(sizes[0], 1) - 1, sizes[1]));
    case COST_NEW_LIST:
        if (call->n == 3) { /* slice */
            return literal_or(call, 2, sizes[0]) - literal_or(call, 1, 0);
        }
        return call->has_receiver ? sizes[0] : literal_or(call, 0, UNKNOWN);
    default:
        return UNKNOWN;
    }
}

static struct estimate estimate_overload(const struct cel_node *call, enum cel_cost model,
                                         const struct estimate *args, const struct scope *scope)
{
    uint64_t sizes[] = {args[0].size, args[1].size, args[2].size};
    struct estimate item = item_of(args[0], scope);
    if (model == COST_INDEX) {
        return plus(item, 1);
    }
    uint64_t item_size = args[0].has_path ? item.size : args[0].item_size;
    bool keeps_items = model == COST_ADD_LISTS || model == COST_IDENTITY;
    struct estimate e = keeps_items ? either(args[0], args[1]) : of_size(UNKNOWN);
    e.size = result_size(call, model, sizes, item_size);
    e.cost = cel_model_cost(model, sizes, e.size);
    if (model == COST_SCAN) {
        const struct cel_type *element = call->args[0]->type->element;
        if (element == NULL) {
            e.cost = cel_model_cost(COST_READ, sizes, 0);
        } else if (cel_kind_in(element->kind, CEL_TEXTS)) {
            e.cost = cel_cost_multiply(e.cost, 1 + cel_model_cost(COST_JOIN, sizes, item_size));
        }
    }
    return e;
}

static struct estimate estimate_call(const struct cel_node *call, const struct scope *scope)
{
    struct estimate args[CEL_ARGUMENTS_MAX] = {0};
    uint64_t args_cost = 0;
    for (uint32_t i = 0; i < call->n; i++) {
        args[i] = estimate(call->args[i], scope);
        args_cost = cel_cost_add(args_cost, args[i].cost);
    }
    struct estimate result = of_size(UNKNOWN);
    for (const struct cel_overload *o = call->overloads; o != NULL; o = o->next) {
        struct estimate e = estimate_overload(call, o->function->cost, args, scope);
        uint64_t cost = MAX(result.cost, e.cost);
        if (result.size == UNKNOWN || (e.size != UNKNOWN && e.size > result.size)) {
            result = e;
        }
        result.cost = cost;
    }
    return plus(result, args_cost);
}

static struct estimate estimate_children(const struct cel_node *node, const struct scope *scope)
{
    bool keyed = node->kind != NODE_LIST;
    struct estimate e = {.size = keyed ? node->n / 2 : node->n};
    for (uint32_t i = 0; i < node->n; i++) {
        struct estimate child = estimate(node->args[i], scope);
        uint64_t *size = keyed && i % 2 == 0 ? &e.key_size : &e.item_size;
        *size = MAX(*size, child.size);
        e = plus(e, child.cost);
    }
    return e;
}

static struct estimate estimate_macro(const struct cel_node *node, const struct scope *scope)
{
    const struct cel_macro *macro = node->macro;
    struct estimate range = estimate(node->args[0], scope);
    struct scope first = {scope, scope->self, key_of(range, scope)};
    struct scope second = {&first, scope->self, item_of(range, scope)};
    if (macro->kind >= MACRO_OPT_MAP) {
        first.local = range;
    } else if (macro->n_variables == 1 && node->args[0]->type->kind == CEL_LIST) {
        first.local = second.local;
    }
    first.local.cost = 0;
    const struct scope *inner = macro->n_variables == 2 ? &second : &first;
    struct estimate e = node->transform != NULL ? estimate(node->transform, inner) : first.local;
    if (macro->kind < MACRO_OPT_MAP) {
        struct estimate item = plus(e, node->test != NULL ? estimate(node->test, inner).cost : 0);
        e = of_size(range.size);
        e.item_size = item.size;
        e.cost = cel_cost_multiply(range.size, cel_cost_add(item.cost, macro->item_cost));
    }
    if (macro->kind == MACRO_SORT) {
        e = plus(e, cel_model_cost(COST_SORT, (uint64_t[]){range.size, 0}, 0));
    }
    return plus(plus(e, range.cost), macro->base_cost);
}

static struct estimate estimate_node(const struct cel_node *node, const struct scope *scope)
{
    switch (node->kind) {
    case NODE_LITERAL:
        return plus(of_size(cel_size(node->value)), node->value.kind == CEL_TYPE);
    case NODE_NAME:
    case NODE_VARIABLE:
        return plus(at_schema(scope->self != NULL ? scope->self : node->type, UNKNOWN), 1);
    case NODE_LOCAL:
        for (uint32_t i = 0; i < node->slot; i++) {
            scope = scope->outer;
        }
        return plus(scope->local, 1);
    case NODE_SELECT:
    case NODE_HAS:
        return estimate_selection(node, scope);
    case NODE_CALL:
        return estimate_call(node, scope);
    case NODE_AND:
    case NODE_OR:
        return estimate_children(node, scope);
    case NODE_CHOICE:
        return plus(either(estimate(node->args[1], scope), estimate(node->args[2], scope)),
                    estimate(node->args[0], scope).cost);
    case NODE_LIST:
    case NODE_MAP:
    case NODE_OBJECT:
        return plus(estimate_children(node, scope), cel_literal_cost(node));
    case NODE_MACRO:
        break;
    }
    return estimate_macro(node, scope);
}

static struct estimate estimate(const struct cel_node *node, const struct scope *scope)
{
    struct estimate e = estimate_node(node, scope);
    const struct cel_type *type =
        node->type->kind == CEL_OPTIONAL ? node->type->element : node->type;
    if (e.size > 1 && cel_kind_in(type->kind, SCALARS | CEL_OPAQUE)) {
        e.size = 1;
    }
    return e;
}

uint64_t cel_estimate(const struct cel_program *program, const struct cel_type *self)
{
    return estimate(program->root, &(struct scope){.self = self}).cost;
}
