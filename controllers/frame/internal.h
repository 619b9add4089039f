/* internal.h - the manager's state.
 *
 * What        A key goes round:
 *
 *               queued ──sync──► acting ──answers──► settling ──cache──► queued or resting
 *                │  ▲
 *               parked, while its namespace has used up its share
 *
 *             A resting key is forgotten when its debts are paid and it waits for no permit.
 * Callers     manager.c, work.c, round.c, ns_queue.c, pace.c, loops.c, slice.c, permit.c, backlog.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_INTERNAL_H
#define CONTROLLERS_FRAME_INTERNAL_H

#include "base/heap.h"
#include "controllers/frame/manager.h"
#include "controllers/frame/recorder.h"
#include "controllers/frame/token_bucket.h"

#define NEVER INT64_MAX

/* The rate limit on one key's writes. Writes add to `debt`, and time and progress towards the key's
 * goal pay it off. See pace.c. */
struct pace {
    struct debt debt;
    uint64_t goal; /* a hash of the UID and the generation; 0 without sync_pursue */
    int64_t size, n_done;
    int64_t held_until_us;
    struct debt memory; /* for how much longer the key stays in worker.debtors */
    bool is_listed;     /* the key is in worker.debtors */
    TAILQ_ENTRY(work) link;
};

/* The evidence that a key is caught in a loop: it keeps creating objects, or it is woken only by
 * its own writes, which is called an echo. See loops.c. */
struct loop_signs {
    int64_t n_created; /* objects created for the present goal, less a credit for progress */
    bool has_created;  /* it has created an object for the present goal */
    int64_t n_permits; /* permits to create that it has taken since the last progress */
    struct debt wait;  /* the time until it may ask for the next such permit */
    int64_t n_echoes;
    bool has_echo;    /* its own write has woken it since the last counted round */
    uint64_t written; /* a bit for each resource that its last writing round wrote to */
    /* `names` has a bit for the hash of each name that the same round updated. All bits are set if
     * that round also created or deleted something. */
    uint64_t names;
    bool creates;        /* that round created an object */
    uint32_t targets[4]; /* hashes of the paths that the last rounds wrote */
};

struct permit {
    struct bucket_waiter waiter;
    struct work *work;
    bool is_granted;
};

/* One key of one controller. */
struct work {
    struct worker *worker;
    struct ns_queue *ns_queue; /* from when it is first due until the end of that round */
    struct heap_node due;      /* its rank is the time of the next sync, or NEVER */
    /* The heap that holds `due`, which is worker->queue or ns_queue->parked. It is NULL while the
     * key is busy or resting. */
    struct heap *heap;
    bool busy;           /* from the start of a sync until its actions have settled */
    unsigned n_failures; /* failed rounds since its last success, for the back-off */
    struct pace pace;
    struct loop_signs signs;
    struct permit loop_permit, report_permit, backlog_permit;
    struct debt backlog_silence; /* the time until the next Event about its unscheduled pods */
    struct debt rest;

    struct arena *arena;  /* owned: the last sync's memory; NULL once its actions are not needed */
    struct arena *bodies; /* owned: the actions' JSON bodies, until the last answer */
    size_t bytes;         /* the size of both arenas, as counted in ns_queue->bytes */
    struct action *actions;
    /* While the key is acting, `cursor` is the next action to send. While it is settling, it is the
     * first action whose write the cache does not show yet. */
    struct action *cursor;
    size_t n_unanswered;
    /* `failed` is set when any action of the round fails, and `blocked` when one fails on which
     * later actions depend. */
    bool failed, blocked;
    bool was_cut;        /* the sync stopped early at its limit of memory or time */
    bool was_let_create; /* sync_may_create or sync_may_create_sole has returned true */
    bool only_reports;   /* sync_may_report has returned true in this sync */
    int64_t began_us, waited_us, settle_by_us;
    TAILQ_ENTRY(work) link;      /* in manager.settling */
    TAILQ_ENTRY(work) busy_link; /* in worker.busy */
    char key[];
};

TAILQ_HEAD(work_list, work);

/* The work of one controller in one namespace. It exists while a key points to it. */
struct ns_queue {
    size_t n_keys, n_busy;
    size_t bytes;       /* the memory that its busy keys hold */
    struct heap parked; /* due keys that wait until the namespace is below its share */
    STAILQ_HEAD(action_queue, action) unsent;
    size_t n_sent;              /* requests that are in flight */
    TAILQ_ENTRY(ns_queue) link; /* in worker.sendable, while it has unsent actions */
    char namespace[];
};

/* One running controller. */
struct worker {
    struct manager *manager;
    const struct controller *controller;
    const struct kube_cache *cache; /* the manager's, or a view of it with subsets */
    void *state;
    bool started;
    bool lacks_optional; /* it has run while controller.optional was not loaded */
    struct dict keys;    /* owned: struct work */
    struct heap queue;
    struct work_list busy; /* the oldest first */
    size_t n_busy;
    uint64_t n_syncs, n_retries;

    struct dict ns_queues; /* owned */
    /* The namespaces that have unsent actions, in round-robin order. */
    TAILQ_HEAD(ns_queue_list, ns_queue) sendable;
    size_t n_sent;
    struct debt requests; /* its use of the rate limit settings.requests_per_s */

    struct work_list debtors;
    int64_t cpu_us; /* CPU time of its syncs; it is only compared with other workers' */
};

struct manager {
    const struct controller_settings *settings;
    struct kube_cache cache;
    struct worker *workers; /* owned */
    size_t n_workers;
    struct recorder *recorder; /* owned */
    struct arena *scratch;     /* owned: memory for one call of a `changed` function */
    /* The name of the object whose `changed` functions are running, and whether it was deleted. */
    const char *changed_name;
    bool tells_deletion;
    struct work_list settling; /* keys that wait for the cache to show their writes, by deadline */
    bool may_have_settled;     /* the cache or `settling` has changed since the last check */
    /* When `settling` has to be checked again without any change. A key whose write was refused as
     * stale waits only for a limited time for the cache to show a newer object. */
    int64_t look_again_us;
    int64_t now_us, resumed_us;
    int64_t n_enqueued; /* a counter that keeps keys with equal due times in order */
    uint64_t random;
    manager_round_fn *on_round;
    void *on_round_arg;
    manager_sync_fn *on_sync;
    void *on_sync_arg;
    manager_change_fn *on_change;
    void *on_change_arg;

    manager_cpu_clock_fn *cpu_clock;
    void *cpu_clock_arg;
    int64_t least_cpu_us; /* the lowest cpu_us of the workers that had work at the last step */
    size_t next_syncer;   /* the worker with which the next step begins */
    struct token_bucket reports, loops, backlogs;

    size_t next_sender; /* the worker that is asked first for the next request */
    size_t n_sent;      /* requests in flight, of all workers */
    size_t n_events_sent;
    struct debt events;
    int64_t reviewed_us; /* when pace_review last went through the workers' debtors */
};

/* manager.c */
void manager_note_change(struct manager *m, const struct cache_table *table,
                         const struct val *before, const struct val *after);

static inline bool action_is_creation(const struct action *action)
{
    return str_eq(action->method, "POST") && action->name[0] == '\0';
}

/* work.c */
struct sync sync_for(struct worker *worker, struct arena *a);
/* The namespace against whose fair share of requests the sync's key counts. */
const char *sync_share_namespace(const struct sync *s);
void work_schedule(struct work *work, int64_t time_us);
/* Put the key into this heap, or with NULL into none. */
void work_move(struct work *work, struct heap *heap);
/* Free the key if it is resting, has no debt and waits for no permit. */
void work_forget(struct work *work);
void work_free(void *work);

/* round.c: sync a key and start its actions; release the keys whose writes the cache shows. */
void round_begin(struct work *work);
void round_settle(struct manager *m);

/* ns_queue.c. Returns false, and parks the key, if its namespace has used up its share of busy keys
 * or of memory. Otherwise the key is busy. */
bool ns_queue_enter(struct work *work, const char *namespace);
void ns_queue_leave(struct work *work);
void ns_queue_free(void *ns_queue);
void ns_queue_send(struct action *action);
void ns_queue_note_answer(struct manager *m, const struct action *action);
/* When the limit on the rate lets the next waiting request go, or NEVER. */
int64_t ns_queue_wake_at_us(const struct manager *m);

/* pace.c. Count the writes of a round whose actions have ended. */
void pace_charge(struct work *work);
/* Keep the key, with its rate limits and signs of a loop, in memory for at least `for_us`. */
void pace_remember(struct work *work, int64_t for_us);
/* Forget the idle keys for which the time of pace_remember has passed. */
void pace_review(struct manager *m);
bool pace_is_slowed(const struct work *work);

/* loops.c. A new goal, or progress towards it, clears the key's signs of a loop. `n_done` counts
 * the dependents that have newly become ready or finished. */
void loops_note_goal(struct work *work);
void loops_note_progress(struct work *work, int64_t n_done);
/* A `changed` function, or another key's sync, has queued the key. */
void loops_note_wake(struct work *work, const struct sync *s);
/* Call it after a sync has returned. It notes what the sync writes, to recognize the echo later. */
void loops_note_sync(const struct sync *s);
void loops_charge(struct work *work, int64_t n_created);
/* Whether a key that may be in a loop can sync, or create an object, now. After `false` the key is
 * queued again once it has been granted a permit. */
bool loops_may_sync(const struct sync *s);
bool loops_may_create(struct sync *s, bool needs_only_one);
bool loops_is_slowed(const struct work *work);

/* slice.c */
int64_t slice_cpu_us(const struct manager *m);
void slice_charge(const struct sync *s, int64_t took_us);
/* How much longer the key has to wait before its next sync, for the CPU time of its earlier
 * ones. */
int64_t slice_rest_us(const struct work *work);
/* Call it for a worker that has a due key. It lowers *least_us to that worker's CPU time. */
void slice_note_due(struct worker *worker, int64_t *least_us);
bool slice_is_ahead(const struct worker *worker);

/* permit.c. Returns true if the sync may go ahead. Otherwise the key waits at the bucket, and is
 * synced again once it has been granted a permit. */
bool permit_take(struct permit *permit, struct token_bucket *token_bucket, const struct sync *s,
                 int64_t cost);
/* After a sync: give back a permit that it did not use. */
void permit_end(struct permit *permit, struct token_bucket *token_bucket);

#endif
