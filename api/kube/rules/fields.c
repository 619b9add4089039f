/* fields.c - the interpreter of field tables. */
#include "api/kube/rules/fields.h"

static void run_test(const struct check *c, const struct field_rule *rule)
{
    switch (rule->test) {
    case TEST_NOTHING:
        break;
    case TEST_NAME:
        check_name(c, "", rule->format);
        break;
    case TEST_ENUM:
        check_enum(c, "", rule->values);
        break;
    case TEST_RANGE:
        check_range(c, "", rule->range[0], rule->range[1]);
        break;
    case TEST_CALL:
        rule->call(c);
        break;
    case TEST_TABLE:
        check_fields(c, rule->table);
        break;
    }
}

void check_fields(const struct check *c, const struct field_rule *rules)
{
    for (const struct field_rule *rule = rules; rule->path != NULL; rule++) {
        const struct check *field = CHECK_AT(c, rule->path);
        if (field->v == NULL && (rule->presence == IF_SET || rule->presence == EACH)) {
            continue;
        }
        if (rule->presence == EACH) {
            CHECK_EACH (element, field, "") {
                run_test(element, rule);
            }
        } else if (rule->presence != REQUIRED || check_required(field, "")) {
            run_test(field, rule);
        }
    }
}

void check_one_of(const struct check *c, const struct field_rule *rules, const char *what)
{
    bool found = false;
    for (const struct field_rule *rule = rules; rule->path != NULL; rule++) {
        if (!val_has(c->v, rule->path)) {
            continue;
        }
        if (found) {
            cause_forbidden(c, rule->path, "may not specify more than 1 %s", what);
        } else {
            run_test(CHECK_AT(c, rule->path), rule);
        }
        found = true;
    }
    if (!found) {
        cause_required(c, "", str_printf(c->arena, "must specify a %s", what));
    }
}
