/* rbac_rule.h - what a PolicyRule allows.
 *
 * What        Pure functions over rbac/v1 PolicyRule trees.
 * Callers     rbac.c and escalation.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_AUTH_RBAC_RULE_H
#define API_KUBE_AUTH_RBAC_RULE_H

#include "api/kube/auth/authz.h"

/* The most missing rights that one refusal lists. The rest is left out. */
#define RBAC_MISSING_MAX 1000u
/* The most bytes that this list may take. The rest is left out. */
#define RBAC_MISSING_BYTES_MAX 1048576u
/* The most search steps (rbac_index.h) in one check for escalation. Beyond them the check fails. */
#define RBAC_STEPS_MAX 20000000u

/* Does the rule allow this? The strings of `access` are not NULL. */
bool rbac_rule_allows(const struct val *rule, const struct kube_access *access);
/* The rights in the list of rules `wanted` that the list `held` lacks, one rule a line.
 * "" when `held` covers them all. */
const char *rbac_rules_missing(struct arena *a, const struct val *held, const struct val *wanted);
/* A list of rules that allows everything. */
struct val *rbac_rules_everything(struct arena *a);

#endif
