/* long_ops.h - ops whose cost grows with the data, and which therefore run as jobs.
 *
 * What        Long calls, and proposals that have to be weighed (room.h). They wait in a line, and
 *             take turns with the entries. So they see no part of an entry, and later writes wait.
 * Callers     raft/member.
 * Thread      the member loop.
 */
#ifndef RAFT_MEMBER_LONG_OPS_H
#define RAFT_MEMBER_LONG_OPS_H

#include "raft/member/member.h"

void long_ops_add(struct member *m, struct member_op *op);
/* Begin the oldest, or go on with the paused one, for one step. */
void long_ops_step(struct member *m);
/* Answer those that have not begun. */
void long_ops_refuse(struct member *m, enum err e);

#endif
