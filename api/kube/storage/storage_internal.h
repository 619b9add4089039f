/* storage_internal.h - what the files of api/kube/storage share.
 *
 * What        The storage's state, and store calls that a task waits for.
 * Callers     api/kube/storage.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_STORAGE_STORAGE_INTERNAL_H
#define API_KUBE_STORAGE_STORAGE_INTERNAL_H

#include <sys/queue.h>

#include "api/kube/schema/resource.h"
#include "api/kube/storage/overrides.h"
#include "api/store/store.h"

/* An arena of this size holds the tree of a typical object. */
#define STORAGE_SCRATCH_BYTES ((size_t)32 << 10)

/* The store's lease that newly written Events share for their time to live. */
struct event_lease {
    int64_t id; /* 0: none */
    uint64_t until_ms;
    unsigned n_uses;
};

struct kube_storage {
    struct storage_config config;
    /* This loop's storage for the main store, which owns `slots` and `texts`. It is this struct
     * itself, unless that is for a further store (overrides.h). */
    struct kube_storage *main;
    /* Which resources live in further stores. Only the main storage has this, and it may be
     * NULL. */
    const struct storage_overrides *overrides;
    /* The owned storages of the further stores, ending with NULL. Only the main storage has any. */
    struct kube_storage *further[STORAGE_OVERRIDES_MAX + 1];
    char *prefix;            /* owned */
    int64_t revision_seen;   /* the highest revision in any answer of the store */
    struct written *written; /* shared by all loops, and owned by the primary loop */
    /* How many changes of roles, flow schemas and the like this loop's views are known to have
     * applied. It lets storage_await_written return at once if there are no new ones. */
    uint64_t n_decisive_applied;
    struct arena *scratch; /* owned; for the event that a feed is delivering */
    size_t n_scans;        /* the number of scans that are running */
    struct event_lease lease;
    struct catalogs *catalogs;  /* shared by all loops, and owned by the primary loop */
    struct slots *slots;        /* owned */
    struct recent_texts *texts; /* owned */
    struct feeds *feeds;        /* owned */
    LIST_HEAD(, kube_view) views;
    LIST_HEAD(, view_waiter) waiters;
};

struct storage_wait {
    struct store_call result;
    const struct storage_call *call;
    bool done;
};

/* Creates a storage for a further store, with the settings of `main`. `primary` is the first loop's
 * storage for that store, or NULL on that loop. */
struct kube_storage *storage_create_further(struct kube_storage *main, struct store *store,
                                            struct kube_storage *primary);

/* Prepare `wait`, and return the call to pass to the store. */
struct store_call *storage_wait_begin(const struct storage_call *call, struct storage_wait *wait);
/* Suspend until the store has answered. The caller frees wait->result, also after a failure. */
struct kube_status *storage_wait_end(struct storage_wait *wait);

/* Returns the first key that sorts after all keys with `prefix`, which ends with a slash. */
struct slice storage_prefix_end(struct arena *a, const char *prefix);
/* Concatenates two texts. A NUL follows the result, and its length does not count that. */
struct slice storage_join(struct arena *a, struct slice head, struct slice tail);

/* Wait until the views of the changed resource have reached `revision`. */
void view_await_change(const struct storage_call *call, const struct storage_change *change,
                       int64_t revision);
/* Wait until the views of `resource` have reached `revision`. False if one does not. */
bool view_await_all(struct kube_storage *storage, struct task *task,
                    const struct kube_resource *resource, int64_t revision);
void feeds_init(struct kube_storage *storage);
void feed_close_all(struct kube_storage *storage);

#endif
