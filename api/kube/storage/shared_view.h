/* shared_view.h - views that all loops of a server read, kept once.
 *
 * What        A few views on the primary loop, under one read-write lock. Their `project` and
 *             `changed` run there; `changed` holds the lock for writing, so it may keep an index.
 * Callers     authorization, admission, Services and custom resource definitions.
 * Thread      any loop, unless a function says otherwise.
 * Invariants  After shared_views_await, the views show every write that any loop has answered.
 *             A reader copies what it needs, and never suspends, between lock and unlock.
 */
#ifndef API_KUBE_STORAGE_SHARED_VIEW_H
#define API_KUBE_STORAGE_SHARED_VIEW_H

#include "api/kube/storage/view.h"

#define SHARED_VIEWS_MAX 4u

struct shared_views; /* opaque */

/* These three run on the loop of `primary`. The views are opened by shared_views_open, or else by
 * the first shared_views_await. */
struct shared_views *shared_views_create(struct kube_storage *primary,
                                         const struct view_config *configs, size_t n_views);
void shared_views_open(struct shared_views *views);
void shared_views_destroy(struct shared_views **views);

/* Wait for the first load, and for the server's own writes. It suspends only when the views lag.
 * False when the store does not answer in time. */
bool shared_views_await(struct shared_views *views, struct task *task);
/* As shared_views_await, and then it also waits until the views show what any API server has
 * written so far. It gives up if the store does not answer. */
void shared_views_catch_up(struct shared_views *views, const struct storage_call *call);

/* These take and release the lock for reading, which is not recursive. The primary loop needs no
 * lock, because only it changes the views. */
void shared_views_lock(struct shared_views *views);
void shared_views_unlock(struct shared_views *views);
/* The view of configs[index], once it is open. Other loops may only look up and visit objects. */
struct kube_view *shared_view(const struct shared_views *views, size_t index);
/* A copy of an object of that view, or NULL. It takes the lock. */
struct val *shared_view_copy(struct shared_views *views, size_t index, struct arena *a,
                             const char *namespace, const char *name);

#endif
