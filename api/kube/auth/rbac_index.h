/* rbac_index.h - an index of a user's RBAC rules by the verbs, groups, resources, names and paths
 * that they list.
 *
 * What        Answers whether one rule grants a verb on a resource or path, without a walk over all.
 *             Each part of the question is a *clause*, and a rule has to satisfy every clause.
 * Callers     rbac_rule.c.
 * Thread      the arena's owner.
 * Invariants  A search takes at most a few steps for each rule up to the first one that fits.
 */
#ifndef API_KUBE_AUTH_RBAC_INDEX_H
#define API_KUBE_AUTH_RBAC_INDEX_H

#include "api/kube/object/val.h"

#define RBAC_CLAUSE_LISTS 3u

/* The rules that list one word, such as the verb "get", as ascending positions in the list of
 * rules. */
struct rbac_holders {
    uint32_t *at;
    uint32_t n, capacity;
};

/* One part of a question, such as its verb. A rule satisfies the clause if it is in one of the
 * lists, such as that for "get" or that for "*". Unused lists are NULL. */
struct rbac_clause {
    const struct rbac_holders *lists[RBAC_CLAUSE_LISTS];
};

struct rbac_index {
    uint64_t n_steps; /* the work that all searches have done so far, which the caller limits */
    /* Private. The values are struct rbac_holders. */
    struct dict verbs, groups, resources, names, paths;
    struct dict subresources; /* the subresources that a rule grants on every resource */
    struct dict prefixes;     /* the non-resource URLs that end with a star, by their prefix */
    struct rbac_holders of_all_names;
    struct dict prefix_lengths; /* the distinct lengths of those prefixes, as a set of size_t */
};

/* The index borrows the list of rules. */
struct rbac_index rbac_index_of(struct arena *a, const struct val *rules);

struct rbac_clause rbac_index_verb(struct rbac_index *index, const char *verb);
struct rbac_clause rbac_index_group(struct rbac_index *index, const char *group);
/* `resource` includes its subresource. */
struct rbac_clause rbac_index_resource(struct rbac_index *index, const char *resource);
/* Returns the clause for the object `name`. A NULL name asks for a right on all objects. */
struct rbac_clause rbac_index_name(struct rbac_index *index, const char *name);

/* Whether one rule satisfies all `n` clauses. */
bool rbac_index_grants(struct rbac_index *index, const struct rbac_clause *clauses, size_t n);
bool rbac_index_grants_path(struct rbac_index *index, struct rbac_clause verb, const char *path);

#endif
