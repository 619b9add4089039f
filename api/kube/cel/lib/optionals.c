/* optionals.c - values that may be absent. */
#include "api/kube/cel/library.h"
#include "api/kube/object/timestamp.h"

enum { FIRST, LAST };

static struct cel_value make(const struct cel_call *call)
{
    return call->n == 0 ? cel_none() : cel_some(call->run, call->args[0]);
}

static bool is_zero(struct cel_run *run, struct cel_value v)
{
    if (cel_kind_in(v.kind, CEL_TEXTS | CEL_COLLECTIONS)) {
        return cel_size(v) == 0;
    }
    struct cel_value zero = {
        .kind = v.kind, .integer = v.kind == CEL_TIMESTAMP ? TIMESTAMP_ZERO / TIMESTAMP_SECOND : 0};
    return v.kind <= CEL_TIMESTAMP && cel_equal(run, v, zero);
}

static struct cel_value of_non_zero(const struct cel_call *call)
{
    return is_zero(call->run, call->args[0]) ? cel_none() : make(call);
}

static struct cel_value has_value(const struct cel_call *call)
{
    return cel_bool(call->args[0].optional != NULL);
}

static struct cel_value content(const struct cel_call *call)
{
    const struct cel_value *v = call->args[0].optional;
    return v != NULL ? *v : cel_error("optional.none() dereference");
}

/* The evaluator calls it only for an empty receiver, and skips the argument otherwise. */
static struct cel_value alternative(const struct cel_call *call)
{
    return call->args[1];
}

static struct cel_value list_end(const struct cel_call *call)
{
    int64_t index = call->variant == FIRST ? 0 : (int64_t)cel_size(call->args[0]) - 1;
    return cel_index(call->run, call->args[0], cel_int(index), true);
}

static struct cel_value unwrap(const struct cel_call *call)
{
    const struct cel_collection *c = cel_open(call->run, call->args[0]);
    struct cel_value out = cel_collection_new(call->run, CEL_TYPE_OF(LIST));
    for (uint32_t i = 0; i < c->n && cel_step(call->run, 1); i++) {
        if (c->items[i].kind != CEL_OPTIONAL) {
            return cel_errorf(call->run, "value %s is not optional",
                              cel_describe(call->run, c->items[i]));
        }
        if (c->items[i].optional != NULL) {
            cel_append(call->run, out, *c->items[i].optional);
        }
    }
    return out;
}

const struct cel_function cel_optional_functions[] = {
    {"optional.of", "(A) optional_type(A)", make, COST_UNIT, 0},
    {"optional.none", "() optional_type(A)", make, COST_UNIT, 0},
    {"optional.ofNonZeroValue", "(A) optional_type(A)", of_non_zero, COST_UNIT, 0},
    {"hasValue", "optional_type(A).() bool", has_value, COST_UNIT, 0},
    {"value", "optional_type(A).() A", content, COST_UNIT, 0},
    {"or", "optional_type(A).(optional_type(A)) optional_type(A)", alternative, COST_UNIT, 0},
    {"orValue", "optional_type(A).(A) A", alternative, COST_UNIT, 0},
    {"first", "list(A).() optional_type(A)", list_end, COST_UNIT, FIRST},
    {"last", "list(A).() optional_type(A)", list_end, COST_UNIT, LAST},
    {"optional.unwrap", "(list(optional_type(A))) list(A)", unwrap, COST_UNIT, 0},
    {"unwrapOpt", "list(optional_type(A)).() list(A)", unwrap, COST_UNIT, 0},
    {0},
};
