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

#include "controllers/manager/volume/volumes.h"

#define BINDER_RETRY_US (15 * TIMESTAMP_SECOND) /* between looks at an object that waits */
#define BINDER_RECYCLER_PREFIX "recycler-for-"

struct binder {
    struct dict volumes; /* links from the key of their claim, or else from binder_pool */
    struct dict claims;  /* links from the name of their volume, or else from binder_pool */
    struct dict users;   /* links from a claim's key to pods */
    struct dict offers;  /* records: until when a free volume is about to be taken */
};

/* The key under which the unbound objects of this one's storage class are linked. */
const char *binder_pool(struct arena *a, const struct val *object);
/* Set the phase, and the message with it. NULL when the volume already has the phase. */
struct action *binder_set_phase(struct sync *s, const struct val *volume, const char *phase,
                                const char *message);
/* The names of the claim's pods that have not ended, joined by commas. */
const char *binder_user_names(struct sync *s, const char *claim_key, bool unscheduled_only);

void binder_sync_claim(struct sync *s, const struct val *claim);
void binder_sync_volume(struct sync *s, const struct val *volume);

#endif
