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

#define CEL_ISSUES_MAX 20u /* compile errors kept for one expression; the rest is dropped */

enum cel_node_kind {
    NODE_LITERAL,
    NODE_NAME, /* the checker turns it into NODE_VARIABLE, NODE_LOCAL, or the literal of a type */
    NODE_VARIABLE,
    NODE_LOCAL,
    NODE_SELECT, /* args[0].name */
    NODE_HAS,
    NODE_CALL,
    NODE_AND, /* it has two or more operands */
    NODE_OR,
    NODE_CHOICE, /* args[0] ? args[1] : args[2] */
    NODE_LIST,
    NODE_MAP,    /* keys and values alternate */
    NODE_OBJECT, /* field names, which are literals, and values alternate */
    NODE_MACRO,  /* args[0] is the range: the value that the macro works on */
};

enum cel_macro_kind {
    MACRO_ALL,
    MACRO_EXISTS,
    MACRO_EXISTS_ONE,
    MACRO_LIST, /* the macros that build a list: map, filter and transformList */
    MACRO_MAP,
    MACRO_ENTRIES,
    MACRO_SORT,
    /* This kind and the following ones bind a single value, and do not loop over a collection. */
    MACRO_OPT_MAP,
    MACRO_OPT_FLAT_MAP,
    MACRO_BIND,
};

/* Describes one macro. Upstream expands a macro to a loop, and `base_cost` and `item_cost` are what
 * that loop costs there. */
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
    uint32_t accepts[CEL_ARGUMENTS_MAX]; /* for each argument, its allowed kinds as a CEL_SET */
};

struct cel_node {
    enum cel_node_kind kind;
    uint32_t offset; /* the position in the source text, for error messages */
    uint32_t height;
    uint32_t n;
    struct cel_node **args;
    const char *name;
    const struct cel_type *type;
    bool has_receiver;   /* NODE_CALL: it is written as args[0].name(...) */
    bool optional;       /* NODE_SELECT: it is written as x.?name */
    bool optional_entry; /* it is an element or value of a literal, and is marked with ? */
    /* Whether the result was computed at compile time. It is then in `value`, or in *result for a
     * NODE_CALL. */
    bool constant;
    union {
        struct cel_value value;
        /* For NODE_SELECT and NODE_HAS, the field's name with escapes such as __dash__ decoded. */
        struct slice field;
        /* For a NODE_VARIABLE, its index in the environment. For a NODE_LOCAL, how many locals in
         * scope were declared after it. */
        uint32_t slot;
        struct {
            const struct cel_overload *overloads;
            const struct kube_regex *regex;
            struct cel_value *result;
        };
        struct {
            const struct cel_macro *macro; /* in `args`, its variables follow the range */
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
    /* The value of a TOKEN_LITERAL. For a TOKEN_NUMBER, only value.kind is set. */
    struct cel_value value;
};

struct cel_compiler {
    struct arena *arena;   /* holds the program, and outlives the compilation */
    struct arena *scratch; /* holds what only this compilation needs */
    const struct cel_environment *environment;
    struct cel_program *program;
    struct slice source; /* the expression's text, followed by a NUL */
    struct cel_issue {
        uint32_t offset;
        const char *message;
    } issues[CEL_ISSUES_MAX]; /* sorted by offset */
    size_t n_issues;
    /* An error from precomputing constants. It is reported only if `issues` is empty. */
    const char *constant_error;
    bool is_strict;

    struct cel_token token; /* the next token; TOKEN_END once an issue has been reported */
    unsigned depth;

    /* The inferences of type parameters so far, the newest first, so that they can be undone. */
    struct cel_inference *inferences;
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
/* If `call` is the use of a macro, returns the macro's node. Otherwise returns `call` unchanged. */
struct cel_node *cel_expand(struct cel_compiler *c, struct cel_node *call);
/* Returns the property name that a CEL identifier stands for. Kubernetes spells the property a-b as
 * a__dash__b, and a reserved word as __if__. */
struct slice cel_unescape(struct arena *a, const char *name);
void cel_check(struct cel_compiler *c, struct cel_node *root);
/* Move the types into the program's arena, check literals and compute constants. */
void cel_finish(struct cel_compiler *c, struct cel_node *node, bool may_mix);

/* Whether the two types can be made equal. If so, it infers their type parameters accordingly. */
bool cel_unify(struct cel_compiler *c, const struct cel_type *x, const struct cel_type *y);
/* The type that covers both; dyn if they differ. `x` may be NULL. */
const struct cel_type *cel_join(struct cel_compiler *c, const struct cel_type *x,
                                const struct cel_type *y);
/* For a type parameter, returns the type that has been inferred for it. Any other type is returned
 * as it is. */
const struct cel_type *cel_inferred(const struct cel_type *type);
/* Returns a copy of `type` in `a`, with each type parameter replaced by its inferred type, or by
 * dyn if it has none. */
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
