/* check_validations.c - the rules of a definition: their fields, compilation and estimated cost.
 *
 * A rule gets upstream's verdict. Only an expression that fails in the stored definition too is
 * excused: it has to compile as a stored one, and its cost does not count.
 */
#include "api/kube/custom/definition.h"
#include "api/kube/custom/validations.h"

#define RULE_COST_MAX 10000000u /* of one rule, for all values that it applies to */
#define SCHEMA_COST_MAX 100000000u
#define COSTLIEST_MAX 4u /* rules that are named when the schema is too costly */
#define UNBOUNDED UINT64_MAX

struct total {
    uint64_t cost;
    struct contribution {
        uint64_t cost;
        const char *path;
    } costliest[COSTLIEST_MAX];
};

enum pass { JUDGE, EXCUSE_FAILING, EXCUSE_ALL };

struct scope {
    enum pass pass;
    struct dict *excused;          /* by the expression's text */
    const struct cel_type *parent; /* NULL if there is no rule above */
    struct total *total;
    uint64_t count_max;               /* of values at this node in one object */
    const struct check *uncorrelated; /* the outermost list whose elements have no keys */
};

static const char *trimmed(const struct check *c, const char *path)
{
    return str_trim(c->arena, val_str(c->v, path));
}

static bool is_blank(const struct check *c, const char *path)
{
    return val_has(c->v, path) && *trimmed(c, path) == '\0';
}

static bool check_one_line(const struct check *c, const char *path)
{
    return check_that(c, path, !is_blank(c, path), "must be non-empty if specified") &&
           check_that(c, path, strpbrk(trimmed(c, path), "\r\n") == NULL,
                      "must not contain line breaks");
}

static void check_members(const struct check *c, const struct custom_rule *rule)
{
    if (*trimmed(c, "rule") == '\0') {
        cause_required(c, "rule", "rule is not specified");
    } else if (check_one_line(c, "message") && !val_has(c->v, "message") &&
               strpbrk(trimmed(c, "rule"), "\r\n") != NULL) {
        cause_required(c, "message", "message must be specified if rule contains line breaks");
    }
    if (is_blank(c, "messageExpression")) {
        cause_required(c, "messageExpression", "messageExpression must be non-empty if specified");
    }
    check_enum_optional(c, "reason",
                        STRINGS("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid",
                                "FieldValueRequired"));
    check_one_line(c, "fieldPath");
    check_that(c, "fieldPath", rule->field != NULL, "must be a valid path");
}

static void check_cost(const struct check *c, const char *path, const char *what, uint64_t cost,
                       uint64_t limit)
{
    if (cost <= limit) {
        return;
    }
    double factor = (double)cost / (double)limit;
    cause_forbidden(c, path,
                    "%s exceeds budget by factor of %sx (try simplifying the rule, or adding "
                    "maxItems, maxProperties, and maxLength where arrays, maps, and strings are "
                    "declared)",
                    what,
                    factor > 100 ? "more than 100"
                                 : str_printf(c->arena, "%.*f", factor < 1.5 ? 6 : 1, factor));
}

static void add_cost(const struct check *c, const char *path, uint64_t cost, struct total *total)
{
    check_cost(c, path, str_printf(c->arena, "estimated %s cost", path), cost, RULE_COST_MAX);
    total->cost = cel_cost_add(total->cost, cost);
    if (cost < SCHEMA_COST_MAX / 100 || cost <= total->costliest[COSTLIEST_MAX - 1].cost) {
        return;
    }
    size_t at = COSTLIEST_MAX - 1;
    for (; at > 0 && total->costliest[at - 1].cost < cost; at--) {
        total->costliest[at] = total->costliest[at - 1];
    }
    total->costliest[at] = (struct contribution){cost, check_path(c, path)};
}

static bool check_compiled(const struct check *c, const char *path,
                           const struct cel_program *program)
{
    if (program->error != NULL) {
        cause_add(c, path, CAUSE_INVALID,
                  check_show_typed(c->arena, KUBE_TYPE(apiextensions_v1_ValidationRule), c->v),
                  program->error);
    }
    return program->error == NULL;
}

/* Returns false if it does not compile. `count` is the number of its evaluations. */
static bool check_expression(const struct check *c, bool is_message, const struct cel_type *self,
                             uint64_t count, const struct scope *scope)
{
    const char *path = is_message ? "messageExpression" : "rule";
    struct slice text = val_slice(c->v, path);
    if (c->change->has_stored_expressions || dict_get(scope->excused, text) != NULL) {
        return true;
    }
    struct arena *scratch = xarena_create(0);
    const struct cel_program *program = custom_compile_rule(scratch, self, c->v, is_message, true);
    uint64_t cost =
        program->error != NULL ? UINT64_MAX : cel_cost_multiply(cel_estimate(program, self), count);
    bool compiles = scope->pass != JUDGE || check_compiled(c, path, program);
    arena_destroy(&scratch);
    if (scope->pass == EXCUSE_ALL || (scope->pass == EXCUSE_FAILING && cost > RULE_COST_MAX)) {
        dict_put(scope->excused, text, c->v);
    } else if (compiles) {
        add_cost(c, path, cost, scope->total);
    }
    return compiles;
}

static void check_rule(const struct check *c, const struct custom_rule *rule,
                       const struct cel_type *self, const struct scope *scope)
{
    uint64_t count = scope->count_max != UNBOUNDED ? scope->count_max
                                                   : CEL_REQUEST_BYTES / (self->json_bytes_min + 1);
    if (!check_compiled(c, "rule", rule->test) || !check_expression(c, false, self, count, scope)) {
        return;
    }
    if (rule->message != NULL && check_compiled(c, "messageExpression", rule->message)) {
        check_expression(c, true, self, 1, scope);
    }
    if (!rule->test->uses[CUSTOM_OLD_SELF]) {
        check_that(c, "optionalOldSelf", !val_has(c->v, "optionalOldSelf"),
                   "may not be set if oldSelf is not used in rule");
    } else if (scope->uncorrelated != NULL) {
        cause_invalid(
            c, "rule",
            "oldSelf cannot be used on the uncorrelatable portion of the schema within %s",
            check_path(scope->uncorrelated, ""));
    }
}

static struct scope scope_below(const struct check *c, const struct kube_constraints *s,
                                struct scope scope)
{
    if (scope.count_max != UNBOUNDED &&
        (s->items != NULL || val_has(c->v, "additionalProperties"))) {
        int64_t limit = val_int_or(c->v, s->items != NULL ? "maxItems" : "maxProperties", -1);
        scope.count_max =
            limit < 0 ? UNBOUNDED : cel_cost_multiply(scope.count_max, (uint64_t)limit);
    }
    if (s->items != NULL && s->type.list_type != KUBE_LIST_MAP && scope.uncorrelated == NULL) {
        scope.uncorrelated = c;
    }
    return scope;
}

/* Below another rule, a node has the type that its parent gives it. That bounds a resource's name. */
static const struct cel_type *type_at(const struct check *c, const struct kube_constraints *s,
                                      const struct cel_type *parent)
{
    const struct cel_type *type = parent == NULL ? NULL
                                  : parent->kind == CEL_OBJECT
                                      ? cel_type_field(parent, val_key(c->v))
                                      : parent->element;
    return type == NULL && s->validations != NULL ? s->validations->self : type;
}

static void check_node(const struct check *c, const struct kube_constraints *s, void *arg)
{
    if (!s->has_validations || kube_causes_full(&c->change->causes)) {
        return;
    }
    const struct scope *scope = arg;
    struct scope below = scope_below(c, s, *scope);
    below.parent = type_at(c, s, scope->parent);
    custom_visit_children(c, s, check_node, &below);
    const struct custom_validations *all = s->validations;
    size_t before = c->change->causes.n;
    CHECK_EACH (rule, c, X_VALIDATIONS) {
        check_members(rule, &all->rules[rule->index]);
    }
    if (all == NULL || c->change->causes.n > before) {
        return;
    }
    if (all->self == NULL) {
        cause_add(c, X_VALIDATIONS, CAUSE_INTERNAL, NULL,
                  "internal error: failed to construct type information for " X_VALIDATIONS
                  " rules: unable to convert structural schema to CEL declarations");
        return;
    }
    CHECK_EACH (rule, c, X_VALIDATIONS) {
        check_rule(rule, &all->rules[rule->index], below.parent, scope);
    }
}

static struct total walk(const struct check *c, const struct kube_constraints *s, enum pass pass,
                         struct dict *excused)
{
    struct total total = {0};
    check_node(c, s,
               &(struct scope){.pass = pass, .excused = excused, .total = &total, .count_max = 1});
    return total;
}

static void find_excused(const struct val *stored, struct dict *excused)
{
    VAL_EACH (version, val_at(stored, "spec.versions")) {
        struct kube_change change = {.arena = xarena_create(0),
                                     .object = val_at(version, "schema.openAPIV3Schema")};
        struct check root = check_root(&change);
        const struct kube_constraints *s =
            root.v != NULL ? custom_compile(root.arena, root.v) : NULL;
        if (s != NULL && walk(&root, s, EXCUSE_FAILING, excused).cost > SCHEMA_COST_MAX) {
            walk(&root, s, EXCUSE_ALL, excused);
        }
        arena_destroy(&change.arena);
    }
}

void custom_check_validations(const struct check *c, const struct kube_constraints *s,
                              struct dict *excused)
{
    struct kube_causes before = c->change->causes;
    struct total total = walk(c, s, JUDGE, excused);
    bool fails = c->change->causes.n > before.n || total.cost > SCHEMA_COST_MAX;
    if (fails && c->change->old != NULL && excused->arena == NULL) {
        excused->arena = c->arena;
        find_excused(c->change->old, excused);
        custom_forget_causes(c, before);
        total = walk(c, s, JUDGE, excused);
    }
    for (size_t i = 0; i < COSTLIEST_MAX && total.cost > SCHEMA_COST_MAX; i++) {
        if (total.costliest[i].path != NULL) {
            kube_causes_add(c->arena, &c->change->causes, "FieldValueForbidden",
                            total.costliest[i].path,
                            "Forbidden: contributed to estimated rule cost total exceeding cost "
                            "limit for entire OpenAPIv3 schema");
        }
    }
    check_cost(c, "", X_VALIDATIONS " estimated rule cost total for entire OpenAPIv3 schema",
               total.cost, SCHEMA_COST_MAX);
}
