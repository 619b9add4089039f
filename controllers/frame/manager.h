/* manager.h - the pure core that runs a set of controllers.
 *
 * What        Owns the cache, a work queue for each controller, and the actions under way.
 *             A shell drives it:
 *               manager_set_time                 before anything else in a turn
 *               manager_discover, cache_table.h  what the server serves and stores
 *               manager_step                     until it returns false
 *               manager_next_action              send each one; manager_complete with its answer
 * Callers     controllers/client, and the simulation.
 * Thread      one.
 * Invariants  The same calls and seed give the same actions.
 */
#ifndef CONTROLLERS_FRAME_MANAGER_H
#define CONTROLLERS_FRAME_MANAGER_H

#include "controllers/frame/cache_table.h"
#include "controllers/frame/controller.h"

#define MANAGER_BUSY_KEYS_MAX 256u /* of one controller, with actions under way; others wait */
#define MANAGER_RETRY_FIRST_US INT64_C(5000) /* doubles with each failure of a key */
#define MANAGER_RETRY_MAX_US (300 * TIMESTAMP_SECOND)
#define MANAGER_SETTLE_MAX_US (300 * TIMESTAMP_SECOND) /* for the cache to show a write */

struct manager; /* opaque */

/* `controllers` ends with NULL. `settings` is borrowed until manager_destroy. */
struct manager *manager_create(const struct controller *const *controllers,
                               const struct controller_settings *settings, uint64_t seed);
/* Frees the actions under way too. */
void manager_destroy(struct manager **manager);

void manager_set_time(struct manager *m, int64_t now_us);
/* The shell lists and watches each table that is served and whose detail is not CACHE_NOTHING. */
struct kube_cache *manager_cache(struct manager *m);
/* The served resources, and the text for cached_discovery_failures. Others lose their objects. */
void manager_discover(struct manager *m, const struct kube_resource *resources, size_t n,
                      const char *failures);

/* Give each controller one sync that is due. Returns false when there was none. */
bool manager_step(struct manager *m);
/* When manager_step has work again, unless something else happens first; INT64_MAX for never. */
int64_t manager_wake_at_us(const struct manager *m);

/* The next request to send, or NULL. Events come last. */
struct action *manager_next_action(struct manager *m);
/* `reply` is the answer's JSON, or for ACTION_UNANSWERED the reason. The action is void afterwards. */
void manager_complete(struct manager *m, struct action *action, int code, struct slice reply);

struct controller_figures {
    const char *name;
    uint64_t n_keys, n_syncs, n_retries;
};
/* Returns false when there is no controller with this index. */
bool manager_figures(const struct manager *m, size_t index, struct controller_figures *out);

#endif
