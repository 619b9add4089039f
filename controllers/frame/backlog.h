/* backlog.h - slow a workload that has asked for far more pods than find a node.
 *
 * What        A workload's *backlog* is its pods that wait for a node. Below BACKLOG_PODS it creates
 *             as fast as it can, which keeps the scheduler busy. From there on it shares one rate
 *             with all others in that state.
 *             See controllers/README.md, "One object cannot swamp the cluster".
 * Callers     the controllers whose number of pods a user states.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_BACKLOG_H
#define CONTROLLERS_FRAME_BACKLOG_H

#include "controllers/frame/controller.h"

#define BACKLOG_PODS 2000
#define BACKLOG_PODS_PER_S 20 /* as kube-controller-manager's default rate of requests */

/* How many of `n_wanted` pods the sync may create beside the `pods` of `owner`. Ask at most once in
 * a sync, and only in order to create. After a 0 the key is synced again once it has been granted a
 * permit. */
int64_t backlog_allow(struct sync *s, const struct val *owner, struct objects pods,
                      int64_t n_wanted);

#endif
