/* enforce.c - applying x-kubernetes-validations to an object.
 *
 * A value that an update leaves as it was may break a newer rule. That gives a warning and no
 * refusal ("ratcheting"). An element of a list without keys counts as unchanged if its list is.
 */
#include "api/kube/custom/validations.h"

#define SCRATCH_BYTES 8192u

/* The nearest value that has a stored counterpart. */
struct anchor {
    const struct check *at; /* NULL: nothing is forgiven */
    const struct kube_constraints *schema;
    bool compared, unchanged;
};

static bool is_unchanged(struct anchor *anchor)
{
    if (anchor->at != NULL && !anchor->compared) {
        anchor->compared = true;
        anchor->unchanged = custom_is_unchanged(anchor->at, anchor->schema);
    }
    return anchor->unchanged;
}

static bool is_present(const struct val *v)
{
    return v != NULL && v->type != VAL_NULL;
}

static bool is_over(const struct check *c, const struct cel_run *run)
{
    return run->exhausted || kube_causes_full(&c->change->causes);
}

/* The path for a cause at the cursor. Upstream names the root of an object <nil>. */
static const char *here(const struct check *c)
{
    return c->parent == NULL ? "<nil>" : "";
}

static const char *rule_text(struct arena *a, const struct val *rule)
{
    return str_trim(a, val_str(rule, val_has(rule, "message") ? "message" : "rule"));
}

static void report_error(const struct check *c, const struct kube_constraints *s,
                         const struct custom_rule *rule, const char *error, struct cel_run *run)
{
    const char *type = val_str(s->source, "type");
    const char *text = rule_text(run->arena, rule->source);
    if (rule->test->error != NULL) {
        cause_invalid_str(c, here(c), type, "rule compile error: %s", error);
    } else if (str_starts(error, "no such overload")) {
        cause_invalid_str(c, here(c), type,
                          "'%s': call arguments did not match a supported operator, function or "
                          "macro signature for rule: %s",
                          error, text);
    } else if (run->was_stopped) {
        cause_invalid_str(c, here(c), type,
                          "'%s': no further validation rules will be run due to call cost exceeds "
                          "limit for rule: %s",
                          error, text);
        run->exhausted = true;
    } else {
        cause_invalid_str(c, here(c), type, "%s evaluating rule: %s", error, text);
    }
}

static void report_failure(const struct check *c, const struct custom_rule *rule,
                           struct cel_run *run, const struct cel_value *variables)
{
    struct arena *a = run->arena;
    const char *detail =
        rule->message != NULL ? cel_message(a, cel_evaluate(run, rule->message, variables)) : NULL;
    if (detail == NULL) {
        detail = str_printf(a, "%s%s", val_has(rule->source, "message") ? "" : "failed rule: ",
                            rule_text(a, rule->source));
    }
    const char *field = rule->field != NULL && *rule->field != '\0' ? rule->field : here(c);
    const char *shown = c->v->type < VAL_LIST ? check_show(a, c->v) : NULL;
    const char *reason = val_str(rule->source, "reason");
    if (str_eq(reason, "FieldValueRequired")) {
        cause_add(c, field, CAUSE_REQUIRED, NULL, detail);
    } else if (str_eq(reason, "FieldValueForbidden")) {
        cause_add(c, field, CAUSE_FORBIDDEN, NULL, detail);
    } else if (str_eq(reason, "FieldValueDuplicate")) {
        cause_add(c, field, CAUSE_DUPLICATE, shown, NULL);
    } else {
        cause_add(c, field, CAUSE_INVALID, shown, detail);
    }
}

static void warn_of_failure(const struct check *c, const struct custom_rule *rule,
                            struct cel_run *run, const struct cel_value *variables)
{
    struct kube_causes before = c->change->causes;
    report_failure(c, rule, run, variables);
    const struct kube_cause *cause = c->change->causes.last;
    kube_change_warn(c->change, "%s: %s", cause->field, cause->message);
    custom_forget_causes(c, before);
}

static void apply_rules(const struct check *c, const struct kube_constraints *s,
                        struct anchor *anchor, struct cel_run *run)
{
    const struct custom_validations *all = s->validations;
    const struct cel_type *type = all->self != NULL ? all->self : CEL_TYPE_OF(DYN);
    struct cel_value self = cel_import(run, c->v, type);
    struct cel_value old = cel_import(run, c->old, type);
    for (size_t i = 0; i < all->n && !is_over(c, run); i++) {
        const struct custom_rule *rule = &all->rules[i];
        bool is_transition = rule->test->uses[CUSTOM_OLD_SELF];
        struct cel_value variables[] = {[CUSTOM_SELF] = self, [CUSTOM_OLD_SELF] = old};
        if (val_bool(rule->source, "optionalOldSelf")) {
            variables[CUSTOM_OLD_SELF] = is_present(c->old) ? cel_some(run, old) : cel_none();
        } else if (is_transition && !is_present(c->old)) {
            run->total_cost++; /* so that the budget bounds skipped rules too */
            run->exhausted |= run->total_cost > CEL_BUDGET;
            continue;
        }
        struct cel_value result = cel_evaluate(run, rule->test, variables);
        if (run->total_cost > CEL_BUDGET) {
            cause_invalid_str(c, here(c), val_str(s->source, "type"), CEL_OUT_OF_BUDGET);
            run->exhausted = true;
        } else if (result.kind == CEL_ERROR) {
            report_error(c, s, rule, result.error, run);
        } else if (!cel_is_true(result) && (is_transition || !is_unchanged(anchor))) {
            report_failure(c, rule, run, variables);
        } else if (!cel_is_true(result) && kube_change_can_warn(c->change)) {
            warn_of_failure(c, rule, run, variables);
        }
    }
    arena_reset(run->arena);
}

static void visit(const struct check *c, const struct kube_constraints *s, struct anchor *anchor,
                  struct cel_run *run)
{
    if (s == NULL || !s->has_validations || !is_present(c->v)) {
        return;
    }
    struct anchor own = {.at = c, .schema = s};
    anchor = anchor->at != NULL && c->old != NULL ? &own : anchor;
    if (s->validations != NULL) {
        apply_rules(c, s, anchor, run);
    }
    for (struct custom_walk w = custom_walk_start(c, s);
         !is_over(c, run) && custom_walk_next(&w);) {
        visit(&w.at, w.schema, anchor, run);
    }
}

/* Rules rely on the types and the sizes that the schema promises. */
static bool has_blocking_cause(const struct kube_causes *causes)
{
    for (const struct kube_cause *cause = causes->first; cause != NULL; cause = cause->next) {
        if (str_in(cause->reason,
                   STRINGS("FieldValueNotSupported", "FieldValueRequired", "FieldValueTooLong",
                           "FieldValueTooMany", "FieldValueTypeInvalid"))) {
            return true;
        }
    }
    return false;
}

void custom_enforce(const struct check *c, const struct kube_constraints *s, struct cel_run *run)
{
    if (!s->has_validations) {
        return;
    }
    bool is_object = c->parent == NULL; /* else it is a default */
    if (is_object && has_blocking_cause(&c->change->causes)) {
        cause_invalid_val(c, here(c), NULL,
                          "some validation rules were not checked because the object was invalid; "
                          "correct the existing errors to complete validation");
        return;
    }
    run->arena = xarena_create(SCRATCH_BYTES);
    visit(c, s, &(struct anchor){.at = is_object && c->old != NULL ? c : NULL}, run);
    arena_destroy(&run->arena);
    if (run->exhausted && c->change->causes.n == 0) {
        cause_invalid_str(c, here(c), val_str(s->source, "type"), CEL_OUT_OF_BUDGET);
    }
}
