/* check.c - checks of single values. */
#include "api/kube/rules/check.h"

#include <ctype.h>

#include "api/kube/object/quantity.h"

bool check_required(const struct check *c, const char *path)
{
    const struct val *v = val_at(c->v, path);
    bool ok = v != NULL && (v->len > 0 || (v->type != VAL_STRING && v->type != VAL_LIST));
    if (!ok) {
        cause_required(c, path, NULL);
    }
    return ok;
}

bool check_absent(const struct check *c, const char *path, const char *detail)
{
    const struct val *v = val_at(c->v, path);
    bool ok = v == NULL || (v->type == VAL_LIST && v->len == 0);
    if (!ok) {
        cause_add(c, path, CAUSE_FORBIDDEN, NULL, detail);
    }
    return ok;
}

bool check_enum(const struct check *c, const char *path, const char *const *supported)
{
    struct slice text = val_slice(c->v, path);
    for (const char *const *value = supported; *value != NULL; value++) {
        if (slice_eq(text, slice_str(*value))) {
            return true;
        }
    }
    cause_unsupported(CHECK_VALUE(c, path, val_new_slice(c->arena, text)), "", supported);
    return false;
}

bool check_enum_optional(const struct check *c, const char *path, const char *const *supported)
{
    return !val_has(c->v, path) || check_enum(c, path, supported);
}

bool check_enum_required(const struct check *c, const char *path, const char *const *supported)
{
    return check_required(c, path) && check_enum(c, path, supported);
}

bool check_name(const struct check *c, const char *path, enum name_format format)
{
    return check_text(c, path, val_slice(c->v, path), format);
}

bool check_name_optional(const struct check *c, const char *path, enum name_format format)
{
    return !val_has(c->v, path) || check_name(c, path, format);
}

bool check_name_required(const struct check *c, const char *path, enum name_format format)
{
    return check_required(c, path) && check_name(c, path, format);
}

bool check_faults(const struct check *c, const char *path, struct slice text,
                  struct name_faults faults)
{
    for (size_t i = 0; i < faults.n && !kube_causes_full(&c->change->causes); i++) {
        cause_add(c, path, CAUSE_INVALID, str_quote_slice(c->arena, text), faults.messages[i]);
    }
    return faults.n == 0;
}

bool check_text(const struct check *c, const char *path, struct slice text, enum name_format format)
{
    return check_faults(c, path, text, name_check(format, text));
}

bool check_text_caseless(const struct check *c, const char *path, struct slice text,
                         enum name_format format)
{
    if (name_check(format, text).n == 0) {
        return true;
    }
    char *lower = str_of_slice(c->arena, text);
    for (size_t i = 0; i < text.len; i++) {
        lower[i] = (char)tolower(text.data[i]);
    }
    return check_faults(c, path, text, name_check(format, slice_of(lower, text.len)));
}

bool check_that(const struct check *c, const char *path, bool holds, const char *detail)
{
    if (!holds) {
        cause_invalid(c, path, "%s", detail);
    }
    return holds;
}

bool check_nonnegative(const struct check *c, const char *path)
{
    return check_that(c, path, quantity_sign(quantity_of(val_at(c->v, path))) >= 0,
                      "must be greater than or equal to 0");
}

bool check_positive(const struct check *c, const char *path)
{
    return check_that(c, path, quantity_sign(quantity_of(val_at(c->v, path))) > 0,
                      "must be greater than zero");
}

bool check_range(const struct check *c, const char *path, int64_t min, int64_t max)
{
    int64_t value = val_int(c->v, path);
    bool ok = value >= min && value <= max;
    if (!ok) {
        cause_invalid_int(c, path, value, "must be between %lld and %lld, inclusive",
                          (long long)min, (long long)max);
    }
    return ok;
}

bool check_port(const struct check *c, const char *path)
{
    return val_is(val_at(c->v, path), VAL_STRING) ? check_name(c, path, NAME_PORT)
                                                  : check_range(c, path, 1, UINT16_MAX);
}

bool check_max_bytes(const struct check *c, const char *path, size_t max)
{
    bool ok = val_slice(c->v, path).len <= max;
    if (!ok) {
        cause_too_long(c, path, max);
    }
    return ok;
}

bool check_max_items(const struct check *c, const char *path, size_t max)
{
    size_t n = val_count(c->v, path);
    if (n > max) {
        cause_add(c, path, CAUSE_TOO_MANY, str_printf(c->arena, "%zu", n),
                  str_printf(c->arena, "must have at most %zu item%s", max, max == 1 ? "" : "s"));
    }
    return n <= max;
}

bool check_immutable(const struct check *c, const char *path)
{
    return check_that(c, path, !check_changed(c, path), "field is immutable");
}

bool check_unique(const struct check *c, const char *path, struct dict *seen)
{
    bool ok = dict_add(seen, val_slice(c->v, path));
    if (!ok) {
        cause_duplicate(c, path);
    }
    return ok;
}

size_t check_count_set(const struct check *c, const char *const *members)
{
    size_t n = 0;
    for (; *members != NULL; members++) {
        n += val_has(c->v, *members);
    }
    return n;
}
