/* field_rule.h - validation as tables.
 *
 * What        A table lists what the fields of one struct must satisfy, in the order of the causes:
 *                 {"name", REQUIRED, FORMAT(NAME_DNS_LABEL)},
 *                 {"ports", .max_items = 100, .each = port_fields, .unique = "name"},
 * Callers     rules/groups.
 * Thread      the arena's owner.
 * Invariants  A field is set when it is present and no empty list. The members of a row apply in
 *             the order of their declaration. A table ends with a row of zeros.
 */
#ifndef API_KUBE_RULES_FIELD_RULE_H
#define API_KUBE_RULES_FIELD_RULE_H

#include "api/kube/rules/check.h"

struct field_bounds {
    int64_t min, max;    /* inclusive bounds of an integer or a quantity */
    const char *at_most; /* if set, the path of another field whose value is the maximum */
};

struct field_rule {
    const char *path; /* "" is the struct itself */

    /* The row applies only if all of the following conditions hold. Their paths start at the
     * struct, as `path` does. */
    const char *when;   /* the field at this path must be set */
    const char *is;     /* if given, the field at `when` must equal this string */
    const char *unless; /* the field at this path must not be set */
    bool (*applies)(const struct check *c);
    enum {
        ON_ANY_WRITE,
        ON_CREATE,
        ON_UPDATE,
        ON_CHANGE,    /* an update that changes the field, also by removing it */
        ON_NEW_VALUE, /* a create or a change, so a value from an older server may stay */
    } on;

    /* If the field is not set, the rest of the row is skipped. That is an error only if the row has
     * `required`. */
    bool always; /* do not skip an unset field, but check its zero value */
    /* If not NULL, the field is required, and this is the error's detail. A field with an empty
     * string then counts as not set. */
    const char *required;

    /* If set, the row reports Forbidden with this detail. */
    const char *forbidden;
    /* If set, the row reports Invalid with this detail. With `bounds`, it does so only for a value
     * outside them. */
    const char *invalid;
    const struct field_bounds *bounds;
    const char *const *one_of;
    const enum name_format *format;
    /* If set, a "*" must be the list's only element. The string is what the error calls the
     * elements, such as "verbs". */
    const char *lone_wildcard;
    uint32_t max_bytes;
    uint32_t max_items; /* a longer list is an error, and the rest of the row is skipped */
    check_fn *check;
    const struct field_rule *fields;
    const struct field_rule *each; /* rules for each child of a list or map */
    /* The path of a field that must differ between the elements of a list. A duplicate is reported
     * at that field. */
    const char *unique;
    /* As `unique`, but a duplicate is reported at the element, not at its field. */
    const char *key;
};

/* clang-format off */
#define REQUIRED .required = ""
#define ALWAYS .always = true
#define WHEN(path, value) .when = (path), .is = (value)
#define IMMUTABLE .on = ON_CHANGE, .invalid = "field is immutable"
#define IMMUTABLE_UNSHOWN .on = ON_CHANGE, .check = cause_immutable_unshown
#define ONE_OF(...) .one_of = STRINGS(__VA_ARGS__)
#define FORMAT(name) .format = &(const enum name_format){name}
#define EACH(...) .each = (const struct field_rule[]){{"", __VA_ARGS__}, {0}}
#define BETWEEN(low, high, detail) \
    .bounds = &(const struct field_bounds){.min = (low), .max = (high)}, .invalid = (detail)
#define AT_LEAST(low, detail) BETWEEN(low, INT64_MAX, detail)
#define AT_MOST(high, detail) BETWEEN(INT64_MIN, high, detail)
#define AT_MOST_FIELD(path, detail) \
    .bounds = &(const struct field_bounds){.min = INT64_MIN, .at_most = (path)}, .invalid = (detail)
#define NONNEGATIVE AT_LEAST(0, "must be greater than or equal to 0")
/* clang-format on */

/* Apply a table to the struct at the cursor. */
void check_fields(const struct check *c, const struct field_rule *rules);
/* Reports "field is immutable", and shows null in place of the value. */
void cause_immutable_unshown(const struct check *c);
bool field_is_set(const struct val *v, const char *path);

#endif
