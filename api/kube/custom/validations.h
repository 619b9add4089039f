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
    const struct val *source; /* the ValidationRule */
    /* The compiled `rule`. If it did not compile, its `error` is upstream's complete message. */
    const struct cel_program *test;
    /* The compiled messageExpression, with errors as in `test`. It is NULL if the rule has none. */
    const struct cel_program *message;
    const char *field; /* the rule's fieldPath, as errors print it; NULL if invalid */
};

/* The rules of one node of a schema. */
struct custom_validations {
    const struct cel_type *self; /* the CEL type of `self`; NULL when the schema gives no type */
    size_t n;
    struct custom_rule rules[];
};

/* Compiles the `rule` of a ValidationRule, or with `is_message` its `messageExpression`.
 * `is_strict` is as in cel_environment. */
const struct cel_program *custom_compile_rule(struct arena *a, const struct cel_type *self,
                                              const struct val *rule, bool is_message,
                                              bool is_strict);
/* Compiles the rules of the schema node `s`, whose children must be compiled already. Returns NULL
 * if it has no rules. `types` is the table of known types for cel_type_of_schema, and the result is
 * in that table's arena. */
const struct custom_validations *custom_compile_validations(struct dict *types,
                                                            const struct kube_constraints *s);
/* Validates the rules of the whole schema at the cursor. `excused` collects the expressions that
 * fail in the stored definition too, which an update may keep. It starts zeroed, and is shared by
 * the versions of a definition. */
void custom_check_validations(const struct check *c, const struct kube_constraints *s,
                              struct dict *excused);
/* Apply the rules at and below the cursor. `run` starts zeroed, and counts the cost. */
void custom_enforce(const struct check *c, const struct kube_constraints *s, struct cel_run *run);

#endif
