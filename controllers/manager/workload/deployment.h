/* deployment.h - one sync of a Deployment.
 *
 * What        deployment.c finds the ReplicaSets and writes them, deployment_scale.c plans their
 *             sizes, and deployment_status.c judges the progress.
 * Callers     those three files.
 * Thread      the manager's.
 * Invariants  A sync changes drafts, and writes each object once at its end.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_DEPLOYMENT_H
#define CONTROLLERS_MANAGER_WORKLOAD_DEPLOYMENT_H

#include "controllers/manager/workload/common.h"

#define ROLLOUT_DESIRED_ANNOTATION "deployment.kubernetes.io/desired-replicas"
#define ROLLOUT_MAX_ANNOTATION "deployment.kubernetes.io/max-replicas"

struct rollout_set {
    const struct val *current; /* for a set that this sync creates, the same as `draft` */
    struct val *draft;         /* the writable copy; NULL until rollout_draft makes it */
    struct val *messages;      /* the texts of the scaling Events for this set */
    int64_t replicas;          /* the size that this sync plans for the set */
};

struct rollout {
    struct sync *sync;
    const struct val *deployment;
    struct val *draft;
    int64_t replicas, surge_max, unavailable_max;
    bool is_rolling;          /* else the strategy is Recreate */
    struct rollout_set *sets; /* oldest first, with room for one more */
    size_t n_sets;
    struct rollout_set *target; /* the set with the Deployment's template, or NULL */
};

#define ROLLOUT_EACH(set, rollout)                                                                 \
    for (struct rollout_set *set = (rollout)->sets; (set) < (rollout)->sets + (rollout)->n_sets;   \
         (set)++)

/* --- deployment_scale.c --- */

/* The writable copy of a set. */
struct val *rollout_draft(const struct rollout *r, struct rollout_set *set);
/* The sum of the planned sizes. */
int64_t rollout_planned(const struct rollout *r);
/* Plan a new size for the set, and note the Deployment's desired and maximum replicas in the set's
 * annotations. */
void rollout_resize(const struct rollout *r, struct rollout_set *set, int64_t replicas);
/* The largest size that the strategy allows the target now. */
int64_t rollout_target_size(const struct rollout *r);
/* One step of a rolling update. It needs a target. */
void rollout_roll(const struct rollout *r);
/* Scale the old sets to 0. Returns whether all their pods have ended. */
bool rollout_stop_old(const struct rollout *r);
/* Whether spec.replicas has changed since the sets were sized. */
bool rollout_was_scaled(const struct rollout *r);
/* Follow spec.replicas without advancing the rollout. */
void rollout_scale(const struct rollout *r);

/* --- deployment_status.c --- */

/* Set the condition Progressing, if the Deployment has a deadline. */
void rollout_set_progress(const struct rollout *r, const char *status, const char *reason,
                          const char *message);
/* Record a pause or its end, so that paused time does not count against the deadline. */
void rollout_note_pause(const struct rollout *r);
/* Set the counts and the condition Available. */
void rollout_count(const struct rollout *r);
/* Call these two after rollout_count. rollout_judge sets the conditions Progressing and
 * ReplicaFailure. */
bool rollout_is_complete(const struct rollout *r);
void rollout_judge(const struct rollout *r);

#endif
