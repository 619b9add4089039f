/* tree.h - the syntax tree, and the passes of a compilation.
 *
 * What        scan.c cuts tokens, parse.c builds the tree, macro.c recognizes macros, check.c and
 *             unify.c add types and overloads, literals.c checks and prepares constants.
 * Callers     the files of this folder.
 * Thread      the arena's owner.
 * Invariants  A tree that parsed is at most CEL_NESTING_MAX deep.
 */
#ifndef API_KUBE_CEL_TREE_H
#define API_KUBE_CEL_TREE_H

#include "api/kube/cel/library.h"

#define CEL_ISSUES_MAX 20u /* of one expression; further ones are dropped */

enum cel_node_kind {
    NODE_LITERAL,
    NODE_NAME, /* the checker makes it a VARIABLE, a LOCAL or a LITERAL type */
    NODE_VARIABLE,
    NODE_LOCAL,
    NODE_SELECT, /* args[0].name */
    NODE_HAS,
    NODE_CALL,
    NODE_AND, /* of two or more operands */
    NODE_OR,
    NODE_CHOICE, /* args[0] ? args[1] : args[2] */
    NODE_LIST,
    NODE_MAP,    /* keys and values alternate */
    NODE_OBJECT, /* likewise; the keys are literals */
    NODE_MACRO,  /* args[0] is the range */
};

enum cel_macro_kind {
    MACRO_ALL,
    MACRO_EXISTS,
    MACRO_EXISTS_ONE,
    MACRO_LIST, /* map, filter, transformList */
    MACRO_MAP,
    MACRO_ENTRIES,
    MACRO_SORT,
    MACRO_OPT_MAP, /* from here on the range is one value */
    MACRO_OPT_FLAT_MAP,
    MACRO_BIND,
};

/* The costs are those of the loop that upstream expands the macro to. */
struct cel_macro {
    const char *name;
    enum cel_macro_kind kind;
    unsigned n_variables;
    bool has_test, has_transform;
    unsigned base_cost, item_cost;
};

struct cel_overload {
    struct cel_overload *next;
    const struct cel_function *function;
    uint32_t accepts[CEL_ARGUMENTS_MAX]; /* sets of kinds */
};

struct cel_node {
    enum cel_node_kind kind;
    uint32_t offset; /* in the source, for messages */
    uint32_t height;
    uint32_t n;
    struct cel_node **args;
    const char *name;
    const struct cel_type *type;
    bool has_receiver;   /* CALL */
    bool optional;       /* SELECT: x.?name */
    bool optional_entry; /* an element or a value marked with ? */
    bool constant;       /* `value` is the result, or in a CALL `result` */
    union {
        struct cel_value value;
        struct slice field; /* SELECT, HAS: the name without Kubernetes' escapes */
        uint32_t slot;      /* VARIABLE: its index; LOCAL: the number of locals declared later */
        struct {
            const struct cel_overload *overloads;
            const struct kube_regex *regex;
            struct cel_value *result;
        };
        struct {
            const struct cel_macro *macro; /* the variables follow the range in `args` */
            struct cel_node *test, *transform;
        };
    };
};

/* Punctuation of one character is its own token kind. */
enum {
    TOKEN_END,
    TOKEN_NAME = 256,
    TOKEN_QUOTED_NAME,
    TOKEN_LITERAL,
    TOKEN_NUMBER,
    TOKEN_OPERATOR
};

struct cel_token {
    int kind;
    uint32_t offset;
    struct slice text;
    struct cel_value value; /* LITERAL; NUMBER: only the kind */
};

struct cel_compiler {
    struct arena *arena;   /* of the program */
    struct arena *scratch; /* of this compilation */
    const struct cel_environment *environment;
    struct cel_program *program;
    struct slice source; /* a NUL follows */
    struct cel_issue {
        uint32_t offset;
        const char *message;
    } issues[CEL_ISSUES_MAX]; /* sorted by offset */
    size_t n_issues;
    const char *constant_error; /* it counts only if there is no issue */
    bool is_strict;

    struct cel_token token; /* the next one; TOKEN_END after an issue */
    unsigned depth;

    struct cel_inference *inferences; /* the newest first */
    uint64_t steps;
};

void cel_report(struct cel_compiler *c, uint32_t offset, const char *fmt, ...) PRINTF_LIKE(3, 4);
void cel_report_mismatch(struct cel_compiler *c, const struct cel_node *at,
                         const struct cel_type *expected, const struct cel_type *found);

/* Move c->token to the next token. */
void cel_scan(struct cel_compiler *c);
/* The value of c->token, which is a number. */
struct cel_value cel_scan_number(struct cel_compiler *c, bool negative);
struct cel_node *cel_parse(struct cel_compiler *c);
bool cel_is_reserved(const char *word);
/* "a.b.c" if the node is a chain of plain names; else NULL. */
const char *cel_dotted_name(struct cel_compiler *c, const struct cel_node *node);
/* The node that stands for a call: itself, unless it is a macro. */
struct cel_node *cel_expand(struct cel_compiler *c, struct cel_node *call);
/* Kubernetes spells the property a-b as a__dash__b, and a reserved word as __if__. */
struct slice cel_unescape(struct arena *a, const char *name);
void cel_check(struct cel_compiler *c, struct cel_node *root);
/* Move the types into the program's arena, check literals and compute constants. */
void cel_finish(struct cel_compiler *c, struct cel_node *node, bool may_mix);

/* Can the types be the same? If so, their parameters are inferred. */
bool cel_unify(struct cel_compiler *c, const struct cel_type *x, const struct cel_type *y);
/* The type that covers both; dyn if they differ. `x` may be NULL. */
const struct cel_type *cel_join(struct cel_compiler *c, const struct cel_type *x,
                                const struct cel_type *y);
/* What is inferred for a parameter; any other type itself. */
const struct cel_type *cel_inferred(const struct cel_type *type);
/* A copy in `a` without parameters. Those that are still open become dyn. */
const struct cel_type *cel_settle(struct cel_compiler *c, struct arena *a,
                                  const struct cel_type *type);
const char *cel_settled_text(struct cel_compiler *c, const struct cel_type *type);
bool cel_function_exists(const struct cel_compiler *c, const char *name);
/* Find the overloads of a call whose arguments have types. Returns the type of the result. */
const struct cel_type *cel_resolve_call(struct cel_compiler *c, struct cel_node *call);
const struct cel_type *cel_report_no_overload(struct cel_compiler *c, const struct cel_node *call);

/* The cost of a list, map or object literal, without its elements. */
uint64_t cel_literal_cost(const struct cel_node *node);

#endif
