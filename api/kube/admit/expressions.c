/* expressions.c - the variables of admission. A policy's own are evaluated when first read. */
#include "api/kube/admit/expressions.h"

#include "api/kube/auth/authz.h"
#include "api/kube/identity/identity.h"

#define CONDITIONS_BUDGET 2500000u /* as upstream */
#define SCRATCH_BYTES 16384u

const struct admit_expression *admit_compile(struct cel_policy *scope, const struct val *entries,
                                             enum cel_use use)
{
    static const char *const paths[] = {
        [CEL_USE_CONDITION] = "expression",
        [CEL_USE_VALIDATION] = "expression",
        [CEL_USE_ANNOTATION] = "valueExpression",
        [CEL_USE_APPLY] = "applyConfiguration.expression",
        [CEL_USE_JSON_PATCH] = "jsonPatch.expression",
    };
    const struct admit_expression *first = NULL;
    const struct admit_expression **link = &first;
    VAL_EACH (entry, entries) {
        enum cel_use own = val_has(entry, "jsonPatch") ? CEL_USE_JSON_PATCH : use;
        struct admit_expression *e = xarena_calloc(scope->arena, 1, sizeof *e);
        e->entry = entry;
        e->text = val_str(entry, paths[own]);
        e->program = cel_policy_compile(scope, own, val_slice(entry, paths[own]));
        if (val_has(entry, "messageExpression")) {
            e->message =
                cel_policy_compile(scope, CEL_USE_MESSAGE, val_slice(entry, "messageExpression"));
        }
        *link = e;
        link = &e->next;
    }
    return first;
}

static struct cel_decision authorize(void *request, const struct cel_access *question)
{
    struct kube_request *r = request;
    const char *const *part = question->parts;
    struct kube_user user = r->user;
    if (part[CEL_ACCESS_ACCOUNT] != NULL) {
        const char *namespace = part[CEL_ACCESS_ACCOUNT_NAMESPACE];
        user = (struct kube_user){
            .name = kube_account_user(r->arena, namespace, part[CEL_ACCESS_ACCOUNT]),
            .uid = "",
            .groups = kube_account_groups(r->arena, namespace)};
    }
    const struct kube_access access = {
        .user = &user,
        .path = part[CEL_ACCESS_PATH],
        .field_selector = part[CEL_ACCESS_FIELD_SELECTOR],
        .label_selector = part[CEL_ACCESS_LABEL_SELECTOR],
        .target = {.is_resource = part[CEL_ACCESS_PATH] == NULL,
                   .verb = part[CEL_ACCESS_VERB],
                   .group = part[CEL_ACCESS_GROUP],
                   .version = "*",
                   .plural = part[CEL_ACCESS_RESOURCE],
                   .subresource = part[CEL_ACCESS_SUBRESOURCE],
                   .namespace = part[CEL_ACCESS_NAMESPACE],
                   .name = part[CEL_ACCESS_NAME]},
    };
    struct kube_decision decision = kube_authz_decide(r, &access);
    return (struct cel_decision){
        .allowed = decision.allowed, .reason = decision.reason, .error = decision.error};
}

static bool supply_variable(struct cel_run *run, void *context, struct slice name,
                            struct cel_value *out)
{
    const struct admit_evaluator *e = context;
    const struct cel_program *program = dict_get(&e->scope->variables, name);
    if (program == NULL) {
        return false;
    }
    if (cel_find(run, e->evaluated, cel_string(name), out)) {
        return true;
    }
    *out = admit_is_out_of_budget(e) ? cel_error(CEL_OUT_OF_BUDGET)
                                     : cel_evaluate(run, program, e->values);
    if (out->kind == CEL_ERROR) {
        *out = cel_errorf(run, "composited variable %s fails to %s: %s",
                          str_quote_slice(run->arena, name),
                          program->error != NULL ? "compile" : "evaluate", out->error);
    }
    cel_insert(run, e->evaluated, cel_string(name), *out);
    return true;
}

void admit_evaluator_init(struct admit_evaluator *e, struct kube_admission *ad,
                          const struct admit_subject *subject, struct admit_inputs inputs)
{
    const struct val *const trees[] = {
        [CEL_SLOT_OBJECT] = subject->object,     [CEL_SLOT_OLD_OBJECT] = subject->old,
        [CEL_SLOT_PARAMS] = inputs.params,       [CEL_SLOT_REQUEST] = subject->request,
        [CEL_SLOT_NAMESPACE] = inputs.namespace,
    };
    const struct cel_access anything = {0};
    const struct cel_access own = {{
        [CEL_ACCESS_GROUP] = ad->group,
        [CEL_ACCESS_RESOURCE] = ad->plural,
        [CEL_ACCESS_SUBRESOURCE] = ad->subresource,
        [CEL_ACCESS_NAMESPACE] = val_str(subject->request, "namespace"),
        [CEL_ACCESS_NAME] = ad->name,
    }};
    *e = (struct admit_evaluator){.scope = inputs.scope, .budget = CEL_BUDGET};
    struct cel_run *run = &e->run;
    *run = (struct cel_run){
        .arena = xarena_create(SCRATCH_BYTES),
        .authorize = authorize,
        .context = ad->request,
        .pause = kube_request_pause,
        .pause_arg = ad->request,
    };
    for (size_t i = 0; i < ARRAY_LEN(trees); i++) {
        e->values[i] = cel_import(run, trees[i], CEL_TYPE_OF(DYN));
    }
    e->values[CEL_SLOT_AUTHORIZER] = cel_opaque(run, CEL_AUTHORIZER, &anything, sizeof anything);
    e->values[CEL_SLOT_REQUEST_RESOURCE] = cel_opaque(run, CEL_RESOURCE_CHECK, &own, sizeof own);
    if (inputs.scope != NULL) {
        e->evaluated = cel_collection_new(run, CEL_TYPE_OF(MAP));
        e->values[CEL_SLOT_VARIABLES] = cel_collection_new(run, CEL_TYPE_OF(MAP));
        e->values[CEL_SLOT_VARIABLES].collection->supply = supply_variable;
        e->values[CEL_SLOT_VARIABLES].collection->context = e;
    }
}

void admit_evaluator_deinit(struct admit_evaluator *e)
{
    arena_destroy(&e->run.arena);
}

struct cel_value admit_evaluate(struct admit_evaluator *e,
                                const struct admit_expression *expression)
{
    if (expression->program->error != NULL) {
        return cel_errorf(&e->run, "compilation error: %s", expression->program->error);
    }
    struct cel_value result = cel_evaluate(&e->run, expression->program, e->values);
    if (admit_is_out_of_budget(e)) {
        return cel_error(CEL_OUT_OF_BUDGET);
    }
    if (result.kind == CEL_ERROR) {
        return cel_errorf(&e->run, "expression '%s' resulted in error: %.*s", expression->text,
                          (int)CEL_MESSAGE_BYTES_MAX, result.error);
    }
    return result;
}

bool admit_is_out_of_budget(const struct admit_evaluator *e)
{
    return e->run.total_cost > e->budget;
}

bool admit_conditions_hold(struct kube_admission *ad, const struct admit_subject *subject,
                           const struct val *params, const struct admit_expression *conditions,
                           const char **error)
{
    if (conditions == NULL) {
        return true;
    }
    struct admit_evaluator e;
    admit_evaluator_init(&e, ad, subject, (struct admit_inputs){.params = params});
    e.budget = CONDITIONS_BUDGET;
    struct bytes errors = {0};
    size_t n_errors = 0;
    bool refuted = false;
    for (; conditions != NULL && !refuted && !admit_is_out_of_budget(&e);
         conditions = conditions->next) {
        struct cel_value result = admit_evaluate(&e, conditions);
        refuted = result.kind == CEL_BOOL && !result.boolean;
        if (result.kind == CEL_ERROR) {
            bytes_printf(&errors, "%s%s", n_errors++ > 0 ? ", " : "", result.error);
        }
    }
    const char *joined = str_take_bytes(e.run.arena, &errors);
    if (!refuted && n_errors > 0) {
        *error = str_printf(ad->arena, n_errors > 1 ? "[%s]" : "%s", joined);
    }
    admit_evaluator_deinit(&e);
    return !refuted && n_errors == 0;
}
