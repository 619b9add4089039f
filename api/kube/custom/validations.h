/* validations.h - the rules in x-kubernetes-validations.
 *
 * What        validations.c compiles them, check_validations.c checks them within a definition,
 *             and enforce.c applies them to an object.
 * Callers     the files of this folder.
 * Thread      any; compiled rules are read only.
 */
#ifndef API_KUBE_CUSTOM_VALIDATIONS_H
#define API_KUBE_CUSTOM_VALIDATIONS_H

#include "api/kube/cel/cel.h"
#include "api/kube/custom/constraints.h"

enum { CUSTOM_SELF, CUSTOM_OLD_SELF };

struct custom_rule {
    const struct val *source;          /* the ValidationRule */
    const struct cel_program *test;    /* its `error` is upstream's whole message */
    const struct cel_program *message; /* likewise; may be NULL */
    const char *field;                 /* fieldPath as causes show it; NULL when it is invalid */
};

/* The rules of one node of a schema. */
struct custom_validations {
    const struct cel_type *self; /* NULL when the schema gives no type */
    size_t n;
    struct custom_rule rules[];
};

/* The `rule` or the `messageExpression` of a ValidationRule. `is_strict` is as in cel_environment. */
const struct cel_program *custom_compile_rule(struct arena *a, const struct cel_type *self,
                                              const struct val *rule, bool is_message,
                                              bool is_strict);
/* NULL when the node has no rules. Its children are compiled. `types` is as for
 * cel_type_of_schema, and the result is in its arena. */
const struct custom_validations *custom_compile_validations(struct dict *types,
                                                            const struct kube_constraints *s);
/* Check the rules of a whole schema, at which the cursor stands. `excused` starts zeroed, and is
 * shared by the versions of a definition. */
void custom_check_validations(const struct check *c, const struct kube_constraints *s,
                              struct dict *excused);
/* Apply the rules at and below the cursor. `run` starts zeroed, and counts the cost. */
void custom_enforce(const struct check *c, const struct kube_constraints *s, struct cel_run *run);

#endif
