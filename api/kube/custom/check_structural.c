/* check_structural.c - the test that a schema is structural.
 *
 * In a structural schema every value has one type, and anyOf, oneOf, allOf and not only restrict
 * values. Source: kubernetes.io, "Specifying a structural schema".
 */
#include "api/kube/custom/definition.h"

#include <stdlib.h>

void custom_visit_children(const struct check *c, const struct kube_constraints *s,
                           custom_schema_fn *visit, void *arg)
{
    if (s->additional != NULL) {
        visit(CHECK_AT(c, "additionalProperties"), s->additional, arg);
    }
    CHECK_EACH (property, c, "properties") {
        visit(property, custom_property(s, val_key(property->v)), arg);
    }
    if (s->items != NULL) {
        visit(CHECK_AT(c, "items"), s->items, arg);
    }
}

void custom_visit_junctors(const struct check *c, const struct kube_constraints *s,
                           custom_schema_fn *visit, void *arg)
{
    if (s->junctors[JUNCTOR_NOT] != NULL) {
        visit(CHECK_AT(c, "not"), s->junctors[JUNCTOR_NOT], arg);
    }
    for (size_t i = 0; i < JUNCTOR_NOT; i++) {
        const struct kube_constraints *alternative = s->junctors[i];
        CHECK_EACH (source, c, custom_junctor_names[i]) {
            visit(source, alternative, arg);
            alternative = alternative->next;
        }
    }
}

bool custom_keyword_is_set(const struct check *c, const char *keyword)
{
    const struct val *v = val_at(c->v, keyword);
    return v != NULL && !(v->type == VAL_BOOL && !v->boolean) &&
           !(v->type == VAL_LIST && v->len == 0);
}

void custom_expect_keyword(const struct check *c, const char *keyword, const char *expected,
                           const char *detail)
{
    if (!val_has(c->v, keyword)) {
        cause_required(c, keyword, detail);
    } else {
        check_that(c, keyword, val_str_is(c->v, keyword, expected), detail);
    }
}

static void check_pattern(const struct check *c, const struct kube_constraints *s)
{
    if (s->pattern_error != NULL) {
        cause_invalid(c, "pattern", "must be a valid regular expression, but isn't: %s",
                      s->pattern_error);
    }
}

/* Is it [{type: integer}, {type: string}]? */
static bool is_int_or_string(const struct val *list)
{
    return val_count(list, "") == 2 && list->first->len == 1 && list->last->len == 1 &&
           val_str_is(list->first, "type", "integer") && val_str_is(list->last, "type", "string");
}

/* A schema inside a junctor. `owner` is the source of the nearest schema outside. */
static void check_nested(const struct check *c, const struct kube_constraints *s, void *owner)
{
    static const char *const forbidden[][2] = {
        {"type", "empty"},          {"additionalProperties", "undefined"},
        {"default", "undefined"},   {"title", "empty"},
        {"description", "empty"},   {"nullable", "false"},
        {X_PRESERVE, "false"},      {X_EMBEDDED, "false"},
        {X_INT_OR_STRING, "false"}, {X_LIST_KEYS, "empty"},
        {X_LIST_TYPE, "undefined"}, {X_MAP_TYPE, "undefined"},
        {X_VALIDATIONS, "empty"}};
    const struct val *list = c->parent->v;
    if ((list == val_at(owner, "anyOf") ||
         list == val_at(val_first(val_at(owner, "allOf")), "anyOf")) &&
        is_int_or_string(list)) {
        return;
    }
    for (size_t i = 0; i < ARRAY_LEN(forbidden); i++) {
        const char *keyword = forbidden[i][0];
        if (str_eq(keyword, "default") ? val_has(c->v, keyword)
                                       : custom_keyword_is_set(c, keyword)) {
            cause_forbidden(c, keyword, "must be %s to be structural", forbidden[i][1]);
        }
    }
    check_absent(CHECK_KEY(CHECK_AT(c, "properties"), "metadata"), "",
                 "must not be specified in a nested context");
    check_pattern(c, s);
    custom_visit_junctors(c, s, check_nested, owner);
    custom_visit_children(c, s, check_nested, owner);
}

static bool restricts_only_names(const struct val *metadata)
{
    bool plain = true;
    VAL_EACH (keyword, metadata) {
        plain &= str_in(keyword->key,
                        STRINGS("type", "default", "properties", "example", "externalDocs"));
    }
    VAL_EACH (property, val_at(metadata, "properties")) {
        plain &= str_in(property->key, STRINGS("name", "generateName"));
    }
    return plain;
}

static void check_standard_fields(const struct check *c, bool root)
{
    CHECK_EACH (property, c, "properties") {
        bool is_metadata = str_eq(property->name, "metadata");
        const char *type = is_metadata ? "object" : "string";
        if (custom_is_standard_field(property->name) && !val_str_is(property->v, "type", type)) {
            cause_invalid_str(property, "type", val_str(property->v, "type"), "must be %s", type);
        }
        if (root && is_metadata && !restricts_only_names(property->v)) {
            cause_forbidden(property, "",
                            "must not specify anything other than name and generateName, but "
                            "metadata is implicitly specified");
        }
    }
}

static void check_node(const struct check *c, const struct kube_constraints *s, void *root_source)
{
    bool root = c->v == root_source;
    if (val_str_is(c->v, "type", "array") && s->items == NULL) {
        cause_required(c, "items", "must be specified");
    }
    if (val_bool(c->v, X_INT_OR_STRING)) {
        check_that(c, X_PRESERVE, !s->preserves, "must be false if " X_INT_OR_STRING " is true");
        check_that(c, X_EMBEDDED, !val_bool(c->v, X_EMBEDDED),
                   "must be false if " X_INT_OR_STRING " is true");
    }
    if (val_bool(c->v, X_EMBEDDED)) {
        custom_expect_keyword(c, "type", "object", "must be object if " X_EMBEDDED " is true");
        check_absent(c, "additionalProperties", "must not be used if " X_EMBEDDED " is set");
        if (!s->preserves && val_count(c->v, "properties") == 0) {
            cause_required(c, "properties",
                           "must not be empty if " X_EMBEDDED " is true without " X_PRESERVE);
        }
    } else if (*s->json_type == '\0' && !s->preserves) {
        bool is_items = c->step == STEP_FIELD && str_eq(c->name, "items");
        cause_required(c, "type",
                       root       ? "must not be empty at the root"
                       : is_items ? "must not be empty for specified array items"
                                  : "must not be empty for specified object fields");
    }
    if (root) {
        check_absent(c, "additionalProperties", "must not be used at the root");
        check_that(c, "type", str_in(val_str(c->v, "type"), STRINGS("", "object")),
                   "must be object at the root");
    }
    if (s->is_resource) {
        check_standard_fields(c, root);
    }
    check_pattern(c, s);
    custom_visit_junctors(c, s, check_nested, val_at(c->v, ""));
    custom_visit_children(c, s, check_node, root_source);
}

/* The schema outside the junctors that stands for the same value as one inside. */
struct counterpart {
    const struct check *at;
    const struct kube_constraints *schema;
};

static void check_declared(const struct check *c, const struct kube_constraints *s, void *arg)
{
    const struct counterpart *outer = arg;
    if (outer->schema == NULL) {
        if (!kube_causes_full(&c->change->causes)) {
            cause_required(outer->at, "",
                           str_printf(c->arena, "because it is defined in %s", check_path(c, "")));
        }
        return;
    }
    custom_visit_junctors(c, s, check_declared, arg);
    if (s->items != NULL) {
        check_declared(
            CHECK_AT(c, "items"), s->items,
            &(struct counterpart){CHECK_VALUE(outer->at, "items", NULL), outer->schema->items});
    }
    CHECK_EACH (property, c, "properties") {
        struct slice key = val_key(property->v);
        struct counterpart inner = {
            CHECK_KEY(CHECK_VALUE(outer->at, "properties", NULL), property->name),
            custom_property(outer->schema, key)};
        check_declared(property, custom_property(s, key), &inner);
    }
}

static int compare_causes(const void *x, const void *y)
{
    const struct kube_cause *a = x;
    const struct kube_cause *b = y;
    int order = strcmp(a->field, b->field);
    return order != 0 ? order : strcmp(a->message, b->message);
}

/* Upstream reports these causes sorted. */
void custom_check_structural(const struct check *c, const struct kube_constraints *s)
{
    struct kube_causes *causes = &c->change->causes;
    struct kube_causes before = *causes;
    *causes = (struct kube_causes){0};
    check_node(c, s, val_at(c->v, ""));
    custom_visit_junctors(c, s, check_declared, &(struct counterpart){c, s});
    struct kube_cause *sorted = xarena_calloc(c->arena, causes->n, sizeof(*sorted));
    size_t n = 0;
    for (const struct kube_cause *cause = causes->first; cause != NULL; cause = cause->next) {
        sorted[n++] = *cause;
    }
    qsort(sorted, n, sizeof(*sorted), compare_causes);
    *causes = before;
    for (size_t i = 0; i < n; i++) {
        kube_causes_add(c->arena, causes, sorted[i].reason, sorted[i].field, sorted[i].message);
    }
}
