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
 * Invariants  The same calls, seed and readings of the CPU clock give the same actions.
 */
#ifndef CONTROLLERS_FRAME_MANAGER_H
#define CONTROLLERS_FRAME_MANAGER_H

#include "controllers/frame/cache_table.h"
#include "controllers/frame/controller.h"

/* Work beyond these limits has to wait. ns_queue.c says how they are shared. */
#define MANAGER_REQUESTS_MAX 128u  /* requests in flight, not counting writes of Events */
#define MANAGER_EVENTS_MAX 32u     /* writes of Events in flight */
#define MANAGER_EVENTS_MIN 2u      /* that limit while other requests wait to be sent */
#define MANAGER_BUSY_KEYS_MAX 512u /* one controller's keys with actions under way */
/* The memory that one controller's busy keys may hold in one namespace. */
#define MANAGER_NS_QUEUE_BYTES_MAX ((size_t)32 << 20)
/* The size of the actions that one sync may build. See sync_has_room. */
#define MANAGER_SYNC_BYTES_MAX ((size_t)4 << 20)

/* The rate limit of one key. Each created object, or round of other writes, adds one step of time
 * to its debt. A key whose debt has reached its allowance is synced once in a step. See pace.c. */
#define MANAGER_PACE_STEP_US (TIMESTAMP_SECOND / 10)
#define MANAGER_PACE_BURST 100    /* a key's basic allowance, in steps */
#define MANAGER_PACE_PER_WANTED 4 /* further steps for each dependent that its goal needs */
#define MANAGER_PACE_PER_DONE 8   /* steps of debt that a ready or finished dependent pays off */

/* The rate that all keys which never converge share. loops.c explains the numbers. */
#define MANAGER_LOOP_PERMITS_PER_S 10
#define MANAGER_LOOP_BURST 40
#define MANAGER_LOOP_CREATION_COST 4 /* the tokens that one creation takes */
/* A key counts as never converging after this many rounds in which only its own writes woke it. */
#define MANAGER_LOOP_ECHOES 10
/* The first wait between two creations of such a key. It grows by the same amount after every
 * MANAGER_LOOP_PATIENCE creations, up to MANAGER_LOOP_WAIT_MAX_US. */
#define MANAGER_LOOP_WAIT_US (TIMESTAMP_SECOND / 5)
#define MANAGER_LOOP_PATIENCE 25
#define MANAGER_LOOP_WAIT_MAX_US (20 * TIMESTAMP_SECOND)

/* Writes that only report status share this rate limit. See sync_may_report. */
#define MANAGER_REPORTS_PER_S 100
#define MANAGER_REPORTS_BURST 500

/* Shares of the thread; see slice.c. */
#define MANAGER_SLICE_US 5000 /* the CPU time after which a long sync has to yield */
#define MANAGER_REST_FACTOR 10
/* A key owes a pause of MANAGER_REST_FACTOR times the CPU time of its syncs. It waits only for the
 * part beyond this, so a cheap key is never delayed. */
#define MANAGER_REST_AHEAD_US 10000
#define MANAGER_REST_MAX_US TIMESTAMP_SECOND

#define MANAGER_RETRY_FIRST_US INT64_C(5000) /* doubles with each failure of a key */
#define MANAGER_RETRY_MAX_US (300 * TIMESTAMP_SECOND)
/* The longest time that a key waits for the cache to show its write. */
#define MANAGER_SETTLE_MAX_US (300 * TIMESTAMP_SECOND)

struct manager; /* opaque */

/* `controllers` ends with NULL. `settings` is borrowed until manager_destroy. */
struct manager *manager_create(const struct controller *const *controllers,
                               const struct controller_settings *settings, uint64_t seed);
/* Frees the actions under way too. */
void manager_destroy(struct manager **manager);

void manager_set_time(struct manager *m, int64_t now_us);
/* Record the present time as the one that sync_resumed_us returns. */
void manager_note_resumption(struct manager *m);
/* The CPU time that the thread has used, in microseconds. It never falls. Optional. */
typedef int64_t manager_cpu_clock_fn(void *arg);
void manager_set_cpu_clock(struct manager *m, manager_cpu_clock_fn *cpu_clock, void *arg);
/* The shell lists and watches each table that is served and whose detail is not CACHE_NOTHING. */
struct kube_cache *manager_cache(struct manager *m);
/* Tell the manager which resources the server serves. `failures` is the text that
 * cached_discovery_failures returns. Resources that are not listed lose their cached objects. */
void manager_discover(struct manager *m, const struct kube_resource *resources, size_t n,
                      const char *failures);

/* Run one due sync of each controller, for at most a time slice in all. A controller that has used
 * more CPU time than the others is skipped. Returns false when no sync was due. */
bool manager_step(struct manager *m);
/* When manager_step has work again, unless something else happens first; INT64_MAX for never. */
int64_t manager_wake_at_us(const struct manager *m);

/* The next request that may be sent, or NULL. Events come last. */
struct action *manager_next_action(struct manager *m);
/* Report the result of a request. `reply` is the answer's JSON, or for ACTION_UNANSWERED the
 * reason. The action must not be used afterwards. */
void manager_complete(struct manager *m, struct action *action, int code, struct slice reply);

struct controller_figures {
    const char *name;
    uint64_t n_syncs, n_retries;
    size_t n_due;                 /* keys that wait for their sync */
    int64_t busy_us, busy_max_us; /* the ages of the rounds under way: their sum and the greatest */
    size_t n_slowed;
    const char *slowed_key; /* one of the rate-limited keys, or NULL; valid until the next step */
};
/* Returns false when there is no controller with this index. */
bool manager_figures(const struct manager *m, size_t index, struct controller_figures *out);
/* The resources that the controller with this index still needs listed before it can start,
 * separated by commas; "" if there are none. */
const char *manager_awaited(const struct manager *m, size_t index, struct arena *a);

/* Told after each round how long the key had been due, and how long the round took. */
typedef void manager_round_fn(void *arg, size_t index, int64_t waited_us, int64_t took_us);
void manager_on_round(struct manager *m, manager_round_fn *on_round, void *arg);
/* Told before each sync, for a shell that times them. The key is borrowed for the call. */
typedef void manager_sync_fn(void *arg, const char *controller, const char *key);
void manager_on_sync(struct manager *m, manager_sync_fn *on_sync, void *arg);
/* Told before a controller hears of a change, and with a NULL `controller` after the last one. */
typedef void manager_change_fn(void *arg, const char *controller,
                               const struct kube_resource *resource, const struct val *object);
void manager_on_change(struct manager *m, manager_change_fn *on_change, void *arg);

#endif
