/* placement.c - where a pod may run: node selectors, affinity, spreading and tolerations. */
#include "api/kube/rules/core/core.h"

#define WEIGHT_MAX 100

static void check_node_field(const struct check *c)
{
    if (check_that(c, "operator", str_in(val_str(c->v, "operator"), STRINGS("In", "NotIn")),
                   "not a valid selector operator") &&
        val_count(c->v, "values") != 1) {
        cause_required(
            c, "values",
            "must be only one value when `operator` is 'In' or 'NotIn' for node field selector");
    }
    if (check_that(c, "key", val_str_is(c->v, "key", "metadata.name"),
                   "not a valid field selector key")) {
        CHECK_EACH (name, c, "values") {
            check_name(name, "", NAME_DNS_SUBDOMAIN);
        }
    }
}

static void check_node_term(const struct check *c, bool required)
{
    CHECK_EACH (requirement, c, "matchExpressions") {
        check_requirement(requirement, true);
        if (required) {
            check_all(requirement, "values", check_label_value);
        }
    }
    check_all(c, "matchFields", check_node_field);
}

void check_node_selector(const struct check *c)
{
    if (val_count(c->v, "nodeSelectorTerms") == 0) {
        cause_required(c, "nodeSelectorTerms", "must have at least one node selector term");
    }
    CHECK_EACH (term, c, "nodeSelectorTerms") {
        check_node_term(term, true);
    }
}

static void check_weight(const struct check *c)
{
    int64_t weight = val_int(c->v, "weight");
    if (weight < 1 || weight > WEIGHT_MAX) {
        cause_invalid_int(c, "weight", weight, "must be in the range 1-%d", WEIGHT_MAX);
    }
}

static void check_node_preference(const struct check *c)
{
    check_weight(c);
    check_node_term(CHECK_AT(c, "preference"), false);
}

/* A pod's label keys have been merged into its selector by now, so one use of a key is fine. */
static void check_keys_not_in_selector(const struct check *c)
{
    struct dict used = dict_of_members(c->arena, val_at(c->v, "labelSelector.matchLabels"));
    struct dict repeated = {.arena = c->arena};
    VAL_EACH (requirement, val_at(c->v, "labelSelector.matchExpressions")) {
        if (!dict_add(&used, val_slice(requirement, "key"))) {
            dict_add(&repeated, val_slice(requirement, "key"));
        }
    }
    CHECK_EACH (key, CHECK_AS(c, "matchLabelKeys", ""), "") {
        check_that(key, "", dict_get(&repeated, val_slice(key->v, "")) == NULL,
                   "exists in both matchLabelKeys and labelSelector");
    }
}

static void check_label_keys(const struct check *c)
{
    STRINGS_EACH (list, STRINGS("matchLabelKeys", "mismatchLabelKeys")) {
        if (val_has(c->v, "labelSelector")) {
            CHECK_EACH (key, c, *list) {
                check_name(key, "", NAME_QUALIFIED);
            }
        } else {
            check_absent(c, *list, "must not be specified when labelSelector is not set");
        }
    }
    check_keys_not_in_selector(c);
    struct dict mismatched = dict_of_elements(c->arena, val_get(c->v, "mismatchLabelKeys"), "");
    CHECK_EACH (key, c, "matchLabelKeys") {
        check_that(key, "", dict_get(&mismatched, val_slice(key->v, "")) == NULL,
                   "exists in both matchLabelKeys and mismatchLabelKeys");
    }
}

static void check_has_topology(const struct check *c)
{
    if (!val_has(c->v, "topologyKey")) {
        cause_required(c, "topologyKey", "can not be empty");
    }
}

static void check_pod_term(const struct check *c)
{
    check_optional(c, "labelSelector", check_label_selector);
    check_optional(c, "namespaceSelector", check_label_selector);
    VAL_EACH (name, val_get(c->v, "namespaces")) {
        check_text(c, "namespace", val_slice(name, ""), NAME_DNS_LABEL);
    }
    check_label_keys(c);
    check_has_topology(c);
    check_name(c, "topologyKey", NAME_QUALIFIED);
}

static const struct field_rule pod_affinity[] = {
    {REQUIRED_TERMS, EACH(.check = check_pod_term)},
    {PREFERRED_TERMS, .each = FIELDS({"", .check = check_weight},
                                     {"podAffinityTerm", ALWAYS, .check = check_pod_term})},
    {0},
};

const struct field_rule core_affinity[] = {
    {"nodeAffinity." REQUIRED_TERMS, .check = check_node_selector},
    {"nodeAffinity." PREFERRED_TERMS, EACH(.check = check_node_preference)},
    {"podAffinity", .fields = pod_affinity},
    {"podAntiAffinity", .fields = pod_affinity},
    {0},
};

static struct slice spread_identity(const struct check *c)
{
    return slice_str(str_printf(c->arena, "{%s, %s}", val_str(c->v, "topologyKey"),
                                val_str(c->v, "whenUnsatisfiable")));
}

static void check_min_domains(const struct check *c)
{
    const char *action = val_str(c->parent->v, "whenUnsatisfiable");
    check_positive(c, "");
    if (!str_eq(action, "DoNotSchedule")) {
        cause_invalid(c, "", "can only use minDomains if whenUnsatisfiable=DoNotSchedule, not %s",
                      action);
    }
}

void core_check_spread(const struct check *constraints)
{
    struct dict last = {.arena = constraints->arena};
    CHECK_EACH (c, constraints, "") {
        dict_put(&last, spread_identity(c), c->v);
    }
    CHECK_EACH (c, constraints, "") {
        struct slice identity = spread_identity(c);
        check_positive(c, "maxSkew");
        check_has_topology(c);
        check_enum(c, "whenUnsatisfiable", STRINGS("DoNotSchedule", "ScheduleAnyway"));
        if (dict_get(&last, identity) != c->v) {
            cause_add(c, "{topologyKey, whenUnsatisfiable}", CAUSE_DUPLICATE,
                      str_quote_slice(c->arena, identity), NULL);
        }
        check_optional(c, "minDomains", check_min_domains);
        check_enum_optional(c, "nodeAffinityPolicy", STRINGS("Honor", "Ignore"));
        check_enum_optional(c, "nodeTaintsPolicy", STRINGS("Honor", "Ignore"));
        check_label_keys(c);
        check_optional(c, "labelSelector", check_label_selector);
    }
}

static void check_toleration(const struct check *c)
{
    const char *op = val_str(c->v, "operator");
    check_name_optional(c, "key", NAME_QUALIFIED);
    check_that(c, "operator", val_has(c->v, "key") || str_eq(op, "Exists"),
               "operator must be Exists when `key` is empty, which means \"match all values and "
               "all keys\"");
    check_that(c, "effect",
               !val_has(c->v, "tolerationSeconds") || val_str_is(c->v, "effect", "NoExecute"),
               "effect must be 'NoExecute' when `tolerationSeconds` is set");
    if (str_in(op, STRINGS("", "Equal"))) {
        core_check_label_value_once(c, "operator", val_slice(c->v, "value"));
    } else if (str_in(op, STRINGS("Lt", "Gt"))) {
        /* A disabled feature. Upstream's message lists its operators all the same. */
        cause_unsupported(c, "operator", STRINGS("Equal", "Exists", "Lt", "Gt"));
    } else if (check_enum(c, "operator", STRINGS("Equal", "Exists")) && val_has(c->v, "value")) {
        cause_invalid_str(c, "operator", val_str(c->v, "value"),
                          "value must be empty when `operator` is 'Exists'");
    }
    check_enum_optional(c, "effect", STRINGS(TAINT_EFFECTS));
}

void check_tolerations(const struct check *c)
{
    check_all(c, "", check_toleration);
}
