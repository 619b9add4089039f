/* limit_range.c - LimitRanges: for each resource, min <= defaultRequest <= default <= max. */
#include "api/kube/rules/core/core.h"

enum bound { BOUND_MAX, BOUND_MIN, BOUND_LIMIT, BOUND_REQUEST, BOUND_RATIO, N_BOUNDS };

static const char *const bound_fields[N_BOUNDS] = {"max", "min", "default", "defaultRequest",
                                                   "maxLimitRequestRatio"};

/* What one item says about one resource. */
struct bounds {
    const char *resource;
    const struct val *amount[N_BOUNDS];
};

static const struct ordering {
    const char *lower_words, *upper_words;
    enum bound lower, upper, blamed, shown;
} orderings[] = {
    {"min", "max", BOUND_MIN, BOUND_MAX, BOUND_MIN, BOUND_MIN},
    {"min", "default request", BOUND_MIN, BOUND_REQUEST, BOUND_REQUEST, BOUND_REQUEST},
    {"default request", "max", BOUND_REQUEST, BOUND_MAX, BOUND_REQUEST, BOUND_REQUEST},
    {"default request", "default limit", BOUND_REQUEST, BOUND_LIMIT, BOUND_REQUEST, BOUND_REQUEST},
    {"min", "default", BOUND_MIN, BOUND_LIMIT, BOUND_LIMIT, BOUND_MIN},
    {"default", "max", BOUND_LIMIT, BOUND_MAX, BOUND_LIMIT, BOUND_MAX},
};

/* 0 when one of the two is absent. */
static int compare(const struct bounds *b, enum bound x, enum bound y)
{
    return b->amount[x] == NULL || b->amount[y] == NULL
               ? 0
               : quantity_cmp(quantity_of(b->amount[x]), quantity_of(b->amount[y]));
}

static const char *text_of(const struct bounds *b, enum bound bound)
{
    return val_str(b->amount[bound], "");
}

static double thousandths_of(const struct bounds *b, enum bound bound)
{
    struct quantity q = quantity_of(b->amount[bound]);
    q.exponent += 3;
    return quantity_double(q);
}

static const char *path_of(const struct check *c, const struct bounds *b, enum bound bound)
{
    return str_printf(c->arena, "%s[%s]", bound_fields[bound], b->resource);
}

static void check_ratio(const struct check *c, const struct bounds *b)
{
    const struct check *at = CHECK_VALUE(c, path_of(c, b, BOUND_RATIO), b->amount[BOUND_RATIO]);
    double ratio = thousandths_of(b, BOUND_RATIO) / 1000;
    if (ratio < 1) {
        cause_invalid(at, "", "ratio %s is less than 1", text_of(b, BOUND_RATIO));
    }
    if (b->amount[BOUND_MAX] != NULL && thousandths_of(b, BOUND_MIN) != 0) {
        double widest = thousandths_of(b, BOUND_MAX) / thousandths_of(b, BOUND_MIN);
        if (ratio > widest) {
            cause_invalid(at, "", "ratio %s is greater than max/min = %f", text_of(b, BOUND_RATIO),
                          widest);
        }
    }
}

static void check_bounds(const struct check *c, const struct bounds *b)
{
    for (const struct ordering *o = orderings; o < orderings + ARRAY_LEN(orderings); o++) {
        if (compare(b, o->lower, o->upper) > 0) {
            cause_invalid_val(c, path_of(c, b, o->blamed), b->amount[o->shown],
                              "%s value %s is greater than %s value %s", o->lower_words,
                              text_of(b, o->lower), o->upper_words, text_of(b, o->upper));
        }
    }
    if (b->amount[BOUND_RATIO] != NULL) {
        check_ratio(c, b);
    }
    if (!core_can_overcommit(b->resource) && compare(b, BOUND_LIMIT, BOUND_REQUEST) != 0) {
        cause_invalid_val(c, path_of(c, b, BOUND_REQUEST), b->amount[BOUND_REQUEST],
                          "default value %s must equal to defaultRequest value %s in %s",
                          text_of(b, BOUND_LIMIT), text_of(b, BOUND_REQUEST), b->resource);
    }
}

static void gather(const struct check *c, enum bound bound, struct dict *resources)
{
    bool of_pods = val_str_is(c->v, "type", "Pod");
    CHECK_EACH (amount, c, bound_fields[bound]) {
        if (of_pods && (bound == BOUND_LIMIT || bound == BOUND_REQUEST)) {
            cause_forbidden(c, bound_fields[bound], "may not be specified when `type` is 'Pod'");
            return;
        }
        if (of_pods || val_str_is(c->v, "type", "Container")) {
            core_check_container_resource_name(amount);
        } else {
            core_check_resource_name(amount);
        }
        struct bounds *b = dict_ensure(resources, val_key(amount->v), sizeof(*b));
        b->resource = amount->name;
        b->amount[bound] = amount->v;
    }
}

void core_validate_limit_range(const struct check *c)
{
    struct dict types = {.arena = c->arena};
    CHECK_EACH (item, c, "spec.limits") {
        const char *type = val_str(item->v, "type");
        if (check_name(item, "type", NAME_QUALIFIED) && strchr(type, '/') == NULL) {
            check_that(item, "type",
                       str_in(type, STRINGS("Pod", "Container", "PersistentVolumeClaim")),
                       "must be a standard limit type or fully qualified");
        }
        check_unique(item, "type", &types);
        struct dict resources = {.arena = c->arena};
        for (enum bound bound = 0; bound < N_BOUNDS; bound++) {
            gather(item, bound, &resources);
        }
        if (str_eq(type, "PersistentVolumeClaim") &&
            check_count_set(item, STRINGS("min.storage", "max.storage")) == 0) {
            cause_required(
                item, "limits",
                "either minimum or maximum storage value is required, but neither was provided");
        }
        DICT_EACH (entry, &resources) {
            check_bounds(item, entry->value);
        }
    }
}
