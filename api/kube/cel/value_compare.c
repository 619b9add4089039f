/* value_compare.c - equality and order.
 *
 * Numbers compare across their types. Lists of the type set or map are equal in any order.
 */
#include <math.h>

#include "api/kube/cel/library.h"
#include "api/kube/object/quantity.h"
#include "base/ip.h"

#define ORDER(x, y) (((x) > (y)) - ((x) < (y)))

static double as_double(struct cel_value v)
{
    return v.kind == CEL_DOUBLE ? v.real
           : v.kind == CEL_INT  ? (double)v.integer
                                : (double)v.natural;
}

static struct cel_value compare_numbers(struct cel_value x, struct cel_value y)
{
    if (x.kind == CEL_DOUBLE || y.kind == CEL_DOUBLE) {
        double left = as_double(x);
        double right = as_double(y);
        return isunordered(left, right) ? cel_error("NaN values cannot be ordered")
                                        : cel_int(ORDER(left, right));
    }
    bool x_negative = x.kind == CEL_INT && x.integer < 0;
    bool y_negative = y.kind == CEL_INT && y.integer < 0;
    return cel_int(x_negative != y_negative ? y_negative - x_negative
                                            : ORDER(x.natural, y.natural));
}

struct cel_value cel_compare(struct cel_value x, struct cel_value y)
{
    if (cel_kind_in(x.kind, CEL_NUMBERS) && cel_kind_in(y.kind, CEL_NUMBERS)) {
        return compare_numbers(x, y);
    }
    if (x.kind != y.kind || !cel_kind_in(x.kind, CEL_ORDERED)) {
        return CEL_NO_OVERLOAD;
    }
    if (x.kind == CEL_BOOL) {
        return cel_int(x.boolean - y.boolean);
    }
    if (cel_kind_in(x.kind, CEL_TEXTS)) {
        int order = slice_cmp(x.text, y.text);
        return cel_int(ORDER(order, 0));
    }
    return cel_int(x.integer != y.integer ? ORDER(x.integer, y.integer) : ORDER(x.nanos, y.nanos));
}

struct cel_value cel_order_result(const struct cel_call *call, int order)
{
    int sign = ORDER(order, 0);
    return call->variant == 0 ? cel_int(sign) : cel_bool(sign == call->variant);
}

static void write_identity(struct cel_run *run, struct bytes *out, struct cel_value v)
{
    if (!cel_reserve(run, out->len) || !cel_descend(run)) {
        return;
    }
    if (cel_kind_in(v.kind, CEL_COLLECTIONS)) {
        const struct cel_collection *c = cel_open(run, v);
        bytes_printf(out, "%c%u:", v.kind == CEL_LIST ? '[' : '{', c->n);
        if (v.kind != CEL_LIST) {
            struct cel_collection keys = {.n = c->n, .items = c->keys};
            struct cel_value list = {.kind = CEL_LIST, .collection = &keys};
            write_identity(run, out, cel_sort_by(run, list, list));
            write_identity(run, out, cel_sort_by(run, v, list));
        }
        for (uint32_t i = 0; v.kind == CEL_LIST && i < c->n; i++) {
            write_identity(run, out, c->items[i]);
        }
    } else {
        uint8_t buffer[CEL_KEY_BYTES];
        struct slice bytes = v.kind == CEL_BYTES ? v.text : cel_key_bytes(v, buffer);
        bytes_printf(out, "%zu:", bytes.len);
        bytes_add(out, bytes.data, bytes.len);
    }
    run->depth--;
}

struct slice cel_identity(struct cel_run *run, const struct cel_type *list, struct cel_value item)
{
    struct bytes out = {0};
    if (list->list_type == KUBE_LIST_MAP && cel_kind_in(item.kind, CEL_KEYED)) {
        VAL_EACH (key, list->list_keys) {
            struct cel_value part = {.kind = CEL_NULL};
            cel_find(run, item, cel_string(val_slice(key, "")), &part);
            write_identity(run, &out, part);
        }
    } else {
        write_identity(run, &out, item);
    }
    struct cel_value identity = cel_take_string(run, &out);
    return identity.kind == CEL_STRING ? identity.text : slice_str("");
}

static bool equal_in_any_order(struct cel_run *run, const struct cel_collection *x,
                               const struct cel_collection *y)
{
    struct dict items = {.arena = run->arena};
    for (uint32_t i = 0; i < x->n; i++) {
        dict_put(&items, cel_identity(run, x->type, x->items[i]), &x->items[i]);
    }
    for (uint32_t i = 0; i < y->n; i++) {
        const struct cel_value *item = dict_remove(&items, cel_identity(run, x->type, y->items[i]));
        if (item == NULL || !cel_equal(run, *item, y->items[i])) {
            return false;
        }
    }
    return true;
}

static bool equal_collections(struct cel_run *run, struct cel_value x, struct cel_value y)
{
    const struct cel_collection *left = cel_open(run, x);
    const struct cel_collection *right = cel_open(run, y);
    if (left->n != right->n || (x.kind == CEL_LIST) != (y.kind == CEL_LIST)) {
        return false;
    }
    for (uint32_t i = 0; i < left->n; i++) {
        struct cel_value other = right->items[i];
        if ((x.kind != CEL_LIST && !cel_find(run, y, left->keys[i], &other)) ||
            !cel_equal(run, left->items[i], other)) {
            return left->type->list_type != KUBE_LIST_ATOMIC &&
                   equal_in_any_order(run, left, right);
        }
    }
    return true;
}

static bool equal_of_one_kind(struct cel_run *run, struct cel_value x, struct cel_value y)
{
    switch ((int)x.kind) {
    case CEL_NULL:
        return true;
    case CEL_STRING:
    case CEL_BYTES:
    case CEL_TYPE:
        return x.text.len == y.text.len && cel_step(run, x.text.len / CEL_BYTES_PER_STEP) &&
               slice_eq(x.text, y.text);
    case CEL_OPTIONAL:
        return x.optional == NULL || y.optional == NULL ? x.optional == y.optional
                                                        : cel_equal(run, *x.optional, *y.optional);
    case CEL_URL:
        return cel_url_equal(run, x, y);
    case CEL_IP:
    case CEL_CIDR: {
        const struct cidr *left = x.opaque;
        const struct cidr *right = y.opaque;
        return ip_cmp(&left->ip, &right->ip) == 0 && left->prefix_bits == right->prefix_bits;
    }
    case CEL_QUANTITY:
        return quantity_cmp(*(const struct quantity *)x.opaque,
                            *(const struct quantity *)y.opaque) == 0;
    case CEL_SEMVER:
        return cel_semver_compare(run, x, y) == 0;
    default:
        return x.kind != CEL_ERROR && x.opaque == y.opaque;
    }
}

bool cel_equal(struct cel_run *run, struct cel_value x, struct cel_value y)
{
    if (!cel_descend(run)) {
        return false;
    }
    bool equal;
    if (cel_kind_in(x.kind, CEL_ORDERED & ~CEL_TEXTS)) {
        struct cel_value order = cel_compare(x, y);
        equal = order.kind == CEL_INT && order.integer == 0;
    } else if (cel_kind_in(x.kind, CEL_COLLECTIONS)) {
        equal = cel_kind_in(y.kind, CEL_COLLECTIONS) && equal_collections(run, x, y);
    } else {
        equal = x.kind == y.kind && equal_of_one_kind(run, x, y);
    }
    run->depth--;
    return equal;
}
