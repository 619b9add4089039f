/* operators.c - arithmetic, comparison, indexing, `in` and size(). */
#include <inttypes.h>
#include <math.h>

#include "api/kube/cel/library.h"

enum { LESS = 1, EQUAL = 2, GREATER = 4 };

static struct cel_value int_arithmetic(int op, int64_t x, int64_t y)
{
    int64_t result = 0;
    bool overflow = op == '+'   ? __builtin_add_overflow(x, y, &result)
                    : op == '-' ? __builtin_sub_overflow(x, y, &result)
                    : op == '*' ? __builtin_mul_overflow(x, y, &result)
                                : x == INT64_MIN && y == -1;
    if (overflow) {
        return cel_error("integer overflow");
    }
    return cel_int(op == '/' ? x / y : op == '%' ? x % y : result);
}

static struct cel_value uint_arithmetic(int op, uint64_t x, uint64_t y)
{
    uint64_t result = 0;
    bool overflow = op == '+'   ? __builtin_add_overflow(x, y, &result)
                    : op == '-' ? __builtin_sub_overflow(x, y, &result)
                                : op == '*' && __builtin_mul_overflow(x, y, &result);
    if (overflow) {
        return cel_error("unsigned integer overflow");
    }
    return cel_uint(op == '/' ? x / y : op == '%' ? x % y : result);
}

static double double_arithmetic(int op, double x, double y)
{
    return op == '+' ? x + y : op == '-' ? x - y : op == '*' ? x * y : x / y;
}

static struct cel_value compute(int op, struct cel_value x, struct cel_value y)
{
    if (x.kind != y.kind || !cel_kind_in(x.kind, CEL_NUMBERS | CEL_SET(CEL_DURATION))) {
        return CEL_NO_OVERLOAD;
    }
    if (x.kind == CEL_DOUBLE) {
        return cel_double(double_arithmetic(op, x.real, y.real));
    }
    if (y.integer == 0 && (op == '/' || op == '%')) {
        return cel_error(op == '/' ? "division by zero" : "modulus by zero");
    }
    if (x.kind == CEL_UINT) {
        return uint_arithmetic(op, x.natural, y.natural);
    }
    struct cel_value result = int_arithmetic(op, x.integer, y.integer);
    result.kind = result.kind == CEL_ERROR ? CEL_ERROR : x.kind;
    return result;
}

struct cel_value cel_add(struct cel_value x, struct cel_value y)
{
    return compute('+', x, y);
}

static struct cel_value arithmetic(const struct cel_call *call)
{
    return compute(call->variant, call->args[0], call->args[1]);
}

static struct cel_value negate(const struct cel_call *call)
{
    struct cel_value x = call->args[0];
    if (x.kind == CEL_BOOL) {
        return cel_bool(!x.boolean);
    }
    return x.kind == CEL_DOUBLE ? cel_double(-x.real) : int_arithmetic('-', 0, x.integer);
}

static struct cel_value concatenate(const struct cel_call *call)
{
    struct slice x = call->args[0].text;
    struct slice y = call->args[1].text;
    if (call->args[0].kind != call->args[1].kind || !cel_reserve(call->run, x.len + y.len)) {
        return CEL_NO_OVERLOAD;
    }
    uint8_t *both = xarena_alloc(call->run->arena, x.len + y.len + 1);
    memcpy(mempcpy(both, x.data, x.len), y.data, y.len);
    return (struct cel_value){.kind = call->args[0].kind, .text = slice_of(both, x.len + y.len)};
}

static struct cel_value equality(const struct cel_call *call)
{
    return cel_bool(cel_equal(call->run, call->args[0], call->args[1]) == (call->variant == EQUAL));
}

static struct cel_value relation(const struct cel_call *call)
{
    struct cel_value order = cel_compare(call->args[0], call->args[1]);
    return order.kind == CEL_ERROR ? order
                                   : cel_bool((call->variant & (LESS << (order.integer + 1))) != 0);
}

static struct cel_value index_list(struct cel_run *run, struct cel_value list, struct cel_value key,
                                   bool optional)
{
    if (!cel_kind_in(key.kind, CEL_NUMBERS)) {
        return cel_errorf(run, "unsupported index type '%s' in list", cel_type_name(key));
    }
    if (key.kind == CEL_DOUBLE) {
        if (key.real != trunc(key.real) || fabs(key.real) >= 0x1p63) {
            return cel_errorf(run, "unsupported index value %s in list", cel_describe(run, key));
        }
        key = cel_int((int64_t)key.real);
    }
    const struct cel_collection *c = cel_open(run, list);
    if (key.natural >= c->n) {
        return optional ? cel_none()
                        : cel_errorf(run, "index out of bounds: %" PRId64, key.integer);
    }
    return optional ? cel_some(run, c->items[key.natural]) : c->items[key.natural];
}

struct cel_value cel_index(struct cel_run *run, struct cel_value container, struct cel_value key,
                           bool optional)
{
    struct cel_value found;
    if (container.kind == CEL_OPTIONAL) {
        if (container.optional == NULL) {
            return container;
        }
        container = *container.optional;
        optional = true;
    }
    if (container.kind == CEL_LIST) {
        return index_list(run, container, key, optional);
    }
    if (cel_kind_in(container.kind, CEL_KEYED) && cel_find(run, container, key, &found)) {
        return optional ? cel_some(run, found) : found;
    }
    return optional ? cel_none() : cel_errorf(run, "no such key: %s", cel_describe(run, key));
}

static struct cel_value subscript(const struct cel_call *call)
{
    return cel_index(call->run, call->args[0], call->args[1], call->variant == '?');
}

static struct cel_value in_map(const struct cel_call *call)
{
    struct cel_collection present = *cel_open(call->run, call->args[1]);
    struct cel_value found;
    present.supply = NULL;
    struct cel_value map = {.kind = CEL_MAP, .collection = &present};
    return cel_bool(cel_find(call->run, map, call->args[0], &found));
}

static struct cel_value size(const struct cel_call *call)
{
    return cel_int((int64_t)cel_size(call->args[0]));
}

const struct cel_function cel_operator_functions[] = {
    {"_==_", "(A,A) bool", equality, COST_COMPARE, EQUAL},
    {"_!=_", "(A,A) bool", equality, COST_COMPARE, LESS | GREATER},
    {"_<_", "(M,N) bool", relation, COST_UNIT, LESS},
    {"_<_", "(C,C) bool", relation, COST_COMPARE, LESS},
    {"_<=_", "(M,N) bool", relation, COST_UNIT, LESS | EQUAL},
    {"_<=_", "(C,C) bool", relation, COST_COMPARE, LESS | EQUAL},
    {"_>_", "(M,N) bool", relation, COST_UNIT, GREATER},
    {"_>_", "(C,C) bool", relation, COST_COMPARE, GREATER},
    {"_>=_", "(M,N) bool", relation, COST_UNIT, GREATER | EQUAL},
    {"_>=_", "(C,C) bool", relation, COST_COMPARE, GREATER | EQUAL},
    {"!_", "(bool) bool", negate, COST_UNIT, 0},
    {"-_", "(int) int", negate, COST_UNIT, 0},
    {"-_", "(double) double", negate, COST_UNIT, 0},
    {"_+_", "(T,T) T", concatenate, COST_CONCATENATE, 0},
    {"_+_", "(S,S) S", arithmetic, COST_UNIT, '+'},
    {"_-_", "(S,S) S", arithmetic, COST_UNIT, '-'},
    {"_*_", "(N,N) N", arithmetic, COST_UNIT, '*'},
    {"_/_", "(N,N) N", arithmetic, COST_UNIT, '/'},
    {"_%_", "(int,int) int", arithmetic, COST_UNIT, '%'},
    {"_%_", "(uint,uint) uint", arithmetic, COST_UNIT, '%'},
    {"_[_]", "(list(A),int) A", subscript, COST_INDEX, 0},
    {"_[_]", "(map(A,B),A) B", subscript, COST_INDEX, 0},
    {"_[_]", "(optional_type(list(A)),int) optional_type(A)", subscript, COST_INDEX, 0},
    {"_[_]", "(optional_type(map(A,B)),A) optional_type(B)", subscript, COST_INDEX, 0},
    {"_[?_]", "(list(A),int) optional_type(A)", subscript, COST_INDEX, '?'},
    {"_[?_]", "(map(A,B),A) optional_type(B)", subscript, COST_INDEX, '?'},
    {"_[?_]", "(optional_type(list(A)),int) optional_type(A)", subscript, COST_INDEX, '?'},
    {"_[?_]", "(optional_type(map(A,B)),A) optional_type(B)", subscript, COST_INDEX, '?'},
    {"@in", "(A,map(A,B)) bool", in_map, COST_UNIT, 0},
    {"size", "(T) int", size, COST_UNIT, 0},
    {"size", "(list) int", size, COST_UNIT, 0},
    {"size", "(map) int", size, COST_UNIT, 0},
    {"size", "T.() int", size, COST_UNIT, 0},
    {"size", "list.() int", size, COST_UNIT, 0},
    {"size", "map.() int", size, COST_UNIT, 0},
    {0},
};
