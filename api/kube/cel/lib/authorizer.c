/* authorizer.c - questions to the server's authorizer. Each call adds a part to the question. */
#include "api/kube/cel/library.h"
#include "api/kube/object/names.h"

enum { ALLOWED, REASON, ERRORED, ERROR };

/* The receiver with the parts that the arguments give, from the variant on. */
static struct cel_access extended(const struct cel_call *call)
{
    struct cel_access access = *(const struct cel_access *)call->args[0].opaque;
    for (size_t i = 1; i < call->n; i++) {
        access.parts[(size_t)call->variant + i - 1] = cel_c_string(call->run, call->args[i].text);
    }
    return access;
}

static struct cel_value narrow(const struct cel_call *call)
{
    struct cel_access access = extended(call);
    bool is_path = call->variant == CEL_ACCESS_PATH;
    if ((is_path || call->variant == CEL_ACCESS_RESOURCE) &&
        *str_trim(call->run->arena, access.parts[call->variant]) == '\0') {
        return cel_error(is_path ? "path must not be empty" : "resource must not be empty");
    }
    return cel_opaque(call->run, call->result, &access, sizeof access);
}

static struct cel_value service_account(const struct cel_call *call)
{
    struct cel_access access = extended(call);
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, access.parts[CEL_ACCESS_ACCOUNT])) {
        return cel_error("Invalid service account name");
    }
    if (!name_is_valid(NAME_DNS_LABEL, access.parts[CEL_ACCESS_ACCOUNT_NAMESPACE])) {
        return cel_error("Invalid service account namespace");
    }
    return cel_opaque(call->run, CEL_AUTHORIZER, &access, sizeof access);
}

static struct cel_value check(const struct cel_call *call)
{
    struct cel_access access = extended(call);
    struct cel_decision decision = call->run->authorize(call->run->context, &access);
    return cel_opaque(call->run, CEL_DECISION, &decision, sizeof decision);
}

static struct cel_value outcome(const struct cel_call *call)
{
    const struct cel_decision *decision = call->args[0].opaque;
    if (call->variant == ALLOWED || call->variant == ERRORED) {
        return cel_bool(call->variant == ALLOWED ? decision->allowed : decision->error != NULL);
    }
    const char *text = call->variant == REASON ? decision->reason : decision->error;
    return cel_str(text != NULL ? text : "");
}

#define NARROWS "ResourceCheck.(string) ResourceCheck"

const struct cel_function cel_authorizer_functions[] = {
    {"serviceAccount", "Authorizer.(string,string) Authorizer", service_account, COST_UNIT,
     CEL_ACCESS_ACCOUNT_NAMESPACE},
    {"path", "Authorizer.(string) PathCheck", narrow, COST_UNIT, CEL_ACCESS_PATH},
    {"group", "Authorizer.(string) GroupCheck", narrow, COST_UNIT, CEL_ACCESS_GROUP},
    {"resource", "GroupCheck.(string) ResourceCheck", narrow, COST_UNIT, CEL_ACCESS_RESOURCE},
    {"subresource", NARROWS, narrow, COST_UNIT, CEL_ACCESS_SUBRESOURCE},
    {"namespace", NARROWS, narrow, COST_UNIT, CEL_ACCESS_NAMESPACE},
    {"name", NARROWS, narrow, COST_UNIT, CEL_ACCESS_NAME},
    {"fieldSelector", NARROWS, narrow, COST_SELECTOR, CEL_ACCESS_FIELD_SELECTOR},
    {"labelSelector", NARROWS, narrow, COST_SELECTOR, CEL_ACCESS_LABEL_SELECTOR},
    {"check", "PathCheck.(string) Decision", check, COST_AUTHORIZE, CEL_ACCESS_VERB},
    {"check", "ResourceCheck.(string) Decision", check, COST_AUTHORIZE, CEL_ACCESS_VERB},
    {"allowed", "Decision.() bool", outcome, COST_UNIT, ALLOWED},
    {"reason", "Decision.() string", outcome, COST_UNIT, REASON},
    {"errored", "Decision.() bool", outcome, COST_UNIT, ERRORED},
    {"error", "Decision.() string", outcome, COST_UNIT, ERROR},
    {0},
};
