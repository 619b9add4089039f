/* confirmation.h - asks a quorum once a second whether this member is up to date.
 *
 * What        The time at which a member applies an entry does not say when it was written, because
 *             the member may be catching up. So the member's timeline and its archived log also
 *             record each read barrier that succeeds (recovery/backup/time_proof.h).
 * Callers     serve.c, stop.c.
 * Thread      the first loop. The answers arrive on the member loop.
 */
#ifndef TOOLS_PINTLE_CONFIRMATION_H
#define TOOLS_PINTLE_CONFIRMATION_H

#include "api/http/loop.h"
#include "raft/member/member.h"

struct server;

/* It is a part of struct server, so that it outlives the member's last answer. */
struct confirmation {
    struct loop_timer timer;
    struct member_op op;
    uint64_t began_ms;
    atomic_bool is_pending;
};

/* Call it when clients are let in. Clearing the timer ends the questions. */
void confirmation_start(struct server *s);
/* After the loops have ended: ask once more and wait briefly, so that the archive reaches the stop. */
void confirmation_finish(struct server *s);

#endif
