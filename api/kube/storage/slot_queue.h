/* slot_queue.h - admission control and fair queueing for long work, such as large lists.
 *
 * What        Decides which work runs now, which waits, and which is refused. Its terms are:
 *               claim  one request's piece of work, from when it is queued until it ends
 *               lane   a size class of claims, with its own queues, so that small work does not
 *                      wait behind large work
 *               slot   the right to run; each lane has SLOTS_PER_LANE of them
 *               level, flow  a priority level and a flow of API Priority and Fairness
 *             Within a lane, the levels start work round-robin, as do the flows of a level. Within
 *             a flow, the oldest claim is next. Of the claims that have started, the oldest get the
 *             slots, so that they finish first. Each lane measures its throughput, and refuses
 *             work that would finish after its deadline.
 *             This module only decides: it has no clock, and wakes nothing itself.
 * Callers     slots.c.
 * Thread      its owner's.
 *
 *     OUTSIDE ──enter──► QUEUED ──next──► HOLDING ──step_aside──► AWAY
 *        ▲                 │               ▲   │ advance            │ come_back
 *        └───── review ────┘          next └─ READY ◄───────────────┘
 *
 * A HOLDING claim has a slot. A READY one has started, and waits to get a slot again. An AWAY one
 * has started, and waits for something else.
 */
#ifndef API_KUBE_STORAGE_SLOT_QUEUE_H
#define API_KUBE_STORAGE_SLOT_QUEUE_H

#include <sys/queue.h>

#include "base/dict.h"

#define SLOT_LANES 6u
/* The largest claim of the first lane. Each further lane takes claims four times as large, and the
 * last one takes any. */
#define SLOT_FIRST_LANE_BYTES ((uint64_t)256 << 10)
#define SLOTS_PER_LANE 4u
/* The most claims of one flow that are queued in a lane. Further ones are refused. */
#define SLOT_FLOW_QUEUED_MAX 512u
/* With this many claims queued in all, a flow that already has one queued in the lane is refused
 * another. */
#define SLOT_QUEUED_MAX 1024u
/* Many clients have a timeout that they do not tell the server. Such a client is refused if its
 * work would take longer than SLOT_UNSTATED_MS to finish, unless fewer than SLOT_SHORT_QUEUE claims
 * are ahead of it. */
#define SLOT_UNSTATED_MS 3000u
#define SLOT_SHORT_QUEUE 32u
/* Once this many of those clients have given up in a crowded lane, the other clients of their level
 * are assumed to give up equally soon. */
#define SLOT_DEPARTURES_MIN 3u
/* A lane counts as crowded for this long after a claim has found no free slot or has been refused.
 * Only a crowded lane refuses new claims, because otherwise its measured throughput may be that of
 * a single slow request. */
#define SLOT_CROWDED_MS 10000u

enum slot_state { SLOT_OUTSIDE, SLOT_QUEUED, SLOT_READY, SLOT_HOLDING, SLOT_AWAY };

/* The priority level, flow and deadline of the request that makes a claim. */
struct slot_terms {
    const char *level;  /* the priority level's name, needed only during slot_queue_enter */
    int64_t precedence; /* in each round, the level with the lowest goes first */
    uint64_t flow;
    uint64_t arrival_ms, deadline_ms;
    bool may_refuse;
    bool deadline_is_stated; /* the client has sent its timeout; otherwise it may give up earlier */
    bool is_exempt;          /* SLOT_UNSTATED_MS does not apply */
};

/* One piece of work. Zero-initialise it, and do not move it until its state is SLOT_OUTSIDE
 * again. */
struct slot_claim {
    struct slot_terms terms;
    enum slot_state state;
    unsigned retry_after_s; /* after a refusal, the value for the Retry-After header */

    /* Private. */
    struct slot_lane *lane;
    struct slot_level *level;
    uint64_t bytes, credited_bytes;
    /* While it is queued, the round of its level in which it will start. Afterwards, its position
     * in the order of starts. */
    uint64_t rank;
    TAILQ_ENTRY(slot_claim) link;
};

TAILQ_HEAD(slot_claims, slot_claim);

struct slot_lane {
    struct slot_claims started; /* ready or holding, the oldest first */
    uint64_t started_bytes;
    unsigned n_holding, n_queued;
    struct dict levels; /* owned, by name */
    uint64_t round;     /* the current round of the rotation among the levels */
    uint64_t crowded_until_ms;
    /* The throughput is done_bytes / busy_ms. Time counts as busy while any slot is held. */
    uint64_t done_bytes, busy_ms, measured_at_ms;
};

struct slot_queue {
    struct slot_lane lanes[SLOT_LANES];
    unsigned n_holding, n_queued, n_ready;
    uint64_t n_started, n_refused;
};

enum slot_end { SLOT_FINISHED, SLOT_BROKEN_OFF, SLOT_CLIENT_LEFT };

void slot_queue_init(struct slot_queue *q);
/* Every claim must be in the state SLOT_OUTSIDE when this is called. */
void slot_queue_deinit(struct slot_queue *q);

/* Queue the claim for work of about `bytes`, or refuse it and return false. */
bool slot_queue_enter(struct slot_queue *q, struct slot_claim *claim, uint64_t bytes,
                      uint64_t now_ms);
/* Give a free slot to a claim and return that, or NULL. */
struct slot_claim *slot_queue_next(struct slot_queue *q, uint64_t now_ms);
/* Reports that a claim has done `bytes` more of its work. It loses its slot if enough older claims
 * have started to fill all slots. */
void slot_queue_advance(struct slot_queue *q, struct slot_claim *claim, uint64_t bytes,
                        uint64_t now_ms);
/* Whether the claim's size was so far underestimated that work of `bytes` belongs in a later
 * lane. */
bool slot_claim_is_outgrown(const struct slot_claim *claim, uint64_t bytes);
/* The first gives up the slot while the claim waits for something else, and the second asks for one
 * again. The claim keeps its position among those that have started. */
void slot_queue_step_aside(struct slot_queue *q, struct slot_claim *claim, uint64_t now_ms);
void slot_queue_come_back(struct slot_queue *q, struct slot_claim *claim);
/* Removes the claim, whatever its state. */
void slot_queue_leave(struct slot_queue *q, struct slot_claim *claim, enum slot_end end,
                      uint64_t now_ms);
/* Refuse the queued claims that can no longer end in time. Each is outside when it is passed to
 * `refused`, which must not call the queue. */
void slot_queue_review(struct slot_queue *q, uint64_t now_ms,
                       void (*refused)(struct slot_claim *claim));

#endif
