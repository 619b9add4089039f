/* expression.c - the fields that hold CEL expressions: their presence, size and compilation.
 *
 * Within a policy, the cursor's context is the struct cel_policy that collects its variables.
 */
#include "api/kube/cel/device.h"
#include "api/kube/cel/policy.h"
#include "api/kube/rules/groups/groups.h"

#define AUDIT_BYTES_MAX 5120u
#define DEVICE_BYTES_MAX 10240u
#define SCRATCH_BYTES 16384u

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

static bool check_compiled(const struct check *c, const struct cel_program *program)
{
    return check_that(c, "", program->error == NULL, program->error);
}

static struct cel_policy *policy_of(const struct check *c)
{
    return (struct cel_policy *)c->context;
}

static bool holds(const struct val *tree, const struct val *text)
{
    VAL_EACH (child, tree) {
        if (val_equal(child, text) || holds(child, text)) {
            return true;
        }
    }
    return false;
}

/* A stored expression stays valid, also at another place in its object. */
static bool is_stored(const struct check *c)
{
    return c->change->has_stored_expressions || val_equal(c->v, c->old) ||
           holds(val_at(c->change->old, "spec"), c->v) ||
           holds(val_at(c->change->old, "webhooks"), c->v);
}

/* `program` is the one that would run. A new expression must compile strictly too. */
static void check_program(const struct check *c, enum cel_use use,
                          const struct cel_program *program)
{
    if (!check_compiled(c, program) || kube_causes_full(&c->change->causes)) {
        return;
    }
    struct cel_policy strict = *policy_of(c);
    strict.arena = xarena_create(SCRATCH_BYTES);
    strict.environment.is_strict = true;
    program = cel_policy_compile(&strict, use, val_slice(c->v, ""));
    if (program->error != NULL && !is_stored(c)) {
        check_compiled(c, program);
    }
    arena_destroy(&strict.arena);
}

static void check_use(const struct check *c, enum cel_use use)
{
    check_program(c, use, cel_policy_compile(policy_of(c), use, val_slice(c->v, "")));
}

void check_with_expressions(const struct check *c, const struct field_rule *rules)
{
    struct check root = *c;
    root.context = cel_policy_create(c->arena, val_at(c->v, "spec"));
    check_fields(&root, rules);
}

void check_match_expression(const struct check *c)
{
    if (check_not_blank(c, NULL)) {
        check_use(c, CEL_USE_CONDITION);
    }
}

void check_variable_expression(const struct check *c)
{
    if (check_not_blank(c, "expression is not specified")) {
        check_program(c, CEL_USE_VARIABLE, cel_policy_declare(policy_of(c), c->parent->v));
    }
}

void check_validation_expression(const struct check *c)
{
    if (check_not_blank(c, "expression is not specified")) {
        check_use(c, CEL_USE_VALIDATION);
    }
}

void check_message_expression(const struct check *c)
{
    if (check_that(c, "", trimmed_length(c) > 0, "must be non-empty if specified")) {
        check_use(c, CEL_USE_MESSAGE);
    }
}

void check_audit_expression(const struct check *c)
{
    if (trimmed_length(c) > AUDIT_BYTES_MAX) {
        cause_required(c, "", "must not exceed 5120 bytes in length");
    } else if (check_not_blank(c, "valueExpression is not specified")) {
        check_use(c, CEL_USE_ANNOTATION);
    }
}

void check_mutation_expression(const struct check *c)
{
    if (check_not_blank(c, NULL)) {
        check_use(c, str_eq(c->parent->name, "jsonPatch") ? CEL_USE_JSON_PATCH : CEL_USE_APPLY);
    }
}

/* A claim that was made from a template has the selectors that are stored there. */
static bool is_from_template(const struct kube_change *change)
{
    return str_eq(change->resource->plural, "resourceclaims") &&
           val_get(val_at(change->object, "metadata.annotations"),
                   "resource.kubernetes.io/pod-claim-name") != NULL;
}

void check_device_expression(const struct check *c)
{
    if (!check_not_blank(c, NULL) || !check_max_bytes(c, "", DEVICE_BYTES_MAX) ||
        val_equal(c->v, c->old)) {
        return;
    }
    struct arena *scratch = xarena_create(SCRATCH_BYTES);
    bool is_new = !is_stored(c) && !is_from_template(c->change);
    const struct cel_program *program = cel_device_compile(scratch, val_slice(c->v, ""), is_new);
    if (check_compiled(c, program) && is_new && cel_estimate(program, NULL) > CEL_COST_MAX) {
        cause_forbidden(c, "", "too complex, exceeds cost limit");
    }
    arena_destroy(&scratch);
}
