/* evaluate.c - a walk over the checked tree.
 *
 * Errors are values, and && and || can absorb them. A limit cannot be absorbed: once it is passed
 * every node fails, and cel_evaluate replaces the result.
 */
#include "api/kube/cel/tree.h"

struct frame {
    struct cel_run *run;
    const struct cel_value *variables;
    const struct frame *outer;
    struct cel_value local;
};

static struct cel_value evaluate(const struct cel_node *node, const struct frame *f);

static bool is_stopped(const struct cel_run *run)
{
    return run->exhausted || run->cost > CEL_COST_MAX;
}

static void charge(struct cel_run *run, uint64_t cost)
{
    run->cost = cel_cost_add(run->cost, cost);
}

static struct frame with_local(const struct frame *outer, struct cel_value local)
{
    return (struct frame){outer->run, outer->variables, outer, local};
}

/* The value if it has one of these kinds; else an error. */
static struct cel_value evaluate_as(const struct cel_node *node, const struct frame *f,
                                    uint32_t kinds)
{
    struct cel_value v = evaluate(node, f);
    return cel_kind_in(v.kind, kinds | CEL_SET(CEL_ERROR)) ? v : CEL_NO_OVERLOAD;
}

static struct cel_value evaluate_selection(const struct cel_node *node, const struct frame *f)
{
    struct cel_value operand = evaluate(node->args[0], f);
    if (operand.kind == CEL_ERROR) {
        return operand;
    }
    bool chained = operand.kind == CEL_OPTIONAL && operand.optional != NULL;
    bool escaped = (chained ? operand.optional->kind : operand.kind) == CEL_OBJECT;
    struct cel_value key = escaped ? cel_string(node->field) : cel_str(node->name);
    if (node->kind == NODE_SELECT) {
        charge(f->run, 1);
        return cel_index(f->run, operand, key, node->optional);
    }
    struct cel_value found = cel_index(f->run, operand, key, true);
    return found.kind == CEL_ERROR ? found : cel_bool(found.optional != NULL);
}

static const struct cel_function *dispatch(const struct cel_node *node, const struct cel_call *call)
{
    for (const struct cel_overload *o = node->overloads; o != NULL; o = o->next) {
        size_t i = 0;
        while (i < call->n && cel_kind_in(call->args[i].kind, o->accepts[i])) {
            i++;
        }
        /* Indexing has its own answer for every kind. */
        if (i == call->n || o->function->cost == COST_INDEX) {
            return o->function;
        }
    }
    return NULL;
}

static struct cel_value evaluate_call(const struct cel_node *node, const struct frame *f)
{
    struct cel_call call = {
        .run = f->run, .n = node->n, .result = node->type->kind, .regex = node->regex};
    for (uint32_t i = 0; i < node->n; i++) {
        struct cel_value arg = evaluate(node->args[i], f);
        if (arg.kind == CEL_ERROR) {
            return arg;
        }
        /* As in cel-go, a value that is not optional counts as present. */
        if (i == 0 && node->n == 2 && (arg.kind != CEL_OPTIONAL || arg.optional != NULL) &&
            (str_eq(node->name, "or") || str_eq(node->name, "orValue"))) {
            return arg.kind != CEL_OPTIONAL || str_eq(node->name, "or") ? arg : *arg.optional;
        }
        if (cel_kind_in(arg.kind, CEL_TEXTS)) {
            cel_step(f->run, arg.text.len / CEL_BYTES_PER_STEP);
        }
        call.args[i] = arg;
    }
    const struct cel_function *function = dispatch(node, &call);
    if (function == NULL || is_stopped(f->run)) {
        return CEL_NO_OVERLOAD;
    }
    call.variant = function->variant;
    struct cel_value result = function->call(&call);
    if (function->cost != COST_IN_LIST || !node->args[1]->constant) {
        charge(f->run, cel_call_cost(function->cost, &call, result));
    }
    return result;
}

/* Add an operand to an && or an ||. Returns true when it decides the result. */
static bool combine(struct cel_value *result, struct cel_value operand, bool decisive)
{
    bool decides = operand.kind == CEL_BOOL && operand.boolean == decisive;
    if (decides || result->kind != CEL_ERROR) {
        *result = operand;
    }
    return decides;
}

static struct cel_value evaluate_logic(const struct cel_node *node, const struct frame *f)
{
    struct cel_value result = cel_bool(false);
    for (uint32_t i = 0; i < node->n; i++) {
        if (combine(&result, evaluate_as(node->args[i], f, CEL_SET(CEL_BOOL)),
                    node->kind == NODE_OR)) {
            break;
        }
    }
    return result;
}

/* Returns the collection, or an error. A list ignores the key. */
static struct cel_value add_entry(struct cel_run *run, struct cel_value collection,
                                  struct cel_value key, struct cel_value item)
{
    struct cel_value existing;
    if (key.kind == CEL_ERROR || item.kind == CEL_ERROR) {
        return key.kind == CEL_ERROR ? key : item;
    }
    if (collection.kind == CEL_LIST) {
        cel_append(run, collection, item);
    } else if (!cel_kind_in(key.kind, CEL_RANGE(CEL_BOOL, CEL_UINT) | CEL_SET(CEL_STRING))) {
        return cel_errorf(run, "unsupported key type: %s", cel_type_name(key));
    } else if (cel_find(run, collection, key, &existing)) {
        return cel_errorf(run, "insert failed: key %s already exists", cel_describe(run, key));
    } else {
        cel_insert(run, collection, key, item);
    }
    return collection;
}

static struct cel_value evaluate_collection(const struct cel_node *node, const struct frame *f)
{
    struct cel_value result = cel_collection_new(f->run, node->type);
    charge(f->run, cel_literal_cost(node));
    for (uint32_t i = 0; i < node->n && result.kind != CEL_ERROR; i++) {
        struct cel_value key = node->kind == NODE_LIST ? cel_int(i) : evaluate(node->args[i++], f);
        bool optional = node->args[i]->optional_entry;
        struct cel_value item =
            evaluate_as(node->args[i], f, optional ? CEL_SET(CEL_OPTIONAL) : UINT32_MAX);
        if (!optional || item.kind == CEL_ERROR || key.kind == CEL_ERROR) {
            result = add_entry(f->run, result, key, item);
        } else if (item.optional != NULL) {
            result = add_entry(f->run, result, key, *item.optional);
        }
    }
    return result;
}

/* Add what a macro makes of an element that has passed its test. */
static struct cel_value accumulate(const struct cel_node *node, const struct frame *f,
                                   struct cel_value result, struct cel_value key)
{
    if (node->macro->kind == MACRO_EXISTS_ONE) {
        return cel_int(result.integer + 1);
    }
    if (node->macro->kind != MACRO_ENTRIES) {
        return add_entry(f->run, result, key,
                         node->transform != NULL ? evaluate(node->transform, f) : f->local);
    }
    struct cel_value map = evaluate_as(node->transform, f, CEL_KEYED);
    if (map.kind == CEL_ERROR) {
        return map;
    }
    const struct cel_collection *entries = cel_open(f->run, map);
    for (uint32_t i = 0; i < entries->n && result.kind != CEL_ERROR; i++) {
        result = add_entry(f->run, result, entries->keys[i], entries->items[i]);
    }
    return result;
}

static struct cel_value iterate(const struct cel_node *node, const struct frame *f,
                                struct cel_value range, struct cel_value result)
{
    const struct cel_macro *macro = node->macro;
    const struct cel_collection *c = cel_open(f->run, range);
    bool is_list = range.kind == CEL_LIST;
    bool done = false;
    for (uint32_t i = 0; i < c->n && !done && !is_stopped(f->run); i++) {
        struct cel_value key = is_list ? cel_int(i) : c->keys[i];
        struct frame first = with_local(f, is_list && macro->n_variables == 1 ? c->items[i] : key);
        struct frame second = with_local(&first, c->items[i]);
        const struct frame *inner = macro->n_variables == 2 ? &second : &first;
        struct cel_value test =
            node->test != NULL ? evaluate_as(node->test, inner, CEL_SET(CEL_BOOL)) : cel_bool(true);
        if (macro->kind == MACRO_ALL || macro->kind == MACRO_EXISTS) {
            charge(f->run, macro->item_cost);
            done = combine(&result, test, macro->kind == MACRO_EXISTS);
        } else if (test.kind == CEL_ERROR) {
            return test;
        } else if (test.boolean) {
            charge(f->run, macro->item_cost);
            result = accumulate(node, inner, result, key);
            done = result.kind == CEL_ERROR;
        }
    }
    return is_stopped(f->run) ? cel_error(CEL_TOO_COSTLY) : result;
}

static struct cel_value evaluate_loop(const struct cel_node *node, const struct frame *f)
{
    enum cel_macro_kind kind = node->macro->kind;
    struct cel_value range =
        evaluate_as(node->args[0], f, kind == MACRO_SORT ? CEL_SET(CEL_LIST) : CEL_COLLECTIONS);
    if (range.kind == CEL_ERROR) {
        return range;
    }
    if (kind == MACRO_ALL || kind == MACRO_EXISTS) {
        return iterate(node, f, range, cel_bool(kind == MACRO_ALL));
    }
    if (kind == MACRO_EXISTS_ONE) {
        struct cel_value count = iterate(node, f, range, cel_int(0));
        return count.kind == CEL_ERROR ? count : cel_bool(count.integer == 1);
    }
    bool keyed = kind == MACRO_MAP || kind == MACRO_ENTRIES;
    struct cel_value made = cel_collection_new(f->run, &cel_types[keyed ? CEL_MAP : CEL_LIST]);
    made = iterate(node, f, range, made);
    return kind == MACRO_SORT && made.kind != CEL_ERROR ? cel_sort_by(f->run, range, made) : made;
}

static struct cel_value evaluate_binding(const struct cel_node *node, const struct frame *f)
{
    enum cel_macro_kind kind = node->macro->kind;
    struct cel_value v =
        evaluate_as(node->args[0], f, kind == MACRO_BIND ? UINT32_MAX : CEL_SET(CEL_OPTIONAL));
    if (kind != MACRO_BIND && (v.kind == CEL_ERROR || v.optional == NULL)) {
        return v;
    }
    struct frame inner = with_local(f, kind == MACRO_BIND ? v : *v.optional);
    v = evaluate(node->transform, &inner);
    return kind == MACRO_OPT_MAP ? cel_some(f->run, v) : v;
}

static struct cel_value evaluate_node(const struct cel_node *node, const struct frame *f)
{
    switch (node->kind) {
    case NODE_LITERAL:
    case NODE_NAME:
        break;
    case NODE_VARIABLE:
        charge(f->run, 1);
        return f->variables[node->slot];
    case NODE_LOCAL:
        charge(f->run, 1);
        for (uint32_t i = 0; i < node->slot; i++) {
            f = f->outer;
        }
        return f->local;
    case NODE_SELECT:
    case NODE_HAS:
        return evaluate_selection(node, f);
    case NODE_CALL:
        return node->constant ? *node->result : evaluate_call(node, f);
    case NODE_AND:
    case NODE_OR:
        return evaluate_logic(node, f);
    case NODE_CHOICE: {
        struct cel_value test = evaluate_as(node->args[0], f, CEL_SET(CEL_BOOL));
        return test.kind == CEL_ERROR ? test : evaluate(node->args[test.boolean ? 1 : 2], f);
    }
    case NODE_LIST:
    case NODE_MAP:
    case NODE_OBJECT:
        return node->constant ? node->value : evaluate_collection(node, f);
    case NODE_MACRO:
        charge(f->run, 1);
        return node->macro->kind < MACRO_OPT_MAP ? evaluate_loop(node, f)
                                                 : evaluate_binding(node, f);
    }
    return node->value;
}

/* Many runs may be paused at once, so one that has grown large goes on to its end. */
static void pause_if_due(struct cel_run *run)
{
    const uint64_t steps_between = 4096;
    const size_t paused_bytes_max = (size_t)16 << 20;
    if (run->steps - run->paused_at >= steps_between) {
        run->paused_at = run->steps;
        if (run->pause != NULL && arena_used(run->arena) <= paused_bytes_max) {
            run->pause(run->pause_arg);
        }
    }
}

static struct cel_value evaluate(const struct cel_node *node, const struct frame *f)
{
    pause_if_due(f->run);
    if (is_stopped(f->run) || !cel_descend(f->run)) {
        return cel_error(CEL_TOO_COSTLY);
    }
    struct cel_value result = evaluate_node(node, f);
    f->run->depth--;
    return result;
}

struct cel_value cel_evaluate(struct cel_run *run, const struct cel_program *program,
                              const struct cel_value *variables)
{
    if (program->error != NULL) {
        return cel_error(program->error);
    }
    uint64_t outer_cost = run->cost; /* a policy's variables are evaluated within an expression */
    run->cost = 0;
    struct cel_value result =
        evaluate(program->root, &(struct frame){.run = run, .variables = variables});
    run->was_stopped = is_stopped(run);
    if (run->was_stopped) {
        result = cel_error(CEL_TOO_COSTLY);
    }
    run->total_cost = cel_cost_add(run->total_cost, run->cost);
    run->cost = outer_cost;
    return result;
}

const char *cel_message(struct arena *a, struct cel_value result)
{
    if (result.kind != CEL_STRING || result.text.len > CEL_MESSAGE_BYTES_MAX) {
        return NULL;
    }
    const char *message = str_trim(a, str_of_slice(a, result.text));
    return *message != '\0' && strchr(message, '\n') == NULL ? message : NULL;
}
