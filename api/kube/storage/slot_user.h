/* slot_user.h - a request as the work slots see it.
 *
 * What        A struct slot_user ties the long work of a task (slots.h) to a flow, a deadline and a
 *             client. A task without one counts as the server's own, and is never refused.
 * Callers     api/kube/serve. Defined in slots.c.
 * Thread      the task's loop.
 */
#ifndef API_KUBE_STORAGE_SLOT_USER_H
#define API_KUBE_STORAGE_SLOT_USER_H

#include "api/kube/storage/slot_queue.h"
#include "api/kube/storage/storage.h"
#include "api/task/observer.h"

struct slot_user;

/* The callbacks through which the work slots ask about a request. All run in the request's task. */
struct slot_user_calls {
    void (*describe)(struct slot_user *user, struct slot_terms *out);
    bool (*has_left)(struct slot_user *user); /* whether the request's client has gone */
    struct kube_status *(*refuse)(struct slot_user *user);
    /* These are called before and after a long wait for the request's first slot. The second may
     * suspend, and may fail the work. */
    void (*begin_wait)(struct slot_user *user);
    struct kube_status *(*end_wait)(struct slot_user *user, bool has_slot);
};

/* Zero-initialise, and set `calls`. */
struct slot_user {
    const struct slot_user_calls *calls;
    bool has_worked; /* output: a call of slots_pace has returned, even if with a failure */

    /* Private. */
    struct task_observer observer;
    struct task *task;
    struct slots *slots;
    struct slot_claim claim;
    uint64_t kind;
    uint64_t left_bytes, done_bytes, peak_bytes;
    uint64_t away_at_ms;
    unsigned n_unchecked;
    bool keeps_slot, is_woken;
    struct kube_status *failure;
};

/* From now until slot_user_end, the task works for `user`. */
void slot_user_begin(struct slot_user *user, const struct storage_call *call);
void slot_user_end(struct slot_user *user);
/* Declares that the request is about as much work as others with the same `kind`, a nonzero ID of
 * similar requests. If the last of those needed a slot, this one gets a slot now, before anything
 * is read. Fails as slots_pace does. */
struct kube_status *slot_user_announce(struct slot_user *user, const struct storage_call *call,
                                       uint64_t kind);

#endif
