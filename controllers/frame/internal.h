/* internal.h - the manager's state.
 *
 * What        A key goes round:
 *
 *               queued ──sync──► acting ──answers──► settling ──cache──► queued or resting
 *                │  ▲
 *               parked, while its lane is full
 *
 *             A resting key is forgotten when its debt is paid.
 * Callers     manager.c, work.c, round.c, lane.c, pace.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_INTERNAL_H
#define CONTROLLERS_FRAME_INTERNAL_H

#include "base/heap.h"
#include "controllers/frame/manager.h"
#include "controllers/frame/recorder.h"

#define NEVER INT64_MAX

/* A token bucket, kept as the time that it needs to fill again. */
struct debt {
    int64_t us;
    int64_t at_us; /* when `us` was right */
};

/* How much a key has written, and what it has to show for it. */
struct pace {
    struct debt debt;
    uint64_t goal; /* a hash of the UID and the generation; 0 without sync_pursue */
    int64_t size, n_done;
    int64_t n_slow_rounds; /* that created something over the allowance, since the last progress */
    int64_t held_until_us;
    bool is_listed; /* among its worker's debtors */
    TAILQ_ENTRY(work) link;
};

/* One key of one controller. */
struct work {
    struct worker *worker;
    struct lane *lane;    /* from when it is first due until the end of that round */
    struct heap_node due; /* rank: when to sync, or NEVER */
    struct heap *heap;    /* that has `due`: the worker's or the lane's; NULL: busy or resting */
    bool busy;            /* from the start of a sync until its actions have settled */
    unsigned n_failures;  /* rounds since the last one that wrote without a failure */
    struct pace pace;

    struct arena *arena;  /* owned: the last sync's; NULL when its actions are not needed */
    struct arena *bodies; /* owned: their JSON, until the last answer */
    size_t bytes;         /* of both, as its lane counts them */
    struct action *actions;
    struct action *cursor; /* acting: the next to send; settling: the first that the cache lacks */
    size_t n_unanswered;
    bool failed, blocked; /* by any action; by one that later actions depend on */
    bool was_cut;         /* the sync ran out of room */
    int64_t began_us, waited_us, settle_by_us;
    TAILQ_ENTRY(work) link;      /* while settling */
    TAILQ_ENTRY(work) busy_link; /* while busy */
    char key[];
};

TAILQ_HEAD(work_list, work);

/* The work of one controller in one namespace. It exists while a key points to it. */
struct lane {
    size_t n_keys, n_busy;
    size_t bytes;       /* that its busy keys hold */
    struct heap parked; /* due keys that wait for room */
    STAILQ_HEAD(action_queue, action) unsent;
    size_t n_sent;          /* without an answer */
    TAILQ_ENTRY(lane) link; /* while it has unsent actions */
    char namespace[];
};

/* One running controller. */
struct worker {
    struct manager *manager;
    const struct controller *controller;
    void *state;
    bool started;
    struct dict keys; /* owned: struct work */
    struct heap queue;
    struct work_list busy; /* the oldest first */
    size_t n_busy;
    uint64_t n_syncs, n_retries;

    struct dict lanes;                    /* owned */
    TAILQ_HEAD(lane_list, lane) sendable; /* those with unsent actions, in their turn */
    size_t n_sent;
    struct debt requests; /* against settings.requests_per_s */

    struct work_list debtors;
    size_t n_slowed; /* of them, at the last review */
};

struct manager {
    const struct controller_settings *settings;
    struct kube_cache cache;
    struct worker *workers; /* owned */
    size_t n_workers;
    struct recorder *recorder; /* owned */
    struct arena *scratch;     /* owned: for one `changed` */
    struct work_list settling; /* by settle_by_us */
    bool may_have_settled;     /* the cache or the list changed since the last look */
    int64_t look_again_us;     /* when the next wait for a refuted object ends */
    int64_t now_us;
    int64_t n_enqueued; /* keeps keys with equal times in order */
    uint64_t random;
    manager_round_fn *on_round;
    void *on_round_arg;
    manager_sync_fn *on_sync;
    void *on_sync_arg;

    size_t next_sender; /* the worker whose turn it is */
    size_t n_sent;      /* of all workers */
    size_t n_events_sent;
    struct debt events;
    int64_t reviewed_us; /* the last review of the debtors */
};

/* work.c */
struct sync sync_for(struct worker *worker, struct arena *a);
void work_schedule(struct work *work, int64_t time_us);
/* Put the key into this heap, or with NULL into none. */
void work_move(struct work *work, struct heap *heap);
/* Free the key if it is resting and has no debt. */
void work_forget(struct work *work);
void work_free(void *work);

/* round.c: sync a key and start its actions; release the keys whose writes the cache shows. */
void round_begin(struct work *work);
void round_settle(struct manager *m);

/* lane.c. Returns false, and parks the key, when its lane is full. Otherwise the key is busy. */
bool lane_enter(struct work *work, const char *namespace);
void lane_leave(struct work *work);
void lane_free(void *lane);
void lane_send(struct action *action);
void lane_note_answer(struct manager *m, const struct action *action);
/* When the limit on the rate lets the next waiting request go, or NEVER. */
int64_t lane_wake_at_us(const struct manager *m);

/* pace.c. What is left of the debt at this time. */
int64_t debt_at(const struct debt *debt, int64_t now_us);
/* Count the writes of a round whose actions have ended. */
void pace_charge(struct work *work);
/* Forget paid debts, and count the slowed keys. */
void pace_review(struct manager *m);
bool pace_is_slowed(const struct work *work);

#endif
