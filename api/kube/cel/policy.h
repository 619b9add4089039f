/* policy.h - the expressions of admission policies and of webhooks' match conditions.
 *
 * What        Their variables, and the result type that each use requires.
 * Callers     validation, admission, the controller that checks the types of policies.
 * Thread      any; after its last compilation a policy is read only.
 */
#ifndef API_KUBE_CEL_POLICY_H
#define API_KUBE_CEL_POLICY_H

#include "api/kube/cel/cel.h"

enum cel_policy_slot {
    CEL_SLOT_OBJECT,
    CEL_SLOT_OLD_OBJECT,
    CEL_SLOT_PARAMS,
    CEL_SLOT_REQUEST,
    CEL_SLOT_NAMESPACE,
    CEL_SLOT_AUTHORIZER,
    CEL_SLOT_REQUEST_RESOURCE,
    CEL_SLOT_VARIABLES,
};

enum cel_use {
    CEL_USE_CONDITION,
    CEL_USE_VARIABLE,
    CEL_USE_VALIDATION,
    CEL_USE_MESSAGE,
    CEL_USE_ANNOTATION,
    CEL_USE_APPLY,
    CEL_USE_JSON_PATCH,
};

struct cel_policy {
    struct arena *arena;
    /* The variables, indexed by enum cel_policy_slot. The objects and `params` have the type dyn
     * until the caller gives them another. */
    struct cel_environment environment;
    struct cel_type *variables_type;
    struct dict variables; /* the compiled programs of spec.variables, by name */
    bool uses_namespace;   /* an expression that was compiled so far reads namespaceObject */
};

/* `spec` is that of a policy, and NULL for webhooks. Nothing is compiled yet. */
struct cel_policy *cel_policy_create(struct arena *a, const struct val *spec);
/* Compiles one expression for `use`. On failure, the program's `error` is the complete message that
 * upstream gives. */
const struct cel_program *cel_policy_compile(struct cel_policy *policy, enum cel_use use,
                                             struct slice expression);
/* Compile and borrow an element of spec.variables. Later expressions can refer to it. */
const struct cel_program *cel_policy_declare(struct cel_policy *policy, const struct val *variable);

#endif
