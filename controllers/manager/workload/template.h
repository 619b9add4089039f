/* template.h - the identity of a pod template.
 *
 * What        The hash that names a new ReplicaSet or ControllerRevision, and the comparison that
 *             finds an existing ReplicaSet.
 * Callers     controllers/manager/workload.
 * Thread      the arena's owner.
 * Invariants  The hash looks like upstream's but has another value. Nothing is looked up by it.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_TEMPLATE_H
#define CONTROLLERS_MANAGER_WORKLOAD_TEMPLATE_H

#include "api/kube/object/val.h"

#define TEMPLATE_HASH_LABEL "pod-template-hash"

/* Returns spec.template without the defaults that newer releases add, so that it is the same
 * whether an older or a newer API server has served it. */
const struct val *template_of_workload(struct arena *a, const struct val *workload);
/* The hash of that template and status.collisionCount. */
const char *template_hash(struct arena *a, const struct val *workload);
/* Raise status.collisionCount, which changes the hash. Call it when the name made from the hash is
 * taken. */
void template_count_collision(struct arena *a, struct val *workload);
/* Whether two cached workloads have the same spec.template.
 * TEMPLATE_HASH_LABEL, later defaults and the notation of quantities do not count. */
bool template_is_shared(struct arena *a, const struct val *x, const struct val *y);

#endif
