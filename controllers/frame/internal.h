/* internal.h - the manager's state.
 *
 * What        A key goes round:  queued ──sync──► acting ──answers──► settling ──cache──► queued
 *             It is forgotten when it is none of these.
 * Callers     manager.c, work.c, round.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_INTERNAL_H
#define CONTROLLERS_FRAME_INTERNAL_H

#include "base/heap.h"
#include "controllers/frame/manager.h"
#include "controllers/frame/recorder.h"

#define NEVER INT64_MAX

/* One key of one controller. */
struct work {
    struct worker *worker;
    struct heap_node due; /* rank: when to sync, or NEVER; in the heap unless `busy` */
    bool busy;            /* from the start of a sync until its actions have settled */
    unsigned n_failures;  /* rounds since the last one that wrote without a failure */

    struct arena *arena; /* owned: the last sync's; NULL when its actions are not needed */
    struct action *actions;
    struct action *cursor; /* acting: the next to send; settling: the first that the cache lacks */
    size_t n_unanswered;
    bool failed;
    int64_t settle_by_us;
    TAILQ_ENTRY(work) link; /* while settling */
    char key[];
};

/* One running controller. */
struct worker {
    struct manager *manager;
    const struct controller *controller;
    void *state;
    bool started;
    struct dict keys; /* owned: struct work */
    struct heap queue;
    size_t n_busy;
    uint64_t n_syncs, n_retries;
};

struct manager {
    const struct controller_settings *settings;
    struct kube_cache cache;
    struct worker *workers; /* owned */
    size_t n_workers;
    struct recorder *recorder; /* owned */
    struct arena *scratch;     /* owned: for one `changed` */
    STAILQ_HEAD(action_queue, action) unsent;
    TAILQ_HEAD(work_list, work) settling; /* by settle_by_us */
    bool may_have_settled;                /* the cache or the list changed since the last look */
    int64_t look_again_us;                /* when the next wait for a refuted object ends */
    int64_t now_us;
    int64_t n_enqueued; /* keeps keys with equal times in order */
    uint64_t random;
};

/* work.c */
struct sync sync_for(struct worker *worker, struct arena *a);
void work_schedule(struct work *work, int64_t time_us);
/* End `busy`: queue the key if it is due at some time, or else forget it. */
void work_release(struct work *work);

/* round.c: sync a key and start its actions; release the keys whose writes the cache shows. */
void round_begin(struct work *work);
void round_settle(struct manager *m);

#endif
