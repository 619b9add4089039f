/* fields.h - the checks of a struct as a table.
 *
 * What        One row for each field, in the order in which faults are reported.
 *                 static const struct field_rule port[] = {
 *                     FIELD_NAME("name", IF_SET, NAME_PORT), FIELD_REQUIRED("port"), {0}};
 * Callers     the hooks in rules/core and rules/groups.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_FIELDS_H
#define API_KUBE_RULES_FIELDS_H

#include "api/kube/rules/check.h"

enum field_presence {
    ALWAYS,   /* an absent value is checked as the zero value */
    IF_SET,   /* an absent value is skipped */
    REQUIRED, /* an absent or empty value is a fault */
    EACH,     /* every element is checked */
};

struct field_rule {
    const char *path; /* NULL ends the table */
    enum field_presence presence;
    enum { TEST_NOTHING, TEST_NAME, TEST_ENUM, TEST_RANGE, TEST_CALL, TEST_TABLE } test;
    union {
        enum name_format format;
        const char *const *values;
        int32_t range[2];
        check_fn *call;
        const struct field_rule *table;
    };
};

#define FIELD_REQUIRED(path)                                                                       \
    {                                                                                              \
        path, REQUIRED, TEST_NOTHING, .call = NULL                                                 \
    }
#define FIELD_NAME(path, presence, name)                                                           \
    {                                                                                              \
        path, presence, TEST_NAME, .format = (name)                                                \
    }
#define FIELD_ENUM(path, presence, ...)                                                            \
    {                                                                                              \
        path, presence, TEST_ENUM, .values = STRINGS(__VA_ARGS__)                                  \
    }
#define FIELD_RANGE(path, presence, min, max)                                                      \
    {                                                                                              \
        path, presence, TEST_RANGE, .range = { min, max }                                          \
    }
#define FIELD_CALL(path, presence, function)                                                       \
    {                                                                                              \
        path, presence, TEST_CALL, .call = (function)                                              \
    }
#define FIELD_TABLE(path, presence, rules)                                                         \
    {                                                                                              \
        path, presence, TEST_TABLE, .table = (rules)                                               \
    }
/* A check that needs several fields of the struct. */
#define FIELDS_TOGETHER(function) FIELD_CALL("", ALWAYS, function)
/* A table in place. */
#define FIELDS(...) ((const struct field_rule[]){__VA_ARGS__, {0}})

void check_fields(const struct check *c, const struct field_rule *rules);
/* Exactly one of the table's fields is set. `what` names them in messages: "volume type". */
void check_one_of(const struct check *c, const struct field_rule *rules, const char *what);

#endif
