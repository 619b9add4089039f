/* expression.c - the fields that hold CEL expressions: their presence and their size.
 *
 * Each use has its own function, because each has its own variables and result type.
 */
#include "api/kube/rules/groups/groups.h"

#define AUDIT_BYTES_MAX 5120u
#define DEVICE_BYTES_MAX 10240u

static size_t trimmed_length(const struct check *c)
{
    return strlen(str_trim(c->arena, check_string(c)));
}

static bool check_not_blank(const struct check *c, const char *detail)
{
    bool blank = trimmed_length(c) == 0;
    if (blank) {
        cause_required(c, "", detail);
    }
    return !blank;
}

void check_match_expression(const struct check *c)
{
    check_not_blank(c, NULL);
}

void check_variable_expression(const struct check *c)
{
    check_not_blank(c, "expression is not specified");
}

void check_validation_expression(const struct check *c)
{
    check_not_blank(c, "expression is not specified");
}

void check_message_expression(const struct check *c)
{
    if (trimmed_length(c) == 0) {
        cause_invalid(c, "", "must be non-empty if specified");
    }
}

void check_audit_expression(const struct check *c)
{
    if (check_not_blank(c, "valueExpression is not specified") &&
        trimmed_length(c) > AUDIT_BYTES_MAX) {
        cause_required(c, "", "must not exceed 5120 bytes in length");
    }
}

void check_mutation_expression(const struct check *c)
{
    check_not_blank(c, NULL);
}

void check_device_expression(const struct check *c)
{
    if (check_not_blank(c, NULL)) {
        check_max_bytes(c, "", DEVICE_BYTES_MAX);
    }
}
