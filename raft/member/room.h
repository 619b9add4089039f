/* room.h - refusing a request whose effect would not fit this member.
 *
 * What        One revision is committed in one piece, so its records must fit the disk and the
 *             memory limit at once. A deletion that does not would stop every commit, and with them
 *             the compaction that frees its space, or have the member killed at each start.
 * Callers     raft/member, before it proposes.
 * Thread      the member loop.
 * Invariants  A refused request has had no effect. An entry is never judged: it is always applied.
 */
#ifndef RAFT_MEMBER_ROOM_H
#define RAFT_MEMBER_ROOM_H

#include "raft/member/member.h"

/* false: the request fits whatever it names. */
bool room_must_weigh(const struct member *m, const struct member_op *op);
/* Set the op's weight. ERR_LIMIT, with its shortage: it does not fit. */
MUST_CHECK enum err room_admit(const struct member *m, struct member_op *op, struct effort *effort);
/* Whether this lease may expire now; *bytes is then its weight. If not, it logs why. */
bool room_admit_expiry(const struct member *m, int64_t id, int64_t *bytes);

#endif
