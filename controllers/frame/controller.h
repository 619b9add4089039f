/* controller.h - what a controller is: a function from key, view and time to actions.
 *
 *   change in the cache ──changed──► key in the queue ──sync──► actions ──► API server
 *            ▲                                                                  │
 *            └──────────────────────────── watch ◄──────────────────────────────┘
 *
 * What        A controller makes no system call and reads no clock. It looks at how things are and
 *             returns requests (action.h). Syncing twice does no harm.
 * Callers     every controller, and the scheduler.
 * Thread      the manager's.
 * Invariants  No sync runs before those of the controller's resources are loaded that discovery
 *             lists. A key is not synced again until its actions have ended and the cache shows
 *             what they wrote.
 *             After a failed action the key is synced again, with a growing delay.
 *             A key rests for ten times what its sync took, so changes share the next sync.
 *             A key that keeps writing is slowed, unless sync_pursue shows that it gets somewhere.
 */
#ifndef CONTROLLERS_FRAME_CONTROLLER_H
#define CONTROLLERS_FRAME_CONTROLLER_H

#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "controllers/frame/settings.h"

/* The inputs of one call of `sync` or `changed`. Only `sync` has a key and may add actions. */
struct sync {
    struct arena *arena;
    const struct kube_cache *cache;
    const struct controller_settings *settings;
    void *state;    /* the controller's own state, of controller.state_bytes */
    int64_t now_us; /* wall-clock time */

    const char *key;
    /* The parts of the key before and after its first slash. For a key without a slash they are ""
     * and the whole key. */
    const char *namespace, *name;
    /* The key's last actions with their results, if one failed or had `wants_result`; else NULL.
     * Unless one has `wants_result` or a `memo`, only the first and the failed ones are there. */
    const struct action *previous;

    const struct kube_resource *resource; /* in `changed`: the changed object's resource */

    /* Private. */
    struct action *first, *last;
    struct event_note *notes;
    struct worker *worker;
    struct work *work;
    const struct action *weighed; /* the last action counted in `bytes` and `n_creations` */
    size_t bytes;
    int64_t n_creations;
    /* When this sync's time slice ends, on the shell's CPU clock. It is 0 until the slice
     * begins. */
    int64_t slice_ends_us;
    bool skips_rest, has_reported;
    /* In `changed`: the object is of the controller's own resource, and its metadata.generation has
     * changed. */
    bool is_new_generation;
};

/* `before` is NULL for a new object and `after` for a deleted one. Otherwise both have one UID.
 * It is also called during the first load, when other resources may still be missing. */
typedef void controller_changed_fn(struct sync *s, const struct val *before,
                                   const struct val *after);

struct controller_watch {
    const struct kube_resource *resource;
    controller_changed_fn *changed; /* NULL: the controller only reads the resource */
};

struct controller {
    const char *name;      /* for --controllers: "replicaset-controller" */
    const char *alias;     /* its older name for --controllers, or NULL */
    const char *account;   /* its service account in kube-system; NULL: the program's own user */
    const char *component; /* the source of its events; NULL: its name */
    const char *agent;     /* its name as a field manager; NULL: the program's */
    bool off_by_default;
    int64_t retry_max_us; /* the longest delay before a retry; 0: MANAGER_RETRY_MAX_US */

    /* The resources that the controller watches, ending with an empty row. The first one is the
     * kind of owner that sync_enqueue_owner looks for. */
    const struct controller_watch *watches;
    /* Optional: a watched resource that older servers lack. While its list gets 404, the controller
     * runs with none of its objects. Once it is loaded, `first_key` is synced again. */
    const struct kube_resource *optional;
    /* Optional: filters for watched resources of which the controller needs only some objects. See
     * subset.h. */
    const struct subset_rule *subsets;
    /* Optional: called for changes of every served resource except Events. The objects may be
     * trimmed to the fields of subset_metadata_paths. */
    controller_changed_fn *changed_anywhere;
    const char *first_key; /* optional: synced once at the start */
    void (*sync)(struct sync *s);
    /* Optional: returns the namespace against whose fair share of requests the key counts, if that
     * is not sync.namespace. */
    const char *(*namespace_of)(const struct sync *s);

    /* Optional: whether the settings call for this controller. */
    bool (*is_needed)(const struct controller_settings *settings);
    /* Optional: indexes and observations. A restart must be able to do without them. */
    size_t state_bytes; /* the frame owns the state, which starts zeroed */
    void (*init)(void *state, const struct controller_settings *settings);
    void (*deinit)(void *state);
};

/* Queue a key of this controller, for now or for a later time. If a key is queued for several
 * times, only the earliest is kept, and the next sync clears it. */
void sync_enqueue(struct sync *s, const char *key);
void sync_enqueue_at(struct sync *s, const char *key, int64_t time_us);
void sync_enqueue_name(struct sync *s, const char *namespace, const char *name);
/* Queue each cached object of a namespace; "" stands for all. */
void sync_enqueue_all(struct sync *s, const struct kube_resource *resource, const char *namespace);

/* The usual `changed` functions: queue the object itself, or the object that controls it. */
controller_changed_fn sync_enqueue_object;
controller_changed_fn sync_enqueue_owner;

/* The cached object that the key names, or NULL. */
const struct val *sync_object(const struct sync *s, const struct kube_resource *resource);
/* The first resource that the controller watches. */
const struct kube_resource *sync_own_resource(const struct sync *s);
/* Tell the rate limits what the key is working towards: the present generation of `object`, which
 * needs about `size` dependents, such as pods. `n_done` counts the dependents that have become
 * ready or have finished. Each rise of it counts as progress and allows more writes, so it must not
 * be a number that the controller can raise by itself. */
void sync_pursue(struct sync *s, const struct val *object, int64_t size, int64_t n_done);
/* Whether the sync has used up its time slice, by the shell's CPU clock. Ask before each piece of a
 * long job, and keep your place in the state. The slice begins at the first call, which returns
 * false, so each sync gets one piece done. After `true` the key is synced again without a pause. A
 * call costs about as much as reading a clock. */
bool sync_slice_is_over(struct sync *s);
/* Leave out the pause that normally follows a sync, in which changes collect for the next one. This
 * is for a key that works through a queue, where waiting saves no work. */
void sync_skip_rest(struct sync *s);
/* Whether a write that only reports status may be sent now. All such writes share one rate limit,
 * so ask only when there is something to write. After `false` the key is synced again once the rate
 * allows it, and reports how things are by then. Its other work goes on meanwhile. Events need no
 * such call. */
bool sync_may_report(struct sync *s);
/* Whether the sync is still within its limits of memory and time, and so may build more actions.
 * Ask in each iteration of a loop whose length a user decides. After `false` the key is synced
 * again for the remaining work. */
bool sync_has_room(struct sync *s);
/* Like sync_has_room, before the creation of an object. A key that has created far more than its
 * goal needs also gets `false`, until the shared rate limit grants it a permit. */
bool sync_may_create(struct sync *s);
/* Like sync_may_create, for an object of which even a large goal needs only one. Only the
 * first creation for a goal needs no permit. */
bool sync_may_create_sole(struct sync *s);
/* The name of a served resource that cannot be listed at present, or NULL. */
const char *sync_unlisted_resource(const struct sync *s, bool only_namespaced);
/* When the manager started, or last went on after its leader Lease had lapsed; 0 if that is
 * unknown. The API may have been out of reach until then, so a heartbeat that is missing before
 * that time proves nothing. */
int64_t sync_resumed_us(const struct sync *s);
/* The next number from the manager's seed. */
uint64_t sync_random(struct sync *s);

#endif
