/* defer.h - messages that a leader holds back, because they often turn out to be needless.
 *
 * What        With raft_config.saves_messages, a leader holds back two kinds of messages. A commit
 *             notice is an empty append that only carries a new commit index. It is held back from
 *             a follower at which nothing waits, because the next append says the same. And the
 *             heartbeats of a read go to only as many voters as a majority needs at first.
 * Callers     raft/member, which sends what is still held back after a moment.
 * Thread      the owner of the struct raft.
 * Invariants  Holding back is no different from a slow network, so safety does not depend on when
 *             the caller ends it. Without the caller, the next heartbeat does.
 * Source      raft/README.md, "Messages that are saved".
 */
#ifndef RAFT_CORE_DEFER_H
#define RAFT_CORE_DEFER_H

#include "raft/core/raft.h"

/* These stand in reject_hint, which etcd and release 0.7 read only in a rejection. */
#define RAFT_HINT_NOTICE 1u /* of MsgApp: it is a commit notice, and the leader needs no answer */
#define RAFT_HINT_IDLE 1u   /* of an accepting MsgAppResp: nothing here waits for a commit */

bool raft_defers_notices(const struct raft *r);
void raft_send_notices(struct raft *r);

bool raft_defers_heartbeats(const struct raft *r);
void raft_send_heartbeats(struct raft *r);

#endif
