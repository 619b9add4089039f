/* defer.h - when a leader sends the messages that its core has held back (raft/core/defer.h).
 *
 * What        The transport's alarm ends the wait, because a timer of the member's own thread would
 *             cost two wake-ups for each use. It is never cancelled, so it rings at most once in
 *             each DEFER_NS, however many requests there are.
 * Callers     raft/member.
 * Thread      the member loop.
 * Invariants  While the core holds anything back, the alarm is set.
 */
#ifndef RAFT_MEMBER_DEFER_H
#define RAFT_MEMBER_DEFER_H

#include "raft/member/member.h"

#define DEFER_NS 1500000u /* this leaves time for the wake-up within the promised 2 ms */

struct deferral {
    uint64_t due_ns;  /* of the alarm; 0: it is not set */
    uint64_t sent_ns; /* when the held messages last went out */
};

/* Call it once a turn, after act. */
void defer_turn(struct member *m);
/* Tells the leader in an outgoing acknowledgement whether its commit notices may wait. */
void defer_mark_idle(const struct member *m, struct raft_message *message);

#endif
