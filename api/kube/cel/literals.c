/* literals.c - the last pass: mistakes in literals, and work that is done once.
 *
 * Literal patterns are compiled, and lists and maps of constants are built.
 */
#include "api/kube/cel/tree.h"

/* Kubernetes requires one type for the elements of a literal. */
static void require_one_type(struct cel_compiler *c, const struct cel_node *node, uint32_t first,
                             uint32_t stride)
{
    const struct cel_type *expected = NULL;
    for (uint32_t i = first; i < node->n; i += stride) {
        const struct cel_node *entry = node->args[i];
        const struct cel_type *type = entry->type;
        if (entry->optional_entry && type->kind == CEL_OPTIONAL) {
            type = type->element;
        }
        if (expected != NULL && !cel_type_equal(expected, type)) {
            cel_report_mismatch(c, entry, expected, type);
            return;
        }
        expected = type;
    }
}

static void fold(struct cel_compiler *c, struct cel_node *node)
{
    for (uint32_t i = 0; i < node->n; i++) {
        if (!node->args[i]->constant) {
            return;
        }
    }
    struct cel_run run = {.arena = c->arena};
    node->value = cel_evaluate(&run, &(struct cel_program){.root = node}, NULL);
    node->constant = true;
}

static bool is_string_literal(const struct cel_node *node)
{
    return node->kind == NODE_LITERAL && node->value.kind == CEL_STRING;
}

static void check_format(struct cel_compiler *c, const struct cel_node *call)
{
    const struct cel_node *list = call->args[1];
    struct cel_run run = {.arena = c->scratch};
    struct cel_value samples = cel_collection_new(&run, CEL_TYPE_OF(LIST));
    for (uint32_t i = 0; i < list->n; i++) {
        const struct cel_node *item = list->args[i];
        cel_append(&run, samples,
                   (struct cel_value){.kind = item->optional_entry ? CEL_DYN : item->type->kind});
    }
    size_t used;
    const char *fault = cel_printf_fault(&run, call->args[0]->value.text, samples, &used);
    if (fault != NULL) {
        cel_report(c, used < list->n ? list->args[used]->offset : call->offset, "%s", fault);
    } else if (used < list->n) {
        cel_report(c, call->offset,
                   "too many arguments supplied to string.format (expected %zu, got %u)", used,
                   list->n);
    }
}

static void finish_call(struct cel_compiler *c, struct cel_node *call)
{
    struct cel_run run = {.arena = c->scratch};
    const struct cel_node *faulty = NULL;
    if (call->overloads->function->cost == COST_REGEX && is_string_literal(call->args[1])) {
        if (kube_regex_compile(c->arena, call->args[1]->value.text, &call->regex) != NULL) {
            faulty = call->args[1];
        }
    } else if (call->n > 0 && is_string_literal(call->args[0])) {
        struct slice text = call->args[0]->value.text;
        if ((str_eq(call->name, "duration") && cel_parse_duration(&run, text).kind == CEL_ERROR) ||
            (str_eq(call->name, "timestamp") &&
             cel_parse_timestamp(&run, text).kind == CEL_ERROR)) {
            faulty = call->args[0];
        } else if (str_eq(call->name, "format") && call->args[1]->kind == NODE_LIST) {
            check_format(c, call);
        }
    }
    if (faulty != NULL) {
        cel_report(c, faulty->offset, "invalid %s argument", call->name);
    }
}

void cel_finish(struct cel_compiler *c, struct cel_node *node, bool may_mix)
{
    may_mix = may_mix || (node->kind == NODE_CALL && str_eq(node->name, "format"));
    for (uint32_t i = 0; i < node->n; i++) {
        cel_finish(c, node->args[i], may_mix);
    }
    if (node->kind != NODE_VARIABLE) {
        node->type = cel_settle(c, c->arena, node->type);
    }
    if (c->n_issues > 0) {
        return;
    }
    if (node->kind == NODE_CALL) {
        finish_call(c, node);
    } else if (node->kind == NODE_LIST || node->kind == NODE_MAP) {
        uint32_t stride = node->kind == NODE_MAP ? 2 : 1;
        for (uint32_t first = 0; first < stride && !may_mix; first++) {
            require_one_type(c, node, first, stride);
        }
        fold(c, node);
    }
}
