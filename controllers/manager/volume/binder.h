/* binder.h - the parts of the controller that binds claims to volumes.
 *
 * What        Its indexes, and a sync for each of the two kinds.
 * Callers     binder*.c.
 * Thread      the manager's.
 * Invariants  Every write is on condition of a resourceVersion. A binding is written to the volume
 *             first, so two claims cannot both get it.
 */
#ifndef CONTROLLERS_MANAGER_VOLUME_BINDER_H
#define CONTROLLERS_MANAGER_VOLUME_BINDER_H

#include "api/kube/object/quantity.h"
#include "controllers/frame/object_index.h"
#include "controllers/manager/volume/volumes.h"

/* The time between two syncs of a claim or a volume that is waiting. */
#define BINDER_RETRY_US (15 * TIMESTAMP_SECOND)
#define BINDER_RECYCLER_PREFIX "recycler-for-"

struct binder {
    /* The first three are indexes of links.h. `volumes` is keyed by the claim that a volume's
     * claimRef names. `claims` is keyed by the name of a claim's volume, or by binder_pool if it
     * has none. `users` has the pods by the key of each claim that they use. */
    struct dict volumes;
    struct dict claims;
    struct dict users;
    /* `offers` has a time for each free volume that was just chosen for a claim. Until then no
     * other claim gets it. */
    struct dict offers;
    /* `shapes` has an object_index of the free volumes for each binder_pool. Volumes that look the
     * same to a claim share a key, so only one of them has to be checked. */
    struct dict shapes;
    struct object_index labeled; /* the free volumes again, by pool and label */
    struct object_index waiting; /* claims that found no volume, by binder_pool */
    /* `callers` leads from a claim's key to the free volumes for which binder_call_claim queued
     * it. */
    struct dict callers;
};

/* Returns the index key that all unbound claims and volumes of this object's storage class
 * share. */
const char *binder_pool(struct arena *a, const struct val *object);
/* Set the phase, and the message with it. NULL when the volume already has the phase. */
struct action *binder_set_phase(struct sync *s, const struct val *volume, const char *phase,
                                const char *message);
/* The names of the claim's pods that have not ended, joined by commas. */
const char *binder_user_names(struct sync *s, const char *claim_key, bool unscheduled_only);

struct quantity binder_capacity(const struct val *volume);
/* Returns why the volume cannot serve the claim, or NULL if it can. */
const char *binder_mismatch(const struct val *volume, const struct val *claim, bool any_class);

/* Add a volume to the indexes of free ones, or remove it. Any other is ignored, and so is NULL. */
void binder_file_volume(struct sync *s, const struct val *volume, bool present);
/* Returns the free volume that serves the claim with the least waste, or NULL. For a while no other
 * claim gets that volume. */
const struct val *binder_take_free(struct sync *s, const struct val *claim);
/* Queue one waiting claim that the volume can serve, if it is free. Accepts NULL. */
void binder_call_claim(struct sync *s, const struct val *volume);
/* Call it after the sync of a claim. Each volume for which the claim was queued, and that is still
 * free, is offered to another waiting claim. */
void binder_pass_call_on(struct sync *s);

void binder_sync_claim(struct sync *s, const struct val *claim);
void binder_sync_volume(struct sync *s, const struct val *volume);

#endif
