/* policy_status.c - check a ValidatingAdmissionPolicy against the kinds that it matches.
 *
 * At admission `object` has no static type. Here each expression is compiled once for each matched
 * kind, and the findings become warnings in the status. Wildcards are not expanded.
 * The schemas of custom resources are fetched as OpenAPI when needed, so no definition is cached.
 */
#include "api/kube/cel/policy.h"
#include "api/kube/object/names.h"
#include "controllers/manager/all.h"

#define NAME "validatingadmissionpolicy-status-controller"
#define X_KIND "x-kubernetes-group-version-kind"
#define PAIRS_MAX 100u             /* of group and version; further ones are not fetched */
#define KINDS_MAX 10u              /* as upstream; further ones are not checked */
#define WARNINGS_BYTES_MAX 262144u /* further warnings are dropped */

struct survey {
    struct sync *sync;
    const struct val *spec;
    struct dict known; /* types */
    const struct cel_type *params;
    struct kind {
        const char *name; /* "apps/v1, Kind=Deployment" */
        struct cel_policy *scope;
    } kinds[KINDS_MAX];
    size_t n_kinds;
    struct val *warnings;
    size_t warnings_bytes;
};

static bool is_matched(const struct val *spec, const struct kube_resource *resource)
{
    VAL_EACH (rule, val_at(spec, "matchConstraints.resourceRules")) {
        if (val_contains(val_at(rule, "resources"), resource->plural) &&
            val_contains(val_at(rule, "apiGroups"), resource->group) &&
            val_contains(val_at(rule, "apiVersions"), resource->version)) {
            return true;
        }
    }
    return false;
}

/* The `definition` of a custom resource is its schema here. Returns NULL without one. */
static const struct cel_type *type_of(struct survey *survey, const struct kube_resource *resource)
{
    if (resource->type != NULL) {
        return cel_type_of_builtin(&survey->known, resource->type);
    }
    const struct cel_type *declared =
        cel_type_of_schema(&survey->known, resource->definition, true);
    if (declared == NULL || declared->kind != CEL_OBJECT) {
        return declared;
    }
    struct cel_type *type = cel_type_object(survey->sync->arena, resource->kind, NULL);
    DICT_EACH (field, &declared->fields) {
        dict_put(&type->fields, field->key, field->value);
    }
    cel_type_add_field(type, "metadata",
                       cel_type_of_builtin(&survey->known, KUBE_TYPE(meta_v1_ObjectMeta)));
    return type;
}

static void consider(struct survey *survey, const struct kube_resource *resource)
{
    struct arena *a = survey->sync->arena;
    if (val_str_is(survey->spec, "paramKind.kind", resource->kind) &&
        val_str_is(survey->spec, "paramKind.apiVersion", resource->api_version)) {
        survey->params = type_of(survey, resource);
    }
    bool wanted = survey->n_kinds < KINDS_MAX && is_matched(survey->spec, resource);
    const struct cel_type *type = wanted ? type_of(survey, resource) : NULL;
    if (type == NULL) {
        return;
    }
    struct kind kind = {
        str_printf(a, "%s/%s, Kind=%s", resource->group, resource->version, resource->kind),
        cel_policy_create(a, survey->spec)};
    kind.scope->environment.variables[CEL_SLOT_OBJECT].type = type;
    kind.scope->environment.variables[CEL_SLOT_OLD_OBJECT].type = type;
    size_t at = survey->n_kinds++;
    for (; at > 0 && strcmp(survey->kinds[at - 1].name, kind.name) > 0; at--) {
        survey->kinds[at] = survey->kinds[at - 1];
    }
    survey->kinds[at] = kind;
}

static void consider_document(struct survey *survey, const struct val *document)
{
    struct arena *a = survey->sync->arena;
    struct dict schemas = {.arena = a};
    VAL_EACH (schema, val_at(document, "components.schemas")) {
        dict_put(&schemas, val_slice(val_first(val_get(schema, X_KIND)), "kind"), schema);
    }
    VAL_EACH (path, val_at(document, "paths")) {
        const struct val *kind = val_at(path, "get." X_KIND);
        struct kube_resource resource = {.group = val_str(kind, "group"),
                                         .version = val_str(kind, "version"),
                                         .kind = val_str(kind, "kind"),
                                         .definition = dict_get(&schemas, val_slice(kind, "kind"))};
        resource.api_version = str_printf(a, "%s/%s", resource.group, resource.version);
        const char *prefix = str_printf(a, "/apis/%s/", resource.api_version);
        if (str_starts(path->key, prefix) && strchr(path->key + strlen(prefix), '/') == NULL) {
            resource.plural = path->key + strlen(prefix);
            consider(survey, &resource);
        }
    }
}

static void fetch_document(struct sync *s, struct dict *asked, const char *api_version,
                           int64_t generation)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        if (str_eq(kube_resources[i].api_version, api_version)) {
            return;
        }
    }
    if (asked->n <= KINDS_MAX && name_is_valid(NAME_QUALIFIED, api_version) &&
        dict_add(asked, slice_str(api_version))) {
        struct action *get =
            act_request(s, "GET", str_printf(s->arena, "/openapi/v3/apis/%s", api_version), NULL);
        get->harmless_code = 404;
        get->despite_failure = true;
        get->memo = val_new_int(s->arena, generation);
    }
}

/* Returns false when the policy names only built-in kinds. */
static bool fetch_documents(struct sync *s, const struct val *spec, int64_t generation)
{
    struct dict asked = {.arena = s->arena};
    size_t n_pairs = 0;
    fetch_document(s, &asked, val_str(spec, "paramKind.apiVersion"), generation);
    VAL_EACH (rule, val_at(spec, "matchConstraints.resourceRules")) {
        VAL_EACH (group, val_at(rule, "apiGroups")) {
            const struct val *version = val_first(val_at(rule, "apiVersions"));
            for (; version != NULL && n_pairs++ < PAIRS_MAX; version = version->next) {
                fetch_document(
                    s, &asked,
                    str_printf(s->arena, "%s/%s", val_str(group, ""), val_str(version, "")),
                    generation);
            }
        }
    }
    return asked.n > 0;
}

static void find_kinds(struct survey *survey)
{
    struct sync *s = survey->sync;
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        consider(survey, &kube_resources[i]);
    }
    for (const struct action *get = s->previous; get != NULL; get = get->next) {
        consider_document(survey, get->reply);
    }
    for (size_t i = 0; i < survey->n_kinds; i++) {
        struct cel_policy *scope = survey->kinds[i].scope;
        if (survey->params != NULL) {
            scope->environment.variables[CEL_SLOT_PARAMS].type = survey->params;
        }
        VAL_EACH (variable, val_at(survey->spec, "variables")) {
            cel_policy_declare(scope, variable);
        }
    }
}

static void check_expression(struct survey *survey, size_t index, const struct val *expression)
{
    struct arena *a = survey->sync->arena;
    struct bytes text = {0};
    for (size_t i = 0; expression != NULL && i < survey->n_kinds; i++) {
        const struct kind *kind = &survey->kinds[i];
        const char *error =
            cel_compile(a, &kind->scope->environment, val_slice(expression, ""))->error;
        if (error != NULL) {
            bytes_printf(&text, "%s%s: %s\n", text.len > 0 ? "\n" : "", kind->name, error);
        }
    }
    survey->warnings_bytes += text.len;
    if (text.len > 0 && survey->warnings_bytes <= WARNINGS_BYTES_MAX) {
        struct val *warning = val_push(survey->warnings, val_new_map(a));
        val_set_str(a, warning, "fieldRef",
                    str_printf(a, "spec.validations[%zu].%s", index, expression->key));
        val_add(warning, "warning", val_new_slice(a, bytes_slice(&text)));
    }
    bytes_deinit(&text);
}

static void sync_policy(struct sync *s)
{
    struct arena *a = s->arena;
    const struct val *policy = sync_object(s, KUBE_RESOURCE(validatingadmissionpolicies));
    int64_t generation = val_int(policy, "metadata.generation");
    if (generation <= val_int(policy, "status.observedGeneration")) {
        return;
    }
    bool fetched = s->previous != NULL && val_int(s->previous->memo, "") == generation;
    if (!fetched && fetch_documents(s, val_at(policy, "spec"), generation)) {
        return;
    }
    struct survey survey = {
        .sync = s, .spec = val_at(policy, "spec"), .known.arena = a, .warnings = val_new_list(a)};
    find_kinds(&survey);
    size_t index = 0;
    VAL_EACH (validation, val_at(survey.spec, "validations")) {
        check_expression(&survey, index, val_at(validation, "expression"));
        check_expression(&survey, index++, val_at(validation, "messageExpression"));
    }
    struct val *changed = val_clone(a, policy);
    val_set_int(a, changed, "status.observedGeneration", generation);
    val_set(a, changed, "status.typeChecking.expressionWarnings", survey.warnings);
    act_update(s, KUBE_RESOURCE(validatingadmissionpolicies), "status", policy, changed);
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(validatingadmissionpolicies), sync_enqueue_object},
    {0},
};

const struct controller policy_status_controller = {
    .name = NAME,
    .account = NAME,
    .watches = watches,
    .sync = sync_policy,
};
