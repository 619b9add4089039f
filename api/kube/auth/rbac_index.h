/* rbac_index.h - the rules of a user by the words in their lists.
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

/* The positions of some rules, in ascending order. */
struct rbac_holders {
    uint32_t *at;
    uint32_t n, capacity;
};

/* A rule satisfies it by being in one of the lists. Unused lists are NULL. */
struct rbac_clause {
    const struct rbac_holders *lists[RBAC_CLAUSE_LISTS];
};

struct rbac_index {
    uint64_t n_steps; /* that all questions have taken */
    /* Private. The values are struct rbac_holders. */
    struct dict verbs, groups, resources, names, paths;
    struct dict subresources; /* that a rule grants of any resource */
    struct dict prefixes;     /* of the paths that end with a star */
    struct rbac_holders of_all_names;
    struct dict prefix_lengths; /* a set of size_t */
};

/* The index borrows the list of rules. */
struct rbac_index rbac_index_of(struct arena *a, const struct val *rules);

struct rbac_clause rbac_index_verb(struct rbac_index *index, const char *verb);
struct rbac_clause rbac_index_group(struct rbac_index *index, const char *group);
/* `resource` includes its subresource. */
struct rbac_clause rbac_index_resource(struct rbac_index *index, const char *resource);
/* NULL stands for all objects. */
struct rbac_clause rbac_index_name(struct rbac_index *index, const char *name);

/* Whether one rule satisfies all `n` clauses. */
bool rbac_index_grants(struct rbac_index *index, const struct rbac_clause *clauses, size_t n);
bool rbac_index_grants_path(struct rbac_index *index, struct rbac_clause verb, const char *path);

#endif
