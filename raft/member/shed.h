/* shed.h - refusing requests during an outage (fitness.h), so that clients try another member.
 *
 *     waiting ──outage, and its client retries──► held ──its time is up──► refused
 *        ▲  └──its caller is gone──► canceled      │
 *        └───────────────── the outage ends ───────┘
 *
 * What        A refusal helps only a client that repeats the request by itself, perhaps at another
 *             member. Its request is first held for a time that grows with each attempt
 *             (member_hold_ms), so that it does not use up its attempts. Requests of other clients
 *             wait, as in etcd. A removed member refuses those too, since it will never serve
 *             again.
 * Callers     raft/member.
 * Thread      the member loop, except for `repeats`.
 * Invariants  A proposal that is held, refused or canceled can never commit: raft has not taken it,
 *             or it is known to be lost. So a client that repeats it does not apply it twice.
 * Source      raft/README.md, "Refusals"
 */
#ifndef RAFT_MEMBER_SHED_H
#define RAFT_MEMBER_SHED_H

#include "raft/member/member.h"

/* The size of the hash table `repeats`. Requests that collide in it are delayed as if they were
 * attempts of the same request. */
#define SHED_SLOTS 4096u

struct shed {
    size_t waiting_bytes; /* of the proposals that raft has not taken; recounted at each tick */
    /* Indexed by a request's digest. The high bits have the time at which its last attempt is
     * refused, and the low 8 bits count its attempts in a row. Any thread. */
    _Atomic uint64_t repeats[SHED_SLOTS];
};

/* Returns an error if `op` is a proposal that would have to wait, and too many bytes wait already.
 * During an outage, a client that retries gets ERR_NO_LEADER, which sends it elsewhere. Others get
 * ERR_TOO_MANY_REQUESTS. */
enum err shed_admit(struct member *m, struct member_op *op);
/* In an outage, hold a change of membership as a write is held, and return true. This must come
 * before the change's checks, because they judge the cluster by this member's own links. If the
 * outage ends in time, the change begins again. */
bool shed_change(struct member *m, struct member_op *op);
/* Takes proposals out of the batch that waits for raft. It cancels those whose caller is gone, and
 * during an outage holds those whose client retries. */
void shed_proposals(struct member *m);
/* Call it once a tick. During an outage, it holds the waiting proposals and reads of clients that
 * retry, and refuses those that have been held long enough. */
void shed_tick(struct member *m);
/* Once the outage has ended, let the held requests go on. */
void shed_release(struct member *m);

#endif
