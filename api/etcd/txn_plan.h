/* txn_plan.h - what is to be done with a txn, as far as its request tells.
 *
 * What        Nested txns can have 200,000 operations. Decoding and checking those takes too long
 *             for a loop, so a worker does it.
 * Callers     api/etcd/kv.c.
 * Thread      the call's loop.
 * Bound       The call is charged for the request, and waits for room before that is decoded.
 */
#ifndef API_ETCD_TXN_PLAN_H
#define API_ETCD_TXN_PLAN_H

#include "api/etcd/internal.h"

struct txn_plan {
    int64_t cost; /* against the quota */
    enum err err; /* of its check. Unless it is OK, the other fields say nothing. */
    bool is_read_only, is_serializable;
    enum growth growth;
    Etcdserverpb__TxnRequest *kept; /* in the call's arena; NULL: it was not kept */
};

struct txn_plan txn_plan_of(const Etcdserverpb__TxnRequest *r, uint32_t ops_max);

/* Copies `bytes`. Calls `follow` later, unless the call has ended by then. A txn that only reads
 * is kept. */
void txn_plan_on_worker(struct grpc_call *c, struct slice bytes,
                        void (*follow)(struct grpc_call *c, const struct txn_plan *plan,
                                       struct slice bytes));

#endif
