/* pods.h - how workloads judge, create and delete their pods.
 *
 * What        Availability, pods from templates, and creation in slow-start batches.
 * Callers     controllers/manager/workload.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_PODS_H
#define CONTROLLERS_MANAGER_WORKLOAD_PODS_H

#include "api/kube/object/pod.h"
#include "controllers/manager/workload/common.h"

#define PODS_PER_SYNC_MAX 500 /* creations or deletions; the rest waits for the next sync */

/* A pod that has neither succeeded nor failed is terminating if it is being deleted, and active
 * otherwise. */
bool pods_is_active(const struct val *pod);
bool pods_is_terminating(const struct val *pod);
/* TIMESTAMP_ZERO when the pod is not ready or the time is unknown. */
int64_t pods_ready_since(const struct val *pod);
/* Whether the pod has been ready for the owner's minReadySeconds.
 * If only time is missing, the key is queued for that moment. */
bool pods_check_available(struct sync *s, const struct val *owner, const struct val *pod);

/* A pod that `owner` controls, with a generateName. */
struct val *pods_from_template(struct arena *a, const struct val *owner,
                               const struct val *template);
/* Whether a sync's creation number `position`, from 0, joins the batch before it. Batches have
 * 1, 2, 4, ... pods, so a template that is always refused costs one request. */
bool pods_joins_batch(int64_t position);
/* These two record events about `owner`. The deletions are sent together, up to the limit,
 * and a refused one blocks nothing. Ask sync_may_create before building a pod. */
void pods_create(struct sync *s, const struct val *owner, struct val *pod, int64_t position);
void pods_delete(struct sync *s, const struct val *owner, struct objects pods);

#endif
