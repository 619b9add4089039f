/* expressions.h - CEL over one request, for webhooks and policies.
 *
 * What        The values of object, request, authorizer and the other variables; match conditions.
 * Callers     the files of api/kube/admit.
 * Thread      the server's loop. An evaluation may suspend the request's task.
 */
#ifndef API_KUBE_ADMIT_EXPRESSIONS_H
#define API_KUBE_ADMIT_EXPRESSIONS_H

#include "api/kube/admit/subject.h"
#include "api/kube/cel/policy.h"

struct admit_expression {
    const struct admit_expression *next;
    const struct val *entry; /* the MatchCondition, Validation, AuditAnnotation or Mutation */
    const char *text;
    const struct cel_program *program;
    const struct cel_program *message; /* the entry's compiled messageExpression; may be NULL */
};

/* Compiles a list of match conditions, validations, annotations or mutations, and borrows that
 * list. Pass CEL_USE_APPLY for mutations, also if some of them are JSON patches. */
const struct admit_expression *admit_compile(struct cel_policy *scope, const struct val *entries,
                                             enum cel_use use);

/* What expressions can refer to besides the request and its objects. Each field may be NULL. */
struct admit_inputs {
    const struct cel_policy *scope;
    const struct val *params, *namespace;
};

/* Evaluates expressions for one request. It must not be moved in memory between init and deinit,
 * and the results of evaluations are valid until deinit. */
struct admit_evaluator {
    struct cel_run run;
    const struct cel_policy *scope;
    struct cel_value values[CEL_VARIABLES_MAX];
    struct cel_value evaluated; /* the policy's variables so far, by name */
    uint64_t budget;
};

void admit_evaluator_init(struct admit_evaluator *e, struct kube_admission *ad,
                          const struct admit_subject *subject, struct admit_inputs inputs);
void admit_evaluator_deinit(struct admit_evaluator *e);
/* Evaluates one expression. If that fails, the result is an error value that quotes the
 * expression. */
struct cel_value admit_evaluate(struct admit_evaluator *e,
                                const struct admit_expression *expression);
bool admit_is_out_of_budget(const struct admit_evaluator *e);

/* Do all conditions hold? When none is false but some fail, *error is set and the result is false.
 * `params` may be NULL. */
bool admit_conditions_hold(struct kube_admission *ad, const struct admit_subject *subject,
                           const struct val *params, const struct admit_expression *conditions,
                           const char **error);

#endif
