/* macro.c - calls that are macros: has(), and those that declare variables.
 *
 * A macro stays one node. Its arguments are the range, the variables, a test and a transform.
 */
#include "api/kube/cel/tree.h"

static const struct cel_macro macros[] = {
    {"all", MACRO_ALL, 1, true, false, 1, 3},
    {"all", MACRO_ALL, 2, true, false, 1, 3},
    {"exists", MACRO_EXISTS, 1, true, false, 1, 4},
    {"exists", MACRO_EXISTS, 2, true, false, 1, 4},
    {"exists_one", MACRO_EXISTS_ONE, 1, true, false, 2, 2},
    {"exists_one", MACRO_EXISTS_ONE, 2, true, false, 2, 2},
    {"existsOne", MACRO_EXISTS_ONE, 1, true, false, 2, 2},
    {"existsOne", MACRO_EXISTS_ONE, 2, true, false, 2, 2},
    {"filter", MACRO_LIST, 1, true, false, 11, 13},
    {"map", MACRO_LIST, 1, false, true, 11, 12},
    {"map", MACRO_LIST, 1, true, true, 11, 12},
    {"transformList", MACRO_LIST, 2, false, true, 11, 12},
    {"transformList", MACRO_LIST, 2, true, true, 11, 12},
    {"transformMap", MACRO_MAP, 2, false, true, 31, 3},
    {"transformMap", MACRO_MAP, 2, true, true, 31, 3},
    {"transformMapEntry", MACRO_ENTRIES, 2, false, true, 31, 2},
    {"transformMapEntry", MACRO_ENTRIES, 2, true, true, 31, 2},
    {"sortBy", MACRO_SORT, 1, false, true, 23, 12},
    {"optMap", MACRO_OPT_MAP, 1, false, true, 13, 0},
    {"optFlatMap", MACRO_OPT_FLAT_MAP, 1, false, true, 12, 0},
};

static const struct cel_macro bind_macro = {"bind", MACRO_BIND, 1, false, true, 10, 0};

static void make_macro(struct cel_compiler *c, struct cel_node *call, const struct cel_macro *macro)
{
    call->kind = NODE_MACRO;
    call->macro = macro;
    call->test = macro->has_test ? call->args[1 + macro->n_variables] : NULL;
    call->transform = macro->has_transform ? call->args[call->n - 1] : NULL;
    for (unsigned i = 1; i <= macro->n_variables; i++) {
        if (call->args[i]->kind != NODE_NAME) {
            cel_report(c, call->args[i]->offset, "argument %s",
                       macro->kind == MACRO_LIST ? "is not an identifier"
                                                 : "must be a simple name");
            return;
        }
        if (c->is_strict && macro->kind < MACRO_OPT_MAP &&
            str_eq(call->args[i]->name, "__result__")) {
            cel_report(c, call->args[i]->offset,
                       "iteration variable overwrites accumulator variable");
        }
    }
    if (macro->n_variables == 2 && str_eq(call->args[1]->name, call->args[2]->name)) {
        cel_report(c, call->args[2]->offset, "duplicate variable name: %s", call->args[2]->name);
    }
}

static struct cel_node *expand_has(struct cel_compiler *c, const struct cel_node *call)
{
    struct cel_node *selection = call->args[0];
    if (selection->kind != NODE_SELECT || selection->optional) {
        cel_report(c, selection->offset, "invalid argument to has() macro");
    }
    selection->kind = NODE_HAS;
    selection->offset = call->offset;
    return selection;
}

struct cel_node *cel_expand(struct cel_compiler *c, struct cel_node *call)
{
    if (!call->has_receiver) {
        return call->n == 1 && str_eq(call->name, "has") ? expand_has(c, call) : call;
    }
    if (c->is_strict && call->n == 3 && str_eq(call->name, "existsOne")) {
        return call; /* upstream has this spelling only with two variables */
    }
    if (c->environment->has_bind && call->n == 4 && str_eq(call->name, "bind") &&
        call->args[0]->kind == NODE_NAME && str_eq(call->args[0]->name, "cel")) {
        call->args[0] = call->args[2];
        call->args[2] = call->args[--call->n];
        make_macro(c, call, &bind_macro);
    }
    for (const struct cel_macro *m = macros; m < macros + ARRAY_LEN(macros); m++) {
        if (call->n == 1 + m->n_variables + m->has_test + m->has_transform &&
            str_eq(call->name, m->name)) {
            make_macro(c, call, m);
        }
    }
    return call;
}
