/* selector.h - label and field selectors.
 *
 * What        One form for selector text, LabelSelector objects, plain label maps and node selector
 *             terms: a list of requirements that must all hold. `{0}` selects everything.
 * Callers     read, write, admit, auth, rules, table, controllers.
 * Thread      the arena's owner; a finished selector is read only.
 * Lifetime    A selector lives in its arena and borrows nothing from its source.
 */
#ifndef API_KUBE_OBJECT_SELECTOR_H
#define API_KUBE_OBJECT_SELECTOR_H

#include "api/kube/object/val.h"

enum selector_op {
    SELECTOR_EQUALS,
    SELECTOR_DOUBLE_EQUALS, /* labels only; it differs from EQUALS only when printed */
    SELECTOR_NOT_EQUALS,
    SELECTOR_IN,
    SELECTOR_NOT_IN,
    SELECTOR_EXISTS,
    SELECTOR_NOT_EXISTS,
    SELECTOR_GREATER,
    SELECTOR_LESS,
};

struct selector_term {
    const char *key;
    enum selector_op op;
    const char **values; /* sorted; ends with NULL */
    size_t n_values;
};

struct selector {
    struct selector_term *terms; /* sorted by key */
    size_t n_terms;
    bool nothing; /* made from an absent LabelSelector: nothing matches */
};

/* These return NULL, or upstream's message for a bad selector. Then *out matches nothing. */
MUST_CHECK const char *selector_parse_labels(struct arena *a, const char *text,
                                             struct selector *out);
/* The terms are EQUALS or NOT_EQUALS. The caller checks that the kind has their keys. */
MUST_CHECK const char *selector_parse_fields(struct arena *a, const char *text,
                                             struct selector *out);
/* From a meta/v1 LabelSelector. NULL selects nothing, and {} everything. */
MUST_CHECK const char *selector_from_object(struct arena *a, const struct val *object,
                                            struct selector *out);
/* From a list of core/v1 NodeSelectorRequirement, which may also use Gt and Lt. */
MUST_CHECK const char *selector_from_node_requirements(struct arena *a, const struct val *list,
                                                       struct selector *out);
/* From a map of labels that must all be present, as a Service has. */
struct selector selector_from_map(struct arena *a, const struct val *map);

/* Find the value under `key`, or return false. The value is used before the next lookup.
 * For field selectors an unset field is present, with the value "". */
typedef bool selector_lookup(void *context, const char *key, struct slice *value);

bool selector_matches(const struct selector *s, const struct val *labels);
bool selector_matches_with(const struct selector *s, selector_lookup *lookup, void *context);
/* Match a validated LabelSelector without compiling it. NULL matches nothing. */
bool selector_object_matches(const struct val *object, const struct val *labels);
/* Whether `labels` has every member of `map`. */
bool selector_map_matches(const struct val *map, const struct val *labels);

/* The one value that the selector allows for `key`, or NULL. */
const char *selector_exact(const struct selector *s, const char *key);
/* As label selector text: "app=web,!old,tier in (a,b)". */
const char *selector_text(struct arena *a, const struct selector *s);

#endif
