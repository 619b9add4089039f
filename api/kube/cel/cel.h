/* cel.h - the Common Expression Language as Kubernetes uses it.
 *
 * What        Compilation (parser, type checker), cost estimates and bounded evaluation.
 *             policy.h and device.h declare the variables of policies and device selectors.
 * Callers     validation, custom resources, admission, controllers, the scheduler.
 * Thread      any; a program is read only.
 * Source      https://github.com/google/cel-spec
 *             https://kubernetes.io/docs/reference/using-api/cel
 */
#ifndef API_KUBE_CEL_CEL_H
#define API_KUBE_CEL_CEL_H

#include "api/kube/cel/value.h"

/* Upstream's limits. */
#define CEL_CHARACTERS_MAX 100000u /* a longer expression does not compile */
#define CEL_NESTING_MAX 250u       /* an expression that is nested deeper does not compile */
#define CEL_COST_MAX 1000000u      /* a costlier evaluation fails with CEL_TOO_COSTLY */
/* The limit for the total cost of all validation rules of one object, or of all expressions for one
 * policy binding. */
#define CEL_BUDGET 10000000u
/* If a messageExpression gives a longer text, the rule's fixed message is used. */
#define CEL_MESSAGE_BYTES_MAX 5120u

/* Upstream's cost leaves some work out, such as comparing nested lists. The next three limits cover
 * it. They apply to all evaluations of one struct cel_run together, and exceeding one gives
 * CEL_TOO_COSTLY. */
#define CEL_STEPS_MAX 50000000u
#define CEL_ARENA_BYTES_MAX ((size_t)128 << 20) /* compilation stops at this size too */
#define CEL_DEPTH_MAX 600u                      /* the deepest nesting of evaluations and values */

#define CEL_TOO_COSTLY "operation cancelled: actual cost limit exceeded"
#define CEL_OUT_OF_BUDGET                                                                          \
    "validation failed due to running out of cost budget, no further validation rules will be run"

#define CEL_VARIABLES_MAX 8u

struct cel_environment {
    struct cel_variable {
        const char *name; /* NULL: this element of the array is unused */
        const struct cel_type *type;
    } variables[CEL_VARIABLES_MAX];
    bool has_bind;    /* the macro cel.bind is available */
    bool has_patches; /* Object{}, JSONPatch{} and jsonpatch.escapeKey are available */
    /* If set, only what upstream accepts compiles. Otherwise the laxer expressions that earlier
     * releases may have stored compile too, and keep their meaning, because no migration can
     * rewrite a user's expression. */
    bool is_strict;
};

struct cel_program {
    const char *error; /* "ERROR: <input>:1:5: ..."; NULL when it compiled */
    const char *stage; /* where the error arose: "compilation" or "program instantiation" */
    const struct cel_type *type; /* the type of the result; dyn after an error */
    bool uses[CEL_VARIABLES_MAX];
    const struct cel_node *root; /* private */
};

/* The program lives in `a` and borrows the environment's types. */
struct cel_program *cel_compile(struct arena *a, const struct cel_environment *environment,
                                struct slice source);
/* The highest cost of a program that compiled strictly, saturated at UINT64_MAX. `self` is the type
 * that a validation rule is attached to, and NULL for a device selector. */
uint64_t cel_estimate(const struct cel_program *program, const struct cel_type *self);
/* `variables` is in the environment's order. A program that did not compile gives its error. */
struct cel_value cel_evaluate(struct cel_run *run, const struct cel_program *program,
                              const struct cel_value *variables);
/* The trimmed result of a messageExpression; NULL unless it is one line of text. */
const char *cel_message(struct arena *a, struct cel_value result);

/* Arithmetic on costs saturates. */
static inline uint64_t cel_cost_add(uint64_t x, uint64_t y)
{
    return x > UINT64_MAX - y ? UINT64_MAX : x + y;
}

static inline uint64_t cel_cost_multiply(uint64_t x, uint64_t y)
{
    uint64_t product;
    return __builtin_mul_overflow(x, y, &product) ? UINT64_MAX : product;
}

#endif
