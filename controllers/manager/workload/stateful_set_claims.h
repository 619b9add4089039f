/* stateful_set_claims.h - the volume claims of a StatefulSet's pods.
 *
 * What        Each claim template gives each pod the claim "TEMPLATE-POD".
 * Callers     stateful_set.c.
 * Thread      the manager's.
 * Invariants  No claim is deleted here. The retention policy only chooses a claim's owner, and the
 *             garbage collector does the rest.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_STATEFUL_SET_CLAIMS_H
#define CONTROLLERS_MANAGER_WORKLOAD_STATEFUL_SET_CLAIMS_H

#include "controllers/manager/workload/common.h"

/* Give a new pod its volumes. They replace the template's volumes of the same names. */
void stateful_claims_mount(struct arena *a, const struct val *set, struct val *pod);
/* Whether a claim that a new pod needs is being deleted, or will be deleted because an earlier pod
 * of that name owns it. */
bool stateful_claims_are_leaving(struct sync *s, const struct val *set, const struct val *pod);
/* Create the pod's missing claims. Returns the first of these actions, or NULL. */
struct action *stateful_claims_create(struct sync *s, const struct val *set, const struct val *pod);
/* Give the pod's claims the owner that the retention policy asks for. Returns the action that has
 * to succeed before the pod is deleted, or NULL if nothing changes. No other action depends on
 * these. */
const struct action *stateful_claims_set_owner(struct sync *s, const struct val *set,
                                               const struct val *pod, bool is_scaled_away);

#endif
